"""Keeps dnsmasq running with the configuration that the inventory and the network call for.

Reservations are always served. Whatever else goes wrong closes the pool or refuses boots, and leaves dnsmasq running.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.background import BackgroundJob, BackgroundTasks, start_supervised
from plasmatui.base.files import write_atomic
from plasmatui.base.host_nics import read_card
from plasmatui.inventory.builtin import log_file
from plasmatui.inventory.inventory import Inventory, Pxe
from plasmatui.pxe.builtin import settings, sightings
from plasmatui.pxe.builtin.assessment import assess, choose_mode
from plasmatui.pxe.builtin.child import (
    NO_PRIVILEGE,
    Dnsmasq,
    find_dnsmasq,
    missing_programs,
    port_fault,
    tftp_port_fault,
)
from plasmatui.pxe.builtin.lease_holders import Holders
from plasmatui.pxe.builtin.leases import Lease, end_lease, read_leases
from plasmatui.pxe.builtin.lost_macs import LostCards
from plasmatui.pxe.builtin.requests import Requests
from plasmatui.pxe.builtin.status import (
    FRESH,
    Fault,
    Mode,
    Status,
    last_status,
    lock,
    no_address,
    write_status,
)
from plasmatui.pxe.builtin.survey import Survey
from plasmatui.pxe.builtin.survey_scheduler import Lookout, is_about_probe
from plasmatui.pxe.images.signing import open_signer, sign_loaders
from plasmatui.pxe.images.store import StoreError
from plasmatui.pxe.installers.arrivals import Arrivals
from plasmatui.pxe.installers.offers import Offer, Offers
from plasmatui.pxe.render.quoting import RefusedError
from plasmatui.pxe.render.site import Site
from plasmatui.pxe.service.accesslog import AccessLog
from plasmatui.pxe.service.install_once import StateFileError
from plasmatui.pxe.service.inventory_source import InventorySource

INTERVAL: Final = 0.5
"""Seconds between two comparisons of dnsmasq with the inventory and the running orders."""
RETRY: Final = 5.0
"""Seconds between two attempts to start a dnsmasq that cannot run, or ends again at once."""
MAX_LOG_BYTES: Final = 32 << 20
"""Size at which a log is renamed to NAME.1, in place of the one before."""

_RESTART: Final = Fault(
    "boot-servers-restart",
    "pxe.dhcp, interface, http_port, https or assets has changed since plasmatui serve started.",
    "Restart it: sudo systemctl restart plasmatui-serve",
)


class FaultError(Exception):
    """dnsmasq cannot run now."""

    def __init__(self, fault: Fault) -> None:
        super().__init__(fault.cause)
        self.fault = fault


@dataclass
class _Run:
    """One run of dnsmasq.

    Attributes:
        pxe: the settings at its start.
        no_tftp: why it runs without TFTP. hosts: the file as it has read it, and `basis` what that was made of.
    """

    mode: Mode
    network: str
    pxe: Pxe
    no_tftp: Fault | None
    configuration: str = ""
    hosts: str | None = None
    basis: tuple[object, ...] = ()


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
        self._lookout = Lookout(self._pxe)
        self._lost = LostCards(self._directory)
        self._holders = Holders()
        self._order_began = 0.0  # Unix seconds; 0 while no order waits
        self._last_end = -math.inf  # of dnsmasq, on the monotonic clock
        self._written: Status | None = None  # as the file has it
        self._unwritten: set[str] = set()  # the files whose last write has failed

    async def run(self) -> None:
        """Run until cancelled. Raises OSError if the lock or the logs cannot be opened."""
        self._publish(self._status)
        with contextlib.ExitStack() as stack:
            stack.callback(os.close, lock(self._pxe))
            stack.callback(self._lookout.forget)
            logs = {kind: AccessLog(log_file(self._pxe, kind)) for kind in ("dhcp", "tftp")}

            def write(kind: str, line: str) -> None:
                if not is_about_probe(line):
                    logs[kind].write(self._holders.read(line))

            tasks = BackgroundTasks()
            for kind, log in logs.items():
                stack.callback(log.close)
                tasks.supervise(BackgroundJob(f"{kind} log"), log.run)
            try:
                await start_supervised(BackgroundJob("DHCP and TFTP"), lambda: self._keep_dnsmasq_running(write))
            finally:
                await tasks.cancel_all()

    async def _keep_dnsmasq_running(self, log: Callable[[str, str], None]) -> None:
        while True:
            try:
                await self._run_once(log)
            except FaultError as error:
                self._publish_fault(error.fault)
                await self._wait(RETRY)
            except Exception as error:
                cause = f"dnsmasq does not run, because plasmatui has crashed with {type(error).__name__}."
                remedy = "This is a bug in plasmatui; the output of `plasmatui serve` has the details."
                self._publish_fault(Fault("boot-servers-dnsmasq", cause, remedy))
                raise

    def _publish_fault(self, fault: Fault) -> None:
        self._lookout.forget()
        self._publish(Status(self._status.mode, self._status.network, faults=(fault,)))

    async def _wait(self, seconds: float) -> None:
        """Wait until it is time to try again, or the inventory's `pxe` has changed."""
        before, end = self._source.inventory.pxe, time.monotonic() + seconds
        while time.monotonic() < end and self._source.inventory.pxe == before:  # noqa: ASYNC110 - there is no event
            await asyncio.sleep(INTERVAL)

    async def _run_once(self, log: Callable[[str, str], None]) -> None:
        """Run dnsmasq until it ends, or its configuration must change. Raises FaultError."""
        inventory, site = self._source.inventory, self._site()
        if inventory.pxe.http_only:
            self._publish(Status(faults=(_RESTART,)) if self._is_outdated else Status(ready=True))
            await asyncio.sleep(INTERVAL)
            self._rotate_logs()
            return
        program, missing = find_dnsmasq(inventory), missing_programs(inventory)
        if fault := (missing if program is None else None) or port_fault(site, None):
            raise FaultError(fault)
        run = _Run(*await self._choose(inventory), inventory.pxe, await self._tftp_fault())
        if fault := port_fault(site, run.mode):
            raise FaultError(fault)
        try:
            run.configuration = self._configuration(run)
            write_atomic(self._directory / settings.CONFIGURATION, os.fsencode(run.configuration), durable=False)
            self._update(run, None)
            child = await Dnsmasq.start(program or "dnsmasq", self._directory / settings.CONFIGURATION, log)
            try:
                await self._follow(run, child)
                code = child.exit_code
            finally:
                await child.stop()
        except (OSError, RefusedError) as error:
            raise FaultError(self._dnsmasq_fault(f"dnsmasq cannot run: {error}.")) from None
        if code is None:
            self._lookout.forget()  # the network, the pool or the mode may be another one now
        else:
            self._ended(child, code, log)

    async def _follow(self, run: _Run, child: Dnsmasq) -> None:
        """Keep a running dnsmasq up to date. Return when it has ended, or needs another configuration."""
        with contextlib.ExitStack() as stack:
            if run.mode is Mode.PROXY:
                requests = Requests(self._source, Arrivals(self._offers.states))
                stack.callback((await requests.listen(self._pxe.interface)).close)
            else:
                sightings.sightings_file(self._pxe).unlink(missing_ok=True)
            next_try = time.monotonic() + RETRY
            while child.exit_code is None:
                if child.started:
                    self._update(run, child)
                await child.wait(INTERVAL)
                self._publish(self._status)
                self._rotate_logs()
                pxe, found = self._source.inventory.pxe, self._lookout.found
                if (
                    (pxe.dhcp, pxe.proxy, pxe.secure_boot) != (run.pxe.dhcp, run.pxe.proxy, run.pxe.secure_boot)
                    or (found is not None and str(found.card.address.network) != run.network)
                    or self._configuration(run) != run.configuration
                ):
                    return
                if run.no_tftp is not None and time.monotonic() >= next_try:
                    next_try = time.monotonic() + RETRY
                    if await self._tftp_fault() != run.no_tftp:
                        return

    def _ended(self, child: Dnsmasq, code: int, log: Callable[[str, str], None]) -> None:
        """Report the end of dnsmasq. Raises FaultError if starting it again at once is of no use."""
        if child.lacks_capability:
            raise FaultError(NO_PRIVILEGE)
        cause = f"dnsmasq ended with exit code {code}. Its last message: {child.last_line}"
        log("dhcp", f"plasmatui serve: dnsmasq ended with exit code {code}")
        before, self._last_end = self._last_end, time.monotonic()
        if not child.started or self._last_end - before < RETRY:
            raise FaultError(self._dnsmasq_fault(cause))
        self._note(f"warning: {cause}")

    def _dnsmasq_fault(self, cause: str) -> Fault:
        remedy = f"It is started again every {RETRY:g} s. Its messages are in {log_file(self._pxe, 'dhcp')}."
        return Fault("boot-servers-dnsmasq", cause, remedy)

    def _site(self) -> Site:
        pxe, site = self._source.inventory.pxe, self._source.site
        if not pxe.builtin or pxe.interface != self._pxe.interface:
            raise FaultError(_RESTART)
        if site is None:
            raise FaultError(no_address(pxe.interface))
        return replace(site, http_port=self._pxe.http_port, https=self._pxe.https)

    @property
    def _is_outdated(self) -> bool:
        """Whether the inventory asks for what only a new start of the HTTP server gives."""
        pxe = self._source.inventory.pxe
        return (pxe.http_port, pxe.https, pxe.assets) != (self._pxe.http_port, self._pxe.https, self._pxe.assets)

    async def _tftp_fault(self) -> Fault | None:
        """Prepare TFTP, and return why it cannot run."""
        fault = missing_programs(self._source.inventory) or tftp_port_fault(self._site())
        if fault is None:
            try:
                await _sign_loaders(self._source.inventory.pxe)
            except FaultError as error:
                return error.fault
        return fault

    def _configuration(self, run: _Run) -> str:
        site = self._site() if run.no_tftp is None else replace(self._site(), tftp="")
        return settings.configuration(site, run.mode, self._directory)

    async def _choose(self, inventory: Inventory) -> tuple[Mode, str]:
        """Return the mode and its network. Only the first choice in a network waits for a survey."""
        if (card := read_card(self._pxe.interface)) is None:
            raise FaultError(no_address(self._pxe.interface))
        network, lookout = str(card.address.network), self._lookout
        kept = self._status.mode if self._status.network == network else None
        if kept is None and inventory.pxe.proxy is None:
            await lookout.look(Mode.DHCP, inventory, self._site())
            if isinstance(lookout.result, Fault):
                raise FaultError(lookout.result)
        return choose_mode(inventory.pxe.proxy, kept, lookout.found or Survey(card, ()))[0], network

    # --- while dnsmasq runs -----------------------------------------------------------------------------------------

    def _update(self, run: _Run, child: Dnsmasq | None) -> None:
        """Bring the file of hosts up to date. With a `child`, let it read the file, and publish the status."""
        inventory, lookout, booting = self._source.inventory, self._lookout, self._booting()
        strangers = any(offer.learns for offer in booting.values())
        self._order_began = (self._order_began or time.time()) if strangers else 0.0
        leases = read_leases(self._directory) if run.mode is Mode.DHCP else ()
        is_current = lookout.has_looked(self._order_began - FRESH)
        basis = inventory, lookout.ended, is_current, strangers, leases, set(booting)
        if basis != run.basis:
            if run.mode is Mode.PROXY and lookout.found is not None and lookout.ended != self._status.surveyed:
                sightings.locate(inventory, lookout.found.answered)
            self._lost.update(self._site())
            site = self._lost.restored(self._site(), learning=strangers)
            self._holders.update(inventory, site, leases, booting)
            status = self._status_now(run, site, leases)
            vetted = lookout.found if is_current and status.closed is None else None
            hosts = settings.hosts(inventory, site, run.mode, strangers=strangers, vetted=vetted, leases=leases)
            if child is None:
                self._write_hosts(run, hosts, None)
                return
            with self._writing(settings.HOSTS):
                self._write_hosts(run, hosts, child)
                run.basis = basis
            with contextlib.suppress(OSError):
                for lease in settings.outdated(leases, site) if run.basis is basis else ():
                    end_lease(lease, site.interface, site.server)
            self._publish(status)
        lookout.poll(run.mode, inventory, self._site(), self._order_began, published=self._status.surveyed)

    def _write_hosts(self, run: _Run, hosts: str, child: Dnsmasq | None) -> None:
        if hosts != run.hosts:
            write_atomic(self._directory / settings.HOSTS, hosts.encode(), durable=False)
            run.hosts = hosts
            if child is not None:
                child.reload_hosts()

    def _booting(self) -> dict[str, Offer]:
        try:
            return self._offers.waiting()
        except StateFileError:
            return {}

    def _status_now(self, run: _Run, site: Site, leases: Sequence[Lease]) -> Status:
        errors = tuple(filter(None, (run.no_tftp, _RESTART if self._is_outdated else None)))
        status = assess(run.mode, self._lookout.result, self._source.inventory, site, leases)
        return msgspec.structs.replace(
            status,
            network=run.network,
            ready=status.ready and not errors,
            faults=(*errors, *status.faults, *self._lost.faults),
            surveyed=self._lookout.ended,
        )

    def _publish(self, status: Status) -> None:
        before, self._status = self._status, status
        if status != self._written:
            with self._writing("status"):
                write_status(self._pxe, status)
                self._written = status
        for fault in (fault for fault in status.faults if fault not in before.faults):
            self._note(f"{'warning' if fault.warning else 'error'}: {fault}")
        if status.ready and not (before.ready and before.summary == status.summary):
            self._note(f"{self._pxe.interface}: {status.summary}")

    @contextlib.contextmanager
    def _writing(self, file: str) -> Iterator[None]:
        """Report the begin and the end of a time in which files cannot be written. A full disk must not stop DHCP."""
        failed_before = bool(self._unwritten)
        try:
            yield
        except OSError as error:
            self._unwritten.add(file)
            if not failed_before:
                self._note(
                    f"error: {self._directory} cannot be written: {error.strerror or error}. New nodes and changes of "
                    "the inventory are not served until it can."
                )
        else:
            self._unwritten.discard(file)
            if failed_before and not self._unwritten:
                self._note(f"{self._directory} can be written again")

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
