"""Findings about IP addresses: refusals, a second DHCP server, addresses already in use."""

from __future__ import annotations

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.words import Severity, Stage
from plasmatui.watch.boots import APART
from plasmatui.watch.facts import ALSO_ANSWERS, Exchange, Mark
from plasmatui.watch.parsers.server_messages import PARTNER
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.diagnosis import Case, Hit, open_marks
from plasmatui.watch.rules.pxe_errors import is_of_card, number_of
from plasmatui.watch.stages import ORDER

K = SignalKind


def pxe_errors(case: Case, stage: Stage, *numbers: str) -> list[Mark]:
    """Return the open PXE errors with one of these numbers, except errors of the network card itself."""
    return [m for m in open_marks(case, stage, K.PXE_ERROR) if number_of(m) in numbers and not is_of_card(m)]


def loader_acks(case: Case) -> list[Signal]:
    return [e.ack for e in case.reading.loader_asks if e.ack is not None][:1]


def _refused(case: Case, code: str) -> list[Signal]:
    """Return refusals of DHCP servers, to the firmware or to iPXE, that no answer followed."""
    reading = case.reading
    if reading.position() >= ORDER[Stage.DHCP_IPXE]:
        return []
    exchanges = reading.facts.exchanges
    answered = max((n for n, e in enumerate(exchanges, 1) if e.ack is not None), default=0)
    waiting = [e for e in exchanges[answered:] if e not in reading.system]
    offers = [e.offer for e in waiting if e.offer is not None]
    refused = [e.refused for e in waiting if e.refused is not None and e.refused.code == code]
    return [s for s in refused if s.kind is K.DHCP_IGNORED and not any(_follows(s, offer) for offer in offers)][:2]


def _follows(line: Signal, other: Signal) -> bool:
    return other.evidence.file == line.evidence.file and other.evidence.line > line.evidence.line


def _with_console(case: Case, lines: list[Signal]) -> list[Signal]:
    return lines + [m.first for m in case.reading.facts.find(K.PXE_ERROR, K.IPXE_NO_ADDRESS)][:1]


def pool_exhausted(case: Case) -> Hit | None:
    lines = _refused(case, "pool-exhausted")
    if not lines:
        return None
    if "peer holds all" in lines[0].text:
        cause = "The free addresses belong to the DHCP server's failover partner, which does not answer."
        return Hit(cause, _with_console(case, [*case.says("dhcp", PARTNER)[:1], *lines]), remedies.FAILOVER)
    return Hit("The DHCP server has no free address for this machine.", _with_console(case, lines))


def unknown_mac(case: Case) -> Hit | None:
    lines = _refused(case, "unknown-mac")
    if not lines:
        return None
    return Hit(
        f"The DHCP server ignores {lines[0].mac or 'this machine'}: it has no entry for it.", _with_console(case, lines)
    )


def rogue(case: Case) -> Hit | None:
    exchanges = case.reading.facts.exchanges
    known = {ip for e in exchanges for ip in e.ips}
    for mark in case.reading.facts.find(K.PXE_ADDRESS, K.IPXE_ADDRESS):
        signal = mark.first
        if signal.ip and ":" not in signal.ip and known and signal.ip not in known and not _learnt_since(case, signal):
            return _rogue_hit(case, f"The machine got {signal.ip}, but not from our DHCP server.", signal)
    ours = {s.server for e in exchanges for s in (e.offer, e.ack) if s is not None and s.server}
    ours |= {e.taken.server for e in exchanges if e.taken is not None and e.ack is not None}
    for exchange in exchanges:
        taken = exchange.taken
        if taken is None or exchange.ack is not None or taken.server in ours or taken.server in case.servers.addresses:
            continue
        if _from_elsewhere(exchange, ours):
            return _rogue_hit(case, f"The machine accepted the offer of another DHCP server, {taken.server}.", taken)
    return _two_servers(case) or _given_away(case) or _refused_by_another(case)


def _learnt_since(case: Case, address: Signal) -> bool:
    """Whether the machine went on to boot from our servers, whose log has only later leases for it. Its card was
    unknown at first, and had an address of the pool."""
    facts = case.reading.facts
    if address.wall is None or facts.fetched < 2:
        return False
    return all((each.first.wall or 0.0) > address.wall + APART for each in facts.exchanges)


def _from_elsewhere(exchange: Exchange, ours: set[str]) -> bool:
    """Whether the machine took an offer that our server did not make."""
    taken, offer = exchange.taken, exchange.offer
    if taken is None or (offer is None and exchange.refused is None):
        return False
    if taken.ip and any(s.kind is K.DHCP_OFFER and s.ip == taken.ip for s in exchange.answers):
        return False
    return offer is None or (taken.server != offer.server and (bool(ours) or taken.ip != offer.ip))


def _two_servers(case: Case) -> Hit | None:
    """Find different answers to one request in the logs of two servers."""
    for exchange in case.reading.facts.exchanges:
        if len({s.evidence.file for s in exchange.answers}) < 2:
            continue
        offers = [s for s in exchange.answers if s.kind is K.DHCP_OFFER and s.ip]
        acks = [s for s in exchange.answers if s.kind is K.DHCP_ACK]
        naks = [s for s in exchange.answers if s.kind is K.DHCP_NAK]
        if len({s.ip for s in offers}) > 1:
            told = " and ".join(f"{s.ip} ({s.evidence.file})" for s in offers[:2])
            return _rogue_hit(case, f"Two DHCP servers offer the machine addresses: {told}.", *offers[:2])
        for nak in naks:
            other = [s for s in acks if s.evidence.file != nak.evidence.file and s.ip == nak.ip]
            if other:
                return _rogue_hit(
                    case, f"One DHCP server gives the machine {nak.ip}, another one refuses it.", other[0], nak
                )
    return None


def _given_away(case: Case) -> Hit | None:
    """Find a request that our server refuses because another server offered the address."""
    for exchange in case.reading.facts.exchanges:
        nak, asked, offer = exchange.refused, exchange.last_request, exchange.offer
        if nak is None or exchange.ack is not None:
            continue
        console = [m.first for m in case.reading.facts.find(K.PXE_ERROR, K.IPXE_NO_ADDRESS)][:1]
        if "server-id" in nak.text.lower() or nak.code == "other-server":
            of = f"{nak.ip}, " if nak.ip else ""
            cause = f"The machine requests {of}what another DHCP server offered; ours refuses ({nak.text})."
            return _rogue_hit(case, cause, nak, *console)
        other = offer is not None and asked is not None and bool(asked.ip) and offer.ip not in ("", asked.ip)
        if other and nak.kind is K.DHCP_NAK and _at_once(offer, asked):
            cause = (
                f"The machine requests {asked.ip if asked else ''}, which another DHCP server offered; ours refuses it."
            )
            return _rogue_hit(case, cause, nak, *console)
    return None


def _at_once(offer: Signal | None, asked: Signal | None) -> bool:
    """Whether a request directly answers an offer. A later one may be for an address that a system remembers."""
    if offer is None or asked is None or not _follows(asked, offer):
        return False
    return offer.wall is None or asked.wall is None or asked.wall - offer.wall <= ALSO_ANSWERS


def _refused_by_another(case: Case) -> Hit | None:
    """Find a refusal by another server. UEFI reports it as `Device error` (EDK II, Dhcp4Impl.c: DHCPNAK in state
    requesting)."""
    console = pxe_errors(case, Stage.DHCP_LOADER, "07")
    acks = [e.ack for e in case.reading.loader_asks if e.ack is not None]
    if not console or not acks or case.reading.facts.has(K.PXE_ADDRESS):
        return None
    cause = f"Our DHCP server gave it {acks[-1].ip}, but the firmware was refused ({console[0].first.code}): "
    return _rogue_hit(case, cause + "probably another DHCP server answers, too.", acks[-1], console[0].first)


def _rogue_hit(case: Case, cause: str, *signals: Signal) -> Hit:
    good = case.reading.position() >= ORDER[Stage.KERNEL_START]
    offers = [e.offer for e in case.reading.facts.exchanges if e.offer is not None][:1]
    return Hit(cause, [*offers, *signals], severity=Severity.WARNING if good else None)


def in_use(case: Case) -> Hit | None:
    """Find an address that the machine declined, because ARP showed that another machine uses it."""
    exchanges = case.reading.facts.exchanges
    last = next((e for e in reversed(exchanges) if e.ack is not None), None)
    if last is None or last.declined is None:
        return None
    times = sum(e.declined is not None for e in exchanges)
    again = f" {times} times" if times > 1 else ""
    cause = f"The machine got {last.declined.ip} but declined it{again}: another machine uses that address."
    stage = Stage.INSTALLER_UP if last in case.reading.system else Stage.DHCP_LOADER
    return Hit(cause, [s for s in (last.ack, last.declined) if s is not None], stage=stage)
