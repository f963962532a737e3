"""Voters that count as out because an action on them may still take effect.

A BMC resets a machine some time after it has accepted the command, and `systemctl reboot` returns before anything
stops. Until then the voter looks healthy. Once it was seen down, its raft groups say when it is back.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from plasmatui.journal.memory import Memory

if TYPE_CHECKING:
    from plasmatui.cluster.raft import RaftGroup

OUT: Final = "out:"
"""Journal key prefix, before a node's name: until when it counts as out, in Unix seconds."""

TIMEOUT: Final = 120.0
"""Seconds after an action within which the voter goes down if it does at all. systemd gives a service 90 s to stop
(DefaultTimeoutStopSec, systemd-system.conf(5))."""


@dataclass
class _Awaited:
    """A voter that is expected to go down. `since`, `until`: monotonic seconds. `down`: the groups in which the voter
    was seen down."""

    since: float
    until: float
    acting: bool = False
    down: set[str] = field(default_factory=set)


class Effects:
    """Tracks the voters that may still go down. `on_change` is called when a voter begins or ceases to count as out."""

    def __init__(self, memory: Memory, on_change: Callable[[], None]) -> None:
        self._memory = memory
        self._on_change = on_change
        self._awaited: dict[str, _Awaited] = {}

    @property
    def nodes(self) -> frozenset[str]:
        return frozenset(self._awaited)

    def left(self, node: str) -> float:
        """Return for how many more seconds a node counts as out if nothing is seen; 0 if it does not."""
        return max(0.0, self._awaited[node].until - time.monotonic()) if node in self._awaited else 0.0

    def recall(self) -> None:
        """Continue to wait for what the previous engine waited for, or for a voter under its new name."""
        now = time.monotonic()
        for node, until in self._memory.under(OUT).items():
            if node in self._awaited:
                continue
            if until.isdigit() and (left := min(int(until) - time.time(), TIMEOUT)) > 0:
                self._awaited[node] = _Awaited(now, now + left)

    def expect(self, node: str, *, acting: bool) -> None:
        """Count a voter as out from now on. While an action on it runs (`acting`), the time does not pass."""
        now = time.monotonic()
        awaited = self._awaited.get(node)
        if acting or awaited is None:
            awaited = self._awaited[node] = _Awaited(now, now)
        awaited.until, awaited.acting = now + TIMEOUT, acting
        self._memory.put(OUT + node, b"%d" % (time.time() + TIMEOUT))
        self._on_change()

    def observe(self, groups: Iterable[RaftGroup], asked: float) -> None:
        """Use raft groups whose reading began at the monotonic time `asked`."""
        groups = tuple(groups)
        for node, awaited in tuple(self._awaited.items()):
            members = ((group.name, group.member(node)) for group in groups)
            healthy = {name: member.healthy for name, member in members if member is not None and member.voter}
            if asked >= awaited.since:
                awaited.down.update(name for name, well in healthy.items() if not well)
            no_voter = not healthy and all(group.readable for group in groups)
            back = not awaited.acting and all(healthy.values())  # only one of its services was restarted
            seen = bool(awaited.down and healthy) and (awaited.down >= healthy.keys() or back)
            if no_voter or seen or (not awaited.acting and time.monotonic() >= awaited.until):
                self.end(node)

    def end(self, node: str) -> None:
        if self._awaited.pop(node, None) is not None:
            self._memory.put(OUT + node, b"")
            self._on_change()
