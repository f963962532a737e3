"""Load, memory and disks of a node, read over SSH."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from plasmatui import units
from plasmatui.checks.context import Context
from plasmatui.checks.found import OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.model.command import CommandError
from plasmatui.model.health import DiskUsage, NodeUsage
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

TIMEOUT: Final = 20.0

MAX_LOAD: Final = 2.0
"""Runnable or blocked tasks for each CPU, over five minutes. A busy compute node has 1."""

MIN_MEMORY: Final = 0.05
MIN_DISK: Final = 0.10
"""Shares that should be free. The second is the kubelet's threshold for evictions (nodefs.available)."""

FULL_DISK: Final = 0.02
"""Free share below which a file system counts as full."""

MAX_IO_WAIT: Final = 25.0
"""Percent of the last minute in which all tasks waited for a disk (Linux, Documentation/accounting/psi.rst)."""

_DF: Final = "; ".join(f"df -B1 --output=size,avail,target {path}" for path in ("/", "/nix/store", "/var/lib"))
USAGE_ARGV: Final = ("env", "LC_ALL=C", "sh", "-c", f"uptime; nproc; free -k; cat /proc/pressure/io; {_DF}")

_LOAD: Final = re.compile(r"load average: [0-9.]+, ([0-9]{1,6}\.[0-9]+).*\n([1-9][0-9]{0,5})\n")
_MEMORY: Final = re.compile(r"^Mem: +([0-9]{1,15})(?: +[0-9]+){4} +([0-9]{1,15})$", re.MULTILINE)
_IO: Final = re.compile(r"^full \S+ avg60=([0-9]{1,3}\.[0-9]+)", re.MULTILINE)
_DISK: Final = re.compile(r"^ *([1-9][0-9]{0,18}) +([0-9]{1,19}) +(/.*)$", re.MULTILINE)


async def read_usage(host: Host) -> NodeUsage | None:
    """Return a node's usage, None if it does not report it. Raises `CommandError`."""
    return parse_usage((await host.run(USAGE_ARGV, limit=TIMEOUT, most=16 * 1024)).out.decode(errors="replace"))


def parse_usage(text: str) -> NodeUsage | None:
    load, memory, io = _LOAD.search(text), _MEMORY.search(text), _IO.search(text)
    if load is None or memory is None:
        return None
    disks: dict[int, DiskUsage] = {}
    for size, free, mount in _DISK.findall(text):  # NixOS mounts its store again, from the same file system
        disks.setdefault(int(size), DiskUsage(clean_line(mount, 80), int(size), int(free)))
    total, available = int(memory[1]) * 1024, int(memory[2]) * 1024
    return NodeUsage(float(load[1]), int(load[2]), total, available, tuple(disks.values()), io and float(io[1]))


def shortages(usage: NodeUsage) -> tuple[str, ...]:
    """Return a line for each resource that runs short."""
    found = []
    if usage.load > MAX_LOAD * usage.cpus:
        found.append(f"load {usage.load:.1f} on {usage.cpus} CPUs")
    if usage.available < MIN_MEMORY * usage.memory:
        found.append(f"{units.size(usage.available)} of {units.size(usage.memory)} of memory available")
    if (usage.io_wait or 0.0) > MAX_IO_WAIT:
        found.append(f"all tasks wait for disks {usage.io_wait:.0f} % of the time")
    return (*found, *disks_below(usage, MIN_DISK))


def disks_below(usage: NodeUsage, share: float) -> tuple[str, ...]:
    """Return a line for each file system of which less than this share is free."""
    full = (disk for disk in usage.disks if disk.free < share * disk.size)
    return tuple(f"{units.size(disk.free)} of {units.size(disk.size)} free on {disk.mount}" for disk in full)


async def load(context: Context) -> Found:
    async def one(node: str) -> Found:
        try:
            usage = await read_usage(context.hosts().system(node))
        except CommandError:
            return skipped("no node answers over SSH")  # ssh-login says why
        if usage is None:
            return Found(UNKNOWN, "it does not report its load and memory", f"ssh {node} 'uptime; free'")
        short = shortages(usage)
        return Found(WARNING, "; ".join(short), f"ssh {node} 'top -bn1; df -h'") if short else Found(OK)

    return together(await context.each(context.running, one), "{} nodes", "no node with an installed system is on")
