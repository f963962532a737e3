"""Checks this host: flake, programs, disk space, journal and logs."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import shutil
import time
from collections.abc import Mapping
from ipaddress import IPv4Address
from pathlib import Path

from plasmatui import units
from plasmatui.base import process
from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.inventory.inventory import BUILTIN, NO_DHCP, Inventory
from plasmatui.model.boot import SourceState
from plasmatui.model.command import CommandError
from plasmatui.nix import flake as flakes
from plasmatui.nix.evaluation import Finder
from plasmatui.nix.tools import (
    HINTS,
    NIX_FOR_NIXPKGS,
    NIX_OLDEST,
    OutputError,
    find_tool,
    nix_environment,
    parse_version,
    tool_path,
)
from plasmatui.pxe.builtin.status import Status, read_status, surveyed_status
from plasmatui.pxe.service.neighbours import udp_ports
from plasmatui.text import clean_line

VERSION_LIMIT = 20.0
FLAKE_LIMIT = 150.0
"""Seconds. A flake may have to download its inputs first."""
ROOM_JOURNAL, ROOM_ASSETS, ROOM_STORE = 1 << 30, 4 << 30, 16 << 30
"""Bytes that should be free: for a week of recordings; for images of a few profiles and their next versions; for a
build."""
_UNITS = {"kea": "kea-dhcp4-server", "dhcpd": "isc-dhcp-server", BUILTIN: "plasmatui-serve", NO_DHCP: "plasmatui-serve"}
"""Debian's systemd units by DHCP server. The others run in dnsmasq's unit."""
_NO_LOGS = "the inventory names no logs"
RECENT = 7 * 86400.0
"""Seconds within which a log should have new lines."""

_SOURCES_START = 5.0
_LOOK = 0.1


async def run(argv: tuple[str, ...], limit: float, path: str | None = None) -> tuple[int, bytes, bytes]:
    """Run a program without input until it ends. `path`: replaces this process's PATH. Raises OSError, TimeoutError."""
    done = await process.run(argv, timeout=limit, env=None if path is None else {**os.environ, "PATH": path})
    return done.code, done.out, done.err


async def flake(context: Context) -> Found:
    inventory = context.inventory
    if not inventory.flake:
        return skipped("the inventory names no flake")
    try:
        nix = str(find_tool("nix", inventory))
        finder = Finder(nix, nix_environment(inventory))
        async with asyncio.timeout(FLAKE_LIMIT):
            missing = [name for name in inventory.nodes if not await finder.find(flakes.location(inventory, name))]
        if missing and (reason := next(iter(finder.errors.values()), "")):
            return Found(FAILED, f"it does not evaluate: {reason}", f"nix flake check {inventory.flake}")
    except CommandError as error:
        return Found(UNKNOWN, error.message, "see tools")
    except TimeoutError:
        return Found(UNKNOWN, f"it was not evaluated within {FLAKE_LIMIT:g} s", f"nix flake check {inventory.flake}")
    except (OSError, ValueError) as error:  # OutputError is a ValueError
        return Found(FAILED, clean_line(str(error), 200), f"nix flake show {inventory.flake}")
    if missing:
        fix = (
            "add these nodes to nixosConfigurations, or set their `configuration`. `plasmatui render --only flake -o "
            "DIR` generates a flake"
        )
        return together({name: Found(FAILED, "the flake has no configuration", fix) for name in missing}, "", "")
    return Found(OK, f"{len(inventory.nodes)} nodes")


async def disks(context: Context) -> Found:
    def one(names: tuple[str, ...]) -> Found:
        if not names:
            return Found(
                WARNING,
                "no disk is named, so it cannot be installed",
                "add `disks:` to the node. `plasmatui setup flake` does that for a node that is running the installer",
            )
        odd = [name for name in names if not re.match(r"/dev/disk/by-(id|path|vdev)/", name)]
        if odd:
            fix = "run `ls -l /dev/disk/by-id` on the installer, and use the disk's name from there"
            return Found(WARNING, f"{odd[0]} may be a different disk at the next boot", fix)
        return Found(OK)

    return together({node.name: one(node.disks) for node in context.nodes}, "{} nodes", "there is no node")


async def tools(context: Context) -> Found:
    """Check for the programs, and nix's version. The others are slow to report a version, or report none."""
    inventory = context.inventory
    wanted = ("ssh", *(("nix", "nixos-anywhere") if inventory.flake else ()))
    versions: list[str] = []

    async def one(name: str) -> Found:
        try:
            path = str(find_tool(name, inventory))
        except CommandError as error:
            return Found(FAILED, error.message, f"install {name}, or name its directory as tools")
        if name != "nix":
            return Found(OK)
        try:
            _, out, _ = await run((path, "--version"), VERSION_LIMIT, tool_path(inventory))
            version = parse_version(out.decode("utf-8", "replace"))
        except (OSError, OutputError) as error:  # TimeoutError is an OSError
            return Found(UNKNOWN, f"{path} reports no version: {clean_line(str(error), 80)}", "nix --version")
        versions.append(f"nix {'.'.join(map(str, version))}")
        if version < parse_version(NIX_OLDEST):
            return Found(FAILED, f"{versions[0]} is too old", HINTS["nix"])
        if version < parse_version(NIX_FOR_NIXPKGS):
            return Found(WARNING, f"{versions[0]} is too old for NixOS 25.11 and newer", HINTS["nix"])
        return Found(OK)

    result = await context.each(wanted, one)
    return together(result, ", ".join((*versions, *(name for name in wanted if name != "nix"))), "")


def _room(path: Path, wanted: int, fix: str) -> Found:
    try:
        free = shutil.disk_usage(path).free
        files = os.statvfs(path)
    except OSError as error:
        return Found(UNKNOWN, f"{path}: {error.strerror or error}", f"df -h {path}")
    if files.f_files and files.f_favail < 1000:
        return Found(FAILED, f"{path}: {files.f_favail} inodes free", fix)
    if free < wanted // 16:
        return Found(FAILED, f"{path}: {units.size(free)} free", fix)
    if free < wanted:
        return Found(WARNING, f"{path}: {units.size(free)} free", fix)
    return Found(OK, f"{path}: {units.size(free)} free")


async def space_journal(context: Context) -> Found:
    fix = f"du -sh {context.state}/*; move it by XDG_STATE_HOME, or free some space"
    return await asyncio.to_thread(_room, context.state, ROOM_JOURNAL, fix)


async def space_assets(context: Context) -> Found:
    path = Path(context.inventory.pxe.assets)
    if not await asyncio.to_thread(path.is_dir):
        return skipped(f"{path} is not on this host")
    return await asyncio.to_thread(_room, path, ROOM_ASSETS, f"remove old images below {path}")


async def space_store(context: Context) -> Found:
    path = Path("/nix/store")
    if not await asyncio.to_thread(path.is_dir):
        return skipped("this host has no /nix/store")
    return await asyncio.to_thread(_room, path, ROOM_STORE, "nix-collect-garbage --delete-older-than 30d")


async def journal(context: Context) -> Found:
    if context.journal:
        return Found(FAILED, context.journal, f"df -h {context.state}; ls -ld {context.state}")
    writable = await asyncio.to_thread(os.access, context.state, os.W_OK)
    return (
        Found(OK, str(context.state))
        if writable
        else Found(FAILED, f"{context.state} cannot be written", f"ls -ld {context.state}")
    )


async def _sources(context: Context) -> Mapping[str, SourceState]:
    """Return the log sources. Wait until those that have just started have read their log."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_SOURCES_START):
            while any(each.status == "waiting" and not each.message for each in context.sources.values()):  # noqa: ASYNC110
                await asyncio.sleep(_LOOK)  # poll: states are plain values without events
    return context.sources


async def log_sources(context: Context) -> Found:
    found = {}
    for name, source in (await _sources(context)).items():
        fix = f"check that {name} on {source.where} exists and can be read"
        well = source.status == "running"
        found[name] = Found(OK) if well else Found(FAILED, source.message or source.status, fix)
    return together(found, "{} sources", _NO_LOGS)


async def log_recent(context: Context) -> Found:
    """Check for recent log lines. Error logs are skipped, because a healthy server does not write to them."""
    now = time.time()
    found = {}
    for name, source in (await _sources(context)).items():
        fix = f"check that {name} on {source.where} is the log that the server writes"
        if source.status != "running" or source.format == "nginx-error":
            found[name] = skipped("no source can be read")
        elif not source.last:
            found[name] = Found(WARNING, "it has no lines yet", fix)
        elif now - source.last > RECENT:
            found[name] = Found(WARNING, f"its last line is {int((now - source.last) / 86400)} days old", fix)
        else:
            found[name] = Found(OK)
    return together(found, "{} sources", _NO_LOGS)


async def dhcp_port_after_survey(context: Context) -> Found:
    """Check the DHCP port as `dhcp_port` does, but let the built-in servers first look for other DHCP servers again."""
    if context.inventory.pxe.builtin:
        return _builtin_servers(await surveyed_status(context.inventory.pxe, 0.0))
    return await dhcp_port(context)


async def dhcp_port(context: Context) -> Found:
    """Check that something listens on UDP port 67, if this host is the PXE server."""
    if context.inventory.pxe.builtin:
        return _builtin_servers(await asyncio.to_thread(read_status, context.inventory.pxe))
    server = context.inventory.pxe.server
    if server is None:
        return skipped("the inventory names no PXE server (pxe.server)")
    here, listening = await asyncio.to_thread(_here, str(server))
    if not here:
        return skipped(f"{server} is another host: `plasmatui check --online --dhcp-probe IFACE` asks it")
    if listening:
        return Found(OK, "UDP port 67 is taken")
    if server.is_loopback:
        return skipped(
            f"nothing is listening on UDP port 67, and {server} is loopback: a simulated rack has no DHCP server"
        )
    return Found(
        FAILED,
        "nothing is listening on UDP port 67",
        f"systemctl status {dhcp_unit(context.inventory.pxe.dhcp)}",
    )


def _builtin_servers(status: Status) -> Found:
    if (fault := status.error or next(iter(status.faults), None)) is not None:
        return Found(WARNING if fault.warning else FAILED, fault.cause, fault.remedy)
    return Found(OK, status.summary) if status.ready else Found(UNKNOWN, "it is looking for other DHCP servers")


def tftp_unit(inventory: Inventory) -> str:
    """Return Debian's unit of the TFTP server."""
    return _UNITS[BUILTIN] if inventory.pxe.builtin else inventory.pxe.tftp.engine


def dhcp_unit(server: str) -> str:
    """Return Debian's unit of a DHCP server."""
    return _UNITS.get(server, "dnsmasq")


def http_unit(inventory: Inventory) -> str:
    """Return the unit that listens at `pxe.http_port`. It is `plasmatui serve` if the inventory names its log, and no
    other port for it."""
    own = not inventory.pxe.boot_service and any(log.format == "plasmatui-serve" for log in inventory.logs)
    return "plasmatui-serve" if own else "nginx"


def is_here(address: str) -> bool:
    """Whether an IPv4 address belongs to this host. Loopback addresses do not count, because every host has them."""
    return not IPv4Address(address).is_loopback and _bindable(address)


def _bindable(address: str) -> bool:
    import socket

    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            sock.bind((address, 0))
    except OSError:
        return False
    return True


def listens(port: int) -> bool:
    """Whether a UDP port is in use on any IPv4 address of this host."""
    return port in udp_ports()


def _here(address: str) -> tuple[bool, bool]:
    if not _bindable(address):
        return False, False
    return True, listens(67)
