"""Collect the signs of life of nodes that accept no login, and find those that became unreachable together.

All waits here use the monotonic clock, because they decide whether a machine may be restarted.
"""

from __future__ import annotations

import itertools
import math
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from plasmatui.engine.health.expected_state import disrupts_machine
from plasmatui.engine.state.store import Store
from plasmatui.journal.memory import Memory
from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.event import LifeSignsSeen
from plasmatui.model.evidence import end_of_boot, failed_services
from plasmatui.model.failed import OF_LOGIN
from plasmatui.model.life_signs import LastScreen, LifeSigns, Passphrase
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, OperationRecord
from plasmatui.model.words import Power

LAST_SCREEN: Final = "last-screen:"
"""Journal key prefix, before a node's name. It is stored because a shutdown outlasts an engine."""

CONSOLE_PAUSE: Final = 300.0
"""Seconds without output after which a console no longer shows life. makedumpfile and e2fsck print their progress far
more often, and an idle person is not waited for."""

LAST_WORDS: Final = 30.0
"""Seconds after a boot has stopped in which its console may still print about that."""

TOGETHER: Final = 90.0
"""Seconds by which the nodes of one outage may seem to differ in when they became unreachable: a login waits for its
turn and for its timeout."""

CONVERGENCE: Final = 120.0
"""Seconds after the first node of an outage is back for which the others still belong to it. Spanning tree blocks a
port for up to 50 s (IEEE 802.1D), and then the node must be asked again."""

OUTDATED: Final = 900.0
"""Seconds after which a failed login must have been repeated. Monitoring tries even a drained node more often."""

READING: Final = 45.0
"""Seconds within which a node's system and services have been read again."""

LOCK_UP: Final = 40.0
LOCK_UP_PAUSE: Final = 120.0
"""Seconds for which reports of a lock-up must have gone on, and the longest pause between them. A stuck CPU is
reported again after twice `watchdog_thresh`, 20 s by default. A paused virtual machine reports all its CPUs once."""

_OF_A_BOOT: Final = (SignalKind.PXE_START, SignalKind.DISK_LOADER, SignalKind.KERNEL, SignalKind.LOGIN)


@dataclass
class _Silence:
    """A time without a login. It has begun between `earliest` and `latest`. `confirmed`: when a login last failed.
    Times are monotonic seconds."""

    earliest: float
    latest: float
    confirmed: float = -math.inf
    refuses_connections: bool = False
    is_denied: bool = False
    is_in_initrd: bool = False
    has_failed_operation: bool = False
    outage: int = 0
    had_fellows: float = -math.inf


@dataclass
class _Node:
    """Monotonic seconds of what was last seen of a node, each beside the value whose change is awaited."""

    silence: _Silence | None = None
    login: float = -math.inf
    login_stamp: float | None = None
    came_back: float = -math.inf
    moved: float = -math.inf
    movement: object = None
    stopped: float | None = None
    service_failed: float = -math.inf
    services: set[str] = field(default_factory=set)
    was_off: bool = False
    first_lock_up: float = -math.inf
    last_lock_up: float = -math.inf


class LifeSignWatch:
    """Keeps `NodeState.signs`.

    Args:
        services_answer: whether a service shows that a machine runs.

    Attributes:
        last_output: returns the monotonic seconds of the last bytes of a node's console.
        last_line: returns the last line of text on it.
        read_soon: asks monitoring to log in to a node.
        can_unlock: whether the site has a way to open a node's disk.
        has_unread_boot: whether a node's findings are those of an earlier boot.
    """

    def __init__(self, store: Store, memory: Memory, services_answer: Callable[[NodeState], bool]) -> None:
        self._store = store
        self._memory = memory
        self._services_answer = services_answer
        self._nodes: dict[str, _Node] = {}
        self._outages = itertools.count(1)
        self._grouped = -math.inf
        self.last_output: Callable[[str], float] = lambda _: -math.inf
        self.last_line: Callable[[str], str] = lambda _: ""
        self.read_soon: Callable[[str], None] = lambda _: None
        self.can_unlock: Callable[[str], bool] = lambda _: False
        self.has_unread_boot: Callable[[NodeState], bool] = lambda _: False
        store.on_row.append(self._on_row)

    def _node(self, name: str) -> _Node:
        return self._nodes.get(name) or self._nodes.setdefault(name, _Node())

    def on_signal(self, node: str, signal: Signal) -> None:
        """Note a shutdown, the firmware's set-up or a prompt on a console. What a BMC reports has no line."""
        if node not in self._store.states:
            return
        if signal.kind is SignalKind.POWER_OFF and signal.evidence.line:
            self._set_screen(node, LastScreen.SHUTDOWN)
        elif signal.kind is SignalKind.CONSOLE_WAITS and signal.code == LastScreen.SETUP:
            self._set_screen(node, LastScreen.SETUP)
        elif signal.kind is SignalKind.CONSOLE_WAITS and signal.code == "passphrase":
            self.read_soon(node)  # a system that runs may ask too, for an optional disk
        elif signal.kind in _OF_A_BOOT:
            self._node(node).last_lock_up = -math.inf
            self._set_screen(node, None)

    def on_lock_up(self, name: str) -> None:
        """Note that a console has just reported a soft lockup."""
        node, reported = self._node(name), time.monotonic()
        if reported - node.last_lock_up > LOCK_UP_PAUSE:
            node.first_lock_up = reported
        node.last_lock_up = reported
        self.observe(name)

    def _set_screen(self, node: str, screen: LastScreen | None) -> None:
        if screen is not self._screen(node):
            self._memory.put(LAST_SCREEN + node, (screen or "").encode())
            self.observe(node)

    def _screen(self, node: str) -> LastScreen | None:
        stored = self._memory.get(LAST_SCREEN + node)
        return next((each for each in LastScreen if each.encode() == stored), None) if stored else None

    def login_failed(
        self,
        name: str,
        *,
        refuses_connections: bool = False,
        is_denied: bool = False,
        is_in_initrd: bool = False,
        of_operation: bool = False,
    ) -> None:
        if name not in self._store.states:
            return
        self._notice_changes(self._store.states[name])
        node = self._node(name)
        node.silence = node.silence or _Silence(max(node.login, node.came_back), time.monotonic())
        if node.silence.confirmed < node.moved:
            self._grouped = -math.inf
        node.silence.confirmed = time.monotonic()
        node.silence.refuses_connections = refuses_connections
        node.silence.is_denied = is_denied
        node.silence.is_in_initrd = is_in_initrd
        node.silence.has_failed_operation |= of_operation
        self.observe(name)

    def login_worked(self, name: str) -> None:
        """Note a login that has read no facts. Others are noticed by those."""
        if name in self._store.states and self._node(name).silence is not None:
            self._end_silence(name, self._node(name))
            self.observe(name)

    def _on_row(self, _: OperationRecord, row: NodeRecord) -> None:
        """Note an operation's disruptions and failed logins. A drained node gets no finding for being unreachable, so
        only a failed operation shows that it needs help."""
        if disrupts_machine(row):  # a reset may begin a self-test that nothing else shows
            self._node(row.node).moved = time.monotonic()
            self._node(row.node).last_lock_up = -math.inf
        if row.state.ended and row.error in OF_LOGIN and row.node in self._store.states:
            self.login_failed(row.node, of_operation=True)
            self.read_soon(row.node)

    def quiet_for(self, name: str) -> float:
        """Return for how many seconds a node has shown nothing: no login, no output, and no change of power or boot."""
        self.observe(name)
        node = self._node(name)
        if node.silence is None:
            return 0.0
        return time.monotonic() - max(node.silence.latest, node.moved, self.last_output(name))

    def expected_to_answer(self) -> list[str]:
        """Return the nodes whose last login has worked, and that should still accept one."""
        states = self._store.states.items()
        return [name for name, state in states if _is_unexplained(state) and self._node(name).silence is None]

    def have_others_fallen_silent(self, name: str) -> bool:
        """Whether nodes that no operation changes have lost their logins since this one's last."""
        node = self._node(name)
        others = (each for each in self._unexplained_silences() if each is not node.silence)
        return any(each.latest + TOGETHER >= node.login for each in others)

    def observe(self, name: str) -> None:
        """Publish the signs of a node. Nothing is asked."""
        state = self._store.states.get(name)
        if state is None:
            return
        self._notice_changes(state)
        signs = self._signs(state, self._node(name))
        if signs.console_moves:
            signs = replace(signs, last_line=self.last_line(name))
        if signs != self._store.states[name].signs:
            self._store.tell(name, "health", LifeSignsSeen(signs))

    def _notice_changes(self, state: NodeState) -> None:
        node, now = self._node(state.name), time.monotonic()
        stamp = state.facts.system.at if state.facts.system is not None else 0.0
        if stamp != node.login_stamp:
            is_recalled = node.login_stamp is None
            node.login_stamp = stamp
            if not is_recalled:
                node.login = now
                self._end_silence(state.name, node)
        outcome = state.stage.outcome if state.stage is not None else ""
        movement = (state.power.since, state.stage.since if state.stage is not None else 0.0, outcome)
        if movement != node.movement:
            node.movement, node.moved = movement, now
            node.stopped = now if outcome == "stopped" else None
            if outcome == "stopped":
                self.read_soon(state.name)  # a login would show that the console is wrong
            if outcome == "healthy" and node.silence is not None:  # if nothing is monitored, no login follows to end it
                node.silence.has_failed_operation = False
        if state.power.value is not Power.UNKNOWN:
            was_off, node.was_off = node.was_off, state.power.value is Power.OFF
            if was_off and not node.was_off:
                self._set_screen(state.name, None)
        if state.findings or node.services:
            before, node.services = node.services, failed_services(state)
            if node.services - before:  # its cause may be a lost disk, which only a login shows
                node.service_failed = now
                self.read_soon(state.name)

    def _end_silence(self, name: str, node: _Node) -> None:
        if node.silence is not None:
            node.silence, node.came_back = None, time.monotonic()
            self._grouped = -math.inf
        self._set_screen(name, None)

    def _signs(self, state: NodeState, node: _Node) -> LifeSigns:
        now, silence = time.monotonic(), node.silence
        printed = self.last_output(state.name)
        screen = self._screen(state.name)
        if silence is None:
            is_unread = node.login < node.service_failed and now - node.service_failed < READING
            is_back = bool(node.services) and now - node.came_back < READING
            has_gone_on = node.stopped is not None and node.stopped + LAST_WORDS < printed > now - CONSOLE_PAUSE
            awaits_reading = is_unread or is_back or self.has_unread_boot(state)
            return LifeSigns(console_moves=has_gone_on, last_screen=screen, awaits_reading=awaits_reading)
        failed = silence.latest if node.stopped is None else node.stopped + LAST_WORDS
        self._group()
        passphrase = self._passphrase(state, silence)
        is_locked_up = _is_locked_up(node)
        shows_cause = passphrase is not None or is_locked_up
        return LifeSigns(
            is_silent=silence.has_failed_operation or bool(node.services) or shows_cause,
            answers=silence.is_denied or self._services_answer(state),
            refuses_connections=silence.refuses_connections,
            console_moves=printed > max(failed, now - CONSOLE_PAUSE),
            last_screen=screen,
            outage=silence.outage if _is_unexplained(state) and not shows_cause else 0,
            passphrase=passphrase,
            is_locked_up=is_locked_up,
        )

    def _passphrase(self, state: NodeState, silence: _Silence) -> Passphrase | None:
        is_on_console = state.stage is not None and state.stage.asks_for_passphrase
        if state.power.value is Power.OFF or not (is_on_console or silence.is_in_initrd):
            return None
        return Passphrase.STORED if self.can_unlock(state.name) else Passphrase.NOT_STORED

    def _group(self) -> None:
        """Give the nodes that may have become unreachable together one number. Do it at most once a second."""
        now = time.monotonic()
        if now - self._grouped < 1.0:
            return
        self._grouped = now
        for group in _overlapping(sorted(self._unexplained_silences(), key=lambda each: each.earliest)):
            if len(group) > 1:
                number = min(filter(None, (each.outage for each in group)), default=0) or next(self._outages)
                for silence in group:
                    silence.outage, silence.had_fellows = number, now
            elif now - group[0].had_fellows >= CONVERGENCE:
                group[0].outage = 0

    def _unexplained_silences(self) -> Iterator[_Silence]:
        """Yield the unreachable periods that nothing on their own node explains. A login that has failed before the
        last boot, or long ago, says nothing about the present."""
        oldest = time.monotonic() - OUTDATED
        for name, node in self._nodes.items():
            state, silence = self._store.states.get(name), node.silence
            if silence is None or silence.is_denied or silence.confirmed < max(node.moved, oldest):
                continue
            if state is None or _is_locked_up(node) or self._passphrase(state, silence) is not None:
                continue
            if _is_unexplained(state):
                yield silence


def _is_locked_up(node: _Node) -> bool:
    """Whether a console has kept reporting soft lockups, and still does. Reports from before the last login count for
    nothing: an overloaded machine prints them too."""
    has_lasted = node.last_lock_up - max(node.first_lock_up, node.login) >= LOCK_UP
    return has_lasted and time.monotonic() - node.last_lock_up <= LOCK_UP_PAUSE


def _is_unexplained(state: NodeState) -> bool:
    """Whether nothing of a node's own explains why it accepts no login."""
    has_stopped = state.stage is not None and state.stage.outcome == "stopped"
    is_on = state.power.value is not Power.OFF and not state.runs_installer
    is_left_alone = not state.expected.is_changing and not end_of_boot(state, time.time())
    return state.holds_system and is_on and is_left_alone and not has_stopped


def _overlapping(silences: list[_Silence]) -> Iterator[list[_Silence]]:
    """Yield the groups of periods that may have begun together. They must be sorted by `earliest`."""
    group: list[_Silence] = []
    latest = -math.inf
    for silence in silences:
        if group and silence.earliest > latest + TOGETHER:
            yield group
            group = []
        group.append(silence)
        latest = max(latest, silence.latest)
    if group:
        yield group
