"""Findings about missing boot file names and iPXE loops. Also lists, in order, these rules and those about addresses,
TFTP, and loaders that do not start."""

from __future__ import annotations

from plasmatui.model.boot import WAITING_SCRIPT, SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, name_of
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.dhcp import in_use, pool_exhausted, pxe_errors, rogue, unknown_mac
from plasmatui.watch.rules.diagnosis import Case, Hit, Rule, last_file, open_marks
from plasmatui.watch.rules.image_not_started import first_file, loader_requests, no_url, secure_boot, wrong_arch
from plasmatui.watch.rules.ipxe_errors import is_nothing_to_boot
from plasmatui.watch.rules.no_dhcp_answer import card_failed, no_dhcp, nobody_offered
from plasmatui.watch.rules.pxe_errors import number_of
from plasmatui.watch.rules.tftp import tftp_missing, tftp_slow, tftp_unreachable, url_by_tftp
from plasmatui.watch.stages import ORDER

NETWORK_ENTRIES = 8
"""Most entries of a boot order that lead to iPXE: PXE and HTTP boot on four ports."""
LOOP_ROUNDS = 3
_MENUS = ("74", "75", "76", "77", "78")
"""Numbers of PXE errors about boot menus and lists of boot servers."""

_UNNAMED = ("16", "53", "55", *_MENUS)
"""Numbers of PXE errors for an answer that names no boot file."""

K = SignalKind


def _no_filename(case: Case) -> Hit | None:
    facts = case.reading.facts
    if facts.has(K.PXE_FILE) or loader_requests(case):
        errors = []
    else:
        errors = pxe_errors(case, Stage.DHCP_LOADER, *_UNNAMED)
        errors += pxe_errors(case, Stage.TFTP_LOADER, *_UNNAMED)
        errors = [m for m in errors if not nobody_offered(case, m)]
        errors = errors or no_url(case)
    stage = Stage.TFTP_LOADER
    if not errors:
        stage = Stage.IPXE_SCRIPT
        errors = [m for m in open_marks(case, stage, K.IPXE_ERROR) if is_nothing_to_boot(m)]
    if not errors:
        return None
    who = "iPXE" if stage is Stage.IPXE_SCRIPT else "The firmware"
    number, remedy = number_of(errors[0]), ""
    if not errors[0].first.code:
        cause = "UEFI HTTP boot was offered addresses, but no http:// URL of a loader with option 60 `HTTPClient`."
    elif number == "55":
        cause = "The proxy-DHCP service does not answer on port 4011 (PXE-E55); option 60 announces one."
        remedy = remedies.PROXY
    elif number in _MENUS:
        cause = (
            f"DHCP announces a boot menu or boot server that does not exist ({errors[0].first.code}): options 43 "
            "and 60."
        )
        remedy = remedies.MENU
    else:
        cause = f"{who} got an address but no boot file name ({errors[0].first.code})."
        if number == "16" and not _has_address(case):
            cause = (
                "The firmware got no offer that it can boot from (PXE-E16): no DHCP server answered, or none named a "
                "boot file."
            )
            remedy = remedies.NO_OFFER
    asks = case.reading.ipxe_asks if stage is Stage.IPXE_SCRIPT else case.reading.loader_asks
    answers = [s for e in asks for s in (e.ack or e.offer,) if s is not None][-1:]
    return Hit(cause, [*answers, errors[0].first], remedy, stage=stage)


def _has_address(case: Case) -> bool:
    """Whether a log or the console shows that a server offered the firmware an address."""
    exchanges = case.reading.facts.exchanges
    return case.reading.facts.has(K.PXE_ADDRESS) or any(e.offer or e.ack for e in exchanges)


def _ipxe_loop(case: Case) -> Hit | None:
    reading, facts = case.reading, case.reading.facts
    if reading.position() >= ORDER[Stage.IPXE_SCRIPT]:
        scripts = [
            m
            for m in facts.find(K.HTTP_REQUEST, K.IPXE_FETCHED)
            if reading.role(m.first.file) is Role.SCRIPT
            and (m.first.status or 200) < 300
            and name_of(m.first.file) != WAITING_SCRIPT
        ]
        if reading.position() > ORDER[Stage.IPXE_SCRIPT] or not scripts or max(m.count for m in scripts) < 4:
            return None
        if _tries_again(case):
            return None  # the script restarts because a file cannot be fetched
        again = max(scripts, key=lambda m: m.count)
        if facts.has(K.DISK_LOADER):  # the script has left, and the firmware's next network entry ran it again
            cause = "The boot script leaves for the disk, but the firmware boots from the network again and again."
            remedy = "Make sure that a disk has a system and is in the boot order."
            endless = again.count > 2 * NETWORK_ENTRIES  # a console names each script twice
            return Hit(cause, [again.first, again.last], remedy, stage=Stage.IPXE_SCRIPT) if endless else None
        return Hit(
            f"iPXE requested {name_of(again.first.file)} {again.count} times and makes no progress: the script "
            "loads itself.",
            [again.first, again.last],
            stage=Stage.IPXE_SCRIPT,
        )
    starts = facts.find(K.IPXE_START)
    banners = sum(m.count for m in starts)
    refetched = [m for m in facts.find(K.IPXE_FETCH) if reading.role(m.first.file) is Role.LOADER]
    told = [e for e in reading.ipxe_asks if e.file and reading.role(e.file) is Role.LOADER]
    rounds = max(facts.loader_rounds, len(told))
    # An iPXE in the card's ROM may fetch the loader once, as it does when it lacks HTTPS.
    by_firmware = facts.has(K.PXE_FILE, K.PXE_LOADED)
    reloaded = banners > 1 and any(by_firmware or m.last_order > starts[-1].last_order for m in refetched)
    if rounds < LOOP_ROUNDS and banners < LOOP_ROUNDS and not (told and rounds > 1) and not reloaded:
        return None
    if not refetched and not told and (facts.has(K.IPXE_NO_ADDRESS) or _tried_script(case) or _never_ran(case)):
        return None  # the firmware repeats its tries because something else fails
    requests = [
        m
        for m in facts.find(K.TFTP_REQUEST, K.TFTP_DONE, K.HTTP_REQUEST)
        if reading.role(m.first.file) is Role.LOADER and m.first.code != "HEAD"
    ]
    name = name_of(
        first_file(requests + refetched) if requests or refetched else told[0].file if told else "the loader"
    )
    times = max(rounds, banners)
    lines = [s for m in requests for s in (m.first, m.last)] + [s for m in starts for s in (m.first, m.last)]
    lines += [m.first for m in refetched]
    return Hit(
        f"iPXE loads {name} again and again ({times} times): DHCP gives iPXE the loader instead of a script.",
        [e.ack or e.first for e in told[:1]] + lines,
        stage=Stage.DHCP_IPXE,
    )


def _tries_again(case: Case) -> bool:
    marks = case.reading.facts.find(K.HTTP_REQUEST, K.IPXE_ERROR)
    failed = [m for m in marks if m.kind is K.IPXE_ERROR or (m.first.status or 0) >= 400]
    return any(case.reading.role(last_file(case, m)) in (Role.KERNEL, Role.INITRD) for m in failed)


def _tried_script(case: Case) -> bool:
    marks = case.reading.facts.find(K.HTTP_REQUEST, K.IPXE_FETCH, K.IPXE_ERROR)
    return any(m.first.file and case.reading.role(m.first.file) is not Role.LOADER for m in marks)


def _never_ran(case: Case) -> bool:
    """Whether the console shows the firmware, but never iPXE."""
    facts = case.reading.facts
    return facts.has(K.PXE_START) and not facts.has(K.IPXE_START, K.IPXE_ADDRESS)


NETWORK_RULES = (
    Rule("nic-failed", Stage.DHCP_LOADER, card_failed, (K.PXE_ERROR,)),
    Rule("rogue-dhcp", Stage.DHCP_LOADER, rogue),
    Rule("pool-exhausted", Stage.DHCP_LOADER, pool_exhausted),
    Rule("address-in-use", Stage.DHCP_LOADER, in_use),
    Rule("unknown-mac", Stage.DHCP_LOADER, unknown_mac),
    Rule("no-boot-filename", Stage.TFTP_LOADER, url_by_tftp, (K.PXE_FILE, K.TFTP_REQUEST, K.TFTP_ERROR)),
    Rule("tftp-file-missing", Stage.TFTP_LOADER, tftp_missing, (K.TFTP_ERROR, K.PXE_ERROR)),
    Rule("tftp-unreachable", Stage.TFTP_LOADER, tftp_unreachable, (K.TFTP_ERROR, K.PXE_ERROR, K.IPXE_ERROR)),
    Rule("secure-boot-refused", Stage.TFTP_LOADER, secure_boot, (K.BOOT_REFUSED, K.IPXE_ERROR)),
    Rule("wrong-arch-loader", Stage.TFTP_LOADER, wrong_arch),
    Rule("ipxe-loop", Stage.DHCP_IPXE, _ipxe_loop),
    Rule("no-boot-filename", Stage.TFTP_LOADER, _no_filename, (K.PXE_ERROR, K.IPXE_ERROR)),
    Rule("no-dhcp-answer", Stage.DHCP_LOADER, no_dhcp),
    Rule("tftp-slow", Stage.TFTP_LOADER, tftp_slow, (K.TFTP_REQUEST,)),
)
