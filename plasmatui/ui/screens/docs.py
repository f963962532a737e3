"""The manual on the screen: its pages and their links, a search, and the recipe for a node's fault."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from textual import events
from textual.app import ComposeResult

from plasmatui.base.manual_pages import INDEX, docs_dir, find_page, search
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.commands.keymap import typed
from plasmatui.ui.lines import Line, LinesPane
from plasmatui.ui.prompt import Prompt, PromptUse
from plasmatui.ui.terminal.external_viewers import open_text, pager, write_text
from plasmatui.ui.terminal.pacing import PacedScreen

MOST_HITS: Final = 100

_KEYS: Final = {"down up": "move", "enter": "link", "space b": "page", "/": "search", "|": "pager", "esc": "back"}
_PAGES: Final = {"pgdn": 1.0, "space": 1.0, "pgup": -1.0, "b": -1.0, "ctrl+d": 0.5, "ctrl+u": -0.5}
_MOVES: Final = {"down": 1, "j": 1, "up": -1, "k": -1}


@dataclass(frozen=True)
class Place:
    """A page, one section of it, or the results of a `query`.

    Attributes:
        facts: lines about a node, which stand above the text.
        names: the real names that replace the examples of the text.
    """

    page: str = INDEX
    heading: str = ""
    query: str = ""
    facts: tuple[TextLine, ...] = ()
    names: Mapping[str, str] = field(default_factory=dict)


def place_named(words: Sequence[str]) -> Place:
    """Return the place of `PAGE [HEADING]`. Any other words are searched for."""
    if not words:
        return Place()
    name, _, anchor = words[0].partition("#")
    heading = anchor or " ".join(words[1:])
    page = find_page(name)
    if page is not None and (not heading or page.section(heading) is not None):
        return Place(page.name, heading)
    return Place(query=" ".join(words))


class DocsScreen(PacedScreen[None]):
    """Enter follows the selected link. Escape goes back, and closes the screen on its first place."""

    AUTO_FOCUS = ""

    def __init__(self, place: Place | None = None) -> None:
        super().__init__()
        self._place = place or Place()
        self._trail: list[tuple[Place, int, str]] = []  # with the first line in sight, and the selected link
        self._title = Line(id="crumbs")
        self._keys = Line(id="keys")
        self._hints = Line(id="hints")
        self._prompt = Prompt(self._hints, lambda: None)
        self.pane = LinesPane(wrap=True)
        self.pane.can_focus = False

    def compose(self) -> ComposeResult:
        yield from (self._title, self.pane, self._hints, self._prompt, self._keys)

    def on_mount(self) -> None:
        named = (((f" {key}", "bold role-busy"), (f" {word} ", "")) for key, word in _KEYS.items())
        self._keys.say([part for parts in named for part in parts])
        self._show(self._place)

    def _show(self, place: Place) -> None:
        self._place = place
        try:
            self._place = place = _redirected(place)
            title, lines = _found(place.query) if place.query else _read(place, self.app.size.width - 1)
        except (OSError, UnicodeDecodeError) as error:
            title = "Manual"
            lines = [text_line((f"The manual cannot be read: {error}", "role-error"))]
        self._title.say([(f" {title}", "bold")])
        self.pane.begin(follow=False)
        self.pane.set_lines([*place.facts, *lines])
        if place.query:
            self.pane.move(0)

    async def on_key(self, event: events.Key) -> None:
        if self._prompt.is_open or self.app.screen is not self:
            return
        key = typed(event.key, event.character)
        if key in _PAGES:
            self.pane.page(_PAGES[key])
        elif key in _MOVES:
            self._move(_MOVES[key])
        elif key in ("tab", "shift+tab"):
            self.pane.move(1 if key == "tab" else -1)
        elif key in ("home", "g", "end", "G"):
            self.pane.scroll_to(y=0 if key in ("home", "g") else self.pane.max_scroll_y, animate=False, force=True)
        elif key == "enter":
            self._follow(self.pane.cursor)
        elif key == "/":
            self._prompt.open(PromptUse("search the manual: ", self._search))
        elif key == "|":
            self.run_worker(self._open_pager(), name="pager")
        elif key in ("esc", "backspace", "left"):
            self._back()
        elif key in ("q", "ctrl+c"):
            self.dismiss(None)
        else:
            return
        event.stop()
        event.prevent_default()

    def _move(self, step: int) -> None:
        """Go to the next link in sight, or else scroll. A jump to a distant link would skip steps of a recipe."""
        top = self.pane.scroll_offset.y
        links = [line.key for line in self.pane.lines[top : top + self.pane.size.height] if line.key][::step]
        if self.pane.cursor in links:
            links = links[links.index(self.pane.cursor) + 1 :]
        if links:
            self.pane.choose(links[0])
        else:
            self.pane.scroll_relative(y=step, animate=False, force=True, immediate=True)

    async def _open_pager(self) -> None:
        if problem := await open_text(self.app, pager(), "manual", write_text(self.pane.text)):
            self._title.say([(f" {problem}", "role-error")])

    def _search(self, query: str) -> str:
        if query.strip():
            self._go(Place(query=query))
        return ""

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        self._follow(event.pane.cursor)

    def _follow(self, key: str) -> None:
        target = key.partition(" ")[2]
        if not target:
            return
        file, _, anchor = target.partition("#")
        here = find_page(self._place.page)
        page = (here.linked_page(target) if here is not None else None) or find_page(file)
        if page is not None and page == here and not self._place.query:
            self._go(replace(self._place, heading=anchor))
        elif page is not None and page.folder == "repair":  # the next recipe is for the same node
            self._go(Place(page.name, anchor, names=self._place.names))
        else:
            self._go(Place(file if page is None else page.name, anchor))

    def _go(self, place: Place) -> None:
        self._trail.append((self._place, self.pane.scroll_offset.y, self.pane.cursor))
        self._show(place)

    def _back(self) -> None:
        if not self._trail:
            self.dismiss(None)
            return
        place, top, link = self._trail.pop()
        self._show(place)
        self.pane.choose(link)
        self.call_after_refresh(self.pane.scroll_to, y=top, animate=False, force=True)


def _redirected(place: Place) -> Place:
    """Return the place on the page that has its section now, because links are relative to that page."""
    page = find_page(place.page)
    if page is not None and place.heading and (section := page.section(place.heading)):
        return replace(place, page=section.page.name, heading=section.heading)
    return place


def _read(place: Place, width: int) -> tuple[str, list[TextLine]]:
    """Return the title and the lines of a page or a section."""
    from plasmatui.ui.screens.markdown import page_lines  # its parser would delay the start of the TUI

    page = find_page(place.page)
    if page is None:
        raise FileNotFoundError(f"{docs_dir()} has no page {place.page}")
    section = page.section(place.heading) if place.heading else None
    text = page.text() if section is None else f"{section.text.rstrip()}\n\nThe whole page: [{page.title()}](#)\n"
    filled = re.sub(r"\w+", lambda word: place.names.get(word[0], word[0]), text)
    return f"{page.title()} ({page.path.name})", page_lines(filled, width)


def _found(query: str) -> tuple[str, list[TextLine]]:
    """Return the title and the lines of a search."""
    hits = search(query)
    lines: list[TextLine] = []
    for number, hit in enumerate(hits[:MOST_HITS]):
        section = hit.section
        parts = ((" ", ""), (section.heading, "underline role-busy"), (f"  {section.page.name}", "role-muted"))
        lines.append(text_line(*parts, key=f"{number} {section.page.name}#{section.anchor}", cut=True))
        lines.append(text_line((f"   {hit.excerpt}", "role-muted"), cut=True))
    if not hits:
        lines.append(text_line((" No section contains these words. Press / to try others.", "")))
    elif len(hits) > MOST_HITS:
        lines.append(text_line((f" These are the first {MOST_HITS}. Press / and add a word.", "")))
    return f'Search for "{query}": {len(hits)} found', lines
