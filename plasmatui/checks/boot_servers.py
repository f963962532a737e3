"""Cheap status check of the DHCP, TFTP and HTTP servers, made often while a user watches.

It combines three sources: the systemd unit, if this host is the PXE server; the answer to a small request; the server's
log.
"""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace
from pathlib import Path
from typing import Final

from plasmatui import units
from plasmatui.checks import host, http, tftp
from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, SKIPPED, UNKNOWN, WARNING, Found
from plasmatui.model.pxe import PxeService
from plasmatui.text import clean_line

LIMIT: Final = 8.0
"""Seconds for one service."""
UNIT_LIMIT: Final = 3.0
ANSWER_LIMIT: Final = 4.0
RECENT: Final = 3600.0
"""Seconds within which a log line shows that the server is running."""

_BOOTED: Final = Path("/run/systemd/system")
"""This directory exists if systemd runs: sd_booted(3)."""


async def services(context: Context) -> tuple[PxeService, ...]:
    """Return all services in the inventory, in the order in which a boot needs them."""
    pxe = context.inventory.pxe
    if pxe.server is None and not pxe.builtin:
        return ()
    units = {
        "dhcp": host.dhcp_unit(pxe.dhcp),
        "tftp": host.tftp_unit(context.inventory),
        "http": host.http_unit(context.inventory),
        "boot-service": "plasmatui-serve",
    }
    here = pxe.builtin or await asyncio.to_thread(host.is_here, str(pxe.server))
    states = await unit_states(tuple(units.values())) if here else {}
    work = {
        "dhcp": (pxe.dhcp, host.dhcp_port),
        "tftp": (pxe.tftp.engine, lambda context: tftp.answers(context, ANSWER_LIMIT)),
        "http": (units["http"], _http),
        "boot-service": (pxe.boot_service, http.boot_service_health),
        "images": ("", http.images),
    }

    async def one(name: str) -> PxeService:
        software, look = work[name]
        try:
            async with asyncio.timeout(LIMIT):
                found = await look(context)
        except TimeoutError:
            found = Found(UNKNOWN, f"no answer within {LIMIT:g} s")
        if name in units:
            found = _together(found, units[name], states.get(units[name], ""), _heard(context, name))
        return PxeService(name, software, found.state, clean_line(found.reason, 600), clean_line(found.fix, 400))

    absent = {"boot-service": not pxe.boot_service, "dhcp": pxe.http_only, "tftp": pxe.http_only}
    names = tuple(name for name in work if not absent.get(name))
    return tuple(await asyncio.gather(*map(one, names)))


async def _http(context: Context) -> Found:
    connected = await http.port(context)
    return await http.script(context) if connected.state is OK else connected


async def unit_states(units: tuple[str, ...]) -> dict[str, str]:
    """Return the state of systemd units on this host, such as "active" or "failed". Unknown units are omitted."""
    if not await asyncio.to_thread(_BOOTED.is_dir):
        return {}
    names = tuple(f"{unit}.service" for unit in units)
    argv = ("systemctl", "show", "--property=Id,LoadState,ActiveState", "--", *names)
    try:
        _, out, _ = await host.run(argv, UNIT_LIMIT)
    except OSError:  # no systemctl, or TimeoutError
        return {}
    return parse_units(units, out.decode("utf-8", "replace"))


def parse_units(units: tuple[str, ...], text: str) -> dict[str, str]:
    """Parse the output of `systemctl show`: one block of lines per unit, in the requested order."""
    found = {}
    for unit, block in zip(units, text.strip().split("\n\n"), strict=False):
        values = dict(line.split("=", 1) for line in block.splitlines() if "=" in line)
        if values.get("LoadState") == "loaded" and values.get("ActiveState"):
            found[unit] = clean_line(values["ActiveState"], 20)
    return found


def _heard(context: Context, name: str) -> Found:
    """Return what a service's log shows."""
    kind = "http" if name == "boot-service" else name
    sources = [source for source in context.sources.values() if source.kind == kind]
    if not sources:
        return Found(SKIPPED)
    broken = next((source for source in sources if source.status != "running"), None)
    last = max(source.last for source in sources)
    if last:
        age = max(0.0, time.time() - last)
        found = Found(OK if age <= RECENT else UNKNOWN, f"last log line {units.age(age)} ago")
    else:
        found = Found(UNKNOWN, "no log lines yet")
    if broken is None:
        return found
    return Found(found.state if last else UNKNOWN, f"log {broken.name}: {broken.message or broken.status}")


def _together(found: Found, unit: str, state: str, heard: Found) -> Found:
    """Combine the three sources: a failed unit counts most, then the answer, and without either the log."""
    words = [found.reason] if found.reason and found.state is not SKIPPED else []
    if state:
        words.append(f"unit {unit} is {state}")
    if state == "failed":
        fix = f"systemctl status {unit}; journalctl -u {unit} -n 50"
        return Found(FAILED if found.state is not OK else WARNING, "; ".join(words), fix)
    if found.state is not SKIPPED:
        return replace(found, reason="; ".join([*words, *([heard.reason] if heard.reason else [])]))
    if heard.state is SKIPPED:
        return Found(UNKNOWN, "; ".join([*words, found.reason, "the inventory names no log of it"]), found.fix)
    return Found(heard.state, "; ".join([*words, heard.reason]), found.fix)
