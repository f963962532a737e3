"""The Boot view: boot services and their logs, images, drift, unknown machines, and the events of all nodes."""

from __future__ import annotations

import re
from pathlib import Path

from textual.app import ComposeResult
from textual.containers import Vertical

from plasmatui import units
from plasmatui.model import wire
from plasmatui.model.event import EventLine
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.text import clean_line
from plasmatui.ui.boot.lines import CLIENT, FILE, IMAGE, SERVICE, SOURCE, parse_key, section_lines, wrong_parts
from plasmatui.ui.lines import LinesPane, wrapped
from plasmatui.ui.nodes.server_log_tail import TITLE, Tail
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    LogsRequested,
    PromptRequested,
    ViewRequested,
)
from plasmatui.ui.state.pxe_feed import PxeFeed
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.widgets.boxes import BOX_EDGES, Box
from plasmatui.ui.widgets.drawing import Flush

AGES = 5.0
"""Seconds between two updates of ages, and between two checks for data that must be queried again."""

EVENTS_HZ = 1.0
"""Updates of the events in a second. Each moves all their lines."""

NARROW = 100
"""Columns below which the second line names only the first fault."""
BESIDE = 160
"""Screen width in columns from which on the events are beside the rest."""

_ROLES = {"finding": "role-warning", "operation": "role-busy", "power": "bold"}

TAIL_LEAST = 4
"""Fewest lines of the servers' tail."""

NAME = 14
"""Widest column of names."""


def _event_line(line: EventLine, names: int) -> TextLine:
    """`names`: width of the column of nodes. The source follows the text, unless that names it."""
    time, text = f" {units.clock(line.wall)} ", line.text.replace(f": {line.node}: ", ": ", 1)
    return text_line(
        (time, "role-muted"),
        (f"{line.node or 'engine':<{names}}  ", "bold"),
        (text, "role-error" if line.failed else _ROLES.get(line.kind, "")),
        ("" if text.startswith(line.source) or line.source == "watch" else f"  {line.source}", "role-muted"),
        hang=len(time) + names + 2,
    )


class BootView(View):
    """See the module. Movement keys apply to the sections, or to the events if they have the focus."""

    SCOPE = "boot"

    def compose(self) -> ComposeResult:
        self.feed = PxeFeed(self)
        self.sections = LinesPane(wrap=True, id="services")
        self.pane = LinesPane(follow=True, wrap=True)
        self._news = Flush(self, self._redraw, EVENTS_HZ)
        self._filter = ""
        self._pattern: re.Pattern[str] | None = None
        self._in_events = False
        self._starts: list[str] = []
        self.tail = Tail()
        self.tail_box = Box(TITLE, self.tail, classes="fitted")
        self.tail_box.display = False
        self.events_box = Box("Events", self.pane, id="events")
        yield Vertical(Box("Boot servers", self.sections, classes="fitted"), self.tail_box, id="sections")
        yield self.events_box

    def on_mount(self) -> None:
        self.set_interval(AGES, self._tick, name="boot-ages")

    def on_resize(self) -> None:
        self._show_sections()
        self.call_after_refresh(self._wrapped_anew)

    def _wrapped_anew(self) -> None:
        self._share()
        self.sections.choose(self.sections.cursor)

    def _tick(self) -> None:
        if self.is_in_sight and not self.context.frozen:
            self.feed.look()
            self._show_sections()

    def focus_view(self) -> None:
        (self.pane if self._in_events else self.sections).focus()

    def shown(self) -> None:
        super().shown()
        self.feed.look()
        self._redraw()
        self.call_after_refresh(self.pane.ends, 1)
        self._share()

    def hidden(self) -> None:
        super().hidden()
        self.tail.close()

    def thawed(self) -> None:
        super().thawed()
        self.tail.catch_up()

    def update_view(self, dirt: Dirt) -> None:
        if Topic.EVENTS in dirt.topics:
            self._news.soon() if self.pane.lines else self._redraw()
        if Topic.LINK in dirt.topics:
            self.feed.look()
        if dirt.topics & {Topic.SOURCES, Topic.UNKNOWN, Topic.PXE, Topic.LINK}:
            self._show_sections()
            self.refresh_bars()

    def _show_sections(self) -> None:
        sections = section_lines(self.context)
        here = max(0, self._section())
        self._starts = [next(line.key for line in section if line.key) for section in sections]
        rows = sum(len(wrapped(line, self.inner_width - 1)) for section in sections for line in section)
        gap = (
            [text_line()]
            if self.app.size.width >= BESIDE or rows + len(sections) + BOX_EDGES <= self._share_of_sections
            else []
        )
        self.sections.set_lines([line for section in sections for line in (*gap, *section)][len(gap) :])
        if not self.sections.cursor:
            self.sections.choose(self._starts[min(here, len(self._starts) - 1)])
        self._share()

    @property
    def _height(self) -> int:
        return self.size.height or self.app.size.height - 3

    @property
    def _share_of_sections(self) -> int:
        """Return their lines above the events."""
        return max(3, self._height - max(5, self._height // 4))

    def _share(self) -> None:
        """Place sections and events side by side if the screen is wide enough. Otherwise the sections have a fixed
        share, so that an answer that comes late moves no event. The servers' tail gets the room that they leave."""
        beside = self.app.size.width >= BESIDE
        self.set_class(beside, "beside")
        room = (self._height if beside else self._share_of_sections) - BOX_EDGES
        needed = len(self.sections.lines)
        spare = room - needed - BOX_EDGES
        has_tail = self.tail_box.display = spare >= TAIL_LEAST
        self.tail.styles.height = max(0, spare)
        self.sections.styles.height = needed if has_tail else room
        self.tail.open() if has_tail and self.is_in_sight else self.tail.close()
        self._say_title()

    def _say_title(self) -> None:
        here = f"{self.context.glyphs['closed']} " if self._in_events else ""
        pattern = f"  /{self._filter}" if self._filter else ""
        self.events_box.entitle(clean_line(f"{here}Events {len(self.context.store.events)}{pattern}"))

    def _redraw(self) -> None:
        events = [line for line in self.context.store.events if self._passes(line)]
        names = min(NAME, max((len(line.node or "engine") for line in events), default=0))
        lines = [_event_line(line, names) for line in events]
        self.pane.set_lines(lines or [text_line((" no events", "role-muted"))])
        self._say_title()

    def _passes(self, line: EventLine) -> bool:
        return (
            self._pattern is None
            or self._pattern.search(f"{line.node} {line.source} {line.kind} {line.text}") is not None
        )

    def crumbs(self) -> list[TextPart]:
        wrong = wrong_parts(self.context)
        if self.context.store.past is not None:
            wrong = [(" events", "role-muted")]
        if self.app.size.width < NARROW:  # the names of the views need the room
            wrong = wrong[:1]
        return wrong or [(" The boot servers have no problems", "role-muted")]

    def back(self) -> bool:
        """Cancel the reading of an image, or clear the filter."""
        if self.feed.leave():
            return True
        if not self._filter:
            return False
        self._use("")
        return True

    def _use(self, text: str) -> str:
        try:
            pattern = re.compile(text, re.IGNORECASE) if text else None
        except re.error as error:
            return f"invalid regular expression: {error}"
        self._filter, self._pattern = text, pattern
        self._redraw()
        self.refresh_bars()
        return ""

    def idle(self) -> frozenset[str]:
        images = self.context.store.pxe.images
        idle = () if images is not None and images.versions else ("boot.activate", "boot.verify")
        return frozenset(idle if self.context.store.unknown else (*idle, "boot.enrol"))

    @property
    def _chosen(self) -> tuple[str, str]:
        """Return kind and name of the selected line, empty while the events have the focus."""
        return ("", "") if self._in_events else parse_key(self.sections.cursor)

    def _version(self) -> wire.ImageVersion | None:
        kind, name = self._chosen
        version = self.context.store.pxe.version(name) if kind == IMAGE else None
        if version is None:
            self.tell("select an image version first: tab, then down", "warning")
        return version

    # Actions that look

    def _section(self) -> int:
        """Return the index of the section with the cursor, -1 if there is none."""
        keys = [line.key for line in self.sections.lines if line.key]
        if self.sections.cursor not in keys:
            return -1
        place = keys.index(self.sections.cursor)
        return sum(keys.index(start) <= place for start in self._starts) - 1

    def action_section(self, step: int) -> None:
        """Go to the next section. The events are the last one."""
        current = len(self._starts) if self._in_events else self._section()
        target = (current + step) % (len(self._starts) + 1)
        self._in_events = target == len(self._starts)
        if not self._in_events:
            self.sections.choose(self._starts[target])
        self.focus_view()
        self._say_title()

    def action_open(self) -> None:
        from plasmatui.ui.dialogs.pxe import DiffDialog, VersionDialog

        kind, name = self._chosen
        store = self.context.store
        if kind == IMAGE and (version := store.pxe.version(name)) is not None:
            self.app.push_screen(VersionDialog(version))
        elif kind == FILE and (file := store.pxe.file(name)) is not None:
            self.app.push_screen(DiffDialog(file))
        elif kind == SERVICE:
            self.request(LogsRequested(("http" if name == "boot-service" else name,)))
        elif kind == SOURCE and name in store.sources:
            self.request(LogsRequested((store.sources[name].kind,)))
        elif kind == CLIENT:
            self.tell(f"to enrol {name}, press {self.context.keymap.first('boot.enrol')}")

    def action_verify(self) -> None:
        version = self._version()
        if version is None:
            return
        if self.feed.reads:
            self.tell("an image is being verified; esc cancels", "warning")
        else:
            self.feed.verify(version.name)

    def file_shown(self) -> tuple[Path, int] | None:
        kind, name = self._chosen
        file = self.context.store.pxe.file(name) if kind == FILE else None
        return (Path(file.path), 1) if file is not None else None

    def action_again(self) -> None:
        self.feed.look(fresh=True)

    def action_copy(self) -> None:
        kind, name = self._chosen
        pxe = self.context.store.pxe
        text = ""
        if kind == IMAGE and (version := pxe.version(name)) is not None:
            text = version.fix
        elif kind == FILE and (file := pxe.file(name)) is not None:
            text = file.fix
        elif kind == SERVICE and pxe.services is not None:
            text = next((service.fix for service in pxe.services.services if service.name == name), "")
        elif kind == CLIENT:
            text = name
        if text:
            self.copy(text)
        else:
            self.tell("nothing to copy: select a problem, a version or a machine", "warning")

    def action_checks(self) -> None:
        self.request(ViewRequested("checks", step=True))

    def action_filter(self) -> None:
        before = self._filter

        def undo() -> None:
            self._use(before)

        self.request(PromptRequested(PromptUse("/", self._use, change=self._use, cancel=undo, value=before)))

    def action_older(self) -> None:
        self.spawn(self._older(), "older events")

    async def _older(self) -> None:
        events = self.context.store.events
        before = events[0].number if events else 0
        reply = await self.context.link.ask(wire.ListEvents(before=before))
        assert isinstance(reply, wire.Events)
        if reply.events:
            self.context.store.remember_events(reply.events)
        else:
            self.tell("there are no older events")

    def action_move(self, steps: int) -> None:
        (self.pane if self._in_events else self.sections).move(steps)

    def action_page(self, pages: float) -> None:
        (self.pane if self._in_events else self.sections).page(pages)

    def action_ends(self, direction: int) -> None:
        (self.pane if self._in_events else self.sections).ends(direction)

    # Actions that act

    def action_enrol(self) -> None:
        kind, name = self._chosen
        unknown = self.context.store.unknown
        chosen = [client for client in unknown if kind == CLIENT and client.mac == name]
        if not chosen and len(unknown) == 1:
            chosen = list(unknown)
        if not chosen:
            why = (
                "select an unknown machine first: tab, then down" if unknown else "no unknown machine has asked to boot"
            )
            self.tell(why, "warning")
            return
        from plasmatui.ui.dialogs.enrol import EnrolDialog

        def accepted(request: wire.EnrolNode | None) -> None:
            if request is not None:
                self.spawn(self._enrol(request), f"enrol {request.name}")

        self.app.push_screen(EnrolDialog(chosen[0]), accepted)

    async def _enrol(self, request: wire.EnrolNode) -> None:
        await self.context.link.ask(request)
        self.tell(f"{request.name} is in the inventory, with MAC {request.mac}")

    def action_activate(self) -> None:
        version = self._version()
        if version is None:
            return
        if version.active:
            self.tell(f"{version.name} is already active for {version.profile}", "warning")
            return
        self._switch(version, wire.ActivateImage(version.name), self.context.cli("images", "activate", version.name))

    def action_rollback(self) -> None:
        version = self._version()
        images = self.context.store.pxe.images
        if version is None or images is None:
            return
        before = self.context.store.pxe.version(images.previous.get(version.profile, ""))
        if before is None:
            self.tell(f"{version.profile}: no version was active before this one", "warning")
            return
        body = wire.RollBackImage(before.profile, before.name)
        self._switch(before, body, self.context.cli("images", "rollback", before.profile))

    def _switch(self, new: wire.ImageVersion, body: wire.ActivateImage | wire.RollBackImage, command: str) -> None:
        from plasmatui.ui.dialogs.pxe import switch_dialog

        images = self.context.store.pxe.images
        if images is None:
            return
        if new.state is wire.ImageState.DAMAGED:
            self.tell(f"{new.name} is damaged: {new.reason}", "error")
            return
        old = next((each for each in images.versions if each.profile == new.profile and each.active), None)

        def accepted(yes: bool | None) -> None:
            if yes:
                self.feed.switch(body)

        self.app.push_screen(switch_dialog(images.root, old, new, command), accepted)
