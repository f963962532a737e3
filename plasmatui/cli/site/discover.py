"""`plasmatui discover`: find the BMCs of a network and print them as an inventory."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from plasmatui.cli.engine_link import require_writable
from plasmatui.cli.failure import FAILED, USAGE, Failure, code_of_results
from plasmatui.cli.output import LiveLine, note, table, verbatim
from plasmatui.cli.settings import Settings
from plasmatui.cli.site.imports import put_into
from plasmatui.cli.verbose import advise_verbose, run_traced

if TYPE_CHECKING:
    from plasmatui.importing.machine import Bmc, Machine
    from plasmatui.inventory.inventory import BmcEntry, Inventory
    from plasmatui.inventory.secrets import Secret
    from plasmatui.offline.discovery import Found
    from plasmatui.offline.search_targets import Place

RATE = 50


@click.command()
@click.argument("networks", metavar="NETWORK...", nargs=-1, required=True)
@click.option(
    "--rate",
    type=click.IntRange(1, 500),
    metavar="N",
    default=RATE,
    show_default=True,
    help="Addresses to probe per second.",
)
@click.option(
    "--user", metavar="NAME",
    help="Log in once to each BMC, with the password in PLASMATUI_BMC_PASSWORD, and read models and MAC addresses.",
)  # fmt: skip
@click.option("--public", is_flag=True, help="Allow public addresses. Use this only for a network that you own.")
@click.option(
    "--ipmi-port", type=click.IntRange(1, 65535), metavar="PORT", help="The IPMI port of the BMCs. Default: 623."
)
@click.option(
    "--redfish-port", type=click.IntRange(1, 65535), metavar="PORT", help="The Redfish port of the BMCs. Default: 443."
)
@click.option(
    "--into",
    type=click.Path(path_type=Path),
    metavar="FILE",
    help="Add the machines to this inventory. Only shows the change, unless you give --write.",
)
@click.option("--write", "write_it", is_flag=True, help="With --into: change the inventory.")
@click.pass_obj
def discover(
    settings: Settings, networks: tuple[str, ...], rate: int, user: str | None, public: bool, ipmi_port: int | None,
    redfish_port: int | None, into: Path | None, write_it: bool,
) -> int:  # fmt: skip
    """Find the BMCs on a network, and print an inventory.

    NETWORK is a network that you are responsible for (10.0.10.0/24), a range (10.0.10.50-90) or one BMC: HOST,
    HOST:PORT or a URL. Each address is probed for IPMI, Redfish and SSDP, without a login.
    """
    from plasmatui.importing.machine import Notes
    from plasmatui.importing.write import PASSWORD, inventory
    from plasmatui.inventory.secrets import Secret
    from plasmatui.offline.discovery import PORTS, log_on
    from plasmatui.offline.search_targets import NetworkError, first_public, read_places

    if write_it:
        if into is None:
            raise click.UsageError("--write needs --into")
        require_writable(settings)
    try:
        hosts = read_places(networks)
        outside = first_public(hosts)
    except NetworkError as error:
        raise Failure(USAGE, str(error)) from None
    if outside and not public:
        raise Failure(USAGE, f"{outside} is a public address", "add --public if the network is yours")
    ports = PORTS | {"ipmi": ipmi_port or PORTS["ipmi"], "redfish": redfish_port or PORTS["redfish"]}
    found = run_traced(find_bmcs(hosts, ports, rate))
    if not found:
        raise Failure(FAILED, f"none of {len(hosts)} addresses answers as a BMC", advise_verbose())
    answering = len(found)
    if user is not None:
        found = run_traced(log_on(found, user, Secret(env=PASSWORD), note))
        found = working(found)
    show_bmcs(found)
    machines = [machine_of(each, user or "", Secret(env=PASSWORD) if user else None) for each in found]
    if into is None:
        verbatim(inventory(_named_apart(machines), "", f"a search in {' '.join(networks)}").rstrip("\n"))
    else:
        put_into(into, _unknown(machines, into), Notes(), write_it=write_it)
    return code_of_results(answering - len(found), answering)


async def find_bmcs(hosts: Sequence[str | Place], ports: dict[str, int], rate: int = RATE) -> tuple[Found, ...]:
    """Search the addresses, and show the progress. BMCs of this host's VirtualBMC get the names of their domains."""
    from plasmatui.offline.discovery import search

    line = LiveLine()
    count = 0
    advice: list[str] = []

    def heard(done: int, found: Found | None) -> None:
        nonlocal count
        count += found is not None
        line.show(f"probed {done} of {len(hosts)} addresses, {count} BMCs")

    try:
        found = await search(hosts, rate, heard, ports, advice.append)
    finally:
        line.clear()
    for text in advice:
        note(text)
    return _with_virtual_bmc(found)


def working(found: Sequence[Found]) -> tuple[Found, ...]:
    """Return the BMCs that have worked after a login, and name the others. Raises Failure if none has."""
    if all(each.failed for each in found):
        raise Failure(FAILED, "no BMC has reported its power state, so nothing was written", advise_verbose())
    if failed := [each.label for each in found if each.failed]:
        note(f"warning: these failed, and are skipped: {', '.join(failed)}")
        if advice := advise_verbose():
            note(f"To learn why, {advice}.")
    return tuple(each for each in found if not each.failed)


def _with_virtual_bmc(found: tuple[Found, ...]) -> tuple[Found, ...]:
    from plasmatui.base.host_nics import cards
    from plasmatui.offline.discovery import VIRTUAL_BMC
    from plasmatui.setup.virtual import virtual_bmc_names

    own = {"localhost", "127.0.0.1", "::1", *(str(card.address.ip) for card in cards())}
    local = [each for each in found if each.driver == "ipmi" and each.address in own]
    names = virtual_bmc_names() if local else {}
    return tuple(
        replace(each, maker=VIRTUAL_BMC, host=names[each.port]) if each in local and each.port in names else each
        for each in found
    )


def show_bmcs(found: Sequence[Found]) -> None:
    """Print a table of the BMCs, and what is not secure about them."""
    note(table(("BMC", "ANSWERS", "MAKER", "MODEL", "SERIAL", "NAME"), (_row(each) for each in found)))
    if pinned := sum(bool(each.pin) for each in found):
        whose = "1 BMC" if pinned == 1 else f"{pinned} BMCs"
        note(
            f"This host does not trust the certificate of {whose}. The certificate that each BMC presents now is "
            "pinned."
        )
    if plain := dict.fromkeys(each.label for each in found if each.redfish and each.tls is False):
        note(f"these BMCs have no TLS, so the password is sent unencrypted: {', '.join(plain)}")


def _row(found: Found) -> tuple[str, ...]:
    answers = ("IPMI" if found.ipmi else "", "Redfish" if found.redfish else "")
    return (
        found.label,
        " ".join(filter(None, answers)),
        found.maker,
        found.model,
        found.serial,
        found.host or found.system,
    )


def host_name(found: Found) -> str:
    """Return the name that a BMC reports for its machine. That of a virtual machine need not be a host name yet."""
    from plasmatui.importing.values import host

    return (host(found.host) if found.is_virtual else found.host.partition(".")[0]).lower()


def machine_of(found: Found, user: str, password: Secret | None = None) -> Machine:
    """Return the node of a BMC. If its name is unknown, derive a unique one from its address."""
    from plasmatui.importing.machine import Bmc, Machine
    from plasmatui.model.quirks import NO_BOOT_OVERRIDE
    from plasmatui.offline.discovery import PIKVM

    host = host_name(found)
    derived = re.sub("[^a-z0-9]+", "-", f"node-{found.address}-{found.system}".lower())[:63].rstrip("-")
    name = host if re.fullmatch(r"[a-z][a-z0-9-]{0,62}", host) and host != "localhost" else derived
    bmc = Bmc(
        found.address,
        found.driver,
        found.port,
        user,
        tls=found.tls is not False,
        pin=found.pin,
        system=found.system,
        old_tls=found.tls == "legacy",
        quirks=(NO_BOOT_OVERRIDE.name,) if found.maker == PIKVM else (),
    )
    return Machine(name, found.label, found.macs, bmc=replace(bmc, password=password or bmc.password))


def _unknown(machines: list[Machine], into: Path) -> list[Machine]:
    """Return the BMCs that are not in the inventory."""
    from plasmatui.inventory.inventory import InventoryError
    from plasmatui.inventory.loader import load

    try:
        return unknown_bmcs(machines, load(into))
    except InventoryError:
        return machines  # reported where it is inserted


def unknown_bmcs(machines: list[Machine], site: Inventory) -> list[Machine]:
    """Return the machines whose BMC no node has, and name the others."""
    known, at_address = site.bmcs, defaultdict(list)
    for node, entry in known.items():
        at_address[entry.address].append(node)
    unknown = []
    for machine in machines:
        bmc = machine.bmc
        assert bmc is not None
        if owner := next((node for node in at_address[bmc.address] if _is_same(bmc, known[node])), ""):
            note(f"{machine.place} is {owner}'s")
        else:
            unknown.append(without_shared_macs(machine, site))
    addresses = {machine.bmc.address for machine in unknown if machine.bmc}
    return _named_apart(unknown, [node for address in addresses for node in at_address[address]])


def without_shared_macs(machine: Machine, site: Inventory) -> Machine:
    """Leave out MAC addresses that a node has, too. Unless both have others, they may be one machine."""
    own = set(machine.macs)
    others = (set(node.macs) for node in site.nodes.values())
    shared = {mac for macs in others if own - macs and macs - own for mac in macs & own}
    return replace(machine, macs=tuple(mac for mac in machine.macs if mac not in shared))


def _named_apart(machines: list[Machine], taken: Sequence[str] = ()) -> list[Machine]:
    """Add the BMC's port to a name that is not unique, and then a number if the ports are the same, too."""
    counts, given = Counter((*taken, *(machine.name for machine in machines))), Counter(taken)
    named = []
    for machine in machines:
        name = f"{machine.name[:57]}-{machine.bmc.port}" if machine.bmc and counts[machine.name] > 1 else machine.name
        given[name] += 1
        named.append(replace(machine, name=name if given[name] == 1 else f"{name[:58]}-{given[name]}"))
    return named


def _is_same(found: Bmc, entry: BmcEntry) -> bool:
    """Whether two BMCs at one address are the same. One BMC may answer by both drivers, each at a port of its own."""
    from plasmatui.inventory.catalogue import DEFAULT_BMC_PORTS

    if found.system and entry.system and found.system != entry.system:
        return False
    usual = DEFAULT_BMC_PORTS[entry.driver]
    return (found.driver == "redfish") != (entry.driver == "redfish") or found.port == (entry.port or usual)
