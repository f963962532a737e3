"""Find BMCs in given networks, and read what they report without a login."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, ip_address, ip_network
from typing import Final

from plasmatui.base.macs import parse_mac
from plasmatui.bmc import protocols
from plasmatui.bmc.controller import BmcError, BmcTarget, Controller
from plasmatui.bmc.ipmi.controller import IpmiController
from plasmatui.bmc.protocols import RedfishService
from plasmatui.bmc.redfish.certificates import Shown as Shown
from plasmatui.bmc.redfish.certificates import fetch
from plasmatui.bmc.redfish.controller import RedfishController
from plasmatui.bmc.redfish.parse import text
from plasmatui.bmc.redfish.readings import SeveralSystemsError
from plasmatui.bmc.redfish.tls import TlsContexts
from plasmatui.inventory.catalogue import DEFAULT_BMC_PORTS
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secrets import Secret
from plasmatui.inventory.sections.bmcs import jump_host
from plasmatui.model.bmc import FruField
from plasmatui.model.command import CommandError

MOST: Final = 4096
"""Most addresses of one search. At a rate that is safe for any network, more would take too long."""
AT_ONCE: Final = 64
PORTS: Final = {**DEFAULT_BMC_PORTS, "ssdp": 1900}
REFUSALS: Final = 3
MOST_SYSTEMS: Final = 64
_RANGE: Final = re.compile(r"([0-9.]+)-([0-9.]+)")


class NetworkError(ValueError):
    """A network is not valid, or too large."""


@dataclass(frozen=True)
class Found:
    """A BMC that answered.

    Attributes:
        ipmi: whether IPMI answers. redfish: the answer of its Redfish service; None if there is none.
        port: of the preferred driver.
        maker, model, serial, host: empty if not reported.
        macs: the machine's cards; only known after a login.
        pin: fingerprint of its certificate, unless this host's CAs accept it.
        system: the machine's id, if the BMC has several; only known after a login.
        refused: it has refused the login.
    """

    address: str
    ipmi: bool
    redfish: RedfishService | None
    port: int = 0
    maker: str = ""
    model: str = ""
    serial: str = ""
    host: str = ""
    macs: tuple[str, ...] = ()
    pin: str = ""
    system: str = ""
    refused: bool = False

    @property
    def driver(self) -> str:
        """The preferred driver among those that answer."""
        return "redfish" if self.redfish else "ipmi"

    @property
    def tls(self) -> bool | str:
        """The TLS setting, as in the inventory."""
        key = self.redfish.key if self.redfish else ""
        return "legacy" if key == "tls: legacy" else key != "tls: false"


def addresses(networks: Sequence[str]) -> tuple[str, ...]:
    """Return the addresses of networks (`10.0.10.0/24`), ranges (`10.0.10.50-90`) and single hosts, each once.

    Raises:
        NetworkError
    """
    found: dict[str, None] = {}
    for written in networks:
        for address in _of(written):
            found[str(address)] = None
            if len(found) > MOST:
                raise NetworkError(f"{written}: a search takes up to {MOST} addresses; name a smaller network")
    return tuple(found)


def _of(written: str) -> Iterator[object]:
    try:
        if match := _RANGE.fullmatch(written):
            first = IPv4Address(match[1])
            tail = match[2].split(".")
            last = IPv4Address(".".join([*match[1].split(".")[: 4 - len(tail)], *tail]))
            if last < first:
                raise NetworkError(f"{written}: the range ends before it begins")
            return (IPv4Address(number) for number in range(int(first), int(last) + 1))
        if "/" not in written:
            return iter((ip_address(written),))
        return iter(ip_network(written, strict=False).hosts())
    except NetworkError:
        raise
    except ValueError:
        raise NetworkError(
            f"{written}: expected a network (10.0.10.0/24), a range (10.0.10.50-90) or an address"
        ) from None


async def search(
    hosts: Sequence[str],
    rate: float,
    heard: Callable[[int, Found | None], None],
    ports: Mapping[str, int] = PORTS,
) -> tuple[Found, ...]:
    """Search each address for IPMI, Redfish and SSDP, without a login.

    Args:
        rate: addresses per second.
        heard: called after each address with the number done so far, and the BMC found there.
    """
    loop = asyncio.get_running_loop()
    turns = asyncio.Semaphore(AT_ONCE)
    found: dict[str, Found] = {}
    done = 0

    async def one(host: str) -> None:
        nonlocal done
        try:
            at = ports["redfish"]
            ipmi, redfish, named = await asyncio.gather(
                protocols.ipmi(host, ports["ipmi"]),
                protocols.redfish(host, at),
                protocols.announced(host, ports["ssdp"]),
            )
            if redfish is None and named not in (None, at):
                at = named
                redfish = await protocols.redfish(host, at)
            shown = await fetch(host, at) if redfish and redfish.key != "tls: false" else None
        finally:
            turns.release()
        done += 1
        if ipmi or redfish:
            found[host] = _described(Found(host, ipmi, redfish, at if redfish else ports["ipmi"]))
            found[host] = replace(found[host], pin=shown.fingerprint if shown and not shown.trusted else "")
        heard(done, found.get(host))

    begin = loop.time()
    async with asyncio.TaskGroup() as group:
        for number, host in enumerate(hosts):
            await asyncio.sleep(begin + number / rate - loop.time())
            await turns.acquire()
            group.create_task(one(host), name=f"ask {host}")
    return tuple(found[host] for host in hosts if host in found)


def _described(found: Found) -> Found:
    """Add the public data from the root of the Redfish service. Some vendors only name a part of it after
    themselves."""
    if found.redfish is None:
        return found
    root = found.redfish.root
    own = root.get("Oem")
    parts = own if isinstance(own, Mapping) else {}
    named = [str(name) for name, value in parts.items() if isinstance(value, Mapping)]
    serial = next((text(parts, name, key) for name in named for key in ("ServiceTag", "SerialNumber")), "")
    return Found(
        found.address, found.ipmi, found.redfish, found.port,
        maker=text(root, "Vendor") or (named[0][:40] if len(named) == 1 else ""),
        model=text(root, "Product"),
        serial=serial,
    )  # fmt: skip


async def certificates(
    inventory: Inventory, nodes: Sequence[str], heard: Callable[[int], None], told: Callable[[str], None]
) -> dict[str, Shown]:
    """Return the certificates of the nodes' Redfish BMCs, as far as they answer.

    Args:
        heard: called with the number done so far. told: called with the reason if a jump host fails.
    """
    from plasmatui.remote.tunnels import Tunnels  # asyncssh takes a fifth of a second

    found: dict[str, Shown | None] = {}
    turns, tunnels = asyncio.Semaphore(AT_ONCE), Tunnels(inventory.ssh)

    async def one(node: str) -> None:
        bmc = inventory.bmcs[node]
        port = (bmc.port if bmc.driver == "redfish" else None) or PORTS["redfish"]
        jump = jump_host(bmc, inventory.ssh)
        async with turns:
            try:
                tunnel = await tunnels.path(jump, bmc.address, port) if jump else ""
                found[node] = await fetch(bmc.address, port, tunnel)
            except CommandError as error:
                found[node] = None
                told(f"{node}: {error.message}")
        heard(len(found))

    try:
        await asyncio.gather(*map(one, nodes))
    finally:
        await tunnels.close()
    return {node: shown for node in nodes if (shown := found[node]) is not None}


async def log_on(
    found: Sequence[Found],
    user: str,
    password: Secret,
    told: Callable[[str], None],
) -> tuple[Found, ...]:
    """Add data from the hardware inventories, which requires logins. Each BMC gets one attempt; one with
    several systems becomes several entries. After several refusals no further BMC is tried, since wrong passwords lock
    accounts.

    Args:
        told: called with the reason if a BMC provides no data.
    """
    turns = asyncio.Semaphore(REFUSALS)
    refused = 0

    async def one(each: Found) -> list[Found]:
        nonlocal refused
        if refused >= REFUSALS:
            return [each]
        controller = _controller(each, user, password)
        try:
            return [described(each, await controller.inventory())]
        except SeveralSystemsError as error:
            systems = error.ids[:MOST_SYSTEMS]
        except BmcError as error:
            refused += error.id == "bmc-auth"
            told(f"{each.address} does not report its machine's data: {error}")
            return [replace(each, refused=error.id == "bmc-auth")]
        finally:
            await controller.close()
        return [machine for system in systems for machine in await one(replace(each, system=system))]

    async def in_turn(each: Found) -> list[Found]:
        async with turns:
            return await one(each)

    return tuple(machine for machines in await asyncio.gather(*map(in_turn, found)) for machine in machines)


def _controller(found: Found, user: str, password: Secret) -> Controller:
    host, port = found.address, found.port
    target = BmcTarget(
        host, found.driver, host, port, user, password, verify_tls=found.pin or True, tls=found.tls, system=found.system
    )
    return RedfishController(target, tls=TlsContexts()) if found.redfish else IpmiController(target)


def described(found: Found, fields: Sequence[FruField]) -> Found:
    """Add data from the machine's hardware inventory."""

    def of_system(*names: str) -> str:
        return next((each.value for each in fields if each.area == "System" and each.name.lower() in names), "")

    cards = (parse_mac(each.value) for each in fields if each.name == "MAC address" and each.area.startswith("NIC"))
    return Found(
        found.address, found.ipmi, found.redfish, found.port,
        maker=of_system("manufacturer", "board manufacturer") or found.maker,
        model=of_system("model", "product name", "board product name") or found.model,
        serial=of_system("serial number", "board serial number") or found.serial,
        host=of_system("host name"),
        macs=tuple(dict.fromkeys(filter(None, cards))),
        pin=found.pin,
        system=found.system,
    )  # fmt: skip
