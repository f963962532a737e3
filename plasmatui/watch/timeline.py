"""Combine the signals of all sources into one timeline per boot and node."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable
from functools import cached_property, partial
from itertools import takewhile

from plasmatui.model.boot import BootTimeline, Signal, SignalKind, UnknownClient
from plasmatui.model.facts import Identity as IdentityReading
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.boots import is_interrupted_download, is_late, is_old_panic, starts_boot
from plasmatui.watch.console.rulebook import Rulebook, shipped_rules
from plasmatui.watch.dead_end import has_crashed, is_dead_end, is_halted, nothing_boots, resets_itself
from plasmatui.watch.facts import BootFacts
from plasmatui.watch.identity import Identity, NodeIdentity
from plasmatui.watch.rules.diagnosis import Case, diagnose
from plasmatui.watch.rules.other_system import doubt_of
from plasmatui.watch.servers import Servers
from plasmatui.watch.stages import ORDER, Reading, spans_of
from plasmatui.watch.suspects import NormalLines

HISTORY_KEPT = 8
"""Past boots that are kept per node."""
QUIET = 10.0
"""After this many seconds of silence, open requests count as unanswered."""

Usual = Callable[[str, Stage], float | None]
_NOBODY: frozenset[str] = frozenset()
_WAITS = SignalKind.CONSOLE_WAITS
_ADDRESSED = (SignalKind.DHCP_ACK, SignalKind.PXE_ADDRESS, SignalKind.IPXE_ADDRESS, SignalKind.HTTP_REQUEST)
_ENDS = (SignalKind.POWER_OFF, SignalKind.REBOOT, SignalKind.PANIC, SignalKind.NO_BOOT_DEVICE, SignalKind.IPXE_SHELL)
_PAST_PROMPT = (SignalKind.KERNEL, SignalKind.STAGE2, SignalKind.LOGIN, SignalKind.EMERGENCY, *_ENDS)


class _Ended:
    """A past boot. Its properties are computed only when needed, to save time when a whole rack starts at once."""

    def __init__(self, node: str, facts: BootFacts) -> None:
        self.node = node
        self.facts = facts

    @cached_property
    def installer_from_network(self) -> bool:
        """Whether the boot started the installer from the network. Too many of these in a row are an install loop."""
        if not self.facts.beside_logs:
            return False  # servers' logs do not show a running installer
        reading = Reading(self.node, self.facts)
        if reading.disk:
            return False  # its firmware has only tried the network first
        installer = reading.reached is not None and ORDER[reading.reached] >= ORDER[Stage.INSTALLER_UP]
        return installer and any(
            ORDER[Stage.DHCP_LOADER] <= ORDER[stage] <= ORDER[Stage.HTTP_INITRD] for stage in reading.spans
        )

    @cached_property
    def broke_off(self) -> Signal | None:
        """The last signal of a boot whose kernel ran but whose system did not come up before the machine restarted.
        None for other boots, and if the machine was switched off."""
        if not self.facts.beside_logs or self.facts.has(SignalKind.POWER_OFF) or self.facts.leaving:
            return None
        position = Reading(self.node, self.facts).position()
        ran = ORDER[Stage.HTTP_KERNEL] if self.facts.has(SignalKind.REBOOT) else ORDER[Stage.KERNEL_START]
        if not ran <= position < ORDER[Stage.INSTALLER_UP]:
            return None  # with `quiet`, a kernel may print only that it restarts
        last = max(self.facts.marks.values(), key=lambda m: (m.kind in _ENDS, m.last_order))
        return last.last


class _Track:
    """The boots of one node: the current one, and past ones with the latest last."""

    def __init__(self) -> None:
        self.current = BootFacts(1)
        self.ended: deque[_Ended] = deque(maxlen=HISTORY_KEPT)

    @property
    def previous(self) -> BootFacts | None:
        """The previous boot, to which late lines may belong."""
        return self.ended[-1].facts if self.ended else None

    def network_boots(self, number: int) -> int:
        """Count the boots in a row before boot `number` that started the installer from the network and restarted by
        themselves. After a power-off, the next boot is intended and does not count."""
        count = 0
        for ended in reversed(self.ended):
            if ended.facts.number >= number:
                continue
            if not ended.installer_from_network or ended.facts.has(SignalKind.POWER_OFF):
                break
            count += 1
        return count

    def restarts(self, number: int) -> tuple[Signal, ...]:
        """Return the last signal of each boot in a row before boot `number` that broke off with the kernel running,
        the latest first."""
        before = [ended for ended in reversed(self.ended) if ended.facts.number < number]
        return tuple(each for each in takewhile(bool, (ended.broke_off for ended in before)) if each is not None)


class Correlator:
    """Builds the boot timelines of all nodes. `usual` returns the seconds that a stage usually takes. `servers` is
    set in a replay, where all logs are already read; else the state of the servers is learned from the signals.

    `feed` takes constant time; memory is bounded per node and in total. `timeline` does the interpretation, so call it
    only for nodes that changed.

    Attributes:
        normal: alarming lines of good boots. rules: returns the rules that the consoles were read with.
        last_login: returns a node's `Case.last_login`.
        clock: returns the present in Unix seconds. In a replay, every line is of the past.
    """

    def __init__(
        self, nodes: Iterable[NodeIdentity], usual: Usual | None = None, servers: Servers | None = None
    ) -> None:
        self.normal = NormalLines()
        self.rules: Callable[[], Rulebook] = shipped_rules
        self.last_login: Callable[[str], IdentityReading | None] = lambda _: None
        self.clock: Callable[[], float] = lambda: math.inf
        self._identity = Identity(nodes)
        self._usual = usual
        self._servers = servers or Servers()
        self._learns = servers is None
        self._tracks: dict[str, _Track] = {}
        self._quiet: set[str] = set()
        self._told: dict[str, tuple[str, ...]] = {}

    def feed(self, signal: Signal, now: float, node: str = "") -> frozenset[str]:
        """Add a signal that arrived at `now` (Unix seconds). Return the nodes whose timeline changed. Pass `node` if
        it is known."""
        if self._learns:
            self._servers.note(signal)
        if node:
            self._identity.learn(signal, node)
        else:
            node = self._identity.node_of(signal)
        if node not in self._identity.nodes:
            return _NOBODY
        track = self._tracks.get(node)
        if track is None:
            track = self._tracks[node] = _Track()
        facts = track.current
        if is_old_panic(facts, signal):
            return _NOBODY
        if starts_boot(facts, signal):
            facts = self._next_boot(node, track, signal)
        elif (previous := track.previous) is not None and (
            is_late(facts, signal, self.clock()) or is_interrupted_download(previous, facts, signal)
        ):
            facts = previous
        if signal.wall is not None and signal.wall - now > facts.skew:
            facts.skew, facts.skew_line = signal.wall - now, signal
        if self._learns and signal.kind is SignalKind.LOGIN and not facts.has(SignalKind.LOGIN, SignalKind.EMERGENCY):
            self.normal.add(line for _, line in facts.suspects)
        if _leaves_network(facts, signal):
            facts.error_before_loader = self._read(node, track, facts, now, at_end=False).error
        changed = facts.record(signal, now)
        self._quiet.discard(node)
        return frozenset((node,)) if changed else _NOBODY

    def timeline(self, node: str, now: float | None = None, *, at_end: bool = False) -> BootTimeline | None:
        """Return the current boot of a node, or None if it has no signals. `at_end`: no more signals will come."""
        track = self._tracks.get(node)
        if track is None or not (track.current.order or (at_end and track.current.suspects)):
            return None
        return self._read(node, track, track.current, now, at_end=at_end)

    def number(self, node: str) -> int:
        """Return the number of the boot that `timeline` would return, without interpreting it; 0 for none."""
        track = self._tracks.get(node)
        return track.current.number if track is not None and track.current.order else 0

    def history(self, node: str, after: int = 0) -> tuple[BootTimeline, ...]:
        """Return the past boots after boot number `after`, the latest last."""
        track = self._tracks.get(node)
        if track is None:
            return ()
        return tuple(
            self._read(node, track, ended.facts, None, at_end=True)
            for ended in track.ended
            if ended.facts.number > after
        )

    def replace_nodes(self, nodes: Iterable[NodeIdentity]) -> None:
        """Go on with another list of nodes. The boots of those that stay do not change."""
        former, self._identity = self._identity, Identity(nodes)
        self._identity.take_over(former)
        for node in former.nodes.keys() - self._identity.nodes.keys():
            self.forget(node)

    def forget(self, node: str) -> None:
        """Free the memory for a node's boots."""
        self._tracks.pop(node, None)

    def tick(self, now: float) -> frozenset[str]:
        """Check nodes that fell silent. Return those whose findings changed only because time passed. Call this
        about once a second."""
        changed: set[str] = set()
        for node, track in self._tracks.items():
            if node in self._quiet or now - track.current.heard_at < QUIET:
                continue
            timeline = self._read(node, track, track.current, now, at_end=False)
            ids = tuple(finding.id for finding in timeline.findings)
            if self._told.get(node) != ids:
                self._told[node] = ids
                changed.add(node)
            if timeline.outcome != "running":
                self._quiet.add(node)  # its findings no longer change with time alone
        return frozenset(changed)

    def serial_ports(self, node: str) -> frozenset[str]:
        """Names of serial ports that the node's console showed as its own in its current boot."""
        track = self._tracks.get(node)
        return frozenset(track.current.serial_ports) if track is not None else frozenset()

    def host_keys(self, node: str) -> frozenset[str]:
        """Fingerprints of SSH host keys that the node's console showed in its current boot."""
        track = self._tracks.get(node)
        return frozenset(track.current.host_keys) if track is not None else frozenset()

    def address(self, node: str) -> str:
        """Return the IPv4 address that the node had last in its current boot, "" if none was seen."""
        track = self._tracks.get(node)
        marks = [mark for mark in track.current.find(*_ADDRESSED) if "." in mark.last.ip] if track is not None else []
        return max(marks, key=lambda mark: mark.last_order).last.ip if marks else ""

    def unknown_clients(self) -> tuple[UnknownClient, ...]:
        """Return machines that sent requests but are not in the inventory."""
        return self._identity.unknown_clients()

    def _next_boot(self, node: str, track: _Track, signal: Signal) -> BootFacts:
        old = track.current
        question = (
            old.take_last_question() if signal.kind in (SignalKind.TFTP_REQUEST, SignalKind.HTTP_REQUEST) else None
        )
        track.ended.append(_Ended(node, old))
        track.current = BootFacts(old.number + 1)
        track.current.expected = old.expected
        if old.ended:  # what the firmware printed before its first known line
            end = max(mark.last_order for mark in old.find(*_ENDS))
            while old.suspects and old.suspects[-1][0] >= end and old.has(SignalKind.REBOOT, SignalKind.POWER_OFF):
                track.current.suspects.appendleft((0, old.suspects.pop()[1]))
        if question is not None:
            track.current.give_question(question)
        return track.current

    def _read(self, node: str, track: _Track, facts: BootFacts, now: float | None, *, at_end: bool) -> BootTimeline:
        from plasmatui.watch.rules.order import RULES  # they are loaded with the first boot

        reading = Reading(node, facts, self._servers.sizes)
        waited = max(0.0, now - facts.heard_at) if now is not None and facts.heard_at else 0.0
        case = Case(
            reading,
            at_end,
            partial(track.network_boots, facts.number),
            waited,
            self._usual,
            partial(track.restarts, facts.number),
            self._identity.nodes[node].macs,
            self._servers,
            self.normal,
            self.rules,
            self.last_login(node),
        )
        findings = diagnose(case, RULES)
        prompt = _passphrase_prompt(case)
        return BootTimeline(
            node=node,
            number=facts.number,
            begin=facts.begin,
            reached=reading.reached,
            outcome=_outcome(case, findings_stop=any(f.severity is Severity.ERROR for f in findings), at_end=at_end),
            stages=spans_of(reading, self._usual),
            halted=is_halted(case),
            resets_itself=resets_itself(case),
            has_crashed=has_crashed(case),
            findings=findings,
            nothing_boots=nothing_boots(case),
            passphrase_prompt=prompt,
            network_error=reading.network_error,
            dead_end=not prompt and is_dead_end(case, findings),
            programs_seen=facts.has(SignalKind.INITRD, SignalKind.STAGE2, SignalKind.SYSTEMD),
        )


def _leaves_network(facts: BootFacts, signal: Signal) -> bool:
    """Whether a boot that has tried the network goes on to a boot loader. The rules then excuse what went before."""
    if signal.kind is not SignalKind.DISK_LOADER or facts.has(SignalKind.DISK_LOADER):
        return False
    return facts.has(SignalKind.PXE_START, SignalKind.IPXE_START)


def _passphrase_prompt(case: Case) -> str:
    """Return the prompt for a disk's passphrase if it is still open. An initrd goes on starting its network and sshd
    meanwhile, so only what needs the disk, or ends the boot, closes it."""
    prompts = [mark for mark in case.reading.facts.find(_WAITS) if mark.first.code == "passphrase"]
    is_open = prompts and not case.reading.facts.ended and prompts[0].last_order > case.after(*_PAST_PROMPT)
    return prompts[0].last.text if is_open else ""


def _outcome(case: Case, *, findings_stop: bool, at_end: bool) -> str:
    """Return the outcome of a boot. An installed system is healthy if it reached its login prompt without an error.
    A boot without a visible end or an error counts as running."""
    if findings_stop:
        return "stopped"
    reading = case.reading
    done = {stage for stage, span in reading.spans.items() if span.done}
    if Stage.FIRST_BOOT in done:
        return "healthy" if doubt_of(case) is None else "running"
    if Stage.INSTALLER_UP in done or Stage.SSH_READY in done:
        return "installer-up"
    facts = reading.facts
    if reading.restarting:
        return "running"
    ends = facts.find(*_ENDS, *((_WAITS,) if at_end else ()))
    if ends and ends[-1].last_order >= max((m.last_order for m in facts.marks.values() if m not in ends), default=0):
        return "stopped"
    failed = at_end and any(not reading.overcome(m, Stage.TFTP_LOADER) for m in facts.find(SignalKind.PXE_ERROR))
    return "stopped" if facts.ended or failed else "running"
