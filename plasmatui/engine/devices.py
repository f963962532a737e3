"""The real hardware: BMC sessions and serial consoles, created from an inventory."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import msgspec

from plasmatui.bmc.consoles import BmcLine, ConsoleKeeper, Line, PoweredLine
from plasmatui.bmc.controller import BmcError, BmcTarget, Controller, OnFlags, target_of
from plasmatui.bmc.fleet import Answer, Fleet
from plasmatui.engine.backend import Backend
from plasmatui.engine.interfaces import Keeper
from plasmatui.inventory.inventory import BmcConsole, Inventory, Ssh
from plasmatui.inventory.secrets import Secret
from plasmatui.inventory.sections.bmcs import jump_host
from plasmatui.model import wire
from plasmatui.model.bmc import BootDevice
from plasmatui.model.event import BootDeviceSeen, BootProgressSeen, Event, Payload, PowerSeen, RunningFlagsSeen
from plasmatui.model.words import Power, PowerAction
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.bmc.redfish.http import Tunnel
    from plasmatui.remote.tunnels import Tunnels


def line_of(node: str, console: BmcConsole, ssh: Ssh) -> Line:
    """Return the console source of a node if it is not IPMI serial-over-LAN."""
    if console.kind == "command":
        from plasmatui.bmc.lines.program import ProgramLine

        return ProgramLine(node, console.command)
    if console.kind == "ssh":
        from plasmatui.bmc.lines.shell import ShellLine
        from plasmatui.remote.device_shells import Login, open_shell

        login = Login(console.address, console.port or 22, console.username, console.host_key, console.legacy)
        return ShellLine(node, console, partial(open_shell, login, ssh))
    from plasmatui.bmc.lines.network import NetworkLine

    assert console.port is not None, "the inventory wants one"
    return NetworkLine(node, console.address, console.port, telnet=console.kind == "telnet")


class ControllerMaker:
    """Creates the driver for a target. Drivers are imported on first use, so that the engine starts fast."""

    def __init__(
        self,
        on_progress: Callable[[str, str], None] | None = None,
        tunnel: Tunnel | None = None,
        on_running_flags: OnFlags | None = None,
    ) -> None:
        self._on_running_flags = on_running_flags
        self._on_progress, self._tunnel = on_progress, tunnel
        self._redfish: Callable[[BmcTarget], Controller] | None = None

    def __call__(self, target: BmcTarget) -> Controller:
        if target.power is not None:
            from plasmatui.bmc.power_programs import ProgramPower

            bmc = self(replace(target, power=None)) if target.address else None
            return ProgramPower(target, target.power, bmc)
        if not target.keep_session:
            from plasmatui.bmc.short_session import ShortSession

            return ShortSession(self(replace(target, keep_session=True)))
        if target.fallback:
            from plasmatui.bmc.two_drivers import TwoDrivers

            return TwoDrivers(target, self)
        if target.driver == "pyghmi":
            from plasmatui.bmc.ipmi.pyghmi_driver import PyghmiController

            pyghmi = PyghmiController(target)
            pyghmi.on_running_flags = self._on_running_flags
            return pyghmi
        if target.driver != "redfish":
            return _ipmi(target, self._on_running_flags)
        if self._redfish is None:
            from plasmatui.bmc.redfish.controller import RedfishController
            from plasmatui.bmc.redfish.sessions import Sessions
            from plasmatui.bmc.redfish.tls import TlsContexts

            contexts, sessions = TlsContexts(), Sessions()
            self._redfish = lambda each: RedfishController(
                each,
                tls=contexts,
                sessions=sessions,
                ipmi=_ipmi,
                on_progress=self._on_progress,
                tunnel=self._tunnel,
                on_running_flags=self._on_running_flags,
            )
        return self._redfish(target)


def _ipmi(target: BmcTarget, on_running_flags: OnFlags | None = None) -> Controller:
    from plasmatui.bmc.ipmi.controller import IpmiController

    controller = IpmiController(target)
    controller.on_running_flags = on_running_flags
    return controller


class Devices:
    """All BMCs and consoles of an inventory. See `backend.Backend`."""

    def __init__(
        self, inventory: Inventory, emit: Callable[[Event], None], on_console: Callable[[str, bytes], None]
    ) -> None:
        self._emit = emit
        self._with_bmc = frozenset(inventory.with_power)
        self._consoles, self._ssh = inventory.consoles, inventory.ssh
        self._tunnels: Tunnels | None = None
        make = ControllerMaker(
            lambda node, state: self._tell(node, BootProgressSeen(state)),
            self._tunnel,
            lambda node, flags: self._tell(node, RunningFlagsSeen(flags)),
        )
        self._fleet = Fleet(_targets(inventory), make, self._from_fleet)
        self._lines: dict[str, Line] = {}
        self._on_console = on_console
        self._keeper = ConsoleKeeper(self._line, emit, self._heard)
        self.keeper: Keeper = self._keeper

    async def start(self) -> None:
        self._fleet.start()

    async def retarget(self, inventory: Inventory) -> None:
        self._with_bmc = frozenset(inventory.with_power)
        if self._tunnels is not None and inventory.ssh != self._ssh:
            await self._tunnels.retarget(inventory.ssh)
        await self._fleet.retarget(_targets(inventory))
        former, self._consoles, self._ssh = self._consoles, inventory.consoles, inventory.ssh
        self._lines.clear()
        for node in former.keys() | self._consoles.keys():
            if former.get(node) != self._consoles.get(node):
                self._keeper.renew(node)

    async def close(self) -> None:
        await self.keeper.close()
        await self._fleet.close()
        if self._tunnels is not None:
            await self._tunnels.close()

    async def _tunnel(self, jump: str, host: str, port: int) -> str:
        from plasmatui.remote.tunnels import Tunnels

        self._tunnels = self._tunnels or Tunnels(self._ssh)
        return await self._tunnels.path(jump, host, port)

    def _from_fleet(self, event: Event) -> None:
        self._emit(event)
        if isinstance(event.payload, PowerSeen) and event.payload.value is Power.ON:
            self._keeper.powered_on(event.node)

    def _heard(self, node: str, data: bytes) -> None:
        self._fleet.heard(node)
        self._on_console(node, data)

    def _line(self, node: str) -> Line:
        """Return the node's console source from the current inventory."""
        console = self._consoles.get(node)
        if console is None:
            return BmcLine(self._fleet, node)
        if node not in self._lines:
            self._lines[node] = PoweredLine(line_of(node, console, self._ssh), self._fleet, node)
        return self._lines[node]

    # --- for operations -------------------------------------------------------------------------------------------

    def controller(self, node: str, by: str = "") -> Controller:
        return self._fleet.controller(node, by)

    def own_session(self, node: str, password: Secret | None = None) -> Controller:
        target = replace(self._fleet.controller(node).target, power=None, keep_session=True)
        return ControllerMaker(tunnel=self._tunnel)(replace(target, password=password or target.password))

    def paused(self, node: str) -> AbstractContextManager[None]:
        return self._fleet.paused(node)

    def unusable(self, node: str) -> wire.Problem | None:
        if node not in self._with_bmc:
            return _no_bmc(node)
        error = self._fleet.obstacle(node)
        return None if error is None else wire.Problem(error.id, clean_line(error.message))

    def retry(self, node: str) -> None:
        self._fleet.retry(node)

    def describe(self, node: str, action: PowerAction | BootDevice | str) -> str:
        return self._fleet.describe(node, action)

    async def wait_power(self, node: str, wanted: Power, limit: float) -> bool:
        return await self._fleet.wait_power(node, wanted, limit)

    # --- for clients ----------------------------------------------------------------------------------------------

    async def query(self, node: str, what: str) -> wire.NodeAnswer:
        if node not in self._with_bmc:
            return wire.NodeAnswer(node, _no_bmc(node))
        try:
            answer = await self._fleet.query(node, what)
        except BmcError as error:
            return wire.NodeAnswer(node, wire.Problem(error.id, clean_line(error.message)))
        if what == "bootdev":
            assert answer is None or isinstance(answer, BootDevice)
            self._tell(node, BootDeviceSeen(answer))
        return _answer(node, what, answer)

    def _tell(self, node: str, payload: Payload) -> None:
        self._emit(Event(node, "bmc", payload, time.time(), time.monotonic()))


def _no_bmc(node: str) -> wire.Problem:
    return wire.Problem(
        "no-bmc", f"{node}: the inventory names no BMC for it. Add one as `bmc:`, or power commands as `power:`"
    )


def _answer(node: str, what: str, answer: Answer) -> wire.NodeAnswer:
    """Convert a BMC answer to the wire format, in the field of its kind."""
    field = {"bootdev": "boot", "refresh": "power", "firmware": "bios", "background-sensors": "sensors"}
    return msgspec.structs.replace(wire.NodeAnswer(node), **{field.get(what, what.replace("-", "_")): answer})


def _targets(inventory: Inventory) -> dict[str, BmcTarget]:
    found = {}
    for node in inventory.with_power:
        entry = inventory.bmcs.get(node)
        target = target_of(node, entry) if entry else BmcTarget(node, "command", "", None, "", Secret())
        found[node] = replace(target, power=inventory.power.get(node), jump=jump_host(target, inventory.ssh))
    return found


def make_devices(
    inventory: Inventory, emit: Callable[[Event], None], on_console: Callable[[str, bytes], None]
) -> Backend:
    """Create the devices of an inventory. Nothing connects before `start`."""
    return Devices(inventory, emit, on_console)
