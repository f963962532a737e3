"""The configuration of the built-in dnsmasq. It answers the inventory's nodes, and other machines only while an order
waits for one to boot."""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path

from plasmatui.inventory.inventory import Inventory
from plasmatui.pxe.builtin.status import Mode
from plasmatui.pxe.builtin.survey import default_pool
from plasmatui.pxe.render import dnsmasq
from plasmatui.pxe.render.lint import fixed_addresses
from plasmatui.pxe.render.site import Site

CONFIGURATION, HOSTS, LEASES = "dnsmasq.conf", "dnsmasq.hosts", "dnsmasq.leases"


def with_pool(site: Site) -> Site:
    """Return the site with a pool in the server's own network."""
    own, *relayed = site.subnets
    return replace(site, subnets=(replace(own, pool=own.pool or default_pool(own.network)), *relayed))


def configuration(site: Site, mode: Mode, directory: Path) -> str:
    """Return the file `CONFIGURATION`. Raises RefusedError if a path cannot be written in it."""
    hosts = str(directory / HOSTS)
    if mode is Mode.PROXY:
        lines = [*dnsmasq.proxy(site), *dnsmasq.boot_tags(), ("dhcp-hostsfile", dnsmasq.value(hosts))]
    else:
        lines = dnsmasq.full(with_pool(site), hosts)
    if not site.authoritative:
        lines.append(("dhcp-ignore", "tag:!known"))
    lines += [
        ("dhcp-leasefile", dnsmasq.value(str(directory / LEASES))),
        ("dhcp-lease-max", "100000"),
        ("tftp-max", "500"),
        ("dhcp-broadcast", ""),  # with this, dnsmasq 2.91 and later needs no CAP_NET_ADMIN
        ("no-ping", ""),  # otherwise it needs CAP_NET_RAW
        ("no-hosts", ""),
    ]
    if os.getuid() == 0:  # dnsmasq would become nobody, who cannot read the private directory
        lines += [("user", pwd.getpwuid(0).pw_name), ("group", grp.getgrgid(os.getgid()).gr_name)]
    return dnsmasq.text(lines)


def hosts(inventory: Inventory, site: Site, mode: Mode, *, strangers: bool) -> str:
    """Return the file `HOSTS`. `strangers`: also answer the firmware of machines that are not known."""
    return "".join(f"{line}\n" for line in _hosts(inventory, site, mode, strangers))


def _hosts(inventory: Inventory, site: Site, mode: Mode, strangers: bool) -> Iterator[str]:
    taken: set[IPv4Address] = set()
    for machine in site.machines:
        address = machine.address if mode is Mode.DHCP else None
        name = () if dnsmasq.misread(machine.name) else (machine.name,)
        if machine.macs:
            yield ",".join((*machine.macs, *([str(address)] if address else []), *name))
        elif address is not None:
            taken.add(address)
    if mode is Mode.DHCP:
        taken |= {address for _, address in fixed_addresses(inventory)}
        taken -= {machine.address for machine in site.machines if machine.macs}
        # Without ping, only a reservation keeps an address of the pool from being given out.
        yield from (f"id:taken-{address},{address}" for address in sorted(taken))
    if strangers:
        # No line here may `set:` a tag: dnsmasq 2.90 aborts at the next SIGHUP once a client has matched such a line.
        yield f"*:*:*:*:*:*,tag:{dnsmasq.BOOTS}"
