"""Findings about a machine that gets no IP address, with the reason as far as logs and its console show it.

Texts and codes of firmware: PXE 2.1 appendix, Intel Boot Agent guide, EDK2 `NetworkPkg/UefiPxeBcDxe`.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.console.phases import NO_CARD, OVER_IPV6
from plasmatui.watch.facts import UNTAKEN, Exchange, Mark
from plasmatui.watch.parsers.server_messages import INTERFACE, NOWHERE, PARTNER, POOL, SENDING
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.dhcp import pxe_errors
from plasmatui.watch.rules.diagnosis import Case, Hit, open_marks
from plasmatui.watch.rules.ipxe_errors import Errno, failed_with
from plasmatui.watch.rules.pxe_errors import is_of_card, number_of
from plasmatui.watch.stages import ORDER

SILENT_ASKS = 3
_UNHEARD = ("18", "51", "52", "61", "12")
"""Numbers of PXE errors for missing DHCP answers."""

TROUBLES = {
    INTERFACE: remedies.SERVER_INTERFACE,
    NOWHERE: remedies.SERVER_NOWHERE,
    SENDING: remedies.SERVER_SENDING,
    PARTNER: remedies.SERVER_PARTNER,
    POOL: remedies.SERVER_POOL,
    "": remedies.SERVER_TROUBLE,
}
"""Remedies for problems that a running server reports about itself."""
_REFUSED = {"no-subnet": remedies.SUBNET, "taken": remedies.TAKEN}

K = SignalKind


@dataclass(slots=True)
class _Asked:
    """The program that got no address, its errors on the console, and its requests in the servers' logs."""

    who: str
    marks: list[Mark]
    stage: Stage
    heard: list[Exchange] = field(default_factory=list)
    offered: list[Signal] = field(default_factory=list)
    naks: list[Signal] = field(default_factory=list)


def card_failed(case: Case) -> Hit | None:
    marks = [m for m in open_marks(case, Stage.DHCP_LOADER, K.PXE_ERROR) if is_of_card(m)]
    if not marks:
        return None
    said = marks[0].first.text.rstrip(".") or marks[0].first.code
    cause = f"The network interface's boot ROM fails before it sends a request: {said} ({marks[0].first.code})."
    return Hit(cause, [marks[0].first])


def _is_no_link(mark: Mark) -> bool:
    """Whether the network card has no link. iPXE reports it as ENOTCONN (src/net/netdevice.c)."""
    return number_of(mark) in ("61", "12") or (
        (failed_with(mark, Errno.ENOTCONN) and not mark.first.file) or "Waiting for link-up" in mark.first.evidence.text
    )


def _asked(case: Case) -> _Asked:
    marks = [m for m in pxe_errors(case, Stage.DHCP_LOADER, *_UNHEARD) if not is_of_file(m)]
    if not marks:
        marks = [m for m in pxe_errors(case, Stage.DHCP_LOADER, "16") if nobody_offered(case, m)]
    if marks:
        return _Asked("The firmware", marks, Stage.DHCP_LOADER)
    stage = Stage.DHCP_IPXE
    marks = open_marks(case, stage, K.IPXE_NO_ADDRESS)
    errors = open_marks(case, stage, K.IPXE_ERROR)
    marks += [m for m in errors if failed_with(m, Errno.EADDRNOTAVAIL)]
    up = max((m.last_order for m in case.reading.facts.find(K.IPXE_LINK)), default=-1)
    marks += [m for m in errors if _is_no_link(m) and m.last_order > up]
    return _Asked("iPXE", marks, stage) if marks else _Asked("The firmware", [], Stage.DHCP_LOADER)


def no_dhcp(case: Case) -> Hit | None:
    reading = case.reading
    answered = reading.position() >= ORDER[Stage.DHCP_LOADER]
    ignored = _ignored_later(case) if answered else None
    if answered and not ignored and not reading.facts.has(K.PXE_ERROR, K.IPXE_NO_ADDRESS, K.IPXE_ERROR):
        return None
    asked = _asked(case)
    exchanges = [e for e in reading.facts.exchanges if e.ack is None and e not in reading.system]
    if ignored and not asked.marks:
        exchanges = [ignored]
        if ignored in reading.ipxe_asks:
            asked = _Asked("iPXE", [], Stage.DHCP_IPXE)
    asked.heard = [e for e in exchanges if e.offer is None]
    refused = case.at_end and any(e.refused is not None and _is_refusal(e.refused) for e in asked.heard)
    untaken = [e for e in exchanges if e.offer is not None and e.last_request is None]
    asks = max(sum(e.asked for e in asked.heard), sum(e.asked for e in untaken))
    silent = ignored is not None or (not answered and (refused or asks >= SILENT_ASKS))
    if not asked.marks and not (silent and (case.at_end or case.waited > 10.0)):
        return None
    asked.offered = [e.offer for e in exchanges if e.offer is not None]
    asked.naks = [e.refused for e in exchanges if e.refused is not None and e.refused.kind is K.DHCP_NAK]
    hit = _by_console(asked) or _by_logs(case, asked) or _unheard(case, asked)
    hit.evidence += [e.first for e in asked.heard][:2] + [m.first for m in asked.marks]
    hit.stage = asked.stage
    return hit


def _ignored_later(case: Case) -> Exchange | None:
    """Return the machine's last exchange if it had an address before, and now gets no offer or takes none."""
    reading = case.reading
    last = reading.facts.exchanges[-1] if reading.facts.exchanges else None
    if last is None or last in reading.system or reading.position() > ORDER[Stage.DHCP_IPXE]:
        return None
    if last.ack is not None or last.last_request is not None or last.first.code == PARTNER:
        return None
    given_up = last.offer is not None and last.offer.code == UNTAKEN
    return last if given_up or last.asked >= SILENT_ASKS else None


def _is_refusal(signal: Signal) -> bool:
    """Whether a server gives a reason why it will never answer. Refusals of an address from an old lease do not
    count: they are normal in good boots."""
    return signal.kind is K.DHCP_IGNORED and (signal.code == "no-subnet" or "disallowed" in signal.text)


def _by_console(asked: _Asked) -> Hit | None:
    """Find a reason on the console: no card, no link, or only half of an answer."""
    if all(m.first.code == NO_CARD for m in asked.marks) and asked.marks:
        return Hit("iPXE finds no network interface that it has a driver for.", remedy=remedies.OTHER_DRIVER)
    unlinked = [m for m in asked.marks if _is_no_link(m)]
    if unlinked and len(unlinked) == len(asked.marks):
        code = unlinked[0].first.code
        return Hit(f"{asked.who} sees no link on the network interface ({code}).", remedy=remedies.LINK)
    if any(number_of(m) == "52" for m in asked.marks):
        return Hit("Only a proxy-DHCP server answered: no DHCP server offers an address (PXE-E52).")
    return None


def _by_logs(case: Case, asked: _Asked) -> Hit | None:
    """Find a reason in the logs of the DHCP servers."""
    who = asked.who if asked.who == "iPXE" else asked.who.lower()
    if asked.naks:
        nak = asked.naks[-1]
        of, why = (f" {nak.ip}" if nak.ip else ""), (f": {nak.text}" if nak.text else "")
        return Hit(f"The DHCP server refuses the address{of} that {who} requests (DHCPNAK){why}.", [nak])
    refused = [e.refused for e in asked.heard if e.refused is not None and (e.refused.text or e.refused.code)]
    if refused:
        told = refused[-1]
        remedy = _REFUSED.get(told.code, remedies.HEARD)
        cause = f"{asked.who} requested an address, but the DHCP server does not answer: {told.text or told.code}."
        return Hit(cause, [told], remedy)
    if asked.heard and all(e.first.code == PARTNER for e in asked.heard):
        cause = f"{asked.who} requested an address; the DHCP server leaves the answer to its failover partner"
        return _with_trouble(cause, case.says("dhcp", PARTNER), remedies.SERVER_PARTNER)
    if asked.heard and all(e.proxy is not None for e in asked.heard):
        cause = f"{asked.who} requested an address; a proxy-DHCP server answered, but no log shows an offer of one"
        return _with_trouble(cause, case.says("dhcp", SENDING, PARTNER), remedies.ONLY_PROXY)
    if sum(e.asked for e in asked.heard):
        trouble = case.says("dhcp", SENDING, PARTNER, "")
        cause = f"{asked.who} requested an address; the DHCP server received the request and did not answer"
        return _with_trouble(cause, trouble, remedies.HEARD)
    if asked.offered:
        cause = f"{asked.who} got no address although the DHCP server offered {asked.offered[-1].ip}: "
        trouble = case.says("dhcp", SENDING)
        hit = _with_trouble(cause + "the answer does not reach it", trouble, remedies.ANSWER_LOST)
        hit.evidence.insert(0, asked.offered[-1])
        return hit
    return None


def _unheard(case: Case, asked: _Asked) -> Hit:
    """Explain a request that is in no server's log."""
    cause = f"{asked.who} requested an address and got no answer"
    down = case.servers.down("dhcp", case.reading.facts.begin)
    if down:
        why = f": {down[0].text}" if down[0].text else ""
        return Hit(f"{cause}; the DHCP server is not running{why}.", down, remedies.SERVER_DOWN)
    if not case.servers.speaks("dhcp"):
        return Hit(f"{cause}.{_other_card(case)}", remedy=remedies.UNHEARD)
    if trouble := case.says("dhcp", NOWHERE, INTERFACE, POOL):
        return _with_trouble(f"{cause}; the DHCP server's log does not show the request", trouble, "")
    before = [e.ack for e in case.reading.loader_asks if e.ack is not None][-1:] if asked.who == "iPXE" else []
    if before:
        cause += "; its request did not reach the DHCP server, although the firmware's request did"
        return Hit(f"{cause}.", list(before), remedies.PORT_BLOCKED)
    return Hit(f"{cause}; the DHCP server's log does not show the request.{_other_card(case)}")


def _with_trouble(cause: str, trouble: list[Signal], remedy: str) -> Hit:
    """Add the problem that the server reports about itself, if there is one."""
    if not trouble:
        return Hit(f"{cause}.", remedy=remedy)
    return Hit(f"{cause}. The server says: {trouble[0].text}.", trouble[:1], TROUBLES[trouble[0].server])


def _other_card(case: Case) -> str:
    """Return a note if all requests came from network cards that are not in the inventory."""
    marks = case.reading.facts.find(K.FIRMWARE, K.PXE_START, K.IPXE_NO_ADDRESS)
    asked = sorted({s.mac for m in marks for s in (m.first, m.last) if s.mac})
    if not case.macs or not asked or not set(asked).isdisjoint(case.macs):
        return ""
    return f" The request came from the NIC {asked[0]}; the known NIC is {case.macs[0]}."


def nobody_offered(case: Case, mark: Mark) -> bool:
    """Whether `No valid offer` means that there was no offer, not one without a boot file. Firmware also reports it
    for IPv6, which it tries after IPv4 failed and which often has no server."""
    if number_of(mark) != "16":
        return False
    exchanges = case.reading.facts.exchanges
    offered = any(e.offer or e.proxy or e.ack for e in exchanges)
    unheard = any(
        m.first_order < mark.first_order and not is_of_file(m) for m in pxe_errors(case, Stage.DHCP_LOADER, *_UNHEARD)
    )
    over_ipv6 = all(s.text.endswith(OVER_IPV6) for s in (mark.first, mark.last))
    return over_ipv6 or (not offered and (unheard or bool(exchanges)))


def is_of_file(mark: Mark) -> bool:
    """Whether the error is about a file. UEFI uses the same text for a missing address and a missing file (EDK II,
    PxeBcBoot.c)."""
    return bool(mark.first.file)
