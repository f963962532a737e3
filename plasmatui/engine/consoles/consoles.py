"""Connect the BMCs' consoles with clients: always recorded, many readers, one writer."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from plasmatui.engine.consoles.recorder import Recorder
from plasmatui.engine.consoles.recording import SegmentFiles
from plasmatui.engine.interfaces import ClientId, ConsoleSink, Keeper, ProblemError
from plasmatui.engine.state.store import Store
from plasmatui.model import wire
from plasmatui.model.event import ConsoleChanged
from plasmatui.model.node import ConsoleState, PenHolder
from plasmatui.model.operation import NOWHERE, Origin
from plasmatui.model.typist import TYPING_TIMEOUT, Typist
from plasmatui.model.words import ConsoleStatus
from plasmatui.text import clean_line, last_lines

LINGER = 600.0
"""With policy "watched": seconds that a console stays open after its last use."""

COALESCE = 0.015
"""Bytes that arrive within this many seconds of each other are sent to readers together."""

TALLY = 60.0
"""Seconds between two audit entries while a client keeps writing."""

KEYSTROKE_INTERVAL = 1.0
"""Seconds between two updates of a typist's time, since each one goes to all clients."""

LAST_BYTES = 1024
"""Bytes in which a console's last line is looked for."""

MAX_HISTORY = 4 * 1024 * 1024
"""Most bytes of a recording in one answer."""


@dataclass
class _Line:
    keeper: ConsoleState = field(default_factory=ConsoleState)  # state reported by the keeper
    readers: dict[int, ConsoleSink] = field(default_factory=dict)
    pen: PenHolder | None = None
    typist: Typist | None = None
    typing_timer: asyncio.TimerHandle | None = None
    origin: Origin = NOWHERE  # origin of the client with write permission
    written: int = 0  # bytes it wrote that are not in the audit log yet
    tally: asyncio.TimerHandle | None = None
    outgoing: bytearray = field(default_factory=bytearray)
    outgoing_offset: int = 0
    sender: asyncio.TimerHandle | None = None
    sent: float = 0.0
    needed: float = 0.0  # monotonic time of the last use
    printed: float = float("-inf")  # monotonic time of the machine's last output


class ConsoleHub:
    """All consoles of an engine.

    Args:
        directory: where recordings are kept, one directory per node.
        always: policy "always": record every console. Otherwise record only watched ones.
        busy: nodes that an operation works on.
        tap: called with all bytes of all consoles as they arrive.
        make_files: makes the `SegmentFiles`; tests pass files that fail.
    """

    def __init__(
        self,
        directory: Path,
        store: Store,
        *,
        always: bool,
        busy: Callable[[], frozenset[str]],
        tap: Callable[[str, bytes], None] = lambda _, __: None,
        make_files: Callable[[Path], SegmentFiles] = SegmentFiles,
    ) -> None:
        self.keeper: Keeper | None = None
        self.always = always
        self._store = store
        self._busy = busy
        self._tap = tap
        self._recorder = Recorder(directory, self._publish, lambda text: store.notice("recordings", text), make_files)
        self._lines: dict[str, _Line] = {}
        self._wanted: frozenset[str] = frozenset()
        self._lingering: asyncio.TimerHandle | None = None
        self._refreshing: asyncio.Handle | None = None

    # --- life -----------------------------------------------------------------------------------------------------

    async def start(self, nodes: Iterable[str], keeper: Keeper) -> None:
        """Find the recordings of `nodes` (those with a console) and request their consoles."""
        self.keeper = keeper
        await self.replace(nodes)

    async def replace(self, nodes: Iterable[str]) -> None:
        """Replace the list of nodes with a console."""
        names = set(nodes)
        # A console that is served has a recording: new ones first, old ones last.
        await self._recorder.replace(names | self._lines.keys())
        for name in self._lines.keys() - names:
            self._forget(name)
        for name in sorted(names - self._lines.keys()):
            self._lines[name] = _Line()
        await self._recorder.replace(names)
        self.refresh()

    async def close(self) -> None:
        """Write bytes in memory to disk. The keeper closes the consoles themselves."""
        for handle in (self._lingering, self._refreshing):
            if handle is not None:
                handle.cancel()
        for name, line in self._lines.items():
            self._audit_written(name, line)
            for timer in (line.sender, line.tally, line.typing_timer):
                if timer is not None:
                    timer.cancel()
        await self._recorder.close()

    @property
    def open(self) -> int:
        """Return the number of open consoles."""
        return len(self.open_nodes)

    @property
    def open_nodes(self) -> frozenset[str]:
        """Return the nodes whose console is open."""
        return frozenset(node for node, line in self._lines.items() if line.keeper.status is ConsoleStatus.OPEN)

    @property
    def read_nodes(self) -> frozenset[str]:
        """Return the nodes whose console has a reader."""
        return frozenset(node for node, line in self._lines.items() if line.readers)

    @property
    def holds_engine(self) -> bool:
        """Return whether recording keeps the engine running."""
        return self.always and bool(self._lines)

    def refresh_soon(self) -> None:
        """Schedule one `refresh` for many changes. It looks at every node, so a large rack collects them for longer."""
        if self._refreshing is None:
            delay = len(self._lines) // 100 * 0.01
            self._refreshing = asyncio.get_running_loop().call_later(delay, self.refresh)

    def refresh(self) -> None:
        """Update which consoles must be open, after readers or operations changed."""
        self._refreshing = None
        now = time.monotonic()
        busy = self._busy()
        wanted = set()
        soonest = 0.0
        for name, line in self._lines.items():
            if line.readers or name in busy:
                line.needed = now
            end = line.needed + LINGER
            if self.always or (line.needed and end > now):
                wanted.add(name)
                soonest = min(soonest or end, end)
        if not self.always and wanted:
            if self._lingering is not None:
                self._lingering.cancel()
            delay = max(1.0, soonest - now)
            self._lingering = asyncio.get_running_loop().call_later(delay, self.refresh)
        if wanted != self._wanted:
            self._wanted = frozenset(wanted)
            if self.keeper is not None:
                self.keeper.want(self._wanted)
            for name in self._lines:
                self._publish(name)

    # --- from the BMCs --------------------------------------------------------------------------------------------

    def on_data(self, node: str, data: bytes) -> None:
        """Process bytes from a machine."""
        line = self._lines.get(node)
        if line is None or not data:
            return
        line.printed = time.monotonic()
        offset = self._recorder.append(node, data)
        self._tap(node, data)
        if not line.readers:
            return
        if not line.outgoing:
            line.outgoing_offset = offset
        line.outgoing += data
        if line.sender is None:
            loop = asyncio.get_running_loop()
            delay = line.sent + COALESCE - loop.time()
            if delay <= 0 or len(line.outgoing) > 16384:
                self._send(node)
            else:
                line.sender = loop.call_later(delay, self._send, node)

    def last_output(self, node: str) -> float:
        """Return the monotonic seconds at which a machine last printed something."""
        return self._lines[node].printed if node in self._lines else float("-inf")

    def last_line(self, node: str) -> str:
        """Return the last line of text that a machine has printed, or ""."""
        if node not in self._lines:
            return ""
        recording = self._recorder.recording(node)
        recent = recording.recent(max(recording.oldest_in_memory, recording.end - LAST_BYTES), LAST_BYTES)
        if recent is None:
            return ""
        lines = last_lines(recent[1].replace(b"\r", b"\n"))  # a progress display overwrites its line
        return clean_line(lines[-1].strip(), 200) if lines else ""

    def on_state(self, node: str, state: ConsoleState) -> None:
        """Update the console's state as reported by the keeper."""
        line = self._lines.get(node)
        if line is not None:
            line.keeper = state
            self._publish(node)

    # --- for the clients ------------------------------------------------------------------------------------------

    async def read(self, node: str, client: int, sink: ConsoleSink, history: int) -> wire.ConsoleOpened:
        """Start reading: return the past up to now. Later bytes go to `sink`."""
        line = self._line(node)
        recording = self._recorder.recording(node)
        wanted = min(history, MAX_HISTORY)
        offset, data = await self.history(node, max(recording.start, recording.end - wanted), wanted)
        if offset + len(data) < recording.oldest_in_memory:
            offset, data = recording.oldest_in_memory, b""
        rest = recording.recent(offset + len(data), recording.end)
        data += rest[1] if rest is not None else b""
        # From here on nothing may wait, so that no byte comes between the past and the first push.
        self._send(node)
        line.readers[client] = sink
        self.refresh()
        self._publish(node)
        return wire.ConsoleOpened(self.state(node), offset, data)

    async def history(self, node: str, offset: int, length: int) -> tuple[int, bytes]:
        """Return at most `length` bytes of the recording from `offset` on. They may begin later than requested."""
        self._line(node)
        return await self._recorder.read(node, offset, max(0, min(length, MAX_HISTORY)))

    async def since(self, node: str, wall: float, limit: int) -> tuple[bytes, tuple[tuple[float, int], ...]]:
        """Return at most the last `limit` bytes recorded since a time, and their (Unix seconds, number of bytes)."""
        return await self._recorder.since(node, wall, limit) if node in self._lines else (b"", ())

    async def tail(self, node: str, wall: float, limit: int) -> bytes:
        """Return what `since` does, without the times. A node without a console has printed nothing."""
        return (await self.since(node, wall, limit))[0] if node in self._lines else b""

    async def until(self, node: str, wall: float, limit: int) -> tuple[int, bytes]:
        """Return the last `limit` bytes recorded up to a time, and the offset of the first one."""
        return await self._recorder.until(node, wall, limit) if node in self._lines else (0, b"")

    def leave(self, node: str, client: int) -> None:
        """Stop reading for a client, and end its right to write."""
        line = self._lines.get(node)
        if line is None:
            return
        line.readers.pop(client, None)
        self.stop_typing(node, client)
        line.needed = time.monotonic()
        self.refresh()
        self._publish(node)

    def leave_all(self, client: int) -> None:
        """Remove a disconnected client from all consoles."""
        for node, line in self._lines.items():
            if client in line.readers or (line.pen is not None and line.pen.client == client):
                self.leave(node, client)

    def start_typing(self, node: str, client: ClientId, *, steal: bool) -> ConsoleState:
        """Give `client` the right to write. Take it from another client only with the steal option."""
        line = self._line(node)
        holder = line.pen
        if holder is not None and holder.client == client.number:
            return self.state(node)
        if holder is not None and not steal:
            raise ProblemError(
                "pen-held",
                f"{holder.user} ({holder.terminal}) is typing on {node}. To take over, add --steal",
            )
        if holder is not None:
            self._audit_written(node, line)
            text = f"took the console from {holder.user} on {holder.terminal}"
            self._store.audit(client.user, node, text, origin=client.origin)
        else:
            self._store.audit(client.user, node, "took the console to write on it", origin=client.origin)
        line.pen = PenHolder(client.number, client.user, client.terminal, time.time())
        line.origin = client.origin
        self._end_typing(node, line)
        return self.state(node)

    def stop_typing(self, node: str, client: int) -> ConsoleState:
        """End the client's right to write."""
        line = self._line(node)
        if line.pen is not None and line.pen.client == client:
            self._audit_written(node, line)
            line.pen = None
            self._end_typing(node, line)
        return self.state(node)

    def write(self, node: str, client: int, data: bytes) -> None:
        """Send bytes to the machine. They are never logged, because they may be a password."""
        line = self._typed_by(node, client)
        self._note_keystroke(node, line)
        self._keeper().write(node, data)
        line.written += len(data)
        if line.tally is None:
            line.tally = asyncio.get_running_loop().call_later(TALLY, self._audit_written, node, line)

    def send_break(self, node: str, client: ClientId) -> None:
        line = self._typed_by(node, client.number)
        self._keeper().send_break(node)
        self._note_keystroke(node, line)
        self._store.audit(client.user, node, "sent a serial break", origin=client.origin)

    async def reopen(self, node: str, client: ClientId, *, takeover: bool) -> ConsoleState:
        """Close the console and open it again."""
        self._line(node)
        text = "takes the console over" if takeover else "reopens the console"
        self._store.audit(client.user, node, text, origin=client.origin)
        self._lines[node].needed = time.monotonic()
        self.refresh()
        await self._keeper().reopen(node, takeover=takeover)
        return self.state(node)

    def state(self, node: str) -> ConsoleState:
        """Return the console's state for clients: the keeper's state plus readers and writer."""
        line = self._line(node)
        recording = self._recorder.recording(node)
        problem = self._recorder.problem(node)
        return msgspec.structs.replace(
            line.keeper,
            message=line.keeper.message or problem,
            recording=node in self._wanted and not problem,
            readers=len(line.readers),
            pen=line.pen,
            typist=line.typist,
            end=recording.end,
            start=recording.start,
        )

    # --- inside ---------------------------------------------------------------------------------------------------

    def _line(self, node: str) -> _Line:
        line = self._lines.get(node)
        if line is None:
            raise ProblemError(
                "no-bmc", f"{node} has no console: the inventory names neither a BMC nor a console for it"
            )
        return line

    def _typed_by(self, node: str, client: int) -> _Line:
        line = self._line(node)
        if line.pen is None:
            raise ProblemError("pen-held", f"{node}: press i before typing")
        if line.pen.client != client:
            raise ProblemError("pen-held", f"{line.pen.user} ({line.pen.terminal}) is typing on {node}")
        return line

    def _note_keystroke(self, node: str, line: _Line) -> None:
        assert line.pen is not None
        now = time.time()
        if line.typist is not None and abs(now - line.typist.typed_at) < KEYSTROKE_INTERVAL:
            return
        line.typist = Typist(line.pen.user, line.origin.login or "", now)
        if line.typing_timer is not None:
            line.typing_timer.cancel()
        line.typing_timer = asyncio.get_running_loop().call_later(TYPING_TIMEOUT, self._end_typing, node, line)
        self._publish(node)

    def _end_typing(self, node: str, line: _Line) -> None:
        if line.typing_timer is not None:
            line.typing_timer.cancel()
        line.typist = line.typing_timer = None
        self._publish(node)

    def _keeper(self) -> Keeper:
        assert self.keeper is not None, "started before clients are served"
        return self.keeper

    def _forget(self, name: str) -> None:
        line = self._lines.pop(name)
        self._audit_written(name, line)
        for timer in (line.sender, line.typing_timer):
            if timer is not None:
                timer.cancel()

    def _publish(self, node: str) -> None:
        self._store.tell(node, "console", ConsoleChanged(self.state(node)))

    def _send(self, node: str) -> None:
        """Send collected bytes to the readers."""
        line = self._lines.get(node)
        if line is None:
            return
        if line.sender is not None:
            line.sender.cancel()
            line.sender = None
        if not line.outgoing:
            return
        line.sent = asyncio.get_running_loop().time()
        data = wire.ConsoleData(node, line.outgoing_offset, bytes(line.outgoing))
        line.outgoing.clear()
        frame = wire.encode(data)
        for sink in tuple(line.readers.values()):
            sink(data, frame)

    def _audit_written(self, node: str, line: _Line) -> None:
        if line.tally is not None:
            line.tally.cancel()
            line.tally = None
        if line.written and line.pen is not None:
            text = f"wrote {line.written} bytes to the console"
            self._store.audit(line.pen.user, node, text, origin=line.origin)
        line.written = 0
