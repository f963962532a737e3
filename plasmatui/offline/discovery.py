"""Find BMCs in given networks, and read what they report without a login."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from plasmatui.base.hostnames import canonical_host
from plasmatui.bmc import protocol_detection
from plasmatui.bmc.controller import BmcError, BmcTarget, Controller
from plasmatui.bmc.fallback_controller import NO_FALLBACK_ERRORS
from plasmatui.bmc.ipmi.controller import IpmiController
from plasmatui.bmc.protocol_detection import RedfishService
from plasmatui.bmc.redfish.certificates import PresentedCertificate as PresentedCertificate
from plasmatui.bmc.redfish.certificates import fetch_certificate
from plasmatui.bmc.redfish.controller import RedfishController
from plasmatui.bmc.redfish.parse import HOST_INTERFACE_LABEL, text_at
from plasmatui.bmc.redfish.system_queries import SeveralSystemsError
from plasmatui.bmc.redfish.tls import TlsContexts
from plasmatui.inventory import values
from plasmatui.inventory.catalogue import DEFAULT_BMC_PORTS
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.secrets import Secret
from plasmatui.inventory.sections.bmcs import jump_host
from plasmatui.model.bmc import FruField
from plasmatui.model.command import CommandError
from plasmatui.model.words import Power
from plasmatui.offline.search_targets import MOST as MOST
from plasmatui.offline.search_targets import NetworkError as NetworkError
from plasmatui.offline.search_targets import Place, host_and_port, resolve
from plasmatui.offline.search_targets import addresses as addresses
from plasmatui.trace import unexpected_answers

AT_ONCE: Final = 64
PORTS: Final = {**DEFAULT_BMC_PORTS, "ssdp": 1900}
REFUSALS: Final = 3
MOST_SYSTEMS: Final = 64
_PIKVM_ROOT: Final = ("RootService", "Root Service", "1.6.0")
SUSHY, VIRTUAL_BMC, PIKVM = "Sushy Emulator", "VirtualBMC", "PiKVM"
"""The makers that stand for these programs. Only sushy-emulator reports its own."""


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
        refused: it has refused the login. failed: no driver has read its power state, for whatever reason.
        ipmi_port: where IPMI answers beside Redfish.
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
    failed: bool = False
    ipmi_port: int = PORTS["ipmi"]

    @property
    def driver(self) -> str:
        """The preferred driver among those that answer."""
        return "redfish" if self.redfish else "ipmi"

    @property
    def is_virtual(self) -> bool:
        """Whether it is the BMC of a virtual machine."""
        return self.maker in (SUSHY, VIRTUAL_BMC)

    @property
    def never_has_console(self) -> bool:
        return self.is_virtual or self.maker == PIKVM

    @property
    def label(self) -> str:
        """The address, with the port if that is not the driver's usual one."""
        return host_and_port(self.address, None if self.port in (0, PORTS[self.driver]) else self.port)

    @property
    def tls(self) -> bool | str:
        """The TLS setting, as in the inventory."""
        key = self.redfish.tls_setting if self.redfish else ""
        return "legacy" if key == "tls: legacy" else key != "tls: false"


async def search(
    hosts: Sequence[str | Place],
    rate: float,
    heard: Callable[[int, Found | None], None],
    ports: Mapping[str, int] = PORTS,
    told: Callable[[str], None] = lambda _: None,
) -> tuple[Found, ...]:
    """Search each address for IPMI, Redfish and SSDP, without a login. Each BMC is returned once.

    Args:
        rate: addresses per second.
        heard: called after each address with the number done so far, and the BMC found there. told: called with advice.
    """
    loop = asyncio.get_running_loop()
    turns = asyncio.Semaphore(AT_ONCE)
    places = [Place(host) if isinstance(host, str) else host for host in hosts]
    found: dict[Place, Found] = {}
    done = 0

    async def one(place: Place) -> None:
        nonlocal done
        try:
            if answered := await _probe(place, ports):
                found[place] = answered
            if not (answered and answered.redfish) and (address := await _redfish_address(place, ports)):
                told(f"warning: Redfish refuses the name {place.host}, but answers at {address}. Use that address.")
        finally:
            turns.release()
        done += 1
        heard(done, answered)

    begin = loop.time()
    async with asyncio.TaskGroup() as group:
        for number, place in enumerate(places):
            await asyncio.sleep(begin + number / rate - loop.time())
            await turns.acquire()
            group.create_task(one(place), name=f"ask {place}")
    in_order = [found[place] for place in places if place in found]
    return tuple({(canonical_host(each.address), each.port, each.system): each for each in in_order}.values())


async def _redfish_address(place: Place, ports: Mapping[str, int]) -> str:
    """Return the address of a host name, if Redfish answers there. An iDRAC refuses unknown names with HTTP 400."""
    with contextlib.suppress(NetworkError):
        for address in await asyncio.to_thread(resolve, place.host) if place.named and place.driver != "ipmi" else ():
            if address != place.host and await protocol_detection.probe_redfish(
                address, place.port or ports["redfish"]
            ):
                return address
    return ""


async def _probe(place: Place, ports: Mapping[str, int]) -> Found | None:
    """Ask one place. A port without a driver may be that of IPMI or of Redfish."""
    host, at = place.host, place.port or ports["redfish"]
    ipmi_port = ports["ipmi"] if place.driver == "redfish" else place.port or ports["ipmi"]
    if place.driver == "ipmi":
        return Found(host, True, None, ipmi_port) if await protocol_detection.probe_ipmi(host, ipmi_port) else None
    ipmi, redfish, announced = await asyncio.gather(
        protocol_detection.probe_ipmi(host, ipmi_port),
        protocol_detection.probe_redfish(host, at),
        protocol_detection.find_port_by_ssdp(host, ports["ssdp"]) if place.port is None else asyncio.sleep(0, None),
    )
    if redfish is None and announced not in (None, at):
        at = announced
        redfish = await protocol_detection.probe_redfish(host, at)
    if redfish is None or (place.needs_tls and redfish.tls_setting == "tls: false"):
        return Found(host, True, None, ipmi_port) if ipmi and not place.driver else None
    if not ipmi and ipmi_port != ports["ipmi"]:  # its console needs IPMI
        ipmi = await protocol_detection.probe_ipmi(host, ipmi_port := ports["ipmi"])
    shown = await fetch_certificate(host, at) if redfish.tls_setting != "tls: false" else None
    pin = shown.fingerprint if shown and not shown.trusted else ""
    return replace(_described(Found(host, ipmi, redfish, at)), pin=pin, system=place.system, ipmi_port=ipmi_port)


def _described(found: Found) -> Found:
    """Add the public data from the root of the Redfish service. Some vendors only name a part of it after
    themselves."""
    if found.redfish is None:
        return found
    root = found.redfish.root
    own = root.get("Oem")
    parts = own if isinstance(own, Mapping) else {}
    named = [str(name) for name, value in parts.items() if isinstance(value, Mapping)]
    serial = next((text_at(parts, name, key) for name in named for key in ("ServiceTag", "SerialNumber")), "")
    return Found(
        found.address, found.ipmi, found.redfish, found.port,
        maker=PIKVM if _is_pikvm(root) else text_at(root, "Vendor") or (named[0][:40] if len(named) == 1 else ""),
        model=text_at(root, "Product"),
        serial=serial,
    )  # fmt: skip


def _is_pikvm(root: Mapping[str, object]) -> bool:
    """PiKVM names no maker. It is known by its bare root (kvmd, apps/kvmd/api/redfish/root.py)."""
    bare = root.keys() <= {"@odata.id", "@odata.type", "Id", "Name", "RedfishVersion", "Systems", "Managers"}
    return bare and (root.get("Id"), root.get("Name"), root.get("RedfishVersion")) == _PIKVM_ROOT


async def certificates(
    inventory: Inventory, nodes: Sequence[str], heard: Callable[[int], None], told: Callable[[str], None]
) -> dict[str, PresentedCertificate]:
    """Return the certificates of the nodes' Redfish BMCs, as far as they answer.

    Args:
        heard: called with the number done so far. told: called with the reason if a jump host fails.
    """
    from plasmatui.remote.jump_host_tunnels import Tunnels  # asyncssh takes a fifth of a second

    found: dict[str, PresentedCertificate | None] = {}
    turns, tunnels = asyncio.Semaphore(AT_ONCE), Tunnels(inventory.ssh)

    async def one(node: str) -> None:
        bmc = inventory.bmcs[node]
        port = (bmc.port if bmc.driver == "redfish" else None) or PORTS["redfish"]
        jump = jump_host(bmc, inventory.ssh)
        async with turns:
            try:
                tunnel = await tunnels.socket_path(jump, bmc.address, port) if jump else ""
                found[node] = await fetch_certificate(bmc.address, port, tunnel)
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
    """Choose the driver that reads the power state, and add data from the hardware inventories. A BMC with several
    systems becomes several entries. Wrong passwords lock accounts, so a refused login is not tried with the other
    driver, and after several refusals no further BMC is tried.

    Args:
        told: called with each reason why a driver has failed, or why data is left out.
    """
    turns = asyncio.Semaphore(REFUSALS)
    refused = 0
    at_address = Counter(each.address for each in found)

    async def one(each: Found) -> list[Found]:
        nonlocal refused
        if refused >= REFUSALS:
            return [replace(each, failed=True)]
        controller, works = _controller(each, user, password), False
        try:
            if not (works := await controller.power() is not Power.UNKNOWN):
                raise BmcError("unsupported", "it reports neither on nor off")
            return [described(each, await controller.inventory())]
        except SeveralSystemsError as error:
            others = [replace(each, system=system) for system in error.system_ids[:MOST_SYSTEMS]]
        except BmcError as error:
            unexpected_answers.bmc_failed(each.address, error.message)
            refused += error.id == "bmc-auth"
            what = "its machine's data" if works else "the power state"
            told(f"{each.label} does not report {what} by {each.driver}: {error}")
            # Where one address has several machines, nothing shows which of them IPMI would switch.
            has_ipmi = each.redfish and each.ipmi and not each.system and at_address[each.address] == 1
            if works or error.id in NO_FALLBACK_ERRORS or not has_ipmi:
                return [replace(each, refused=error.id == "bmc-auth", failed=not works)]
            others = [replace(each, redfish=None, port=each.ipmi_port, pin="")]
        finally:
            await controller.close()
        return [machine for other in others for machine in await one(other)]

    async def in_turn(each: Found) -> list[Found]:
        async with turns:
            return await one(each)

    machines = [machine for machines in await asyncio.gather(*map(in_turn, found)) for machine in machines]
    owners = Counter(mac for each in machines for mac in each.macs)
    if sharing := [each.label for each in machines if any(owners[mac] > 1 for mac in each.macs)]:
        told(
            f"warning: {', '.join(sharing)} report the same MAC addresses, which are skipped. "
            "Check that these are different machines."
        )
    return tuple(replace(each, macs=tuple(mac for mac in each.macs if owners[mac] == 1)) for each in machines)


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

    to_bmc, macs = {each.area for each in fields if each.name == HOST_INTERFACE_LABEL}, []
    for each in fields:
        if each.name == "MAC address" and each.area.startswith("NIC") and each.area not in to_bmc:
            with contextlib.suppress(ValueError):  # zeros, or an address of InfiniBand
                macs.append(values.mac(each.value))
    return replace(
        found,
        maker=of_system("manufacturer", "board manufacturer") or found.maker,
        model=of_system("model", "product name", "board product name") or found.model,
        serial=of_system("serial number", "board serial number") or found.serial,
        host=of_system("host name") or (of_system("name") if of_system("manufacturer") == SUSHY else found.host),
        macs=tuple(dict.fromkeys(macs)),
    )
