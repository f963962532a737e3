"""Menus: select an entry with arrows and enter, or by its letter."""

from __future__ import annotations

import string
from collections.abc import Sequence
from dataclasses import dataclass

from rich.cells import cell_len
from textual import events
from textual.content import Content
from textual.widget import Widget
from textual.widgets import OptionList
from textual.widgets.option_list import Option

from plasmatui.text import clean_line
from plasmatui.ui.dialogs.base import Dialog
from plasmatui.ui.paragraph import Paragraph
from plasmatui.ui.widgets.drawing import fit

WIDEST = 40
"""Widest column of titles."""

_MOST = 18
"""Most entries in sight."""

_PADDING = 2
"""Columns around an entry."""

_BORDER = 2
"""Lines around a dialog."""


@dataclass(frozen=True)
class MenuItem:
    """An entry. `disabled` says why it is unavailable. `key`: the key that does the same without the menu."""

    id: str
    title: str
    note: str = ""
    disabled: str = ""
    key: str = ""


class _Options(OptionList):
    """Textual raises KeyError for a page of a list that has no room: before its layout, or in a tiny terminal."""

    def check_action(self, action: str, parameters: tuple[object, ...]) -> bool:
        return bool(self.scrollable_content_region) or action not in ("page_up", "page_down")


class MenuDialog(Dialog[str]):
    """Returns the id of the selected entry, or None.

    If some notes do not fit beside their entries, the line below the list shows that of the entry under the cursor.
    The letter of an unavailable entry shows there why it is unavailable.
    """

    LETTERS = string.digits[1:] + "abcdefghilmopqrstuvwxz"

    def __init__(self, title: str, items: Sequence[MenuItem]) -> None:
        super().__init__(title)
        self._items = tuple(items)
        self._titles = min(WIDEST, max((cell_len(item.title) for item in items), default=0))
        self._keys = max((len(item.key) for item in items), default=0)
        self._about = Paragraph(id="note")
        self._list = _Options(*(self._option(place, item) for place, item in enumerate(self._items)), markup=False)

    def contents(self) -> Sequence[Widget]:
        return (self._list, self._about)

    def on_mount(self) -> None:
        self.set_focus(self._list)
        self._list.highlighted = next((i for i, item in enumerate(self._items) if not item.disabled), None)

    def _option(self, place: int, item: MenuItem) -> Option:
        letter = self.LETTERS[place] if place < len(self.LETTERS) else " "
        title = fit(item.title, max(self._titles, cell_len(item.title)))
        key = f"  {item.key:<{self._keys}}" if self._keys else ""
        text = Content.assemble((f"{letter}  ", "bold $role-busy"), title, (key, "bold $role-busy"))
        if note := _note(item):
            text = Content.assemble(text, (f"  {note}", "$role-muted"))
        return Option(text, id=str(place), disabled=bool(item.disabled))

    def on_resize(self, event: events.Resize) -> None:
        room = self._list.scrollable_content_region.width - _PADDING
        cut = any(isinstance(each.prompt, Content) and each.prompt.cell_length > room for each in self._list.options)
        self._about.display = cut
        self._fit()

    def on_paragraph_grown(self, event: Paragraph.Grown) -> None:
        event.stop()
        self._fit()

    def _fit(self) -> None:
        around = _BORDER + (self._about.height if self._about.display else 0)
        self._list.styles.max_height = min(_MOST, max(3, int(self.app.size.height * 0.9) - around))

    def on_option_list_option_highlighted(self, event: OptionList.OptionHighlighted) -> None:
        event.stop()
        self._explain(self._items[int(event.option.id or 0)])

    def _explain(self, item: MenuItem) -> None:
        self._about.say([(_note(item), "role-muted")])

    async def pressed(self, key: str) -> bool:
        if key in ("j", "k"):
            self._list.action_cursor_down() if key == "j" else self._list.action_cursor_up()
            return True
        place = self.LETTERS.find(key) if len(key) == 1 else -1
        if 0 <= place < len(self._items):
            if self._items[place].disabled:
                self._about.display = True
                self._explain(self._items[place])
            else:
                self.dismiss(self._items[place].id)
            return True
        return await super().pressed(key)

    def on_option_list_option_selected(self, event: OptionList.OptionSelected) -> None:
        event.stop()
        self.dismiss(self._items[int(event.option.id or 0)].id)


def _note(item: MenuItem) -> str:
    return clean_line(item.disabled or item.note, 200)
