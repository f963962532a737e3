"""Checks BMCs and consoles through the engine's own sessions."""

from __future__ import annotations

import asyncio
import re

from plasmatui.bmc.controller import target_of
from plasmatui.bmc.protocol_detection import console_key, other_keys
from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, together
from plasmatui.inventory.catalogue import VENDOR_LOGINS
from plasmatui.inventory.secrets import SecretError
from plasmatui.model.answers import NodeAnswer
from plasmatui.model.bmc import Device
from plasmatui.model.node import ConsoleState
from plasmatui.model.words import BmcStatus, ConsoleStatus, Power

_NO_BMC = "the inventory names no BMC"
_NO_CONSOLE = "the inventory names neither a BMC nor a console"
_NO_MODE = "its firmware mode is unknown, so a network boot over IPMI uses BIOS mode"
_PIN = re.compile(r"sha256:[0-9a-f]{64}")
_FIRST_ANSWER = 15.0
"""Seconds to wait for BMCs that the engine has not queried yet."""
_LOOK = 0.2
_OTHERWISE = frozenset({"bmc-unreachable", "bmc-unusable", "bmc-old-tls"})
"""Findings that another driver or protocol for the BMC may solve."""


def _nodes(context: Context) -> tuple[str, ...]:
    return tuple(name for name in context.inventory.nodes if name in context.inventory.bmcs)


async def _settled(context: Context, node: str) -> None:
    """Wait until the engine knows a BMC's state: it may have just started."""
    async with asyncio.timeout(_FIRST_ANSWER):
        while context.states[node].bmc.status in (BmcStatus.UNKNOWN, BmcStatus.CONNECTING):  # noqa: ASYNC110
            await asyncio.sleep(_LOOK)  # poll: states are plain values without events


async def reachable(context: Context) -> Found:
    async def one(node: str) -> Found:
        try:
            await _settled(context, node)
        except TimeoutError:
            return Found(UNKNOWN, "no answer yet", f"plasmatui power status {node}")
        bmc = context.states[node].bmc
        if bmc.status is BmcStatus.UP:
            return Found(OK)
        reason = bmc.message or f"the BMC is {bmc.status.value}"
        entry = context.inventory.bmcs.get(node)
        keys = await other_keys(target_of(node, entry)) if entry is not None and bmc.finding in _OTHERWISE else ""
        if shown := _PIN.search(reason):
            return Found(
                FAILED, reason, f"plasmatui pin shows and pins all certificates; for this one: verify_tls: {shown[0]}"
            )
        if keys:
            return Found(FAILED, f"{reason}; it answers with {keys}", f"add to its bmc in the inventory: {keys}")
        fix = f"plasmatui explain {bmc.finding}" if bmc.finding else f"plasmatui power status {node}"
        direct = entry is not None and entry.driver == "redfish" and not entry.jump
        if direct and context.inventory.ssh.jump and bmc.finding == "bmc-unreachable":
            fix = "if it is behind the jump host, add to its bmc in the inventory: jump: true"
        return Found(FAILED, reason, fix)

    return together(await context.each(context.inventory.with_power, one), "{} BMCs", _NO_BMC)


async def credentials(context: Context) -> Found:
    """Compare the logins with vendors' defaults. Passwords are never stored or printed. Each reference is read once."""
    read: dict[int, str | SecretError] = {}
    found: dict[str, Found] = {}
    for name, entry in context.inventory.bmcs.items():
        if id(entry.password) not in read:
            try:
                read[id(entry.password)] = await asyncio.to_thread(entry.password.reveal)
            except SecretError as error:
                read[id(entry.password)] = error
        password = read[id(entry.password)]
        if isinstance(password, SecretError):
            found[name] = Found(
                FAILED,
                f"no password: {password}",
                "give the engine the variable or file that bmc_defaults.password names",
            )
        elif (entry.username.lower(), password) in VENDOR_LOGINS:
            fix = f"plasmatui set-bmc-password {name}"
            found[name] = Found(FAILED, f"user {entry.username} still has the vendor's default password", fix)
        else:
            found[name] = Found(OK)
    return together(found, "{} BMCs", _NO_BMC)


async def asked(context: Context, node: str, what: str) -> NodeAnswer | Found:
    """Return the BMC's answer. Without one the result is unknown; `bmc-reachable` reports the reason."""

    async def ask() -> NodeAnswer | Found:
        try:
            await _settled(context, node)
        except TimeoutError:
            return Found(UNKNOWN, "its BMC is not responding", "see bmc-reachable")
        if context.states[node].bmc.status is not BmcStatus.UP:
            return Found(UNKNOWN, "its BMC is not responding", "see bmc-reachable")
        answer = await context.query(node, what)
        if answer.problem is not None:
            fix = f"plasmatui explain {answer.problem.id}" if answer.problem.id.startswith("bmc-") else ""
            return Found(UNKNOWN, answer.problem.message, fix)
        return answer

    return await context.once(f"{what} {node}", ask)


async def power(context: Context) -> Found:
    async def one(node: str) -> Found:
        answer = await asked(context, node, "power")
        if isinstance(answer, Found):
            return answer
        known = answer.power not in (None, Power.UNKNOWN)
        return (
            Found(OK)
            if known
            else Found(UNKNOWN, "the BMC does not report its power state", f"plasmatui power status {node}")
        )

    return together(await context.each(context.inventory.with_power, one), "{} BMCs", _NO_BMC)


async def boot_device(context: Context) -> Found:
    async def one(node: str) -> Found:
        answer = await asked(context, node, "bootdev")
        if isinstance(answer, Found):
            return answer
        if answer.boot is None:
            return Found(
                WARNING,
                "the BMC does not report its boot device",
                "check in the firmware's setup that the disk comes first in the boot order",
            )
        entry = context.inventory.bmcs[node]
        if entry.driver != "redfish" and not entry.firmware and not answer.boot.uefi:
            return Found(WARNING, _NO_MODE, "add firmware: uefi, or firmware: bios, to bmc_defaults or its bmc")
        return Found(OK)

    return together(await context.each(_nodes(context), one), "{} BMCs", _NO_BMC)


async def override(context: Context) -> Found:
    """Check for permanent network boot: such a machine is reinstalled at every boot."""

    async def one(node: str) -> Found:
        answer = await asked(context, node, "bootdev")
        if isinstance(answer, Found):
            return answer
        if answer.boot is not None and answer.boot.device is Device.PXE and answer.boot.persistent:
            return Found(FAILED, "it boots from the network every time", f"plasmatui bootdev none {node}")
        return Found(OK)

    return together(await context.each(_nodes(context), one), "{} BMCs", _NO_BMC)


async def console(context: Context) -> Found:
    if context.inventory.policy.consoles != "always":
        return Found(OK, "consoles are opened only when a user reads them (policy.consoles)")

    async def one(node: str) -> Found:
        try:
            if node not in context.inventory.consoles:
                await _settled(context, node)
                if context.states[node].bmc.status is not BmcStatus.UP:
                    return Found(UNKNOWN, "its BMC is not responding", "see bmc-reachable")
            async with asyncio.timeout(_FIRST_ANSWER):
                while _opening(context.states[node].console):  # noqa: ASYNC110
                    await asyncio.sleep(_LOOK)
        except TimeoutError:
            return Found(UNKNOWN, "it is not open yet", f"plasmatui console {node}")
        state = context.states[node].console
        if state.status is ConsoleStatus.OPEN:
            return Found(OK)
        reason = state.message or f"it is {state.status.value}"
        if state.status is ConsoleStatus.HELD:
            return Found(FAILED, reason, f"plasmatui console {node} --steal")
        entry = None if node in context.inventory.consoles else context.inventory.bmcs.get(node)
        key = await console_key(entry.address) if entry is not None else ""
        return Found(FAILED, reason, f"add to it in the inventory: {key}" if key else f"plasmatui console {node}")

    return together(await context.each(context.inventory.with_console, one), "{} consoles", _NO_CONSOLE)


def _opening(state: ConsoleState) -> bool:
    """Whether a console is still connecting and no problem with it is known."""
    closed = state.status in (ConsoleStatus.CONNECTING, ConsoleStatus.CLOSED, ConsoleStatus.WAITING)
    return closed and not state.message


async def recorded(context: Context) -> Found:
    async def one(node: str) -> Found:
        state = context.states[node].console
        if state.status is not ConsoleStatus.OPEN or state.recording:
            return Found(OK)
        return Found(FAILED, state.message or "it is not recorded", f"df -h {context.state}")

    return together(await context.each(context.inventory.with_console, one), "{} consoles", _NO_CONSOLE)
