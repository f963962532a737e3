"""Boots a node's installer and erases its disks, for `decommission --erase`."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from plasmatui.model.command import CommandError
from plasmatui.model.event import SystemHeld
from plasmatui.model.operation import NodeDisks, NodePlan, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.system import Disk
from plasmatui.nix.disks import disks as nix_disks
from plasmatui.nix.disks import erasing
from plasmatui.nix.disks.erasing import SAMPLES, SCRIPT, Job, Task, choose, describe, is_disk
from plasmatui.operations.install.disks import LIMIT, RUNNING_LIMIT, about_names, check_installer, read_disks
from plasmatui.operations.power.boot import installer_device, power_steps, to_installer, watch_steps
from plasmatui.operations.runner.errors import STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plans import is_off
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import installer
from plasmatui.trace.surprises import check_skipped

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

STEP: Final = "erase"
FINDING: Final = "erase-failed"

ERASE_TIMEOUT: Final = 7 * 24 * 3600.0
"""Seconds for all disks, which are erased at once. A disk of 30 TB that writes 100 MB/s takes three and a half days."""

CHECK_TIMEOUT: Final = 300.0
"""Seconds for checking the installer, and again for asking all drives what they can do."""

SILENCE: Final = 600.0
"""Seconds for which the installer may be unreachable during an erase."""

INTERVAL: Final = 2.0

ERASE, KEEP = "erase", "keep"
"""Answers about disks that the plan could not show."""


class Account(msgspec.Struct, frozen=True):
    """Describes every disk of a machine, with its serial number: those that are erased, and the rest with the
    reason."""

    erased: tuple[str, ...] = ()
    rest: tuple[str, ...] = ()

    @property
    def outcome(self) -> str:
        if not self.erased:  # an older version has begun the erase
            return "retired; the audit names the erased disks"
        count = len(self.erased) + len(self.rest)
        return f"retired, and {len(self.rest)} of {count} disks NOT erased" if self.rest else "erased and retired"

    def __str__(self) -> str:
        parts = (("NOT erased", self.rest), ("Erased", self.erased))
        return " ".join(f"{label}: {'; '.join(disks)}." for label, disks in parts if disks)


def erase_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: boot the installer, find the disks, erase them."""
    return (
        *power_steps(installer_device(None, ""), node, site),
        *watch_steps(node),
        Step(
            "check-installer",
            "Check that the node is running a NixOS installer",
            f"ssh {node} (installer) cat /etc/os-release",
            CHECK_TIMEOUT,
        ),
        Step(
            "check-disks",
            "Find the disks that were confirmed, and ask each drive how it can be erased",
            f"ssh {node} (installer) lsblk --json ...; nvme id-ctrl ...; hdparm -I ...",
            CHECK_TIMEOUT,
        ),
        Step(
            STEP,
            "Erase the disks, and read samples back",
            f"ssh {node} (installer) nvme sanitize, nvme format, hdparm or dd",
            ERASE_TIMEOUT,
            settles=True,
            proof=f"{SAMPLES} marks that were written to each disk are gone",
            effect=Effect.DESTROYS,
            phase=Phase.ERASE,
            guarded=False,
        ),
    )


async def with_erased_disks(plan: NodePlan, site: Site, seen: dict[str, tuple[Disk, ...]]) -> NodePlan:
    """Return the plan with the disks that would be erased, as the running system shows them if it answers. Add all of
    the node's disks to `seen`."""
    node = plan.node
    if plan.skipped or node not in site.inventory().nodes:
        return plan
    if site.inventory().installer_of(node):
        text = "its profile boots another system's installer, and only the NixOS installer can erase disks"
        return NodePlan(node, skipped=f"{node}: {text}. Give it a profile without `install` first", error="refused")
    names = (*site.inventory().nodes[node].disks, *site.inventory().data_disks.get(node, {}).values())
    if not names:
        return NodePlan(
            node,
            skipped=f"{node}: the inventory names no disk for it. Add `disks: [...]` to the node.",
            error="refused",
        )
    slow = "the erase can take much longer than estimated. Overwriting a disk can take more than a day"
    plan = msgspec.structs.replace(plan, notes=(*plan.notes, slow))
    try:
        async with asyncio.timeout(RUNNING_LIMIT):
            there = await read_disks(node, site.hosts().system(node))
    except (CommandError, NodeFailedError, TimeoutError):
        note = "its disks will be read in the installer. If there are more than these, you will be asked about them"
        asks = about_names([name for name in names if not nix_disks.is_lasting(name)])
        return msgspec.structs.replace(plan, disks=tuple(map(Disk, names)), notes=(*plan.notes, note), asks=asks)
    disks = tuple(_shown(name, nix_disks.find_disk(name, there)) for name in names)
    choice = choose(names, disks, there)
    if choice.problems:
        return NodePlan(node, skipped=_refusal(node, choice.problems), error="refused")
    notes = [f"you will be asked about {describe(disk)}, which the inventory does not name" for disk in choice.others]
    notes += [f"{describe(disk)} will not be erased, because it {why}" for disk, why in choice.outside if is_disk(disk)]
    seen[node] = tuple(_shown(disk.name, (disk,)) for disk in there if is_disk(disk))
    asks = about_names([name for name in names if any(nix_disks.find_disk(name, choice.unsure))])
    if choice.others:
        unnamed = "; ".join(map(describe, choice.others))
        asks = f"whether to erase {unnamed}. To erase that too, add it to `data_disks` in the inventory"
    return msgspec.structs.replace(plan, disks=disks, notes=(*plan.notes, *notes), asks=asks)


def _shown(name: str, found: Sequence[nix_disks.Disk]) -> Disk:
    if len(found) != 1:
        return Disk(name)
    (disk,) = found
    return Disk(name, disk.path, disk.model, disk.size, disk.serial, disk.contents, disk.shared)


def _refusal(node: str, problems: Sequence[str]) -> str:
    return f"{node}: no disk is erased, since {'; '.join(problems)}. Correct `disks` and `data_disks` in the inventory"


async def erase(work: NodeWork, confirmed: NodeDisks) -> None:
    """Run the steps of `erase_steps`. An erase that was begun before is only followed to its end."""
    tasks: tuple[Task, ...] = ()
    if work.history.was_begun(STEP):
        account = account_of(work)
        for step in erase_steps(work.node, work.site)[:-1]:
            work.done_before(step.id)
    else:
        await to_installer(work, installer_device(None, ""))
        await work.look("check-installer", lambda: check_installer(work))
        tasks, account = await work.look("check-disks", lambda: _tasks(work, confirmed))
    cancelled = asyncio.Event()

    async def run() -> None:
        if not tasks:
            raise _unknown(work, "the engine was restarted as the erase ended")
        await check_installer(work)  # a question may have waited for days
        work.tell(SystemHeld(holds=False))
        await start(installer(work), tasks)
        await _follow(work, cancelled, len(tasks))

    seen = partial(_follow, work, cancelled, len(account.erased) or 1)
    await work.act(STEP, run, seen=seen, stop=cancelled.set, value=msgspec.json.encode(account).decode())


def account_of(work: NodeWork) -> Account:
    """Return the summary of the erase that this run or an earlier one has begun."""
    step = work.history.last(STEP)
    return msgspec.json.decode(step.value, type=Account) if step is not None and step.value else Account()


async def _tasks(work: NodeWork, confirmed: NodeDisks) -> tuple[tuple[Task, ...], Account]:
    """Return what to do with each disk. Ask about those that the plan did not show, or that are gone."""
    node, host = work.node, installer(work)
    names = [disk.name for disk in confirmed.disks]
    choice = choose(names, confirmed.disks, await read_disks(node, host), confirmed.seen)
    problems = [*choice.problems, *(f"{describe(disk)} is mounted" for disk in choice.named if disk.mounted)]
    if problems:
        raise NodeFailedError(FINDING, _refusal(node, problems))
    if choice.unsure:
        await _ask(work, "the inventory has disk names that may change at a reboot", choice.unsure)
    if choice.missing:
        gone = "; ".join(map(describe, choice.missing))
        await _ask(work, f"the installer does not see {gone}, which keeps its data. It can erase", choice.named)
    disks = choice.named
    left = [*choice.outside, *((disk, "was not seen by the installer") for disk in choice.missing)]
    if choice.others:
        if await _ask(work, "it also has disks that the inventory does not name", choice.others, keep=True) == ERASE:
            disks += choice.others
        else:
            left += [(disk, "was kept at the operator's request") for disk in choice.others]
    for disk, why in left:
        _record(work, describe(disk), f"not erased: it {why}")
    rest = tuple(f"{describe(disk)}, which {why}" for disk, why in left if is_disk(disk))
    return tuple([await task_of(host, disk) for disk in disks]), Account(tuple(map(describe, disks)), rest)


async def _ask(work: NodeWork, why: str, disks: Sequence[nix_disks.Disk], *, keep: bool = False) -> str:
    listed = "; ".join(f"{describe(disk)}, now: {disk.contents}" for disk in disks)
    kept = {KEEP: "erase only the named ones"} if keep else {}
    answers = {ERASE: "erase them", **kept, STOP: "erase nothing"}
    answer = await work.ask(f"{work.node}: {why}: {listed}", answers, destroying=(ERASE,))
    if answer == STOP:
        raise NodeLeftError(
            f"nothing was erased, because the answer was stop ({why}). The node is still running its installer"
        )
    return answer


async def task_of(host: Host, disk: nix_disks.Disk) -> Task:
    """Ask a drive how it can be erased. Controllers and USB bridges may pass an ATA erase on and then reset the drive
    while it works, so only a drive on the machine's own SATA ports is asked."""

    async def output(*argv: str) -> bytes:
        ran = await host.run(argv, limit=LIMIT)
        return ran.out if ran.status == 0 else b""

    if disk.name.startswith("nvme"):
        asked = (("id-ctrl",), ("list-ns",), ("list-ns", "--all"))
        answers = [await output("nvme", *words, disk.path, "--output-format=json") for words in asked]
        return Task(disk, *erasing.nvme_methods(*answers))
    if disk.transport in ("sata", "ata"):
        return Task(disk, *erasing.ata_methods(await output("hdparm", "-I", disk.path)))
    return Task(disk, why="it is behind a controller, or on USB")


async def start(host: Host, tasks: Sequence[Task]) -> None:
    """Start erasing disks. The erase continues even if the connection is lost."""
    await host.run(("mkdir", "-p", SCRIPT.rpartition("/")[0]), limit=LIMIT, check=True)
    await host.put(erasing.script(), SCRIPT, mode=0o600, limit=LIMIT)
    await host.run(("bash", SCRIPT, *erasing.start_arguments(tasks)), limit=CHECK_TIMEOUT, check=True)


async def jobs_of(host: Host) -> tuple[Job, ...]:
    """Return the erases that an installer has begun in this boot."""
    return erasing.parse_status((await host.run(("bash", SCRIPT, "status"), limit=LIMIT)).out)


async def _follow(work: NodeWork, cancelled: asyncio.Event, expected: int) -> bool:
    """Wait until at least `expected` disks, and all that were begun, are erased. Audit the result of each.

    Raises:
        NodeFailedError: a disk was not erased. CommandError: the installer is unreachable.
        NodeLeftError: the operation was cancelled.
    """
    audited: set[int] = set()
    answered, stopping = time.monotonic(), 0.0
    async for _ in Polls(INTERVAL):
        try:
            if cancelled.is_set() and not stopping:
                await installer(work).run(("bash", SCRIPT, "stop"), limit=LIMIT)
                stopping = time.monotonic()
            jobs = await jobs_of(installer(work))
        except CommandError as error:
            if cancelled.is_set():
                raise NodeLeftError(
                    "cancelled, but its installer does not answer, so the erase may still be running"
                ) from None
            if error.id == "ssh-hostkey-changed":
                raise _unknown(work, "another system answers at its address now") from None
            if await is_off((work.node,), work.site):
                raise _unknown(work, "the machine is off") from None
            if time.monotonic() - answered > SILENCE:
                raise CommandError(
                    "ssh-lost", f"{error.message}; the erase may still be running, so leave the power on"
                ) from None
            work.progress(f"SSH: {error.message}")
            continue
        answered = time.monotonic()
        if len(jobs) < expected:
            raise _unknown(work, "its installer has no record of the erase")
        for number, job in enumerate(jobs):
            if job.state != "running" and number not in audited:
                audited.add(number)
                _record(work, job.title, _result(job))
        running = [job for job in jobs if job.state == "running"]
        if stopping and running and answered - stopping > LIMIT:
            titles = "; ".join(job.title for job in running)
            raise NodeLeftError(
                "cancelled, but a drive's own command cannot be stopped. Leave the power on while these disks are "
                f"erased: {titles}"
            )
        if not running:
            break
        slowest = min(running, key=lambda job: job.percent or 0)
        work.progress(f"{len(audited)} of {len(jobs)} disks finished; {slowest.method or 'starting'}", slowest.percent)
    left = [job for job in jobs if job.state != "erased"]
    if left and stopping and all(job.state == "stopped" for job in left):
        raise NodeLeftError(f"cancelled with {len(left)} of {len(jobs)} disks only partly erased")
    if left:
        evidence = tuple(f"{job.title}: {_result(job)}" for job in left)
        text = f"{work.node}: {len(left)} of {len(jobs)} disks could not be erased, so it stays in the inventory"
        raise NodeFailedError(FINDING, f"{text}: {evidence[0]}", evidence)
    return True


def _result(job: Job) -> str:
    remarks = job.remarks and f"; {job.remarks}"
    if job.state == "erased":
        return f"erased by {job.method}, and {SAMPLES} samples were read back{remarks}"
    ending = {"stopped": "cancelled", "vanished": "its process ended without a result"}.get(job.state, "failed")
    return f"NOT erased: {ending}{job.method and f' during {job.method}'}{remarks}"


def _record(work: NodeWork, disk: str, result: str) -> None:
    work.log(f"{disk}: {result}")
    work.audit(f"erase {disk}", result=result)


def _unknown(work: NodeWork, why: str) -> NodeFailedError:
    """Return the error for an erase whose outcome is unknown. Nobody is asked whether the step was done: that answer
    would retire a machine whose disks nobody has checked."""
    again = f"To erase them again, run `plasmatui decommission {work.node} --erase`"
    return NodeFailedError(FINDING, f"{work.node}: it is unknown whether its disks are erased, because {why}. {again}")


async def runs_idle_installer(work: NodeWork) -> bool:
    """Whether the node runs its installer, as it does after an erase that has failed.

    Raises:
        NodeFailedError: it is still erasing a disk, which a power cut might leave locked.
    """
    boot = work.site.boots.current(work.node)
    if boot is None or boot.outcome != "installer-up":
        return False
    try:
        await check_installer(work)
        jobs = await jobs_of(installer(work))
    except (CommandError, NodeFailedError) as error:
        check_skipped(work.node, "whether a disk is still being erased", error.message)
        return False
    if running := [job.title for job in jobs if job.state == "running"]:
        text = f"{work.node} is still erasing {'; '.join(running)}. Run the command again when that has finished"
        raise NodeFailedError("refused", text)
    return True
