"""The finder: every action with its keys, found by what it does, also in the words of other tools. Enter runs it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from textual import events
from textual.widget import Widget
from textual.widgets import Input

from plasmatui.inventory.ranges import fold
from plasmatui.report.conditions import legend_lines
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.commands.action import MOVES, SCOPES, Action
from plasmatui.ui.commands.actions import ACTIONS, BY_ID, own_actions
from plasmatui.ui.commands.synonyms import SYNONYMS, searched
from plasmatui.ui.dialogs.base import Dialog
from plasmatui.ui.dialogs.lists import ListDialog
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.nodes.suggested_actions import next_steps
from plasmatui.ui.paragraph import Paragraph

KEYS, TITLES = 14, 56
"""Widths of the columns."""
WIDE = 110
"""Terminal width from which on commands are shown, too."""


def score(words: list[str], action: Action) -> int:
    """Return how well an action matches, 0 if not at all. Matches at the start of a word count more."""
    text = searched(action)
    synonyms = SYNONYMS.get(action.id.partition(".")[2], "")
    named = f" {action.title} {synonyms}".lower()
    total = 1
    for word in words:
        if word not in text:
            return 0
        total += 4 if action.title.lower().startswith(word) else 2 if f" {word}" in named else 1
        if word in synonyms.split():
            total += 2 if word in action.title.lower().split() else 1
    is_named_by_all = all(f" {word}" in named for word in words)
    return total * 2 if is_named_by_all else total


class LegendDialog(ListDialog[None]):
    FITS = True

    def __init__(self) -> None:
        super().__init__("Legend of symbols   esc: close")

    def on_mount(self) -> None:
        self.show_lines()

    def lines(self) -> list[TextLine]:
        return legend_lines(self.context.glyphs)


class FinderDialog(Dialog[Action]):
    """Returns the chosen action. `nodes`: those that orders would go to. The actions that fit them are listed
    first. `looks_first`: the other orders come last, behind the keys that only look."""

    INPUT_KEYS: ClassVar[frozenset[str]] = frozenset(("escape", "up", "down", "pageup", "pagedown"))

    def __init__(self, scope: str, nodes: tuple[str, ...], *, looks_first: bool = False) -> None:
        super().__init__("Keys and actions   type to search, enter: run, esc: close")
        self.add_class("tall")
        self._scope, self._targets, self._looks_first = scope, nodes, looks_first
        self._search = Input(
            placeholder="What do you want to do? For example: reboot, rescue, ssh, legend",
            id="search",
            select_on_focus=False,
        )
        self._search.cursor_blink = False
        self.pane = LinesPane(id="list", wrap=True)
        self.pane.can_focus = False
        self._about = Paragraph(id="note", indent=0)
        self._actions: dict[str, Action] = {}

    def contents(self) -> Sequence[Widget]:
        return (self._search, self.pane, self._about)

    def on_mount(self) -> None:
        self.set_focus(self._search)
        self._fill()

    def on_resize(self, event: events.Resize) -> None:
        cursor = self.pane.cursor
        self._fill()
        self.pane.choose(cursor)
        self._explain()

    def on_input_changed(self, event: Input.Changed) -> None:
        event.stop()
        self._fill()

    def _sections(self) -> dict[str, list[Action]]:
        welcome, scope = self.context.store.welcome, self._scope
        own = [action for action in ACTIONS if action.scope == scope and action.call != "all_actions"]
        own += own_actions(scope, welcome.actions if welcome is not None else {}).values()
        steps = next_steps(self.context, self._targets) if f"{scope}.all" in BY_ID else []
        fitting = [found for name, _ in steps if (found := BY_ID.get(f"{scope}.{name}") or BY_ID.get(f"global.{name}"))]
        sections = {SCOPES.get(scope, ""): [action for action in own if not action.acts]}
        others = ("global", *(("writing",) if scope == "consoles" else ()), "dialog")
        sections |= {SCOPES[each]: [action for action in ACTIONS if action.scope == each] for each in others}
        acts = {"Other changes" if fitting else "Changes": [action for action in own if action.acts]}
        sections = sections | acts if self._looks_first and fitting else acts | sections
        rest = {title: [each for each in actions if each not in fitting] for title, actions in sections.items()}
        return {f"For {fold(self._targets)}": fitting} | rest

    def _fill(self) -> None:
        sections, words = self._sections(), self._search.value.lower().split()
        self._actions = {action.id: action for actions in sections.values() for action in actions}
        lines: list[TextLine] = []
        if words:
            matches = self._found(words)
            lines = [self._line(action) for action in matches] or [text_line((" nothing found", "role-muted"))]
            if matches[:1] == [BY_ID["global.legend"]]:
                lines += [text_line(), *legend_lines(self.context.glyphs)]
        for title, actions in () if words else sections.items():
            moves = [action for action in actions if action.id.partition(".")[2] in MOVES]
            found = [self._line(action) for action in actions if action not in moves]
            if moves:
                keys = [key for each in moves for key in self.context.keymap.keys(each.id) if "+" not in key]
                found.append(text_line((f" {'':<{KEYS}} Move with ", ""), (" ".join(keys), "bold role-busy"), cut=True))
            lines += [text_line((title, "bold")), *found, text_line()] if found else []
        self.pane.begin(follow=False)
        self.pane.set_lines(lines)
        self.pane.move(0)
        self.pane.scroll_home(animate=False, force=True)
        self._explain()

    def _found(self, words: list[str]) -> list[Action]:
        """Return the best matches first. A key finds its action."""
        typed = self._search.value.strip()
        points = {
            id_: 100 if typed in self._keys(action) else score(words, action) for id_, action in self._actions.items()
        }
        return [self._actions[id_] for id_ in sorted(points, key=lambda id_: -points[id_]) if points[id_]]

    def _keys(self, action: Action) -> tuple[str, ...]:
        return self.context.keymap.keys(action.id) if action.id in BY_ID else ()

    def _line(self, action: Action) -> TextLine:
        reason = self.context.disabled(action)
        word = f"  :{action.word}" if action.word and not reason and self.app.size.width >= WIDE else ""
        return text_line(
            (f" {' '.join(self._keys(action)):<{KEYS}} ", "bold role-write" if action.acts else "bold role-busy"),
            (f"{action.title:<{TITLES if word else 0}}", "dim" if reason else ""),
            (f"  not now: {reason}", "role-error") if reason else (word, "role-muted"),
            key=action.id,
            cut=True,
        )

    def _explain(self) -> None:
        action = self._actions.get(self.pane.cursor)
        asks = "Asks first. " if action is not None and action.acts else ""
        self._about.say([(asks, "role-warning"), (action.help if action is not None else "", "role-muted")])

    async def pressed(self, key: str) -> bool:
        steps = {"up": -1, "down": 1, "pgup": -self.pane.size.height, "pgdn": self.pane.size.height}
        if key not in steps:
            return await super().pressed(key)
        self.pane.move(steps[key])
        self._explain()
        return True

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        self._choose()

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        event.stop()
        self._choose()

    def _choose(self) -> None:
        action = self._actions.get(self.pane.cursor)
        if action is not None and action.call:
            self.dismiss(action)
        elif action is not None:
            self.say("this action can only be run with its key")
