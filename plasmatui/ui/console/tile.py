"""A tile of the Consoles view: a console widget and its node."""

from __future__ import annotations

import os
from collections.abc import Callable

from textual.worker import Worker

from plasmatui import units
from plasmatui.model import wire
from plasmatui.paths import UnsafeDirectoryError, make_private, state_root
from plasmatui.report.conditions import BROKEN_CONDITIONS, Condition, sign_of
from plasmatui.report.node_summary import node_status
from plasmatui.ui.commands.actions import STOP_TYPING, TYPING
from plasmatui.ui.console.feeds import ConsoleHub
from plasmatui.ui.console.recording_search import MOST_ROWS, excerpts
from plasmatui.ui.context import context_of
from plasmatui.ui.nodes.detail_lines import console_notice, console_trouble, writer_text
from plasmatui.ui.screens import toasts_and_workers
from plasmatui.ui.widgets.console import ConsoleView

SMALL_HZ = 2.0
FROZEN_LIMIT = 256 * 1024
"""Most bytes kept while a tile is frozen. Older ones are only in the recording."""


class Tile:
    """Connects a `ConsoleView` to a node's feed. `here`: this tile receives the keys."""

    def __init__(self, *, small: bool = False) -> None:
        """A `small` tile is only looked at: it shows the last lines with text, less often."""
        self.console = ConsoleView(preview=True, hz=SMALL_HZ) if small else ConsoleView()
        self.console.can_focus = not small
        self._hub: ConsoleHub | None = None
        self.node: str | None = None
        self.pattern = ""
        self.searched = ""
        """How far the search of the recording has come, "" if none runs."""
        self._searching: Worker[None] | None = None
        self.here = False
        self._held = bytearray()
        self._failed = ""

    def use(self, node: str | None) -> None:
        """Show this node's console, or none. Close the previous one."""
        if node == self.node:
            return
        self.release()
        hub = self._hub = context_of(self.console).hub
        self.node = node
        self._failed = ""
        self._held.clear()
        self.console.clear()
        self.search("")
        self.retitle()
        if node is not None:
            hub.subscribe(node, self)

    def release(self) -> None:
        """Stop reading the console. The widget may be gone."""
        if self.node is not None and self._hub is not None:
            self._hub.unsubscribe(self.node, self)
        self.node = None

    def other_typist(self) -> str:
        """Return who else types on this console, "" if nobody does."""
        store = context_of(self.console).store
        console = store.state(self.node or "").console
        pen = console.pen
        if pen is None or (store.welcome is not None and pen.client == store.welcome.client):
            return ""
        return f" {writer_text(console)}"

    def search(self, pattern: str, changed: Callable[[], None] = lambda: None) -> None:
        """Search the scrollback at once, and then the recording. "" ends the search. `changed` is called as it goes."""
        if self._searching is not None:
            self._searching.cancel()
        self.pattern, self.searched = pattern, ""
        self.console.search(pattern)
        if pattern:
            self._searching = toasts_and_workers.spawn(
                self.console, self._search_recording(changed), "search the recording"
            )

    async def _search_recording(self, changed: Callable[[], None]) -> None:
        def progress(size: int) -> None:
            self.searched = units.size(size) if size else ""
            changed()

        console, found = self.console, self.console.found
        if self.node is None or found.pattern is None:
            return
        lines, rows = [], 0
        chunks = context_of(console).hub.backwards(self.node, progress)
        try:
            async for line in excerpts(chunks, found.pattern, len(found.hits)):
                lines.append(line)
                rows += len(line) // console.vt.cols + 1
                if rows >= MOST_ROWS:
                    toasts_and_workers.tell(
                        console, "There are too many matches to show the oldest. Narrow the search.", "warning"
                    )
                    break
            console.show_older(lines[::-1])
        finally:
            progress(0)
        if not found.hits:
            toasts_and_workers.tell(console, f"{self.pattern} was not found in the stored output.", "warning")

    def retitle(self) -> None:
        """Show node, writer and console state in the border."""
        console = self.console
        if self.node is None:
            console.node = console.status = console.note = ""
            console.remove_class("failed")
            console.explain(((), False))
            return
        context = context_of(console)
        console.node = f"{context.glyphs['closed']} {self.node}" if self.here else self.node
        state = context.store.state(self.node)
        console.status = f"{TYPING}, {STOP_TYPING}" if console.writing else self.other_typist()
        told = node_status(state, context.glyphs, 0.0, context.work.get(self.node))
        console.set_class(told.condition in BROKEN_CONDITIONS, "failed")
        calm = told.condition in (Condition.HEALTHY, Condition.ON)
        doing = "" if calm else f"{sign_of(told.condition, context.glyphs)} {told.word}"
        if console.preview:  # it has no lower border
            console.status = "  ".join(filter(None, (console.status, doing)))
        else:
            console.note = "  ".join(filter(None, (doing, console_trouble(state))))
        console.explain(([self._failed], True) if self._failed else console_notice(context, self.node))

    def console_bytes(self, data: bytes) -> None:
        """Implements `Sink`."""
        if context_of(self.console).frozen and not self.console.writing:
            self._held += data
            del self._held[:-FROZEN_LIMIT]
        else:
            self.console.feed(data)

    def console_reset(self) -> None:
        """Implements `Sink`."""
        self._failed = ""
        self._held.clear()
        self.console.clear()
        self.search("")

    def console_error(self, message: str) -> None:
        """Implements `Sink`."""
        self._failed = message
        self.retitle()

    def thaw(self) -> None:
        """Show the bytes received while frozen."""
        self.console.feed(bytes(self._held))
        self._held.clear()

    async def save(self, tell: Callable[[str, str], None]) -> None:
        """Save the recording unchanged to a private file of the user, and show its path."""
        node = self.node
        if node is None:
            return
        context = context_of(self.console)
        console = context.store.state(node).console
        try:
            directory = make_private(state_root() / "saved")
            stamp = units.stamp(context.clock())
            safe = "".join(c if c.isascii() and (c.isalnum() or c in "-_.") else "_" for c in node)[:80]
            path = directory / f"{safe}-{stamp}.console"
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600)
            offset = console.start
            with os.fdopen(descriptor, "wb") as file:
                while True:
                    chunk = await context.link.ask(wire.ConsoleHistory(node, offset, 1 << 18))
                    if not isinstance(chunk, wire.ConsoleChunk) or not chunk.data:
                        break
                    file.write(chunk.data)
                    offset = chunk.offset + len(chunk.data)
        except (OSError, UnsafeDirectoryError) as error:
            tell(f"{node}: not saved: {error}", "error")
            return
        tell(f"{node}: {offset - console.start} bytes saved to {path}", "information")
