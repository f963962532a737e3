"""Turn the bytes of a serial console into signals."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Any, Final

from plasmatui.model.boot import Evidence, Signal, SignalKind
from plasmatui.text import clean_line, decode
from plasmatui.watch.console.line_patterns import COMMAND, OF_LOADER, OF_SYSTEM, WIDTH, without_clock
from plasmatui.watch.console.line_prefilter import InertLines, Need
from plasmatui.watch.console.phases import HANDS_OVER, RUNS, Boot, Fields, System
from plasmatui.watch.console.rule import ANY, BEFORE_KERNEL, SYSTEM, Phase, Rule
from plasmatui.watch.console.rulebook import Rulebook, shipped_rules
from plasmatui.watch.console.screen import LINE_CAP, SerialScreen
from plasmatui.watch.console.suspect_collector import Suspect, Telling
from plasmatui.watch.facts import STALLED
from plasmatui.watch.suspects import BEFORE_PROMPT, LAST

K = SignalKind

_DOTS: Final = re.compile(rb"^ *((?:https?|tftp)://[^\s.]+(?:\.[^\s.]++)*)\.{12,} *$")
"""A download without data for over ten seconds: iPXE prints one dot per second (src/core/monojob.c)."""
_SEEN_CAP: Final = 4096
_JOINED_CAP: Final = 4096

_ATTEMPTS: Final = frozenset({K.PXE_START, K.IPXE_START, K.IPXE_FETCH, K.KERNEL})
"""Steps that a machine may repeat within one boot. Each repeat is reported, and so are the messages after it."""
_PHASE: Final = {
    K.FIRMWARE: Phase.FIRMWARE,
    K.PXE_START: Phase.FIRMWARE,
    K.NO_BOOT_DEVICE: Phase.FIRMWARE,
    K.IPXE_START: Phase.IPXE,
    K.DISK_LOADER: Phase.LOADER,
    K.KERNEL: Phase.KERNEL,
    K.INITRD: Phase.USER,
    K.STAGE2: Phase.USER,
    K.SYSTEMD: Phase.USER,
    K.SERIAL_PORT: Phase.USER,
    K.LOGIN: Phase.USER,
    K.REBOOT: Phase.FIRMWARE,
    K.POWER_OFF: Phase.FIRMWARE,
}
_SHOWS: Final = (
    dict.fromkeys((K.PXE_ADDRESS, K.PXE_FILE, K.PXE_ERROR, K.BOOT_REFUSED, K.LOADER_ERROR), Phase.FIRMWARE)
    | dict.fromkeys(
        (K.IPXE_ADDRESS, K.IPXE_NO_ADDRESS, K.IPXE_LINK, K.IPXE_FETCH, K.IPXE_ERROR, K.IPXE_SHELL),
        Phase.IPXE,
    )
    | dict.fromkeys((K.PANIC, K.OUT_OF_MEMORY, K.TROUBLE, K.EMERGENCY, K.UNIT_FAILED, K.RECOVERED), Phase.USER)
)
"""The phase that a message implies. Used for text that begins in the middle of a boot."""
_BY_IPXE: Final = frozenset({K.IPXE_ADDRESS, K.IPXE_NO_ADDRESS, K.IPXE_LINK, K.IPXE_FETCH})
"""Messages that only iPXE writes. They identify it where a vendor replaced the name in iPXE's banner."""
_STAMPED: Final = re.compile(r"\[ *\d+\.\d+\]")
_STARTS: Final = frozenset({K.FIRMWARE, K.PXE_START, K.IPXE_START, K.DISK_LOADER, K.KERNEL})
_ENDS: Final = frozenset({K.PANIC, K.EMERGENCY, K.CONSOLE_WAITS, K.NO_BOOT_DEVICE})
"""Messages that say that the boot stopped, but not why."""
_FAILURES: Final = frozenset({K.TROUBLE, K.UNIT_FAILED, K.LOADER_ERROR, K.IPXE_ERROR})
"""Messages that are suspicious lines, too: it may be that no finding comes of them."""
_NOT_IN_DMESG: Final = frozenset({K.PANIC, K.REBOOT, K.POWER_OFF})
_SECOND_SIGNS: Final = frozenset({K.INITRD, K.STAGE2, K.SYSTEMD, K.EMERGENCY, K.PANIC})
"""Messages that prove that a kernel's first line was a start, and not the output of a command."""
_CARRY: Final = {
    K.PXE_FILE: ("file", "total", "server"),
    K.PXE_LOADED: ("file", "total"),
    K.PXE_ERROR: ("file", "server"),
    K.IPXE_ADDRESS: ("mac", "server"),
    K.IPXE_NO_ADDRESS: ("mac",),
}
"""Fields that a signal takes from earlier lines of the same attempt."""


class ConsoleReader:
    """Reads the console of one node. Never raises; memory is bounded.

    `source` names the console in the evidence. `excerpt`: the text may begin in the middle of a boot, so the first
    lines may come from any phase. `rules` may be replaced at any time.

    Signals depend on the bytes alone, not on how they are split into chunks: a signal that is found before the end of
    its line is the same that the complete line gives.
    """

    def __init__(self, node: str, source: str, *, excerpt: bool = False, rules: Rulebook | None = None) -> None:
        self.rules = rules or shipped_rules()
        self._node = node
        self._source = source
        self._screen = SerialScreen(self)
        self._wall: float | None = None
        self._out: list[Signal] = []
        self._phase: int = ANY if excerpt else Phase.FIRMWARE
        self._unheard = not excerpt  # no message was known yet, so the system may have been up for long
        self._boot = Boot(system=System(coming=excerpt))
        self._telling = Telling()
        self._doubted: tuple[Rule, Fields, Evidence] | None = None  # a start that may be the output of a command
        self._line_seen: tuple[int, set[tuple[object, ...]]] = (0, set())
        self._carry = ("", 0)  # a line that may go on in the next
        self._last = (b"", 0)

    def feed(self, data: bytes, wall: float | None) -> tuple[Signal, ...]:
        """Return the signals of a chunk. `wall` is its time in Unix seconds, or None if it is not known."""
        self._wall = wall
        self._screen.feed(data)
        return self._take()

    def flush(self) -> tuple[Signal, ...]:
        """Return the signals of an unfinished last line, and the last words. Call this when the stream has ended."""
        self._screen.finish()
        self._end_join()
        raw, line = self._last
        if self._phase == Phase.IPXE and (waits := _DOTS.match(raw)) is not None:
            self._stalled(raw, line, clean_line(decode(waits[1])), None)
        self._last_words(LAST)
        return self._take()

    def fell_silent(self) -> tuple[Signal, ...]:
        """Return the last words of a boot whose console has been silent for a while."""
        if self._phase != Phase.UP:
            self._last_words(LAST)
        return self._take()

    def lost_power(self) -> None:
        """Expect a new boot: the machine was switched off, which its console does not show."""
        self._restart()
        self._phase, self._unheard = Phase.FIRMWARE, False

    def _take(self) -> tuple[Signal, ...]:
        out, self._out = tuple(self._out), []
        return out

    # --- lines ----------------------------------------------------------------------------------------------------

    def on_line(self, raw: bytes, line: int) -> None:
        """See `LineSink.on_line`."""
        self._line(raw, line)

    def _line(self, raw: bytes, line: int) -> None:
        raw = without_clock(raw)
        if not raw or raw.isspace():
            self._end_join()
            return
        self._last = raw, line
        of_system = OF_SYSTEM.match(raw) is not None
        raw = self._context(raw, of_system=of_system)
        if self._carry[0]:
            self._joined(raw, line)
        elif self._phase & BEFORE_KERNEL and len(raw) == WIDTH and not of_system:
            self._match(raw, line, early=True)
            self._carry = clean_line(decode(raw)), line
        else:
            self._whole(raw, line)

    def on_lines(self, lines: bytes, first: int) -> None:
        """See `LineSink.on_lines`."""
        each = lines.split(b"\n")
        done = 0
        for index, need in _inert(self.rules).others(lines):
            if index > done:
                self._skip(each[done:index], first + done)
            if need is Need.NOTE and self._may_skip():
                self._note(without_clock(each[index]), first + index, ())
            else:
                self._one_by_one([each[index]], first + index)
            done = index + 1
        self._skip(each[done:], first + done)

    def _one_by_one(self, lines: list[bytes], first: int) -> None:
        for line, raw in enumerate(lines, first):
            if raw:
                self._line(raw[:LINE_CAP], line)

    def _skip(self, lines: list[bytes], first: int) -> None:
        if self._may_skip():
            self._telling.passed(lines, first)
        else:
            self._one_by_one(lines, first)

    def _may_skip(self) -> bool:
        """Whether inert lines are so now. For loaders other rules apply, and a line may continue another. A machine
        that was up before its console was opened counts as in its firmware."""
        return not (self._phase & (Phase.IPXE | Phase.LOADER) or self._carry[0])

    def on_glance(self, raw: bytes, line: int) -> None:
        """See `LineSink.on_glance`."""
        raw = without_clock(raw)
        self._match(raw, line)
        if raw.endswith(b"%") and self._phase == Phase.IPXE:
            percent = self._boot.loader.stands_still(raw)
            if percent is not None:
                self._stalled(raw, line, self._boot.memory.get("file", ""), percent)

    def on_pause(self, raw: bytes, line: int) -> None:
        """See `LineSink.on_pause`."""
        if not self._carry[0]:
            self._match(without_clock(raw), line, early=True)

    def _context(self, raw: bytes, *, of_system: bool) -> bytes:
        """Learn from the form of a line who writes to the console. Return the line to match."""
        system = self._boot.system
        if of_system:
            if self._phase in (ANY, Phase.LOADER):  # a piece of a boot, or a quiet kernel
                self._phase, system.early, system.coming = Phase.USER, self._phase == ANY, True
            return raw
        if (self._phase in (Phase.USER, Phase.UP) or self._unheard) and COMMAND.search(raw):
            system.typed, self._doubted = True, None
            self._phase = Phase.UP if self._unheard else self._phase
        return system.whole(raw) if self._phase & Phase.USER else raw

    def _whole(self, raw: bytes, line: int) -> None:
        """Take a complete line."""
        self._note(raw, line, self._match(raw, line))

    def _end_join(self) -> None:
        """Match a line that was kept for its continuation as it is, because none followed."""
        (carry, line), self._carry = self._carry, ("", 0)
        if carry:
            self._whole(carry.encode(), line)

    def _joined(self, raw: bytes, line: int) -> None:
        """Match a line that firmware broke at the right margin together with its continuation. Its first line number
        counts."""
        joined, began = self._carry[0] + clean_line(decode(raw)), self._carry[1]
        if len(raw) == WIDTH and len(joined) < _JOINED_CAP:
            self._carry = joined, began
            return
        before = len(self._out)
        matched = self._match(joined.encode(), began)
        if len(self._out) > before:
            self._carry = "", 0
            self._note(joined.encode(), began, matched)
            return
        self._end_join()
        self._whole(raw, line)

    # --- suspicious lines -----------------------------------------------------------------------------------------

    def _note(self, raw: bytes, line: int, matched: Sequence[Rule]) -> None:
        """Report a line if it is suspicious. After the login only an end makes it worth that."""
        if matched and any(rule.kind not in _FAILURES for rule in matched):
            return
        if (suspect := self._telling.note(raw, line, wait=self._phase == Phase.UP)) is not None:
            self._suspect(suspect)

    def _last_words(self, code: str = "") -> None:
        for suspect in self._telling.waiting():
            self._suspect(suspect)
        if (last := self._telling.last()) is not None:
            self._suspect(last, code)

    def _suspect(self, suspect: Suspect, code: str = "") -> None:
        self._signal(K.SUSPECT, Evidence(self._source, suspect.line, suspect.text), status=suspect.weight, code=code)

    # --- rules ----------------------------------------------------------------------------------------------------

    def _match(self, raw: bytes, line: int, *, early: bool = False) -> Sequence[Rule]:
        """Try the rules on a line, and return those that match. `early`: the line may go on."""
        of_system = OF_SYSTEM.match(raw) is not None
        phases = self._phases() | (SYSTEM if self._may_be_quiet_system(raw, of_system=of_system) else 0)
        candidates = self.rules.candidates(raw, phases, of_system=of_system)
        if not candidates:
            return ()
        text = clean_line(decode(raw))
        text = text if early else text.rstrip()
        # Cleaning may have removed the last space of a prompt, which the patterns need.
        prompt = text if text.endswith(" ") else text + " "
        matched = []
        for rule in candidates:
            if early and not rule.early:
                continue
            found = (rule.search or rule.compile())(prompt if rule.early else text)
            if found is not None:
                matched.append(rule)
                self._said(rule, found, text, line)
                if not rule.more:
                    break
        return matched

    def _phases(self) -> int:
        """Return the phases whose rules apply: the current one, and the one that a doubted start would begin."""
        if self._doubted is None:
            return self._phase
        return self._phase | (SYSTEM if self._doubted[0].kind is K.KERNEL else Phase.FIRMWARE)

    def _may_be_quiet_system(self, raw: bytes, *, of_system: bool) -> bool:
        """Whether a line may come from a system although no kernel was seen to start."""
        if not self._phase & BEFORE_KERNEL:
            return False
        return (self._boot.loader.ran and not OF_LOADER.search(raw)) or (self._boot.starting and of_system)

    def _said(self, rule: Rule, found: re.Match[str], text: str, line: int) -> None:
        fields = _fields(rule, found)
        self._boot.memory.update({name: fields[name] for name in rule.remember if name in fields})
        if rule.kind is None:
            self._boot.loader.ran |= rule.text == HANDS_OVER
            return
        evidence = Evidence(self._source, line, found.group().strip() if rule.early else text.strip())
        if self._is_quoted(rule, fields, evidence, at_start=not found.start()):
            return
        boot = self._boot
        if (
            boot.firmware.accepts(rule, fields, runs=self._phase == Phase.FIRMWARE)
            and boot.loader.accepts(rule, fields, boot.memory)
            and boot.system.accepts(rule, fields, evidence.text)
            and self._fresh(rule, fields, evidence)
        ):
            self._emit(rule, fields, evidence)

    def _is_quoted(self, rule: Rule, fields: Fields, evidence: Evidence, *, at_start: bool) -> bool:
        """Whether a message is only the output of a command, such as `dmesg` or `dmidecode`. Once somebody has typed
        one, a start that they can print needs a second sign; it is then reported late."""
        kind, stamped = rule.kind, _STAMPED.match(evidence.text) is not None
        if self._doubted is not None:
            if self._doubted[0].kind is K.KERNEL:
                proves = kind in _SECOND_SIGNS and (kind is K.PANIC or not stamped)
            else:
                proves = kind is not K.FIRMWARE and kind is not K.LOGIN
            if proves:
                doubted, self._doubted = self._doubted, None
                self._emit(*doubted)
            elif kind not in _NOT_IN_DMESG and (stamped or not rule.phases & self._phase):
                return True
        system = self._boot.system
        if system.typed and (kind is K.KERNEL or (kind is K.FIRMWARE and not rule.hard)):
            self._doubted = self._doubted or (rule, fields, evidence)
            return True
        if kind is K.INITRD and system.started:
            if stamped or not at_start:
                return True
            self._restart()  # a quiet kernel after firmware without a banner
        return kind is K.STAGE2 and self._phase == Phase.UP

    def _fresh(self, rule: Rule, fields: Fields, evidence: Evidence) -> bool:
        """Whether a message is new: not yet seen in this boot or, for attempts, not yet seen on this line."""
        kind, seen = rule.kind, self._boot.seen
        says = fields["text"] or ("" if fields["code"] and kind is K.LOGIN else evidence.text)
        if kind in (K.IPXE_FETCH, K.PXE_FILE, K.IPXE_FETCHED):
            says = ""
        key = (
            kind,
            fields["code"],
            says,
            *(fields.get(n) for n in ("file", "ip", "host", "mac", "percent", "bytes", "total")),
        )
        if evidence.line != self._line_seen[0] or len(self._line_seen[1]) >= _SEEN_CAP:
            self._line_seen = evidence.line, set()
        attempt = kind in _ATTEMPTS or rule.hard
        is_crash = kind is K.PANIC and fields["code"] != "rootfs"  # an earlier one may have been a guest's
        may_repeat = attempt or is_crash or kind is K.TROUBLE
        if key in self._line_seen[1] or (key in seen and not may_repeat):
            return False
        if len(seen) >= _SEEN_CAP or (attempt and "percent" not in fields):
            seen.clear()
        self._line_seen[1].add(key)
        seen.add(key)
        return True

    def _emit(self, rule: Rule, fields: Fields, evidence: Evidence) -> None:
        kind = rule.kind
        assert kind is not None
        if kind is K.CONSOLE_WAITS:
            for suspect in self._telling.before(evidence.line):
                self._suspect(suspect, BEFORE_PROMPT)
        if kind in _ENDS:
            self._last_words()
        self._advance(kind, rule, fields)
        for name in _CARRY.get(kind, ()):
            if not fields.get(name) and name in self._boot.memory:
                fields[name] = self._boot.memory[name]
        for name in ("total", "bytes"):
            if name in fields:
                fields[name] = int(str(fields[name])[:18])
        if "percent" in fields:
            fields["percent"] = float(min(100, int(fields["percent"])))
        fields.pop("name", None)
        self._signal(kind, evidence, **fields)

    def _stalled(self, raw: bytes, line: int, file: str, percent: float | None) -> None:
        evidence = Evidence(self._source, line, clean_line(decode(raw)).strip())
        self._signal(K.IPXE_FETCH, evidence, file=file, percent=percent, code=STALLED)

    def _signal(self, kind: SignalKind, evidence: Evidence, **fields: Any) -> None:
        self._out.append(Signal(kind=kind, evidence=evidence, wall=self._wall, node=self._node, **fields))

    def _advance(self, kind: SignalKind, rule: Rule, fields: Fields) -> None:
        """Update the state of the boot after a signal."""
        phase, self._unheard = self._phase_after(rule, fields), False
        earlier = kind in _STARTS and phase < self._phase != ANY
        if earlier or (kind is K.FIRMWARE and rule.hard) or kind in (K.REBOOT, K.POWER_OFF):
            # Dell's firmware draws its banner again when a console connects, also behind a loader.
            redrawn = kind is K.FIRMWARE and not rule.hard and self._phase == Phase.LOADER
            self._restart()
            self._boot.loader.ran = redrawn
        boot = self._boot
        if kind is K.KERNEL:
            boot.system = System()
        elif self._phase == ANY and kind not in _PHASE:
            boot.system.early = phase == Phase.USER
        elif self._is_after_quiet_kernel(rule):
            boot.system.coming = True
        boot.starting = boot.starting or kind in _STARTS
        if kind not in _FAILURES:
            self._telling.progressed()
        boot.firmware.advance(kind, fields, boot.memory)
        boot.loader.advance(rule, fields, boot.memory)
        boot.system.advance(kind, fields, self.rules.essential)
        self._phase = phase

    def _phase_after(self, rule: Rule, fields: Fields) -> int:
        kind = rule.kind
        assert kind is not None
        if kind is K.LOGIN and fields["text"] != RUNS:
            return Phase.UP
        if kind in _PHASE:
            return _PHASE[kind]
        if self._phase == ANY and kind is K.TROUBLE and fields["text"] == "firmware":
            return Phase.FIRMWARE
        if self._phase == ANY or (self._phase == Phase.FIRMWARE and kind in _BY_IPXE):
            return _SHOWS.get(kind, self._phase)
        # A cause proves less than the other messages: a loader may have used the same words.
        return Phase.USER if self._is_after_quiet_kernel(rule) and kind is not K.TROUBLE else self._phase

    def _is_after_quiet_kernel(self, rule: Rule) -> bool:
        return bool(self._phase & BEFORE_KERNEL) and not rule.phases & BEFORE_KERNEL

    def _restart(self) -> None:
        """Forget everything about the boot so far, because the machine starts again."""
        self._boot, self._telling, self._doubted = Boot(), Telling(), None


@lru_cache(4)
def _inert(rules: Rulebook) -> InertLines:
    return InertLines(rules)


def _fields(rule: Rule, found: re.Match[str]) -> Fields:
    """Return the fields of a match's signal."""
    fields: Fields = {"text": rule.text, "code": rule.code}
    fields |= {name: value for name, value in found.groupdict().items() if value is not None}
    fields["text"] = fields["text"].strip()
    if "mac" in fields:
        fields["mac"] = _mac(fields["mac"])
    if "uuid" in fields:
        fields["uuid"] = _uuid(fields["uuid"])
    if rule.kind is K.PXE_ERROR:
        fields["code"] = fields["code"].upper().replace(":", "-")
    return fields


def _mac(text: str) -> str:
    digits = re.sub(r"[^0-9a-f]", "", text.lower())
    return ":".join(digits[i : i + 2] for i in range(0, 12, 2))


def _uuid(text: str) -> str:
    """Return a UUID in lower case with hyphens, or "" if it does not have 32 digits."""
    digits = re.sub(r"[^0-9a-f]", "", text.lower())
    if len(digits) != 32:
        return ""
    return "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))
