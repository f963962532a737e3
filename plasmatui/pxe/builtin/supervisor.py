"""Keeps dnsmasq running with the configuration that the inventory and the network call for."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

from plasmatui.base.cards import read_card
from plasmatui.base.files import write_atomic
from plasmatui.inventory.builtin import log_file
from plasmatui.inventory.inventory import Https, Inventory, Pxe
from plasmatui.pxe.builtin import settings
from plasmatui.pxe.builtin.child import NO_PRIVILEGE, Dnsmasq, find_dnsmasq, missing_programs, port_fault
from plasmatui.pxe.builtin.requests import Requests
from plasmatui.pxe.builtin.status import Fault, Mode, Status, last_status, lock, write_status
from plasmatui.pxe.builtin.survey import Survey, survey
from plasmatui.pxe.images.signing import open_signer, sign_loaders
from plasmatui.pxe.images.store import StoreError
from plasmatui.pxe.installers.arrivals import Arrivals
from plasmatui.pxe.installers.offers import Offers
from plasmatui.pxe.render.quoting import RefusedError
from plasmatui.pxe.render.site import Site
from plasmatui.pxe.service.accesslog import AccessLog
from plasmatui.pxe.service.machines import InventorySource
from plasmatui.pxe.service.once import StateFileError

INTERVAL: Final = 0.5
"""Seconds between two comparisons of dnsmasq with the inventory and the running orders."""
RETRY: Final = 5.0
"""Seconds between two attempts to start dnsmasq."""
RETRY_PROBE: Final = 30.0
"""The same while another DHCP server is in the way. Each probe takes an address from it for a moment."""
MAX_LOG_BYTES: Final = 32 << 20
"""Size at which a log is renamed to NAME.1, in place of the one before."""


class FaultError(Exception):
    """dnsmasq cannot run now. `retry`: seconds until the next attempt."""

    def __init__(self, fault: Fault, retry: float = RETRY) -> None:
        super().__init__(fault.cause)
        self.fault = fault
        self.retry = retry


def choose_mode(proxy: bool | None, kept: Mode | None, found: Survey) -> tuple[Mode, tuple[Fault, ...]]:
    """Return the mode, with warnings. `proxy`: the inventory's wish. `kept`: the choice of an earlier start.

    The choice is kept, because a router that is off today must not make this host the DHCP server.

    Raises:
        FaultError: another server has begun to give out addresses.
    """
    card, others = found.card.name, ", ".join(map(str, found.routers))
    mode = kept or (Mode.PROXY if others else Mode.DHCP)
    if proxy is not None:
        mode = Mode.PROXY if proxy else Mode.DHCP
    faults = [
        Fault(
            "boot-servers-second-pxe",
            f"{offer.server} also tells machines on {card} what to boot: {offer.boot_file}.",
            "Remove the boot file from that server: a machine may follow either.",
            warning=True,
        )
        for offer in found.offers or ()
        if offer.boot_file
    ][:1]
    if mode is Mode.DHCP and others:
        cause = f"{others} also gives out addresses on {card}."
        remedy = "If that is your router, set pxe.proxy: true in the inventory. Otherwise stop that server."
        faults.append(Fault("boot-servers-second-dhcp", cause, remedy, warning=proxy is not None))
        if proxy is None:
            raise FaultError(faults[-1], RETRY_PROBE)
    if mode is Mode.PROXY and not others and proxy is None:
        cause = f"The DHCP server that gave out addresses on {card} did not answer when the boot servers started."
        remedy = "If it is gone for good, set pxe.proxy: false in the inventory."
        faults.append(Fault("boot-servers-no-router", cause, remedy, warning=True))
    return mode, tuple(faults)


class Supervisor:
    """Runs dnsmasq beside the boot service. A fault is reported and tried again; it never ends the service."""

    def __init__(self, source: InventorySource, offers: Offers, note: Callable[[str], None]) -> None:
        self._source = source
        self._offers = offers
        self._note = note
        self._pxe = source.inventory.pxe
        self._directory = Path(self._pxe.directory)
        last = last_status(self._pxe)
        self._status = Status(last.mode, last.network)

    async def run(self) -> None:
        """Run until cancelled. Raises OSError if the directory cannot be written."""
        write_status(self._pxe, self._status)
        with contextlib.ExitStack() as stack:
            stack.callback(os.close, lock(self._pxe))
            logs = {kind: AccessLog(log_file(self._pxe, kind)) for kind in ("dhcp", "tftp")}
            async with asyncio.TaskGroup() as group:
                for kind, log in logs.items():
                    stack.callback(log.close)
                    group.create_task(log.run(), name=f"{kind} log")
                while True:
                    try:
                        await self._run_once(lambda kind, line: logs[kind].write(line))
                    except FaultError as error:
                        self._publish(Status(self._status.mode, self._status.network, faults=(error.fault,)))
                        await self._wait(error.retry)

    async def _wait(self, seconds: float) -> None:
        """Wait until it is time to try again, or the inventory's `pxe` has changed."""
        before, end = self._source.inventory.pxe, time.monotonic() + seconds
        while time.monotonic() < end and self._source.inventory.pxe == before:  # noqa: ASYNC110 - there is no event
            await asyncio.sleep(INTERVAL)

    async def _run_once(self, log: Callable[[str, str], None]) -> None:
        """Run dnsmasq until its configuration must change. Raises FaultError."""
        inventory, site = self._source.inventory, self._site()
        if inventory.pxe.http_only:
            self._publish(Status(ready=True))
            await asyncio.sleep(INTERVAL)
            self._rotate_logs()
            return
        program = find_dnsmasq(inventory) or "dnsmasq"
        if fault := missing_programs(inventory) or port_fault(site, None):
            raise FaultError(fault)
        await _sign_loaders(inventory.pxe)
        status = await self._choose(inventory, site)
        assert status.mode is not None
        if fault := port_fault(site, status.mode):
            raise FaultError(fault)
        try:
            configuration = settings.configuration(site, status.mode, self._directory)
            write_atomic(self._directory / settings.CONFIGURATION, configuration.encode(), durable=False)
            hosts = self._write_hosts(status.mode, None)
            child = await Dnsmasq.start(program, self._directory / settings.CONFIGURATION, log)
            async with contextlib.AsyncExitStack() as stack:
                stack.push_async_callback(child.stop)
                if status.mode is Mode.PROXY:
                    requests = Requests(self._source, Arrivals(self._offers.states))
                    stack.callback((await requests.listen(site.interface)).close)
                while child.exit_code is None:
                    if child.started:
                        self._publish(status)
                        if hosts != (hosts := self._write_hosts(status.mode, hosts)):
                            child.reload_hosts()
                    await asyncio.sleep(INTERVAL)
                    self._rotate_logs()
                    if self._source.inventory.pxe.proxy != inventory.pxe.proxy or self._source.inventory.pxe.http_only:
                        return
                    if self._source.inventory.pxe.secure_boot != inventory.pxe.secure_boot:
                        return
                    if settings.configuration(self._site(), status.mode, self._directory) != configuration:
                        return
            if child.lacks_capability:
                raise FaultError(NO_PRIVILEGE)
            cause = f"dnsmasq ended with exit code {child.exit_code}: {child.last_line}"
        except (OSError, RefusedError) as error:
            cause = f"dnsmasq cannot run: {error}"
        remedy = f"It is started again every {RETRY:g} s. Its messages are in {log_file(self._pxe, 'dhcp')}."
        raise FaultError(Fault("boot-servers-dnsmasq", cause, remedy))

    def _site(self) -> Site:
        pxe, site = self._source.inventory.pxe, self._source.site
        if not pxe.builtin or (pxe.interface, pxe.http_port, pxe.https, pxe.assets) != self._listening:
            cause = "pxe.dhcp, interface, http_port, https or assets has changed since plasmatui serve started."
            raise FaultError(Fault("boot-servers-restart", cause, "sudo systemctl restart plasmatui-serve"))
        if site is None:
            raise FaultError(_no_address(pxe.interface))
        return site

    @property
    def _listening(self) -> tuple[str, int, Https | None, str]:
        return self._pxe.interface, self._pxe.http_port, self._pxe.https, self._pxe.assets

    async def _choose(self, inventory: Inventory, site: Site) -> Status:
        """Probe the network, and return the status for the time that dnsmasq runs."""
        if (card := read_card(site.interface)) is None:
            raise FaultError(_no_address(site.interface))
        network = str(card.address.network)
        try:
            found = await survey(card)
        except OSError as error:
            cause = f"No DHCP request can be sent on {card.name}: {error.strerror or error}."
            remedy = f"See that the card is up: ip link show {card.name}."
            raise FaultError(Fault("boot-servers-card", cause, remedy)) from None
        if found.offers is None:
            raise FaultError(NO_PRIVILEGE)
        if not found.offers and not card.carrier:  # silence on a dead link says nothing about the network
            raise FaultError(Fault("boot-servers-card", f"{card.name} has no link.", "Check its cable and switch."))
        kept = self._status.mode if self._status.network == network else None
        mode, warnings = choose_mode(inventory.pxe.proxy, kept, found)
        pool = settings.with_pool(site).subnets[0].pool if mode is Mode.DHCP else None
        return Status(mode, network, tuple(map(str, pool or ())), tuple(map(str, found.routers)), True, warnings)

    def _write_hosts(self, mode: Mode, before: str | None) -> str:
        try:
            strangers = any(offer.learns for offer in self._offers.waiting().values())
        except StateFileError:
            strangers = False
        hosts = settings.hosts(self._source.inventory, self._site(), mode, strangers=strangers)
        if hosts != before:
            write_atomic(self._directory / settings.HOSTS, hosts.encode(), durable=False)
        return hosts

    def _publish(self, status: Status) -> None:
        if status == self._status:
            return
        self._status = status
        with contextlib.suppress(OSError):  # a full disk must not stop boots
            write_status(self._pxe, status)
        for fault in status.faults:
            self._note(f"{'warning' if fault.warning else 'error'}: {fault}")
        if status.ready:
            self._note(f"{self._pxe.interface}: {status.summary}")

    def _rotate_logs(self) -> None:
        for kind in ("dhcp", "tftp", "http"):
            path = log_file(self._pxe, kind)
            with contextlib.suppress(OSError):
                if path.stat().st_size > MAX_LOG_BYTES:
                    path.replace(f"{path}.1")


async def _sign_loaders(pxe: Pxe) -> None:
    """Sign the loaders for Secure Boot, if the site has a key. Raises FaultError."""
    if pxe.secure_boot is not None:
        try:
            signer = await asyncio.to_thread(open_signer, pxe.secure_boot)
            await asyncio.to_thread(sign_loaders, signer, pxe, pxe.signed_loaders)
        except (StoreError, OSError) as error:
            remedy = error.hint if isinstance(error, StoreError) else f"see that {pxe.signed_loaders} can be written"
            raise FaultError(Fault("boot-servers-signing", f"iPXE cannot be signed: {error}.", remedy)) from None


def _no_address(interface: str) -> Fault:
    remedy = f"Give it one, such as with sudo ip address add 10.0.100.10/24 dev {interface}, or correct pxe.interface."
    return Fault("boot-servers-card", f"{interface} has no IPv4 address.", remedy)
