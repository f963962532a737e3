"""One node in tabs: its status, console, history and details, and what its BMC says about the hardware."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.app import ComposeResult
from textual.containers import Vertical

from plasmatui import units
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.report.audit import audit_lines
from plasmatui.report.hardware import hardware_lines, sort_faulty_sensors_first
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.ui.context import Context, context_of
from plasmatui.ui.lines import Clicked, LinesPane, wrapped
from plasmatui.ui.nodes import detail_lines
from plasmatui.ui.nodes.status_lines import status_lines
from plasmatui.ui.nodes.unit_log import UnitLog
from plasmatui.ui.screens.toasts_and_workers import spawn
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.terminal.pacing import repeat_in_background
from plasmatui.ui.widgets.boxes import entitle

if TYPE_CHECKING:
    from plasmatui.ui.console.tile import Tile

TABS = ("status", "console", "history", "details", "hardware")
QUERIES = {"sensors": "Sensors", "sel": "BMC event log", "inventory": "Parts"}
"""Sections of the tab `hardware`. The BMC is asked only when the tab is opened or refreshed."""
_SECTIONS = {"boot": "status", "operation": "status", "events": "history", "audit": "history"} | dict.fromkeys(
    QUERIES, "hardware"
)
"""The tab that has a subject."""
_TOPICS = {
    "status": {Topic.BOOTS, Topic.OPERATIONS, Topic.HEALTH, Topic.FAILED},
    "history": {Topic.EVENTS, Topic.AUDIT},
}
AGES = 2.0
"""Seconds between two updates of ages."""
Asked = tuple[wire.RequestBody, float, float]
"""A request, the connection and the moment that it was sent for."""


class NodeDetail(Vertical):
    """Detail pane of the node passed to `show`. "" shows none and closes the console."""

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.name_shown = ""
        self.tab = TABS[0]
        self.offered: tuple[str, ...] = TABS
        self.pane = LinesPane(wrap=True)
        self.pane.can_focus = False
        self.tile: Tile | None = None
        self._drawn = ("", "")
        self._history_drawn: object = None
        self._asked: set[Asked] = set()
        self._unit_log = UnitLog(self, self._redraw)
        self.evidence = False
        self._queries = tuple(QUERIES)
        self._answers: dict[tuple[str, str], list[TextLine]] = {}

    @property
    def context(self) -> Context:
        return context_of(self)

    def compose(self) -> ComposeResult:
        yield self.pane

    def on_mount(self) -> None:
        repeat_in_background(self, AGES, self._tick, "detail-ages")

    def on_resize(self) -> None:
        self._redraw()

    def on_unmount(self) -> None:
        if self.tile is not None:
            self.tile.release()

    def show(self, name: str, subject: str = "") -> None:
        """Show this node. `subject`: a tab, or a part of one. Without it the tab stays."""
        self.name_shown = name
        if subject:
            self._queries = (subject,) if subject in QUERIES else tuple(QUERIES)
            tab = _SECTIONS.get(subject, subject)
            self.tab = tab if tab in self.offered else TABS[0]
        self._redraw()

    def offer_console(self, on: bool) -> None:
        """Leave out the tab of the console while it is shown beside the pane."""
        self.offered = tuple(tab for tab in TABS if on or tab != "console")
        self.tab = self.tab if self.tab in self.offered else TABS[0]

    def on_clicked(self, event: Clicked) -> None:
        """Switch to the clicked tab."""
        if event.text in self.offered:
            event.stop()
            self.show(self.name_shown, event.text)

    def next_tab(self, step: int) -> None:
        """Go to the next tab, or the previous one with -1."""
        self.show(self.name_shown, self.offered[(self.offered.index(self.tab) + step) % len(self.offered)])

    def toggle_evidence(self) -> None:
        """Show or hide the log lines that prove findings and the stages of a boot."""
        self.evidence = not self.evidence
        self.pane.ends(-1)
        self.show(self.name_shown, "status")

    def refresh_detail(self, dirt: Dirt) -> None:
        """Redraw if a change concerns this node."""
        topics = dirt.topics.intersection(_TOPICS.get(self.tab, ()))
        if topics <= {Topic.BOOTS, Topic.OPERATIONS} and not self._follows_operations():
            topics = frozenset()
        if self.name_shown in dirt.names or topics:
            self._redraw()

    def _follows_operations(self) -> bool:
        """Whether a change of some boot or operation may show here. While many others boot, that is seldom so."""
        store = self.context.store
        return bool(store.state(self.name_shown).findings) or self._own_history() != self._history_drawn

    def _own_history(self) -> object:
        store = self.context.store
        return store.boots.get(self.name_shown), store.work_index.parts_of(self.name_shown)

    def ask_again(self) -> bool:
        """Query the BMC again if the tab shows its answers. Return False on other tabs."""
        if self.tab != "hardware":
            return False
        for what in self._queries:
            self._answers.pop((self.name_shown, what), None)
        self._redraw()
        return True

    def _tick(self) -> None:
        """Update ages and the time until the next try."""
        if self.tab in ("status", "console", "details") and self.name_shown and not self.context.frozen:
            self._redraw()

    def _redraw(self) -> None:
        name = self.name_shown if self.name_shown in self.context.store.nodes else ""
        self._show_console(name if self.tab == "console" else "")
        if self._drawn != (name, self.tab):
            self._drawn = (name, self.tab)
            self.pane.begin(follow=self.tab == "history")
        self._history_drawn = self._own_history()
        is_cut = False
        if not name or self.tab == "console":
            self.pane.set_lines(())
        elif self.tab == "status":
            self._ask_once(wire.AskTimeline(name))
            boots, size = self.context.store.boots.get(name, ()), (self.size.width, self.size.height)
            lines = status_lines(self.context, name, boots, size, self.evidence, self._unit_log.lines(name))
            self.pane.set_lines(lines)
            if self.evidence or self.context.store.state(name).findings:
                is_cut = sum(len(wrapped(line, self.size.width - 1)) for line in lines) > self.size.height
        elif self.tab == "history":
            self._ask_once(wire.ListEvents(node=name))
            self._ask_once(wire.ListAudit(nodes=(name,)))
            self.pane.set_lines(self._history(name))
        elif self.tab == "details":
            self.pane.set_lines(detail_lines.details(self.context, name))
        else:
            self.pane.set_lines(self._hardware(name))
        tabs = [(f" {tab} ", "reverse" if tab == self.tab else "role-muted") for tab in self.offered]
        entitle(self, [(f" {self.name_shown} ", "bold"), *tabs], self._more_parts() if is_cut else [])

    def _more_parts(self) -> list[TextPart]:
        """In view 1 the pane has no scrollbar. Name the key that shows the lines that do not fit."""
        if self.has_class("full"):
            return []
        key = self.context.keymap.first("nodes.page_down" if self.evidence else "nodes.open")
        return [(f" {key}", "bold role-busy"), (" more ", "role-muted")]

    def _show_console(self, name: str) -> None:
        if name and self.tile is None:
            from plasmatui.ui.console.tile import Tile  # the screen starts faster without the emulator

            self.tile = Tile(small=True)
            self.mount(self.tile.console)
        self.pane.display = not name
        if self.tile is not None:
            self.tile.console.display = bool(name)
            self.tile.use(name or None)
            self.tile.retitle()

    def _history(self, name: str) -> list[TextLine]:
        """Return the node's events, and between them the commands that were run on it."""
        store, glyph, now = self.context.store, self.context.glyphs, self.context.clock()
        dated = [
            (line.wall, text_line((f" {units.clock(line.wall)} ", "role-muted"), (line.text, ""), hang=11))
            for line in store.events
            if line.node == name
        ]
        commands = [line for line in store.audit if line.node == name]
        for command, shown in zip(commands, audit_lines(glyph, now, commands, nodes=False), strict=True):
            dated.append((command.wall, text_line((" ", ""), *shown.parts, hang=shown.hang + 1)))
        dated.sort(key=lambda pair: pair[0])
        return [line for _, line in dated] or [text_line((" Nothing has happened yet", "role-muted"))]

    def _ask_once(self, body: wire.RequestBody) -> None:
        """Fetch what the store does not have by itself, once for each connection and moment."""
        store = self.context.store
        asked = (body, store.link.since, store.at)
        if asked not in self._asked and store.link.online:
            self._asked.add(asked)
            spawn(self, self._fetch(body), f"ask {type(body).__name__}")

    async def _fetch(self, body: wire.RequestBody) -> None:
        store = self.context.store
        try:
            reply = await self.context.link.ask(body)
        except (EngineError, EngineUnreachableError):
            return
        if isinstance(reply, wire.Timelines):
            store.remember_boots(reply.timelines)
        elif isinstance(reply, wire.Events):
            store.remember_events(reply.events)
        elif isinstance(reply, wire.Audit):
            store.remember_audit(reply.lines)

    def _hardware(self, name: str) -> list[TextLine]:
        if self.context.store.past is not None:
            return [text_line((" BMC data has no history", "role-muted"))]
        lines: list[TextLine] = []
        for what in self._queries:
            if (name, what) not in self._answers:
                self._answers[(name, what)] = [text_line((f" Querying the BMC of {name} ...", "role-busy"))]
                spawn(self, self._query(name, what), f"{what} {name}")
            lines += [text_line((f" {QUERIES[what]}", "bold")), *self._answers[(name, what)], text_line()]
        return lines

    async def _query(self, name: str, what: str) -> None:
        lines: list[TextLine] = []
        try:
            async for answer in self.context.link.stream(wire.Query(what, (name,))):
                lines += hardware_lines(self.context.glyphs, sort_faulty_sensors_first(answer))
        except EngineError as error:
            lines = [text_line((error.problem.message, "role-error"))]
        except EngineUnreachableError as error:
            lines = [text_line((str(error), "role-error"))]
        lines.append(text_line((f" Updated {units.clock(self.context.clock())}, ctrl+r: refresh", "role-muted")))
        self._answers[(name, what)] = lines
        self._redraw()
