"""What follows from a survey: whether we give out addresses, whether the pool is open, and what to warn of."""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import IPv4Address

from plasmatui.inventory.inventory import Inventory
from plasmatui.pxe.builtin import pool
from plasmatui.pxe.builtin.leases import Lease
from plasmatui.pxe.builtin.status import Fault, Mode, Status
from plasmatui.pxe.builtin.survey import Survey
from plasmatui.pxe.render.site import Site


def choose_mode(proxy: bool | None, kept: Mode | None, found: Survey) -> tuple[Mode, tuple[Fault, ...]]:
    """Return the mode, with warnings. `proxy`: the inventory's wish. `kept`: the choice of an earlier start.

    The choice is kept, because a router that is off today must not make this host the DHCP server.
    """
    card, others = found.card.name, ", ".join(map(str, found.routers))
    mode = kept or (Mode.PROXY if others or found.by_dhcp else Mode.DHCP)
    if proxy is not None:
        mode = Mode.PROXY if proxy else Mode.DHCP
    faults = []
    if mode is Mode.DHCP and others:
        effect = ", so new machines get none from this host" if proxy is None else ""
        cause = f"{others} also gives out addresses on {card}{effect}."
        remedy = "If that is your router, set pxe.proxy: true in the inventory. Otherwise stop that server."
        faults.append(Fault("boot-servers-second-dhcp", cause, remedy, warning=True))
    if mode is Mode.PROXY and not others and proxy is None:
        cause = f"The DHCP server that gave out addresses on {card} does not answer."
        remedy = "If it is permanently gone, set pxe.proxy: false in the inventory."
        faults.append(Fault("boot-servers-no-router", cause, remedy, warning=True))
    if (offer := next((offer for offer in found.offers or () if offer.boot_file), None)) is not None:
        cause = f"{offer.server} also tells machines on {card} what to boot: {offer.boot_file}."
        remedy = "Remove the boot file from that server: a machine may follow either."
        faults.append(Fault("boot-servers-second-pxe", cause, remedy, warning=True))
    return mode, tuple(faults)


def assess(
    mode: Mode, found: Survey | Fault | None, inventory: Inventory, site: Site, leases: Sequence[Lease]
) -> Status:
    """Return the status of a running dnsmasq. `found`: the last survey, or why it failed; None before the first."""
    is_server, proxy = mode is Mode.DHCP, inventory.pxe.proxy
    span = tuple(map(str, pool.with_pool(site).subnets[0].pool or ())) if is_server else ()
    if found is None:
        return Status(mode, pool=span)
    if isinstance(found, Fault):
        warning = Fault(found.id, found.cause, found.remedy, warning=True)
        return Status(mode, pool=span, ready=True, faults=(warning,), closed=warning if is_server else None)
    warnings, routers = choose_mode(proxy, mode, found)[1], tuple(map(str, found.routers))
    if not is_server:
        return Status(mode, routers=routers, ready=True, faults=warnings)
    in_use = found.in_use(leases)
    return Status(
        mode,
        pool=span,
        routers=routers,
        ready=True,
        faults=(*warnings, *_shortage(inventory, site, in_use, leases)),
        closed=warnings[0] if routers and proxy is None else None,
        in_use=tuple(map(str, in_use)),
    )


def _shortage(
    inventory: Inventory, site: Site, in_use: Sequence[IPv4Address], leases: Sequence[Lease]
) -> tuple[Fault, ...]:
    left = pool.supply(inventory, site, in_use, leases)
    blank = {name for name, node in inventory.nodes.items() if not (node.provisioning_ip or node.production_ip)}
    blank = {name for name in blank if not inventory.is_ssh_only(name)}
    if (lacking := len(blank - left.holders) - left.free - left.lent) <= 0:
        return ()
    cause = f"The DHCP pool is too small: {lacking} of the inventory's nodes would get no address."
    return (Fault("boot-servers-pool", cause, pool.ENLARGE, warning=True),)
