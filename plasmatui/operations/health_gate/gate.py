"""Health gate of a changed or rebooted node: its boot has finished, its services run, no unit crashes, it has kept
its storage, and it stays so for a set time."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec

from plasmatui.cluster.calls import members_calls
from plasmatui.inventory.inventory import NO_UNIT
from plasmatui.model.command import CommandError
from plasmatui.model.health import STORAGE_MISSING
from plasmatui.model.operation import Step
from plasmatui.model.step import Case, Phase
from plasmatui.operations.custom_commands import health_hooks, healthy
from plasmatui.operations.health_gate.judged_system import Subject, require_subject
from plasmatui.operations.health_gate.known_faults import faulty_units, monitored_storage
from plasmatui.operations.health_gate.verdict import (
    Faults,
    NodeHealth,
    Problem,
    Sample,
    ailments,
    baseline,
    how_to_ignore,
    problems,
    runs_after_restart,
)
from plasmatui.operations.runner.errors import EVIDENCE, NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.running_command import require_command_ended
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.remote.restart_rate import Pace
from plasmatui.remote.unit_endings import ask_crash_loops, ask_endings, restarts_between, without_idle_gettys
from plasmatui.remote.units import Units, read_units
from plasmatui.storage.expected import Holdings, expected_storage, lost, units_of_optional_storage
from plasmatui.storage.presence import ask_absent_devices, imports_pool, read_presence
from plasmatui.text import clean_line
from plasmatui.trace import private
from plasmatui.trace.recording import withheld

INTERVAL: Final = 0.5
MAX_INTERVAL: Final = 3.0
"""Most seconds between two samples. The interval grows during a long wait; a restart in between shows in the unit's
counter."""

UNITS_INTERVAL: Final = 30.0
"""Seconds between two readings of units that are all fine. Each is an SSH command, and a failure or a restart in
between still shows in the next. The sample that decides always has a new one."""

STEADY: Final = 4
"""Number of consecutive samples that must pass: a service that crashes on start looks healthy for a moment."""

SOAK: Final = 45
"""Seconds that a canary must stay healthy by default: longer than the RestartSec=30s of NixOS's etcd, so that a unit
that crashes late is seen to come round again."""

BOOT_TIMEOUT: Final = 600.0
"""Seconds for the jobs of a boot after sshd answers. systemd gives each 90 s (DefaultTimeoutStartSec), and
systemd-networkd-wait-online takes 120 s; several may follow each other."""

BASELINE_SAMPLES: Final = 3
QUERY_TIMEOUT: Final = 60.0
CHECK_TIMEOUT: Final = 60.0

_UNFINISHED_BOOT: Final = Problem(
    "activation-failed", "its boot has not finished (`systemctl list-jobs` shows what it is waiting for)", part="boot"
)

Judge = Callable[[Sample, NodeHealth], list[Problem]]


def soak_of(soak: int, settle: int) -> int:
    """Return the seconds that a canary must stay healthy, from an operation's options."""
    return soak or min(SOAK, settle)


def before_step() -> Step:
    """Return the step of `remember_health`."""
    command = "GET /health of each, systemctl show '*.service'"
    return Step("see-before", "Record its health", command, QUERY_TIMEOUT * BASELINE_SAMPLES + CHECK_TIMEOUT)


def gate_step(id_: str, site: Site, settle: int, soak: int, *, case: Case | None = None) -> Step:
    """Return a step that runs `wait_healthy`."""
    stays = f". A canary must stay healthy for {soak} s" if soak else ""
    return Step(
        id_,
        f"Check its health: boot finished, services running, no unit crashing{stays}",
        "; ".join(("systemctl is-system-running; GET /health of each", *members_calls(site.inventory()))),
        BOOT_TIMEOUT + settle + max(soak, SOAK) + 2 * QUERY_TIMEOUT + CHECK_TIMEOUT,
        precondition=case or "",
        phase=None if case is Case.UNHEALTHY else Phase.CHECK,
        case=case,
        waits=soak,
    )


async def sample_of(node: str, site: Site, units: Units | None = None) -> Sample:
    """Read a node's services and raft groups, and at the same time its units unless they are given. Raises
    `CommandError` if SSH does not answer."""
    from plasmatui.cluster.health import HealthChecks
    from plasmatui.cluster.members import read_groups
    from plasmatui.workloads.health import health_of

    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    known = [inventory.services[name] for name in (profile.services if profile else ()) if name in inventory.services]
    services = {each.name: "" if each.unit == NO_UNIT else each.unit_name for each in known}

    async def units_now() -> Units:
        if units is not None:
            return units
        host = site.hosts().system(node)
        return await without_idle_gettys(host, await read_units(host, filter(None, services.values()), QUERY_TIMEOUT))

    facts = {each.service: each for each in (await site.workloads.facts_of((node,)))[node]}
    health, groups, read = await asyncio.gather(
        HealthChecks(site.cluster(), of_cluster=lambda _, name: health_of(node, name, facts.get(name))).node(node),
        read_groups(site.cluster()),
        units_now(),
    )
    return Sample(node, services, {each.service: each for each in health}, groups, read)


async def remember_health(work: NodeWork, ignored: tuple[str, ...] = ()) -> NodeHealth:
    """Record the node's health before it is disrupted. A restarted engine reads it back. `ignored` has the operation's
    patterns of units, besides the inventory's."""

    async def read() -> NodeHealth | str:
        await require_command_ended(work)
        samples = [await sample_of(work.node, work.site)]
        while len(samples) < BASELINE_SAMPLES and ailments(samples[-1]):
            await asyncio.sleep(INTERVAL)
            samples.append(await sample_of(work.node, work.site))
        inventory = work.site.inventory()
        checked = bool(inventory.policy.check or health_hooks(work)) and not await _own_check(work)
        units = samples[-1].units
        presence = await read_presence(system(work), units)
        storage = expected_storage(presence, monitored_storage(work.node, work.site)).present_in(presence)
        excused = await ask_crash_loops(system(work), units) | faulty_units(work.node, work.site, units)
        health = baseline(samples, excused | units_of_optional_storage(storage, presence))
        return msgspec.structs.replace(health, checks=("passed",) if checked else (), storage=storage)

    found = await work.remember("see-before", read, NodeHealth | str)
    health = _from_text(found) if isinstance(found, str) else found
    return msgspec.structs.replace(health, ignored=(*work.site.inventory().policy.ignore_units, *ignored))


def _from_text(text: str) -> NodeHealth:
    """Read the form in which versions up to 0.4.0 stored the health, so that their operations continue."""
    parts = (part.partition(": ") for part in text.split("; "))
    fields = {name: [word for word in words.split() if word != "-"] for name, _, words in parts}
    return msgspec.convert(fields, NodeHealth)


class UnhealthyError(NodeFailedError):
    """A node has failed the health gate because of these `faults`."""

    def __init__(self, error: NodeFailedError, faults: Faults) -> None:
        super().__init__(error.id, error.message, error.evidence, error.remedy)
        self.faults = faults


async def run_gate_step(work: NodeWork, step: str, gate: Callable[[], Awaitable[str]]) -> str:
    """Run a health gate as a step of `NodeWork.look`, whose errors have no `faults`. If the gate raises
    `UnhealthyError`, this does too."""
    faults = Faults()

    async def attempt() -> str:
        nonlocal faults
        faults = Faults()
        try:
            return await gate()
        except UnhealthyError as error:
            faults = error.faults
            raise

    try:
        return await work.look(step, attempt)
    except NodeFailedError as error:
        raise UnhealthyError(error, faults) from None


class _Restarts:
    """Finds units that are restarted between two samples, so that no sample shows them down: those that crash, and
    those that were steady before the change, however their runs end.

    Attributes:
        seen: such a unit has been restarted since the change.
        is_undecided: a steady unit has had a short run, and its present one has yet to last longer.
    """

    def __init__(self, work: NodeWork, before: NodeHealth) -> None:
        self.seen = False
        self.is_undecided = False
        self._work = work
        self._before = before
        self._steady = {name: seconds for name, seconds in before.steady.items() if not before.excuses(name)}
        self._pace = Pace()

    async def since_last(self, units: Units) -> list[Problem]:
        """Return the units that have restarted in a loop since the last sample. Raises `CommandError`."""
        last = self._pace.last
        runs = runs_after_restart(units)
        restarts = {
            name: count
            for name, count in restarts_between(last, units).items()
            if not self._before.excuses(name) and runs[name] not in self._before.restarted
        }
        endings = await ask_endings(system(self._work), units, restarts, last)
        self._pace.observe(units, self._steady)
        crashed = {name for name, each in endings.items() if each.crashes}
        self.seen |= bool(crashed or restarts.keys() & self._steady.keys())
        self.is_undecided = bool(self._pace.quick)
        if last is None:
            return []
        texts = dict.fromkeys(
            self._pace.worse.intersection(restarts), "ran steadily before, and now restarts in a loop"
        )
        texts |= dict.fromkeys(crashed, "restarts in a loop")
        return [Problem("activation-failed", f"unit {name} {text}", name) for name, text in sorted(texts.items())]


async def wait_healthy(
    work: NodeWork,
    subject: Subject,
    before: NodeHealth,
    settle: int,
    soak: int = 0,
    judge: Judge = problems,
    *,
    offers_ignore: bool = True,
) -> str:
    """Wait until the node is healthy and has stayed so. Return what was seen, in words.

    Args:
        subject: the system and the boot that are judged.
        settle: seconds that it may take to become healthy, from the end of its boot.
        soak: seconds that it must stay healthy. A node is watched like a canary if a unit has crashed, or a steady
            one was restarted.
        offers_ignore: an error says how to accept a failed unit.

    Raises:
        NodeFailedError: "service-unhealthy", "quorum-at-risk", "activation-failed" ... with what is wrong; or as
            `require_subject`.
    """
    work.site.cluster().reconnect(work.node)
    loop = asyncio.get_running_loop()
    begin = healthy_since = loop.time()
    deadline, passed, restarts = begin + settle, 0, _Restarts(work, before)
    settled: Units | None = None
    read_at, stays = begin, soak
    subject_due = begin + UNITS_INTERVAL
    if work.history.was_begun(work.record.steps[-1].id):
        subject_due = begin  # the node may have restarted while no engine ran
    while True:
        now = loop.time()
        decides = now - healthy_since >= stays and passed + 1 >= STEADY if passed else now >= deadline
        known = None if decides or now - read_at >= UNITS_INTERVAL else settled
        settled, read_at = None, read_at if known else now
        try:
            sample = await sample_of(work.node, work.site, known)
            found = [*judge(sample, before), *await restarts.since_last(sample.units)]
            # A reset or another switch ends the wait at once. It mostly shows as a problem, now or in the last sample,
            # but a node without services may restart unseen between two readings of its units.
            had_problem = not passed and healthy_since != begin
            if found or had_problem or now >= subject_due:
                await require_subject(work, subject)
                subject_due = now + UNITS_INTERVAL
            if sample.units.booting and not before.boot and not sample.units.waits_for_passphrase:
                found.append(_UNFINISHED_BOOT)
                deadline = min(loop.time() + settle, begin + BOOT_TIMEOUT)
        except CommandError as error:
            found = [Problem(error.id, error.message)]
        else:
            if passed >= STEADY and not all(map(before.excuses, sample.units.failed)):
                deadline = 0.0  # it did not stay healthy, and systemd has given up
            settled = sample.units if _are_settled(sample, before) and not restarts.seen else None
        passed = 0 if found else passed + 1
        stays = max(soak, soak_of(0, settle) if restarts.seen else 0)
        if passed >= STEADY and loop.time() - healthy_since >= stays and known is None and not restarts.is_undecided:
            found = await lost_storage(work, before, sample.units)
            if not found and before.checks and (why := await _own_check(work)):
                found = [Problem("activation-failed", why, part="check")]
            if not found:
                await require_subject(work, subject)
                return _summary(sample, stays)
            passed = 0
        if found:
            healthy_since = loop.time()
            work.progress(found[0].text)
            if loop.time() >= deadline:
                if any(imports_pool(each.subject) for each in found):
                    found = [*await _lost_with_pools(work, before, sample.units), *found]
                raise UnhealthyError(await _failure(work, found, offers_ignore=offers_ignore), Faults.of(found))
        elif stays:
            watched = loop.time() - healthy_since
            work.progress(f"healthy for {watched:.0f} of {stays} s", min(100.0, 100 * watched / stays))
        await asyncio.sleep(
            INTERVAL if 0 < passed < STEADY else min(MAX_INTERVAL, INTERVAL + (loop.time() - begin) / 5)
        )


async def lost_storage(work: NodeWork, before: NodeHealth, units: Units) -> list[Problem]:
    """Return the file systems, arrays and pools that the node had before, and should still have. systemd leaves a mount
    with `nofail` inactive when its disk is missing, so no unit shows that."""
    if before.storage == Holdings():
        return []
    try:
        presence = await read_presence(system(work), units)
        without_device = await ask_absent_devices(system(work), before.storage.missing_mounts(presence))
    except CommandError as error:
        return [Problem(error.id, error.message)]
    gone = lost(before.storage, presence)
    silenced = work.site.inventory().ignore_sensors.get(work.node, ())
    missing = {name: clean_line(text, 300) for name, text in gone.items() if name not in silenced}
    return [
        Problem(STORAGE_MISSING, text, part=f"storage {name}", is_hardware=name in without_device)
        for name, text in missing.items()
    ]


async def _lost_with_pools(work: NodeWork, before: NodeHealth, units: Units) -> list[Problem]:
    """Return the storage that is known to be lost. A pool's unit fails without its disks or its key, and is then only
    the symptom."""
    return [each for each in await lost_storage(work, before, units) if each.id == STORAGE_MISSING]


def _are_settled(sample: Sample, before: NodeHealth) -> bool:
    """Whether nothing is to be waited for among the units."""
    units = sample.units
    wrong = not all(
        map(before.excuses, (*units.failed, *(name for name, unit in units.loaded.items() if unit.crashed)))
    )
    return not (units.booting or wrong) and all(sample.unit_state(name) in ("", "active") for name in sample.services)


async def _own_check(work: NodeWork) -> str:
    """Run the inventory's own checks, on the node and on this host. Return why one failed, or ""."""
    check = work.site.inventory().policy.check
    if not check:
        return await healthy(work)
    with withheld("policy.check"):
        ran = await system(work).run(("sh", "-c", check), limit=CHECK_TIMEOUT)
    output = (ran.err.strip() or ran.out.strip()).decode(errors="replace").splitlines()
    if ran.status == 0:
        return await healthy(work)
    ended = f"exited with code {ran.status}"
    ended = private.quote(f"{ended}: ", output[-1]) if output else ended
    return clean_line(f"{private.quote('the check `', check)}` {ended}", 300)


async def _failure(work: NodeWork, found: list[Problem], *, offers_ignore: bool) -> NodeFailedError:
    """Return the error, with the last journal lines of the first service or unit that is wrong. Its evidence
    does not repeat its message, so that views have room for those lines."""
    by_subject: dict[str, str] = {}
    for each in found:
        by_subject.setdefault(each.subject or each.text, each.text)
    texts = list(by_subject.values())
    summary = f"{work.node}: {'; '.join(texts[:3])}"
    journal: list[str] = []
    if subject := next((each.subject for each in found if each.subject), ""):
        service = work.site.inventory().services.get(subject)
        unit = service.unit_name if service is not None else subject
        # Ignoring the unit would not bring its storage back.
        if service is None and offers_ignore and found[0].id != STORAGE_MISSING:
            summary += f". {how_to_ignore(unit)}"
        argv = ("journalctl", f"--unit={unit}", "--lines=3", "--output=cat", "--no-pager")
        with contextlib.suppress(CommandError):
            output = (await system(work).run(argv, limit=QUERY_TIMEOUT)).out.decode(errors="replace")
            # systemd's own lines begin with the unit's name.
            lines = (line.removeprefix(f"{unit}: ") for line in output.splitlines()[-3:])
            journal = [private.quote(f"{subject}: ", clean_line(line, 200)) for line in lines]
    return NodeFailedError(found[0].id, summary, (*journal, *texts[3:])[:EVIDENCE])


def _summary(sample: Sample, stayed: int) -> str:
    count = sum(map(sample.answers, sample.services))
    votes = [group.name for group in sample.groups if (member := group.member(sample.node)) and member.voter]
    parts = (
        f"{count} services healthy" if count else "none of its services could be checked",
        f"voter of {' and '.join(votes)}" if votes else "",
        "no further unit has failed",
        f"for {stayed} s" if stayed else "",
        *(f"as before: {each.text}" for each in ailments(sample)),
    )
    return ", ".join(filter(None, parts))
