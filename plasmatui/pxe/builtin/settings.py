"""The configuration of the built-in dnsmasq. It answers the inventory's nodes, and other machines only while an order
waits for one to boot. All that changes while dnsmasq runs stands in the file of hosts, which it reads at SIGHUP."""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Iterator, Sequence
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.pxe.builtin.lease_holders import holder
from plasmatui.pxe.builtin.leases import LEASES, Lease
from plasmatui.pxe.builtin.pool import named_addresses, own_pool
from plasmatui.pxe.builtin.pool import with_pool as with_pool
from plasmatui.pxe.builtin.status import Mode
from plasmatui.pxe.builtin.survey import Survey
from plasmatui.pxe.render import arch, dnsmasq
from plasmatui.pxe.render.quoting import DNSMASQ, RefusedError
from plasmatui.pxe.render.site import Site

CONFIGURATION, HOSTS = "dnsmasq.conf", "dnsmasq.hosts"

_ANY_CARD: Final = "*:*:*:*:*:*"
_ALWAYS: Final = "tag:!never"
"""A condition that always holds. dnsmasq tries all lines with a condition first (find_config in its dhcp-common.c), so
without one a node's line would lose against that for unknown machines."""

_SCRIPTLET_OPTION: Final = 0x51
"""iPXE runs this sub-option in place of its one attempt (DHCP_EB_SCRIPTLET in its dhcp.h). It finds it in the answer
that the firmware got; under UEFI, Debian 13's build does, and Debian 12's does not."""

_SCRIPTLET: Final = "autoboot" + " ; isset ${scriptlet:hex} && autoboot" * 2
"""Three attempts of about 15 s each. iPXE's own lease has no scriptlet, so nothing is repeated once it has one.
Without `:hex`, iPXE would expand the scriptlet within itself for ever."""

_OF_ONE_CARD: Final = ("snponly", "undionly")
"""Builds that drive only the card that has loaded them. In others, `autoboot` would try all cards."""


def configuration(site: Site, mode: Mode, directory: Path) -> str:
    """Return the file `CONFIGURATION`. Raises RefusedError if a path cannot be written in it."""
    # Rendered files take only ASCII, but these paths lie in the user's home, which may have any letter.
    paths = {"tftp-root": site.tftp_root, "dhcp-hostsfile": directory / HOSTS, "dhcp-leasefile": directory / LEASES}
    site = replace(site, tftp_root="/")
    if mode is Mode.PROXY:
        lines = [*dnsmasq.proxy(site), *dnsmasq.boot_tags(), ("dhcp-hostsfile", "")]
    else:
        lines = [*dnsmasq.full(with_pool(site)), *_patient_ipxe(site)]
    lines += [
        ("dhcp-ignore", "tag:!known"),
        ("dhcp-leasefile", ""),
        ("dhcp-lease-max", "100000"),
        ("tftp-max", "500"),
        ("dhcp-broadcast", ""),  # with this, dnsmasq 2.91 and later needs no CAP_NET_ADMIN
        ("no-ping", ""),  # otherwise it needs CAP_NET_RAW
        ("no-hosts", ""),
    ]
    if os.getuid() == 0:  # dnsmasq would become nobody, who cannot read the private directory
        lines += [("user", pwd.getpwuid(0).pw_name), ("group", grp.getgrgid(os.getgid()).gr_name)]
    return dnsmasq.text([(key, _quoted(str(paths[key])) if key in paths else value) for key, value in lines])


def _patient_ipxe(site: Site) -> dnsmasq.Lines:
    """Return the settings with which iPXE outlasts a switch port that blocks for 30 s (IEEE 802.1D) as it starts."""
    option = f'encap:{arch.ENCAPSULATED},{_SCRIPTLET_OPTION},"{_SCRIPTLET}"'
    return [
        ("dhcp-option-force", f"tag:{loader.architecture.name},tag:!ipxe,{option}")
        for loader in site.loaders
        if any(build in loader.file for build in _OF_ONE_CARD)
    ]


def _quoted(path: str) -> str:
    if not path.isprintable():
        raise RefusedError(path, DNSMASQ.name, "it has a character that cannot be printed")
    return '"' + path.replace("\\", "\\\\").replace('"', '\\"') + '"'


def hosts(
    inventory: Inventory,
    site: Site,
    mode: Mode,
    *,
    strangers: bool,
    vetted: Survey | None = None,
    leases: Sequence[Lease] = (),
) -> str:
    """Return the file `HOSTS`.

    Args:
        strangers: also answer the firmware of machines that are not known.
        vetted: the survey that has opened the pool. Without one, no new address is given out.
    """
    lines = list(_names(site) if mode is Mode.PROXY else _addresses(inventory, site, vetted, leases))
    if mode is Mode.PROXY or vetted is not None:
        if site.authoritative:
            lines.append(_ANY_CARD)
        elif strangers:
            # No line here may `set:` a tag: dnsmasq 2.90 aborts at the next SIGHUP once a client has matched it.
            lines.append(f"{_ANY_CARD},tag:{dnsmasq.BOOTS}")
    return "".join(f"{line}\n" for line in lines)


def _line(*words: object, name: str = "") -> str:
    return ",".join(map(str, (*words, _ALWAYS, *([name] if name and not dnsmasq.misread(name) else []))))


def _names(site: Site) -> Iterator[str]:
    return (_line(*machine.macs, name=machine.name) for machine in site.machines if machine.macs)


def _addresses(inventory: Inventory, site: Site, vetted: Survey | None, leases: Sequence[Lease]) -> Iterator[str]:
    taken = named_addresses(inventory, site)
    leased = {lease.mac: lease.address for lease in leases if lease.address not in taken and not lease.infinite}
    if vetted is not None:
        taken |= set(vetted.in_use(leases)) | (set(own_pool(site)) - vetted.asked - set(leased.values()))
    for machine in (machine for machine in site.machines if machine.macs):
        held = [leased.pop(mac) for mac in machine.macs if mac in leased]
        if machine.address is not None:
            taken.discard(machine.address)
            yield _line(*machine.macs, machine.address, name=machine.name) + ",infinite"
            if (lease := holder(inventory, machine, leases)) is not None:  # dnsmasq tries later lines first
                yield ",".join((*(mac for mac in machine.macs if mac != lease.mac), f"tag:!{dnsmasq.BOOTS}", "ignore"))
        elif vetted is not None:
            yield _line(*machine.macs, name=machine.name)
        elif held:  # a closed pool takes no address away
            yield _line(*machine.macs, held[0], name=machine.name)
    if vetted is None and site.authoritative:
        yield from (_line(mac, address) for mac, address in leased.items())
    # Without ping, only a reservation keeps an address of the pool from being given out.
    yield from (f"id:taken-{address},{address}" for address in sorted(taken))


def outdated(leases: Sequence[Lease], site: Site) -> set[Lease]:
    """Return the infinite leases whose reservations are gone. dnsmasq would keep their addresses for ever, also from
    the card that replaces a node's old one."""
    reserved: set[tuple[str, IPv4Address | None]] = {(mac, each.address) for each in site.machines for mac in each.macs}
    return {lease for lease in leases if lease.infinite and (lease.mac, lease.address) not in reserved}
