"""Derive the stages of a boot from its facts: which began, which ended, and which a later stage proves."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from functools import cached_property

from plasmatui.base.hostnames import is_same_host
from plasmatui.model.boot import SignalKind, StageSpan
from plasmatui.model.node import Finding
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, is_optional, path_of, role_of
from plasmatui.watch.boot_file_roles import FETCHES, HTTP, roles_of
from plasmatui.watch.console.phases import RUNS
from plasmatui.watch.facts import BootFacts, Exchange, Mark, is_boot_client
from plasmatui.watch.file_sizes import Sizes
from plasmatui.watch.rules.ipxe_errors import Errno, failed_with, image_status, is_nothing_to_boot
from plasmatui.watch.span import Span

ORDER = {stage: index for index, stage in enumerate(Stage)}

_OF_IPXE = (
    SignalKind.IPXE_START,
    SignalKind.IPXE_ADDRESS,
    SignalKind.IPXE_NO_ADDRESS,
    SignalKind.IPXE_FETCH,
    SignalKind.IPXE_ERROR,
)
_FROM_NETWORK = (
    *(SignalKind.PXE_ADDRESS, SignalKind.PXE_FILE, SignalKind.PXE_LOADED, SignalKind.IPXE_ADDRESS),
    *(SignalKind.IPXE_FETCHED, SignalKind.TFTP_DONE, *FETCHES),
)
_OF_ATTEMPT = (SignalKind.PXE_ERROR, SignalKind.TFTP_REQUEST, SignalKind.TFTP_ERROR)
_UP = (SignalKind.LOGIN, SignalKind.SSH_UP, SignalKind.BOOT_ID)
_BY_USERLAND = (SignalKind.TROUBLE, SignalKind.EMERGENCY)
_BY_KERNEL = (*_BY_USERLAND, SignalKind.PANIC, SignalKind.UNIT_FAILED)
"""Signals that prove that a kernel was running."""
_NO_KERNEL = frozenset({"firmware", "bmc"})
_NO_USERLAND = _NO_KERNEL | {"kernel"}
"""Who may report trouble without proving that a kernel, or its initial RAM disk, runs."""
_LOADER_CODES = frozenset({"initrd-name"})
UNHEARD = frozenset({"link", "unheard"})
"""Codes of loader errors that come before the DHCP server's answer: the loader is part of the firmware (U-Boot)."""
_OF_NETWORK = UNHEARD | {"address", "unnamed", "name", "silent"}
_NAMES_NETWORK = re.compile(r"tftp|http|pxe|\bnet/|no server", re.IGNORECASE)
_OF_TRANSFER = frozenset({"23", "32", "35", "36", "38", "3B", "3C"})
"""Numbers of PXE errors that can only occur after the machine got an address and a file name."""
_LOADING = 10.0
"""Seconds that it takes at least to fetch a kernel and a RAM disk and to start them."""
_ROLE_STAGE = {
    Role.LOADER: Stage.TFTP_LOADER,
    Role.SCRIPT: Stage.IPXE_SCRIPT,
    Role.KERNEL: Stage.HTTP_KERNEL,
    Role.INITRD: Stage.HTTP_INITRD,
}


def _is_of_transfer(mark: Mark) -> bool:
    return mark.first.code.upper().removeprefix("PXE-E") in _OF_TRANSFER


_MAY_BE_INSTALLER = ("installer", "installer-or-system")


def _is_of_network(error: Mark) -> bool:
    """Whether a loader's error shows that it uses the network. Most read the same if it runs from a disk."""
    return error.first.code in _OF_NETWORK or _NAMES_NETWORK.search(error.first.evidence.text) is not None


class Reading:
    """The stages of one boot, derived from its facts, and the kind of boot.

    Attributes:
        spans: by stage, only those that the boot has.
        system: DHCP exchanges of the running system.
        disk: the machine booted from disk; rom: iPXE is in the machine's ROM and no loader was fetched.
        reached: the last stage that succeeded.
    """

    def __init__(self, node: str, facts: BootFacts, sizes: Sizes | None = None) -> None:
        self.node = node
        self.facts = facts
        self._sizes = sizes
        self.spans: dict[Stage, Span] = {}
        self.loader_asks: list[Exchange] = []
        self.ipxe_asks: list[Exchange] = []
        self.system: list[Exchange] = []
        self._find_kind()
        self.roles = roles_of(facts)
        self._sort_exchanges()
        beside_logs = facts.beside_logs  # most boots of a rack appear only in servers' logs
        if beside_logs:
            self._firmware()
        self._dhcp()
        if beside_logs:
            self._loader()
        self._files()
        if beside_logs:
            self._kernel()
        self._system()
        if beside_logs:
            self._up()
            self._operation()
        if self._presumed:
            self._span(Stage.DISK_BOOT).done = self._span(Stage.DISK_BOOT).inferred = True
        self._prove()
        done = [stage for stage, span in self.spans.items() if span.done]
        self.reached = max(done, key=ORDER.__getitem__, default=None)

    def position(self) -> int:
        """Return the index of `reached` in the order of stages, or -1."""
        return -1 if self.reached is None else ORDER[self.reached]

    @property
    def network_error(self) -> Finding | None:
        """See `BootTimeline.network_error`."""
        return self.facts.error_before_loader if self.disk else None

    @property
    def restarting(self) -> bool:
        """Whether a running system restarts in order, as opposed to a boot that broke off: we ordered it, or its last
        line is all that was seen of the machine."""
        facts = self.facts
        orderly = facts.leaving or (facts.has(SignalKind.REBOOT) and not self.spans)
        return orderly and not facts.has(SignalKind.POWER_OFF)

    @property
    def served(self) -> bool:
        """Whether the boot shows that its loader gets files from a server. Firmware that only tried the network may
        have started one from a disk."""
        errors = self.facts.find(SignalKind.LOADER_ERROR)
        return self.facts.has(*_FROM_NETWORK, *_OF_IPXE) or any(map(_is_of_network, errors))

    def role(self, file: str) -> Role:
        return self.roles.get(file) or role_of(file)

    def overcome(self, mark: Mark, stage: Stage) -> bool:
        """Whether the boot recovered from a failure: a later stage succeeded, or this one did afterwards. An
        attempt of the firmware is also over once it gets a boot file in another way, such as HTTP after PXE."""
        left = mark.kind in _OF_ATTEMPT and mark.last_order < self.facts.named_attempt[0]
        if left or self.position() > ORDER[stage]:
            return True
        span = self.spans.get(stage)
        return span is not None and span.done and (span.proof or 0) > mark.last_order

    def ordered(self) -> list[Span]:
        return sorted(self.spans.values(), key=lambda span: ORDER[span.stage])

    def _span(self, stage: Stage) -> Span:
        return self.spans.setdefault(stage, Span(stage))

    def _find_kind(self) -> None:
        facts = self.facts
        self.uefi_http = any(role_of(m.first.file) is Role.LOADER for m in facts.find(SignalKind.HTTP_REQUEST)) or any(
            e.vendor.startswith("HTTPClient") and e.ack is not None for e in facts.exchanges
        )
        self.loader_seen = (
            self.uefi_http
            or facts.has(SignalKind.PXE_START, SignalKind.PXE_ADDRESS, SignalKind.PXE_FILE, SignalKind.PXE_LOADED)
            or any(
                role_of(m.first.file) is Role.LOADER for m in facts.find(SignalKind.TFTP_REQUEST, SignalKind.TFTP_DONE)
            )
            or any(e.by_firmware for e in facts.exchanges)
            or (any(map(_is_of_network, facts.find(SignalKind.LOADER_ERROR))) and not facts.has(SignalKind.DISK_LOADER))
            or any(_is_of_transfer(m) for m in facts.find(SignalKind.PXE_ERROR))
        )
        self.ipxe = (
            facts.has(*_OF_IPXE)
            or any(e.ipxe for e in facts.exchanges)
            or any(m.first.ipxe or ".ipxe" in m.first.file for m in facts.find(SignalKind.HTTP_REQUEST))
        )
        self.rom = self.ipxe and not self.loader_seen
        fetched = facts.fetched >= 2 or any(
            role_of(m.first.file) is Role.KERNEL
            for m in facts.find(
                SignalKind.IPXE_FETCH, SignalKind.IPXE_FETCHED, SignalKind.TFTP_REQUEST, SignalKind.TFTP_DONE
            )
        )
        fetched = fetched or (self._has_run_download() and not self.ipxe)  # GRUB was loaded from the network
        network = (self.ipxe or self.loader_seen or facts.fetched > 0) and not self._only_tried_network()
        logins = facts.find(SignalKind.LOGIN)
        installer = any(m.first.code in _MAY_BE_INSTALLER for m in logins) or any(
            m.first.code == Stage.SSH_READY for m in facts.find(SignalKind.STAGE_DONE)
        )
        self._answers = [m for m in facts.find(SignalKind.STAGE_DONE) if m.first.code == Stage.DISK_BOOT]
        named = any(is_same_host(m.first.host, self.node) and m.first.code != "installer" for m in logins)
        # Firmware that tries the network first gets the boot script, and no kernel. Without a console, only SSH shows
        # that its disk has started.
        answers = bool(self._answers) or (facts.fetched == 1 and facts.has(SignalKind.BOOT_ID))
        from_disk = facts.has(SignalKind.DISK_LOADER) or (answers and not installer)
        self.disk = (from_disk and not fetched) or (not network and (named or (bool(self._answers) and not installer)))
        # Only an installer says what it is. A system that is up without a sign of a network boot came from a disk.
        self._presumed = not (self.disk or network or installer) and facts.has(*_UP)
        self.disk = self.disk or self._presumed
        self.network = network and not self.disk
        # A boot loader without a download may also have come from a stick or from virtual media.
        if not self._answers and any((m.first.code, m.first.text) == ("installer", RUNS) for m in logins):
            self.disk = False

    def _has_run_download(self) -> bool:
        """Whether the firmware has loaded a program from the network, and has not refused it for another loader."""
        loaded = [mark.last_order for mark in self.facts.find(SignalKind.PXE_LOADED)]
        if not loaded:
            return False
        next_loader = min((mark.first_order for mark in self.facts.find(SignalKind.DISK_LOADER)), default=0)
        refusals = self.facts.find(SignalKind.BOOT_REFUSED)
        return not any(max(loaded) < mark.last_order < next_loader for mark in refusals)

    def _only_tried_network(self) -> bool:
        """Whether a system came up although the machine got nothing from the network before."""
        facts = self.facts
        ran = facts.has(*_UP)
        return ran and not facts.has(*_FROM_NETWORK) and not any(e.ack is not None for e in facts.exchanges)

    def _sort_exchanges(self) -> None:
        """Assign each DHCP exchange to firmware, iPXE or system. If the log has no client classes, that order is
        assumed."""
        kernel = min((m.first_order for m in self.facts.find(SignalKind.KERNEL, SignalKind.INITRD)), default=1 << 60)
        loader = min(
            (
                m.first_order
                for m in self.facts.find(
                    SignalKind.TFTP_REQUEST, SignalKind.PXE_LOADED, SignalKind.IPXE_START, SignalKind.HTTP_REQUEST
                )
            ),
            default=1 << 60,
        )
        answered = 0
        for exchange in self.facts.exchanges:
            renewal = exchange.first.kind is SignalKind.DHCP_REQUEST and exchange.offer is None and answered > 0
            if exchange.ipxe:
                self.ipxe_asks.append(exchange)
            elif exchange.by_firmware:
                self.loader_asks.append(exchange)
            elif self.disk or exchange.order > kernel or self._follows_fetch(exchange):
                self.system.append(exchange)
            elif renewal:
                continue
            elif exchange.ack is None and loader == 1 << 60 and not self.ipxe:
                self.loader_asks.append(exchange)  # nothing shows that a loader came, so the firmware asks again
            elif self.rom or (exchange.order > loader and answered) or answered == 1:
                third = answered >= 2 and not self._ended_in_failure and (self.rom or self._boots_system(exchange))
                (self.system if third else self.ipxe_asks).append(exchange)
            else:
                self.loader_asks.append(exchange)
            answered += exchange.ack is not None

    def _boots_system(self, exchange: Exchange) -> bool:
        """Whether a third lease is the system's, if only the logs of DHCP and TFTP servers exist: the loader was
        fetched once, and there was time to load a system."""
        facts = self.facts
        if facts.beside_logs or facts.loader_rounds != 1 or (self._sizes is not None and self._sizes.known):
            return False
        before = next((e.ack.wall for e in reversed(self.ipxe_asks) if e.ack is not None), None)
        asked = exchange.first.wall
        return exchange.ack is not None and before is not None and asked is not None and asked - before >= _LOADING

    def _follows_fetch(self, exchange: Exchange) -> bool:
        """Whether a DHCP request came after the download of kernel or RAM disk. If all have the same second, it
        probably came before: no system starts that fast."""
        facts = self.facts
        if facts.fetched < 2 or self._ended_in_failure:
            return False
        asked = exchange.first.wall
        if asked is None or facts.fetched_wall is None:
            return exchange.order > facts.fetched_order
        if int(asked) != int(facts.fetched_wall):
            return exchange.order > facts.fetched_order and asked > facts.fetched_wall
        # Logs with whole seconds: iPXE has its address, and makes no request between kernel and RAM disk.
        kernel = next((m.first.wall for m in facts.find(SignalKind.HTTP_REQUEST) if self._is_kernel(m)), None)
        return kernel is not None and int(kernel) < int(asked) and any(e.ack is not None for e in self.ipxe_asks)

    def _is_kernel(self, mark: Mark) -> bool:
        return self.role(mark.first.file) is Role.KERNEL and is_boot_client(mark.first)

    @cached_property
    def _ended_in_failure(self) -> bool:
        """Whether the web server's log ends before a kernel, or with a refusal. Later DHCP requests are then not
        from a system."""
        facts = self.facts
        requests = [m for m in facts.find(SignalKind.HTTP_REQUEST) if is_boot_client(m.first)]
        refused = any((m.first.status or 0) >= 400 and m.last_order > facts.fetched_order for m in requests)
        return refused or (bool(requests) and facts.fetched < 2)

    def _firmware(self) -> None:
        for mark in self.facts.find(SignalKind.TROUBLE):
            if mark.first.text == "firmware":
                self._span(Stage.FIRMWARE).see(mark.first, mark.first_order)
        for mark in self.facts.find(
            SignalKind.FIRMWARE, SignalKind.PXE_START, SignalKind.PXE_ERROR, SignalKind.NO_BOOT_DEVICE
        ):
            if mark.kind is SignalKind.FIRMWARE:
                self._span(Stage.FIRMWARE).see(mark.first, mark.first_order)
            else:
                self._span(Stage.FIRMWARE).finish(mark.first, mark.first_order)
        if self.rom:
            for mark in self.facts.find(SignalKind.IPXE_START, SignalKind.IPXE_ERROR, SignalKind.IPXE_NO_ADDRESS):
                self._span(Stage.FIRMWARE).finish(mark.first, mark.first_order)

    def _dhcp(self) -> None:
        for stage, exchanges in ((Stage.DHCP_LOADER, self.loader_asks), (Stage.DHCP_IPXE, self.ipxe_asks)):
            for exchange in exchanges:
                span = self._span(stage)
                span.tries += 1
                span.see(exchange.first, exchange.order)
                if exchange.offer is not None:
                    span.see(exchange.offer, exchange.order)
                if exchange.ack is not None:
                    span.finish(exchange.ack, exchange.ack_order)

    def _loader(self) -> None:
        """Add what the console shows of addresses and the loader."""
        for mark in self.facts.find(SignalKind.PXE_START):
            self._span(Stage.DHCP_LOADER).see(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.PXE_ADDRESS, SignalKind.PXE_FILE):
            self._span(Stage.DHCP_LOADER).finish(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.PXE_ERROR):
            if _is_of_transfer(mark):
                self._span(Stage.DHCP_LOADER).finish(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.LOADER_ERROR):
            if mark.first.code in UNHEARD:
                self._span(Stage.DHCP_LOADER).see(mark.first, mark.first_order)
            elif not self.disk and self.loader_seen and self.served:
                self._span(Stage.TFTP_LOADER).finish(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.IPXE_START):
            if self.loader_seen:
                self._span(Stage.TFTP_LOADER).finish(mark.first, mark.first_order)
            self._span(Stage.DHCP_IPXE).see(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.IPXE_ERROR):
            if failed_with(mark, Errno.ENOEXEC) or image_status(mark):  # it got a file to run
                self._span(Stage.IPXE_SCRIPT).see(mark.first, mark.first_order)
            elif is_nothing_to_boot(mark):
                self._span(Stage.DHCP_IPXE).finish(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.IPXE_ADDRESS):
            self._span(Stage.DHCP_IPXE).finish(mark.first, mark.first_order)
        for mark in self.facts.find(SignalKind.PXE_FILE):
            span = self._span(Stage.TFTP_LOADER)
            span.see(mark.first, mark.first_order)
            if mark.last.total:
                span.total = mark.last.total
        for mark in self.facts.find(SignalKind.PXE_LOADED):
            self._span(Stage.TFTP_LOADER).finish(mark.first, mark.first_order)

    def _files(self) -> None:
        broken = self._broken_off() if self.facts.beside_logs else set()
        broken |= self._short()
        for mark in self.facts.find(*FETCHES, SignalKind.TFTP_DONE):
            self._fetch(mark, broken)

    def _broken_off(self) -> set[str]:
        """Return the paths of files that failed or stopped at a percentage on the console. A web server logs an
        interrupted answer with status 200, too."""
        told: dict[str, tuple[int, bool]] = {}
        for mark in self.facts.find(SignalKind.IPXE_FETCHED, SignalKind.IPXE_FETCH, SignalKind.IPXE_ERROR):
            whole = mark.kind is SignalKind.IPXE_FETCHED
            begun = mark.kind is SignalKind.IPXE_FETCH and mark.last.percent is None
            if not mark.first.file or (begun and not mark.first.code):
                continue
            path = path_of(mark.first.file)
            told[path] = max(told.get(path, (-1, True)), (mark.last_order, whole))
        return {path for path, (_, whole) in told.items() if not whole}

    def _short(self) -> set[str]:
        """Return the paths of kernels and RAM disks of which other machines got more bytes."""
        if self._sizes is None:
            return set()
        images = (Role.KERNEL, Role.INITRD)
        marks = [m for m in self.facts.find(SignalKind.HTTP_REQUEST) if self.role(m.first.file) in images]
        return {path_of(m.first.file) for m in marks if self._sizes.whole(m.first.file, m.bytes)}

    def _fetch(self, mark: Mark, broken: set[str]) -> None:
        stage = _ROLE_STAGE.get(self.role(mark.first.file))
        if stage is None or (mark.kind in HTTP and not is_boot_client(mark.first)):
            return
        if mark.kind is SignalKind.IPXE_FETCH and is_optional(mark.first.file):
            return  # iPXE tries it at every start
        if (
            mark.kind in (SignalKind.TFTP_REQUEST, SignalKind.TFTP_DONE)
            and not self.ipxe
            and stage
            in (
                Stage.HTTP_KERNEL,
                Stage.HTTP_INITRD,
            )
        ):
            self.network = True  # PXELINUX and GRUB fetch kernels by TFTP
        span = self._span(stage)
        signal = mark.first
        span.see(signal, mark.first_order)
        if mark.kind in (SignalKind.HTTP_REQUEST, SignalKind.TFTP_REQUEST):
            span.tries += mark.count
        if mark.kind is SignalKind.HTTP_REQUEST:
            if signal.status is not None and 200 <= signal.status < 300:
                if signal.code != "HEAD":
                    span.measure(mark)
                whole = path_of(signal.file) not in broken
                if whole and (stage is not Stage.TFTP_LOADER or signal.code != "HEAD"):
                    span.finish(mark.last, mark.last_order)
        elif mark.kind in (SignalKind.TFTP_DONE, SignalKind.IPXE_FETCHED):
            span.measure(mark)
            span.finish(mark.last, mark.last_order)
            span.percent = None
        else:
            span.measure(mark)

    @property
    def _last(self) -> Stage:
        """The stage that ends with a login prompt."""
        return Stage.FIRST_BOOT if self.disk else Stage.INSTALLER_UP

    def _kernel(self) -> None:
        kernel, early = (Stage.DISK_BOOT, Stage.DISK_BOOT) if self.disk else (Stage.KERNEL_START, Stage.INITRD_START)
        find, finish = self.facts.find, self._finish
        for mark in find(SignalKind.DISK_LOADER):
            if self.disk:
                self._span(Stage.DISK_BOOT).see(mark.first, mark.first_order)
        finish(kernel, find(SignalKind.KERNEL))
        finish(early, find(SignalKind.INITRD))
        for stage, kinds, others in ((kernel, _BY_KERNEL, _NO_KERNEL), (early, _BY_USERLAND, _NO_USERLAND)):
            if stage not in self.spans or not self.spans[stage].done:  # the start of the stage was not seen
                marks = [m for m in find(*kinds) if m.kind is not SignalKind.TROUBLE or m.first.text not in others]
                finish(stage, [m for m in marks if m.first.code not in _LOADER_CODES][:1])
        for mark in find(SignalKind.STAGE2, SignalKind.SYSTEMD):
            finish(early, [mark])
            self._span(self._last).see(mark.first, mark.first_order)

    def _system(self) -> None:
        for exchange in self.system:
            if exchange.ack is not None and not self.disk and not self.facts.has(SignalKind.PANIC):
                self._span(Stage.INSTALLER_UP).see(exchange.ack, exchange.ack_order)
                self._span(Stage.INSTALLER_UP).inferred = False

        fetched = Stage.HTTP_INITRD in self.spans and Stage.INSTALLER_UP not in self.spans
        if fetched and self.network and not self.facts.has(SignalKind.PANIC):
            for mark in self.facts.find(SignalKind.HTTP_REQUEST):  # the system's own programs fetch the rest
                if mark.last_order > self.facts.fetched_order and not is_boot_client(mark.last):
                    self._span(Stage.INITRD_START).finish(mark.last, mark.last_order)

    def _is_sshd_of_initrd(self, mark: Mark) -> bool:
        """Whether systemd has started sshd before it switched to the root file system, to have a disk unlocked."""
        if mark.kind is not SignalKind.SSH_UP or not self.disk:
            return False
        by_systemd = any("systemd" in (each.first.text, each.last.text) for each in self.facts.find(SignalKind.INITRD))
        return by_systemd and not any(each.first_order < mark.last_order for each in self.facts.find(SignalKind.STAGE2))

    def _up(self) -> None:
        find, finish = self.facts.find, self._finish
        signs = find(SignalKind.LOGIN, SignalKind.HOST_KEY, SignalKind.SSH_UP)
        finish(self._last, [mark for mark in signs if not self._is_sshd_of_initrd(mark)])
        if self._last not in self.spans or not self.spans[self._last].done:
            finish(self._last, find(SignalKind.BOOT_ID) + (self._answers if self.disk else []))
        if not self.disk:  # a listening sshd does not prove a login
            finish(Stage.SSH_READY, [m for m in find(SignalKind.SSH_UP) if m.first.code == "login"])

    def _operation(self) -> None:
        """Add the steps of plasmatui's own operations on the machine. For a repeated stage, the last try counts."""
        for mark in self.facts.find(SignalKind.STAGE_BEGUN, SignalKind.STAGE_DONE, SignalKind.STAGE_FAILED):
            if mark.last.code not in ORDER:
                continue
            span = self._span(Stage(mark.last.code))
            span.see(mark.first, mark.first_order)
            if mark.kind is SignalKind.STAGE_BEGUN:
                span.tries = mark.count
            elif mark.kind is SignalKind.STAGE_DONE:
                span.finish(mark.last, mark.last_order)
            elif span.proof is None or span.proof < mark.last_order:
                span.failed = True

    def _finish(self, stage: Stage, marks: Iterable[Mark]) -> None:
        for mark in marks:
            self._span(stage).finish(mark.first, mark.first_order)

    def _needed(self, position: int) -> list[Stage]:
        """Return the stages before `position` that this kind of boot has."""
        if not self.network:
            return [Stage.FIRMWARE] if self.facts.has(SignalKind.FIRMWARE, SignalKind.DISK_LOADER) else []
        stages = [Stage.FIRMWARE]
        if self.loader_seen:
            stages += [Stage.DHCP_LOADER, Stage.TFTP_LOADER]
        if self.ipxe:
            stages += [Stage.DHCP_IPXE, Stage.IPXE_SCRIPT]
        stages += [Stage.HTTP_KERNEL, Stage.HTTP_INITRD, Stage.KERNEL_START, Stage.INITRD_START]
        if position > ORDER[Stage.INITRD_START] + 1:
            stages.append(Stage.INSTALLER_UP)
        return [stage for stage in stages if ORDER[stage] < position]

    def _prove(self) -> None:
        """Mark earlier stages as done, because a later one proves them. Without an end of their own, they end when
        the next begins."""
        last = max(
            (ORDER[s] for s, span in self.spans.items() if span.done or self._begun(s)),
            default=-1,
        )
        for stage in self._needed(last):
            if stage is Stage.HTTP_INITRD and last <= ORDER[Stage.KERNEL_START] and stage not in self.spans:
                continue  # a kernel may start without one
            span = self.spans.get(stage)
            if span is None:
                span = self.spans[stage] = Span(stage, inferred=True, done=True)
            span.done = True
        self._close()

    def _begun(self, stage: Stage) -> bool:
        """Whether a signal of the stage was seen. Even an unfinished stage then proves those before it."""
        return self.spans[stage].first is not None

    def _close(self) -> None:
        later: float | None = None
        for span in reversed(self.ordered()):
            span.tries = max(1, span.tries)
            if span.begin is not None and later is not None and span.begin > later:
                span.begin = later  # clocks differ: a stage cannot begin after the next one
            if span.done and span.end is None and span.begin is not None:
                span.end = max(span.begin, later) if later is not None else None
            if span.end is not None and span.begin is not None and span.end < span.begin:
                span.end = span.begin
            later = span.begin if span.begin is not None else later


def spans_of(reading: Reading, usual: Callable[[str, Stage], float | None] | None) -> tuple[StageSpan, ...]:
    """Convert the stages to the model that clients get."""
    return tuple(
        span.told(usual(reading.node, span.stage) if usual is not None else None) for span in reading.ordered()
    )
