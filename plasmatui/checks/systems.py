"""Checks nodes over SSH: login, clock, disk space, and the keys on both sides."""

from __future__ import annotations

import asyncio
import os
import stat
import time
from dataclasses import dataclass
from pathlib import Path

from plasmatui import units
from plasmatui.checks.context import Context
from plasmatui.checks.http import judged_clock
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.model.command import CommandError
from plasmatui.paths import agents

LIMIT = 20.0
ROOM = 8 << 30
"""Bytes in /nix/store that should be free for one more NixOS system."""

_NONE_RUNS = "no node with an installed system is on"


@dataclass(frozen=True)
class Seen:
    """What a node's system reports. `skew`: seconds that its clock is ahead; `doubt`: possible measurement error in
    seconds."""

    skew: float
    doubt: float
    room: int | None


async def _seen(context: Context, node: str) -> Seen | Found:
    return await context.once(f"system {node}", lambda: _look(context, node))


async def _look(context: Context, node: str) -> Seen | Found:
    try:
        host = context.hosts().system(node)
        await host.run(["true"], limit=LIMIT)  # connect first, so that connecting does not delay the clock's answer
        begin = time.time()
        ran = await host.run(["date", "+%s.%N"], limit=LIMIT)
        end = time.time()
        room = await host.run(["df", "-B1", "--output=avail", "/nix/store"], limit=LIMIT, check=False)
    except CommandError as error:
        installed = context.installed(node)
        fix = f"plasmatui explain {error.id}" if error.id.startswith("ssh-") else ""
        if installed:
            return Found(FAILED, error.message, fix)
        return Found(WARNING, f"{error.message} (it is not known to be installed)", fix)
    try:
        clock = float(ran.out)
    except ValueError:
        return Found(UNKNOWN, "it does not report its time", f"ssh {node} date")
    lines = room.out.split()
    free = int(lines[-1]) if room.status == 0 and lines and lines[-1].isdigit() else None
    return Seen(clock - (begin + end) / 2, (end - begin) / 2, free)


async def login(context: Context) -> Found:
    async def one(node: str) -> Found:
        seen = await _seen(context, node)
        return seen if isinstance(seen, Found) else Found(OK)

    return together(await context.each(context.running, one), "{} nodes", _NONE_RUNS)


async def clock(context: Context) -> Found:
    async def one(node: str) -> Found:
        seen = await _seen(context, node)
        if isinstance(seen, Found):
            return skipped("no login is possible")
        return judged_clock(seen.skew, seen.doubt, f"ssh {node} timedatectl; check that NTP is running there")

    return together(await context.each(context.running, one), "{} nodes", _NONE_RUNS)


async def space(context: Context) -> Found:
    async def one(node: str) -> Found:
        seen = await _seen(context, node)
        if isinstance(seen, Found):
            return skipped("no login is possible")
        if seen.room is None:
            return Found(UNKNOWN, "it does not report its free space", f"ssh {node} df /nix/store")
        if seen.room >= ROOM:
            return Found(OK)
        return Found(
            WARNING, f"{units.size(seen.room)} free", f"ssh {node} nix-collect-garbage --delete-older-than 30d"
        )

    return together(await context.each(context.running, one), "{} nodes", _NONE_RUNS)


async def key(context: Context) -> Found:
    given = context.inventory.ssh.key
    if not given:
        if agents.answers(os.environ.get(agents.VARIABLE, "")):
            return Found(OK, "the engine has an SSH agent")
        if await _all_have_keys(context):
            return Found(OK, "the nodes' own settings, or those of ssh, name keys")
        return Found(WARNING, "ssh.key is not set, and the engine has no SSH agent", "set ssh.key in the inventory")
    return await asyncio.to_thread(_key_file, given)


async def _all_have_keys(context: Context) -> bool:
    from plasmatui.remote.target import Role

    try:
        targets = [await context.hosts().target(node, Role.SYSTEM) for node in context.running]
    except CommandError:
        return False
    return bool(targets) and all(target.key or target.settings.keys for target in targets)


def _key_file(given: str) -> Found:
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_ssh_private_key

    path = Path(os.path.expanduser(given))
    make = f"ssh-keygen -t ed25519 -f {path}"
    try:
        mode = stat.S_IMODE(path.stat().st_mode)
        data = path.read_bytes()[:65536]
    except OSError as error:
        return Found(FAILED, f"{path}: {error.strerror or error}", make)
    if mode & 0o077:
        return Found(FAILED, f"{path} is accessible to other users (mode {mode:04o})", f"chmod 600 {path}")
    try:
        load_ssh_private_key(data, None)
    except TypeError:
        return Found(WARNING, f"{path} has a passphrase: it works through an SSH agent only", f"ssh-add {path}")
    except (ValueError, UnsupportedAlgorithm):
        return Found(WARNING, f"{path} has an unknown format", make)
    return Found(OK, str(path))


async def host_keys(context: Context) -> Found:
    """Check the host keys of running nodes: in the engine's file for systems that it installed, in known_hosts for
    others."""
    from plasmatui.remote.known_hosts import KnownHosts, default_known_hosts
    from plasmatui.remote.target import NoAddressError, Role

    names = context.running
    if not names:
        return skipped(_NONE_RUNS)
    try:
        files = KnownHosts(default_known_hosts(context.inventory.ssh))
        await asyncio.to_thread(files.read)
    except CommandError as error:
        return Found(FAILED, error.message, "fix the file")

    async def one(node: str) -> Found:
        state = FAILED if context.installed(node) else WARNING
        try:
            target = await context.hosts().target(node, Role.SYSTEM)
            if context.hosts().knows(target):
                return Found(OK)
        except CommandError as error:
            return Found(state if isinstance(error, NoAddressError) else FAILED, error.message)
        fix = f"compare its fingerprint on the console, then: ssh-keyscan -p {target.port} {target.address} >> FILE"
        broken = f"; {files.skipped[0]} cannot be read and is skipped" if files.skipped else ""
        return Found(state, f"its host key is unknown{broken}", f"{fix} (ssh.known_hosts)")

    return together({name: await one(name) for name in names}, "{} nodes", _NONE_RUNS)
