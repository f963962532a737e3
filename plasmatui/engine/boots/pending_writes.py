"""What the journal does not have yet: signals, boots and durations."""

from __future__ import annotations

from collections.abc import Callable

from plasmatui.engine.boots.backpressure import Backpressure
from plasmatui.journal.boots import BootJournal, Duration, encoded
from plasmatui.model.boot import BootTimeline, Signal, SignalKind

PENDING = 10_000
"""Signals that may wait for the journal. Above this, log reading pauses."""

SIGNALS_KEPT = 2000
"""Signals of one boot that are stored for the next engine process."""


class Unwritten:
    """Buffers signals, boots and durations until they are written to the journal.

    Attributes:
        room: whether more signals may come.
    """

    def __init__(self, journal: BootJournal) -> None:
        self.room = Backpressure(PENDING)
        self._journal = journal
        self._signals: list[tuple[str, float, bytes]] = []
        self._boots: dict[tuple[str, int], BootTimeline] = {}
        self._durations: list[Duration] = []
        self._counts: dict[str, int] = {}  # signals stored of each node's running boot

    def signal(self, node: str, heard: float, signal: Signal) -> None:
        """Add a signal, unless its boot has too many already. Suspicious lines leave room for the others."""
        if self._counts.get(node, 0) < (SIGNALS_KEPT // 2 if signal.kind is SignalKind.SUSPECT else SIGNALS_KEPT):
            self._counts[node] = self._counts.get(node, 0) + 1
            self.unprocessed(node, heard, signal)
            self.room.fill(len(self._signals))

    def unprocessed(self, node: str, heard: float, signal: Signal) -> None:
        """Add a signal that is not processed yet. It does not count towards its boot's limit."""
        self._signals.append((node, heard, encoded(signal)))

    def boot(self, boot: BootTimeline) -> None:
        self._boots[boot.node, boot.number] = boot

    def durations(self, found: list[Duration]) -> None:
        self._durations += found

    def forget(self, node: str) -> None:
        """Count the node's signals anew, for its next boot."""
        self._counts.pop(node, None)

    def boots_of(self, node: str) -> dict[int, BootTimeline]:
        """Return the boots of a node that are not written yet, by number."""
        return {number: boot for (name, number), boot in self._boots.items() if name == node}

    def write(self, positions: dict[str, bytes] | None, number: Callable[[str], int]) -> None:
        """Pass everything to the journal, together with the log positions that it was read at.

        Args:
            number: returns the number of a node's current boot.
        """
        signals = [(node, max(1, number(node)), heard, blob) for node, heard, blob in self._signals]
        self._journal.keep(signals, positions, self._boots.values(), self._durations)
        self._signals.clear()
        self.room.empty()
        self._boots.clear()
        self._durations.clear()
