"""Asks a node, its BMC and its clusters for the evidence on which `recover` acts."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from msgspec import structs

from plasmatui.bmc.controller import BmcError
from plasmatui.inventory.inventory import NO_UNIT
from plasmatui.inventory.nodesets import fold
from plasmatui.model.command import CommandError
from plasmatui.model.diagnosis import Boot, Cause, Evidence, Installer, diagnose
from plasmatui.model.evidence import evidence_of, failed_workloads, restarts_after_crash
from plasmatui.model.expected import Expected
from plasmatui.model.health import IN_INSTALLER, UNIT_FAILED, is_no_member
from plasmatui.model.judgement import Fault, judge
from plasmatui.model.node import NodeState
from plasmatui.model.parts import Verdict
from plasmatui.model.repairs import TREATMENTS
from plasmatui.model.repairs import Repair as Repair  # released under this module
from plasmatui.model.words import Health, Power
from plasmatui.nix import loader
from plasmatui.nix.fallback import system_of_entry
from plasmatui.operations.install.joining import groups_of, services_of
from plasmatui.operations.members import hosters_rescue
from plasmatui.operations.members.membership import groups_now
from plasmatui.operations.members.silence import Life, Signs, is_booting, signs_of
from plasmatui.operations.runner.down import is_seen_down
from plasmatui.operations.runner.endings import NodeFailedError
from plasmatui.operations.runner.site import Site
from plasmatui.operations.update.generations import nixos_facts
from plasmatui.operations.update.known_marks import known_marks
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.facts import FACTS_ARGV
from plasmatui.remote.unit_endings import without_idle_gettys
from plasmatui.remote.units import is_ignored, read_units
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.cluster.raft import RaftGroup

LOOK_LIMIT = 20.0
"""Seconds for one query to the node."""

_INSTEAD_OF_SSH = {
    Installer.SEEN: "it runs the installer",
    Installer.OF_HOSTER: "it shows another host key, as the hoster's rescue system would",
}


@dataclass(frozen=True)
class Condition:
    """A node's condition: the evidence for its diagnosis, and the same in words.

    Attributes:
        power: power state reported by the BMC; `bmc` says why it is unknown, or "".
        boot: why its last boot stopped, or "".
        ssh: why its system does not answer, or "".
        units: failed units, and services of its profile that do not run.
        ill: unhealthy services, each with what it reports.
        missed: raft groups in which it is not a healthy member, each with what they report.
        down_voters: other voters that are seen to be down, while a group of the node has no leader.
        faults: what monitoring has found and no restart fixes, such as a dead disk.
        unit_faults: what monitoring last said of its units. One that crashes in a loop runs at most moments.
    """

    evidence: Evidence = field(default_factory=Evidence)
    power: Power = Power.UNKNOWN
    bmc: str = ""
    boot: str = ""
    ssh: str = ""
    units: tuple[str, ...] = ()
    ill: tuple[str, ...] = ()
    missed: tuple[str, ...] = ()
    down_voters: tuple[str, ...] = ()
    faults: tuple[str, ...] = ()
    unit_faults: tuple[str, ...] = ()

    @property
    def accepts_login(self) -> bool:
        return not self.ssh

    @property
    def serves(self) -> bool:
        """Whether its system and its services run, and its raft groups report no problem."""
        return self.accepts_login and not self.evidence.has_failed_service

    @property
    def works(self) -> bool:
        """Whether its other units run, too. It may still need a part, or fail its next boot."""
        return self.serves and not self.units

    @property
    def cause(self) -> Cause | None:
        """Its diagnosis, or None if nothing is left that a restart could concern."""
        return None if self.works and not self.evidence.default_is_broken else diagnose(self.evidence)

    def untried_repair(self, tried: Collection[Repair] = ()) -> Repair | None:
        """Return the first repair of its cause that was not tried yet. Only units that do not run can be started."""
        repairs = () if self.cause is None else TREATMENTS[self.cause].repairs
        possible = (each for each in repairs if each is not Repair.RESTART or self.units)
        return next((each for each in possible if each not in tried), None)

    def lines(self) -> tuple[str, ...]:
        """Return the condition in words, one problem per line."""
        found = [f"power: {self.power}" + (f" ({self.bmc})" if self.bmc else "")]
        if self.boot:
            found.append(f"boot: {self.boot}")
        if self.evidence.waits_for_passphrase:
            found.append("disk: it waits for its passphrase")
        found.append(f"SSH: {self.ssh or 'answers'}")
        if self.units:
            found.append(f"units that do not run: {', '.join(self.units)}")
        if self.evidence.default_is_broken:
            found.append("default generation: it does not boot")
        if self.down_voters:
            found.append(f"voters that are down: {fold(self.down_voters)}")
        found += self.faults
        found += self.ill or ("services: all that can be queried are healthy",)
        found += self.missed or ("raft groups: nothing against it",)
        return tuple(found)


async def observe(node: str, site: Site, *, with_storage: bool = True) -> Condition:
    """Query BMC, node, services and raft groups at the same time. Raises nothing: missing answers are part of the
    result. `with_storage`: if something is to be started, let monitoring check first that its storage is there."""
    (power, bmc), (ssh, units, stopped), ill, groups = await asyncio.gather(
        _power(node, site), _units(node, site), _services(node, site), groups_now(site)
    )
    missed, is_removed = _missed(groups, node, groups_of(node, site))
    # A cluster that does not answer takes a minute, so it is asked before the signs of life and the boot are read.
    is_vouched_for = bool(ssh) and await _is_seen_working(node, site, groups)
    signs = Signs(Life.ANSWERS)
    if ssh and not site.state(node).in_rescue:
        signs = await signs_of(node, site)
    if ssh and signs.life is not Life.ANSWERS:
        site.monitoring.login_failed(
            node,
            refuses_connections=signs.refuses_connections,
            is_denied=signs.life is Life.LOCKED,
            is_in_initrd=signs.life is Life.PASSPHRASE,
        )
    if not ssh:
        site.monitoring.login_worked(node)
    if not ssh and with_storage and (units or ill or missed):
        await site.monitoring.read_system(node)
    installer = await _installer(node, site) if ssh and power is not Power.OFF else Installer.NONE
    voters = await down_voters(node, site, groups)
    boot = why_boot_stopped(node, site) if installer is Installer.NONE else ""
    state = site.state(node)
    known = evidence_of(state, site.groups(), time.time(), is_rented=hosters_rescue.applies_to(node, site))
    evidence = replace(
        known,
        expected=_expected(state),
        signs=structs.replace(state.signs, answers=bool(ssh) and signs.life in (Life.LOCKED, Life.RUNS)),
        has_bmc=not bmc,
        is_off=power is Power.OFF,
        boot=Boot.STOPPED if boot else Boot.RUNNING if is_booting(node, site) else known.boot,
        installer=installer,
        keeps_restarting=False,  # no reason to leave it down
        accepts_login=not ssh,
        is_vouched_for=is_vouched_for,
        default_is_broken=not ssh and await _default_is_broken(node, site),
        was_removed_from_raft=is_removed,
        lacks_voters=bool(voters) and not stopped,
        is_left_cordoned=False,  # that is for `undrain`
        has_failed_service=bool(ill or missed or stopped),
        has_failed_unit=bool(units),
    )
    faults = judge(state).faults
    workloads = failed_workloads(state)
    lasting = (
        each for each in faults if each.verdict is Verdict.NEEDS_PART or (each.part and each.part.name in workloads)
    )
    return Condition(
        evidence=evidence,
        power=power,
        bmc=bmc,
        boot=boot,
        ssh=_INSTEAD_OF_SSH.get(installer, ssh),
        units=units,
        ill=ill,
        missed=missed,
        down_voters=voters,
        faults=tuple(map(_describe, lasting)),
        unit_faults=tuple(_describe(fault) for fault in faults if fault.finding.id == UNIT_FAILED),
    )


def _expected(state: NodeState) -> Expected:
    """A person who runs `recover` wants the node back, also if they have switched it off. An installer that an
    operation has booted is nobody's rescue."""
    is_rescue = state.in_rescue and state.finding(IN_INSTALLER) is None and not state.expected.is_changing
    return Expected.RESCUE if is_rescue else Expected.SERVING


async def _installer(node: str, site: Site) -> Installer:
    if site.state(node).in_rescue:
        return Installer.SEEN
    if await hosters_rescue.may_run(node, site):
        return Installer.OF_HOSTER
    return evidence_of(site.state(node), (), time.time()).installer


async def _is_seen_working(node: str, site: Site, groups: tuple[RaftGroup, ...]) -> bool:
    members = (group.member(node) for group in groups)
    if any(member is not None and member.healthy for member in members):
        return True
    workloads = await site.workloads.facts_of((node,))
    return any(each.ready for each in workloads[node])


async def down_voters(node: str, site: Site, groups: tuple[RaftGroup, ...]) -> tuple[str, ...]:
    """Return the other voters that are seen to be down, if a raft group of the node has no leader."""
    leaderless = {group.name for group in groups if not group.leader} & set(groups_of(node, site))
    if not leaderless:
        return ()
    others = (name for name, each in site.inventory().nodes.items() if each.voter and name != node)
    voters = [name for name in others if not leaderless.isdisjoint(groups_of(name, site))]
    return tuple([name for name in voters if await is_seen_down(name, site)])


def _describe(fault: Fault) -> str:
    return f"{fault.finding.id}: {fault.describe(time.time())}"


async def _default_is_broken(node: str, site: Site) -> bool:
    """Whether an earlier `recover` has left the default as it was, and nobody has changed the system since."""
    broken = known_marks(node, site.memory).broken
    if not broken:
        return False
    try:
        first, *results = await ask_batch(site.hosts().system(node), (FACTS_ARGV, *loader.ARGVS), limit=LOOK_LIMIT)
        facts = nixos_facts(node, site, first)
    except (CommandError, NodeFailedError):
        return False
    default = loader.parse_loader([each.out for each in results], broken).default
    if default is None or system_of_entry(default) != broken:
        return False
    return facts.running == facts.booted and facts.booted != broken


async def _power(node: str, site: Site) -> tuple[Power, str]:
    try:
        return await site.machines.controller(node).power(), ""
    except BmcError as error:
        return Power.UNKNOWN, clean_line(error.message)


def why_boot_stopped(node: str, site: Site) -> str:
    """Return where and why the node's last boot has stopped, or ""."""
    boot = site.boots.current(node)
    if boot is None or not (boot.outcome == "stopped" or boot.dead_end):
        return ""
    if restarts_after_crash(site.state(node), time.time()):
        return ""
    cause = boot.findings[0].cause if boot.findings else "nothing says why"
    return f"stopped after {boot.reached or 'the beginning'}: {cause}"


async def _units(node: str, site: Site) -> tuple[str, tuple[str, ...], bool]:
    """Return why the node does not answer, its units that should run but do not, and whether one is the profile's."""
    known = site.inventory().services
    names = [known[service].unit_name for service in services_of(node, site) if service in known]
    own = [name for name in names if name != NO_UNIT]
    try:
        host = site.hosts().system(node)
        units = await without_idle_gettys(host, await read_units(host, own, LOOK_LIMIT))
    except CommandError as error:
        return clean_line(error.message), (), False
    states = {name: unit for name in own if (unit := units.get(name)) is not None}
    stopped = {name for name, unit in states.items() if unit.active in ("failed", "inactive") or unit.crashed}
    failed = {name for name in units.failed if not is_ignored(name, site.inventory().policy.ignore_units)}
    return "", tuple(sorted(failed | stopped)), bool(stopped)


async def _services(node: str, site: Site) -> tuple[str, ...]:
    from plasmatui.cluster.health import HealthChecks

    seen = await HealthChecks(site.cluster()).node(node)
    return tuple(
        f"{each.service} {each.status}: {each.message}"
        for each in seen
        if each.askable and each.status is not Health.OK
    )


def _missed(groups: tuple[RaftGroup, ...], node: str, votes: tuple[str, ...]) -> tuple[tuple[str, ...], bool]:
    found: list[str] = []
    lost = False
    for group in groups:
        member = group.member(node)
        if member is None and group.name in votes:
            found.append(f"{group.name}: it is no member" if group.leader else f"{group.name}: it has no leader")
            lost = lost or is_no_member(node, group.leader, (each.node for each in group.members))
        elif member is not None and not member.healthy:
            found.append(f"{group.name}: {member.condition}")
    return tuple(found), lost
