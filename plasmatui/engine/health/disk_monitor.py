"""Read the SMART data of the nodes' disks. That runs beside their other readings, so a disk that hangs delays none."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from plasmatui.engine.health import disk_faults
from plasmatui.engine.health.disk_faults import SMART
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.model.command import CommandError, Completed
from plasmatui.model.disk_health import DiskHealth
from plasmatui.model.parts import Reading
from plasmatui.remote.isolated_queries import TIMEOUT, ask_apart, why_failed
from plasmatui.storage import smart
from plasmatui.storage.disk_contents import Layout, read_layout
from plasmatui.storage.smart import Answer, Device, Report

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

INTERVAL: Final = 3500.0
"""Seconds between two readings: every sixth login. smartd reads every 30 minutes."""

RETRY: Final = 300.0
"""Least seconds until a reading that had a problem is repeated."""

UNREADABLE_FOR: Final = 600.0

AT_ONCE: Final = 16

WAIT: Final = TIMEOUT + 5
"""Seconds for which a command waits for a node's reading."""


@dataclass
class _Node:
    """What this engine knows of one node. Times are monotonic seconds.

    Attributes:
        situation: changes with a boot, and when a disk comes or goes.
        unusable: why smartctl cannot be used, or cannot read the disks. None if it can.
        hung: when each disk last failed to answer. Each such question may leave a process that nothing can end.
        last: the last health of each disk that had a status since the last boot or change of disks.
    """

    situation: int | None = None
    due: float = float("-inf")
    unusable: str | None = None
    task: asyncio.Task[None] | None = None
    disks: tuple[DiskHealth, ...] = ()
    hung: dict[Device, float] = field(default_factory=dict)
    last: dict[str, DiskHealth] = field(default_factory=dict)


class DiskWatch:
    """Reads SMART data after a node's logins, and turns it into faults of its disks."""

    def __init__(self, store: Store, inventory: Callable[[], Inventory], machines: Machines) -> None:
        self._store = store
        self._inventory = inventory
        self._machines = machines
        self._nodes: dict[str, _Node] = {}
        self._guard = machines.guard("SMART check")
        self._turns = asyncio.Semaphore(AT_ONCE)

    def disks(self, node: str) -> tuple[DiskHealth, ...]:
        return self._of(node).disks

    def why_unwatched(self, node: str) -> str:
        """Return why a failing disk of a node would not be noticed, or ""."""
        if SMART in self._inventory().ignore_sensors.get(node, ()):
            return ""
        return self._of(node).unusable or ""

    def is_reading(self, node: str) -> bool:
        task = self._of(node).task
        return task is not None and not task.done()

    def request(self, node: str) -> None:
        """Let the next login read the disks, as when a person asks."""
        self._of(node).due = float("-inf")

    async def wait(self, node: str) -> None:
        """Wait a short while for the reading that runs."""
        task = self._of(node).task
        if task is not None:
            await asyncio.wait([task], timeout=WAIT)

    def close(self) -> None:
        for each in self._nodes.values():
            if each.task is not None:
                each.task.cancel()

    def logged_in(self, host: Host, probe: Completed | None, situation: int, release: Callable[[], None]) -> None:
        """Begin a reading if one is due.

        Args:
            probe: the result of `smart.PROBE_ARGV`. situation: see `_Node`.
            release: is called when the reading no longer needs the connection.
        """
        node = self._of(host.node)
        if probe is None or self.is_reading(host.node):
            return
        unusable = smart.why_unusable(probe)
        if unusable is not None:
            self._nodes[host.node] = _Node(unusable=unusable)
            self._guard.passed((host.node,))
            known = self._machines.parts(host.node)
            if any(fault.part.source == SMART for fault in known.faults):
                self._machines.take(host.node, known, (Reading(SMART),), UNREADABLE_FOR)
            return
        if situation != node.situation:
            node = self._nodes[host.node] = _Node(situation, disks=node.disks)
        if time.monotonic() >= node.due:
            node.task = asyncio.create_task(self._read(host, node), name=f"SMART of {host.node}")
            node.task.add_done_callback(lambda _: release())

    def _of(self, node: str) -> _Node:
        return self._nodes.setdefault(node, _Node())

    async def _read(self, host: Host, node: _Node) -> None:
        try:
            async with self._turns:
                reports, problems = await self._ask(host, node)
                await self._judge(host, node, reports, problems)
        except CommandError:  # the next login reports a lost connection, and tries again
            return
        except Exception as error:  # noqa: BLE001 - the boundary of a supervised task
            self._guard.crashed((host.node,), error)
            return
        self._guard.passed((host.node,))
        node.due = time.monotonic() + (RETRY if problems else INTERVAL)

    async def _ask(self, host: Host, node: _Node) -> tuple[list[Report], list[str]]:
        """Return the disks' reports, and why some or all of them could not be read."""
        (scan,) = await ask_apart(host, (smart.SCAN_ARGV,))
        node.unusable = None
        devices = None if scan is None else smart.parse_scan(scan.out)
        if devices is None:
            if scan is not None and not node.last:  # --json is new in smartmontools 7.0
                node.unusable = why_failed("smartctl --json --scan", scan)
                return [], []
            return [], [why_failed("smartctl --json --scan", scan)]
        now = time.monotonic()
        spared = [device for device in devices if device in node.hung and now - node.hung[device] < INTERVAL]
        asked = [device for device in devices if device not in spared]
        reports = await smart.ask_disks(host, asked)
        node.hung |= {device: now for device, each in zip(asked, reports, strict=True) if each.answer is Answer.NONE}
        reports += [smart.report_of(device, None) for device in spared]
        node.unusable = smart.why_unreadable(reports)
        problems = []
        for report in reports:
            # Many disks never have a status, such as virtual ones and the volumes of a RAID controller.
            has_lost_its_status = report.answer is Answer.NO_STATUS and report.health.device in node.last
            if report.answer is Answer.NONE or has_lost_its_status:
                problems.append(f"{report.health.device}: {report.health.reasons[0]}")
        return reports, problems

    async def _judge(self, host: Host, node: _Node, reports: Sequence[Report], problems: Sequence[str]) -> None:
        name = host.node
        answers = disk_faults.answers_of(reports)
        remembered = disk_faults.with_answers(self._machines.parts(name).disks, answers, time.time())
        answered = [disk_faults.with_growth(report.health, remembered[key]) for key, report in answers.items()]
        faulty = list(filter(disk_faults.has_fault, answered))
        layout = await read_layout(host, faulty) if faulty else Layout(None, "", "", {})
        if name not in self._store.nodes:  # the inventory was read again
            return
        node.last |= {disk.device: disk for disk in answered}
        sleeping = [each.health for each in reports if each.answer is Answer.ASLEEP]
        as_before = [node.last[disk.device] for disk in sleeping if disk.device in node.last]
        silent = [each.health for each in reports if each.answer not in (Answer.STATUS, Answer.ASLEEP)]
        silent += [disk for disk in sleeping if disk.device not in node.last]
        node.disks = tuple(sorted((*answered, *as_before, *silent), key=lambda disk: (len(disk.device), disk.device)))

        known = replace(self._machines.parts(name), disks=remembered)
        reading = disk_faults.reading_of(answered, known, layout.contents, problems, has_sleepers=bool(sleeping))
        self._machines.take(name, known, (reading,), UNREADABLE_FOR)
        if (system := self._store.systems.get(name)) is not None and not system.problem:
            self._store.node_system(replace(system, disks=node.disks))
        self._machines.judge(name)
