"""Show a node's systemd journal, read over SSH."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace
from textual.widget import Widget
from textual.widgets import Input

from plasmatui import units
from plasmatui.model import wire
from plasmatui.model.boot import LogLine
from plasmatui.report.lines import TextPart
from plasmatui.ui.dialogs.base import Dialog
from plasmatui.ui.nodes.unit_log import fetch_journal
from plasmatui.ui.paragraph import Paragraph
from plasmatui.ui.terminal import clipboard
from plasmatui.ui.widgets.logpane import LogPane

INTERVAL: Final = 3.0
"""Seconds between two readings while the dialog follows the journal."""

PREVIOUS_BOOT, REFRESH = "p", "r"
_HINTS: Final = {"logs.search": "search", "logs.follow": "follow", "logs.copy": "copy"}


class JournalPane(LogPane, can_focus=False):
    def __init__(self) -> None:
        super().__init__(lambda line: [(line.text, "")])
        self.wrap = True

    def all_text(self) -> str:
        """Return the text for the pager and the editor."""
        return "\n".join(line.text for line in self.lines)


class JournalDialog(Dialog[None]):
    """The journal of a service, of the `failed` units, or else of the whole node. It has the keys of the Logs view."""

    def __init__(self, node: str, service: str = "", *, failed: tuple[str, ...] = ()) -> None:
        subject = service or units.first_few(failed)
        super().__init__(f"Journal of {subject} on {node}" if subject else f"Journal of {node}")
        self.add_class("tall")
        self.pane = JournalPane()
        self._status = Paragraph(indent=0)
        self._keys = Paragraph(indent=0)
        self._search = Input(placeholder="regular expression", id="search")
        self._search.display = self._search.cursor_blink = False
        self._request = wire.AskJournal(node, service, failed)
        self._problem = ""
        self._updated = ""
        self._is_reading = False

    def contents(self) -> Sequence[Widget]:
        return (self.pane, self._search, self._status, self._keys)

    def on_mount(self) -> None:
        hints = {self.context.keymap.first(action): word for action, word in _HINTS.items()}
        hints |= {PREVIOUS_BOOT: "previous boot", REFRESH: "refresh", "esc": "close"}
        self._keys.say_units([((key, "bold role-busy"), (f": {word} ", "")) for key, word in hints.items()])
        self.set_interval(INTERVAL, self._poll, name="journal")
        self._reload()

    @property
    def _is_following(self) -> bool:
        """A failed login is not repeated, because fail2ban would ban this host."""
        return self.pane.following and not self._request.previous_boot and not self._problem

    def _poll(self) -> None:
        if self._is_following and not self._is_reading:
            self._read()

    def _reload(self) -> None:
        self.pane.set_lines((), follow=True)
        self.pane.say_if_empty(f"Reading the journal of {self._request.node} over SSH ...")
        self._read()

    def _read(self) -> None:
        self._is_reading = True
        self.run_worker(self._fetch(), name=f"journal {self._request.node}", group="journal", exclusive=True)

    async def _fetch(self) -> None:
        journal = await fetch_journal(self.context, self._request)
        self._is_reading = False
        self._problem = journal.problem
        if self.pane.following and (journal.lines or not journal.problem):
            node = self._request.node
            lines = [LogLine(number, 0.0, "journal", "", node, text) for number, text in enumerate(journal.lines)]
            self.pane.set_lines(lines, follow=True)
            subject = units.first_few(journal.units) or "all units"
            self._updated = f"{subject}, updated {units.clock(self.context.clock())}"
        self.pane.say_if_empty("" if journal.problem else "No entries.")
        self._show_status()

    def on_log_pane_moved(self, event: LogPane.Moved) -> None:
        event.stop()
        self._show_status()

    def _show_status(self) -> None:
        mode: TextPart = ("FOLLOW ", "bold role-ok") if self._is_following else ("FOLLOW off ", "role-warning")
        if self._request.previous_boot:
            mode = ("PREVIOUS BOOT ", "bold role-warning")
        self._status.say([mode, (self._problem, "role-error") if self._problem else (self._updated, "role-muted")])

    async def pressed(self, key: str) -> bool:
        if self._search.display:
            self._close_search()
        elif key in ("esc", "q", "enter"):
            self.cancel()
        elif key == PREVIOUS_BOOT:
            self._request = replace(self._request, previous_boot=not self._request.previous_boot)
            self._reload()
        elif key == REFRESH:
            self._reload()
        elif (action := self.context.keymap.find("logs", key)) is not None:
            self._run_log_action(action.id)
        else:
            return False
        return True

    def _run_log_action(self, action: str) -> None:
        pane = self.pane
        moves = {
            "logs.down": 1,
            "logs.up": -1,
            "logs.page_down": pane.lines_in(1),
            "logs.page_up": pane.lines_in(-1),
            "logs.half_down": pane.lines_in(0.5),
            "logs.half_up": pane.lines_in(-0.5),
        }
        match action:
            case _ if action in moves:
                pane.move(moves[action])
            case "logs.first":
                pane.first()
            case "logs.follow" if pane.following:
                pane.move(0)
            case "logs.follow" | "logs.last":
                pane.follow()
            case "logs.wrap":
                pane.wrap = not pane.wrap
                pane.redraw()
            case "logs.copy" if pane.current is not None:
                self.say(clipboard.copy(self.app, pane.current.text))
            case "logs.search":
                self._search.display = True
                self.set_focus(self._search)
            case "logs.next_hit" | "logs.previous_hit" if pane.current is not None:
                self._go_to_match(pane.current.seq, is_forward=action == "logs.next_hit")

    def _close_search(self) -> None:
        self._search.display = False
        self.set_focus(None)

    def on_input_submitted(self, event: Input.Submitted) -> None:
        event.stop()
        text = event.value
        try:
            self.pane.pattern = re.compile(text, re.IGNORECASE if text == text.lower() else 0) if text else None
        except re.error as error:
            self.say(f"Invalid regular expression: {error}")
            return
        self._close_search()
        self.pane.redraw()
        self._go_to_match(len(self.pane.lines), is_forward=False)

    def _go_to_match(self, start: int, *, is_forward: bool) -> None:
        pattern = self.pane.pattern
        matches = [line.seq for line in self.pane.lines if pattern is not None and pattern.search(line.text)]
        if not matches:
            self.say("" if pattern is None else "No matches")
            return
        index = bisect_right(matches, start) if is_forward else bisect_left(matches, start) - 1
        index %= len(matches)
        self.pane.go_to(matches[index])
        self.say(f"Match {index + 1} of {len(matches)}")
