"""Load, memory and disks of a node, read over SSH."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from plasmatui import units
from plasmatui.checks import filesystems
from plasmatui.checks.context import Context
from plasmatui.checks.cpu_memory import ARC_STATS, parse_memory
from plasmatui.checks.filesystems import FULL_DISK as FULL_DISK  # released under this module
from plasmatui.checks.result import OK, UNKNOWN, WARNING, Found, skipped, together
from plasmatui.model.command import CommandError
from plasmatui.model.health import DiskUsage, NodeUsage
from plasmatui.remote.isolated_queries import ask_apart, output_of
from plasmatui.storage import zfs

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

MAX_LOAD: Final = 2.0
"""Runnable or blocked tasks for each CPU, over five minutes. A busy compute node has 1."""

MIN_MEMORY: Final = 0.05
MIN_DISK: Final = 0.10
"""Shares that should be free. The second is the kubelet's threshold for evictions (nodefs.available)."""

MAX_IO_WAIT: Final = 25.0
"""Percent of the last minute in which all tasks waited for a disk (Linux, Documentation/accounting/psi.rst)."""

_SCRIPT: Final = (
    f"uptime; nproc; free -k; head -n 1 /proc/stat; grep -sE '^(size|c_min) ' {ARC_STATS}; cat /proc/pressure/io"
)
USAGE_ARGV: Final = ("env", "LC_ALL=C", "sh", "-c", _SCRIPT)

_LOAD: Final = re.compile(r"load average: [0-9.]+, ([0-9]{1,6}\.[0-9]+).*\n([1-9][0-9]{0,5})\n")
_IO: Final = re.compile(r"^full \S+ avg60=([0-9]{1,3}\.[0-9]+)", re.MULTILINE)


async def read_usage(host: Host) -> NodeUsage | None:
    """Return a node's usage, None if it does not report it. Raises `CommandError`."""
    usage, table = await ask_apart(host, (USAGE_ARGV, filesystems.MOUNTS_ARGV))
    mounts = filesystems.parse_mounts(output_of(table))
    questions = [filesystems.space_argv(pool) for pool in mounts.by_pool().values()]
    pools, pool_space, *spaces = await ask_apart(host, (zfs.POOLS_ARGV, zfs.SPACE_ARGV, *questions))
    _, disks = filesystems.judge_file_systems(
        mounts, spaces, set(), zfs.parse_spaces(pool_space, pools, mounts.zfs_pools)
    )
    return parse_usage(output_of(usage), disks)


def parse_usage(text: str, disks: tuple[DiskUsage, ...] = ()) -> NodeUsage | None:
    load, memory, io = _LOAD.search(text), parse_memory(text), _IO.search(text)
    if load is None or memory is None:
        return None
    return NodeUsage(float(load[1]), int(load[2]), memory.total, memory.available, disks, io and float(io[1]))


def shortages(usage: NodeUsage) -> tuple[str, ...]:
    """Return a line for each resource that runs short."""
    found = []
    if usage.load > MAX_LOAD * usage.cpus:
        found.append(f"load {usage.load:.1f} on {usage.cpus} CPUs")
    if usage.available < MIN_MEMORY * usage.memory:
        found.append(f"{units.size(usage.available)} of {units.size(usage.memory)} of memory available")
    if (usage.io_wait or 0.0) > MAX_IO_WAIT:
        found.append(f"all tasks wait for disks {usage.io_wait:.0f} % of the time")
    found += [filesystems.free_words(disk) for disk in usage.disks if disk.free < MIN_DISK * disk.size]
    return tuple(found)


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
