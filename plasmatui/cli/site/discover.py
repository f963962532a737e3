"""`plasmatui discover`: find the BMCs of a network and print them as an inventory."""

from __future__ import annotations

import re
from collections.abc import Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

import click

from plasmatui.cli.engine_link import require_writable, run_async
from plasmatui.cli.failure import DONE, FAILED, USAGE, Failure
from plasmatui.cli.output import LiveLine, note, table, verbatim
from plasmatui.cli.settings import Settings
from plasmatui.cli.site.imports import put_into

if TYPE_CHECKING:
    from plasmatui.importing.machine import Machine
    from plasmatui.offline.discovery import Found

RATE = 50


@click.command()
@click.argument("networks", metavar="NETWORK...", nargs=-1, required=True)
@click.option(
    "--rate",
    type=click.IntRange(1, 500),
    metavar="N",
    default=RATE,
    show_default=True,
    help="Addresses asked in a second.",
)
@click.option(
    "--user", metavar="NAME",
    help="Log on once to each BMC, with the password in PLASMATUI_BMC_PASSWORD, and read models and MAC addresses.",
)  # fmt: skip
@click.option("--public", is_flag=True, help="Allow public addresses: the network is yours.")
@click.option("--ipmi-port", type=click.IntRange(1, 65535), metavar="PORT", help="Where IPMI answers, if not at 623.")
@click.option("--redfish-port", type=click.IntRange(1, 65535), metavar="PORT", help="The same for Redfish and 443.")
@click.option("--into", type=click.Path(path_type=Path), metavar="FILE", help="Show the change of this inventory.")
@click.option("--write", "write_it", is_flag=True, help="With --into: change the inventory.")
@click.pass_obj
def discover(
    settings: Settings, networks: tuple[str, ...], rate: int, user: str | None, public: bool, ipmi_port: int | None,
    redfish_port: int | None, into: Path | None, write_it: bool,
) -> int:  # fmt: skip
    """Find the BMCs of a network, and print an inventory.

    NETWORK is a network that you are responsible for (10.0.10.0/24), a range (10.0.10.50-90) or an address. Each
    address is probed for IPMI, Redfish and SSDP, without a login.
    """
    from plasmatui.importing.machine import Notes
    from plasmatui.importing.write import PASSWORD, inventory
    from plasmatui.inventory.secrets import Secret
    from plasmatui.offline.discovery import PORTS, NetworkError, addresses, log_on

    if write_it:
        if into is None:
            raise click.UsageError("--write belongs to --into")
        require_writable(settings)
    try:
        hosts = addresses(networks)
    except NetworkError as error:
        raise Failure(USAGE, str(error)) from None
    if not public and (outside := next((host for host in hosts if ip_address(host).is_global), "")):
        raise Failure(USAGE, f"{outside} is an address of the internet", "add --public if the network is yours")
    ports = PORTS | {"ipmi": ipmi_port or PORTS["ipmi"], "redfish": redfish_port or PORTS["redfish"]}
    found = run_async(find_bmcs(hosts, ports, rate))
    if not found:
        raise Failure(FAILED, f"none of {len(hosts)} addresses answers as a BMC")
    if user is not None:
        found = run_async(log_on(found, user, Secret(env=PASSWORD), note))
    show_bmcs(found)
    machines = [machine_of(each, user or "") for each in found]
    if into is None:
        verbatim(inventory(machines, "", f"a search in {' '.join(networks)}").rstrip("\n"))
    else:
        put_into(into, _unknown(machines, into), Notes(), write_it=write_it)
    return DONE


async def find_bmcs(hosts: tuple[str, ...], ports: dict[str, int], rate: int = RATE) -> tuple[Found, ...]:
    """Search the addresses, and show the progress."""
    from plasmatui.offline.discovery import search

    line = LiveLine()
    count = 0

    def heard(done: int, found: Found | None) -> None:
        nonlocal count
        count += found is not None
        line.show(f"asked {done} of {len(hosts)} addresses, {count} BMCs")

    try:
        return await search(hosts, rate, heard, ports)
    finally:
        line.clear()


def show_bmcs(found: Sequence[Found]) -> None:
    """Print a table of the BMCs, and what is not secure about them."""
    note(table(("BMC", "ANSWERS", "MAKER", "MODEL", "SERIAL"), (_row(each) for each in found)))
    if pinned := sum(bool(each.pin) for each in found):
        note(f"{pinned} certificates are pinned as they were shown now, since no CA of this host vouches for them")
    if plain := [each.address for each in found if each.redfish and each.tls is False]:
        note(f"without TLS, so that the password is sent unencrypted: {', '.join(plain)}")


def _row(found: Found) -> tuple[str, ...]:
    answers = ("IPMI" if found.ipmi else "", "Redfish" if found.redfish else "")
    return found.address, " ".join(filter(None, answers)), found.maker, found.model, found.serial


def machine_of(found: Found, user: str) -> Machine:
    """Return the node of a BMC. If its name is unknown, derive a unique one from its address."""
    from plasmatui.importing.machine import Bmc, Machine

    host = found.host.partition(".")[0].lower()
    derived = re.sub("[^a-z0-9]+", "-", f"node-{found.address}-{found.system}".lower())[:63].rstrip("-")
    name = host if re.fullmatch(r"[a-z][a-z0-9-]{0,62}", host) else derived
    bmc = Bmc(
        found.address,
        found.driver,
        found.port,
        user,
        tls=found.tls is not False,
        pin=found.pin,
        system=found.system,
        old_tls=found.tls == "legacy",
    )
    return Machine(name, found.address, found.macs, bmc=bmc)


def _unknown(machines: list[Machine], into: Path) -> list[Machine]:
    """Return the BMCs that are not in the inventory."""
    from plasmatui.inventory.inventory import InventoryError
    from plasmatui.inventory.loader import load

    try:
        known = {entry.address: node for node, entry in load(into).bmcs.items()}
    except InventoryError:
        return machines  # reported where it is inserted
    for machine in machines:
        if node := known.get(machine.place):
            note(f"{machine.place} is {node}'s")
    return [machine for machine in machines if machine.place not in known]
