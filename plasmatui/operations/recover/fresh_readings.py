"""Takes fresh readings of a node, its BMC and its clusters for `recover`. `evidence_of` judges them."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from plasmatui.bmc.controller import BmcError
from plasmatui.inventory.nodesets import fold
from plasmatui.model.command import CommandError
from plasmatui.model.diagnosis import Cause, Evidence, Installer, causes_of
from plasmatui.model.event import UnitsSeen
from plasmatui.model.evidence import Readings, evidence_of, failed_workloads, restarts_after_crash
from plasmatui.model.expected import Expected
from plasmatui.model.health import IN_INSTALLER, UNIT_FAILED, GroupState, ServiceState
from plasmatui.model.judgement import Fault, judge
from plasmatui.model.node import NodeState
from plasmatui.model.parts import Verdict
from plasmatui.model.repairs import TREATMENTS
from plasmatui.model.repairs import Repair as Repair  # released under this module
from plasmatui.model.units_down import UnitsDown
from plasmatui.model.words import Health, Power
from plasmatui.nix import boot_loader
from plasmatui.nix.fallback_entries import system_of_entry
from plasmatui.operations.install.joining import groups_of
from plasmatui.operations.recover import provider_rescue
from plasmatui.operations.recover.migration_risk import has_worked_on_system
from plasmatui.operations.recover.service_units import service_units, units_down
from plasmatui.operations.recover.unresponsive_node import Life, signs_of
from plasmatui.operations.runner.confirmed_down import is_seen_down
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.update.generation_marks import known_marks
from plasmatui.operations.update.generations import nixos_facts
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.facts import FACTS_ARGV
from plasmatui.remote.unit_endings import without_idle_gettys
from plasmatui.remote.units import read_units
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.cluster.raft import RaftGroup

LOOK_LIMIT = 20.0
"""Seconds for one query to the node."""

_INSTEAD_OF_SSH = {
    Installer.SEEN: "it is running the installer",
    Installer.OF_HOSTER: "it shows a different host key, as the provider's rescue system would",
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
        why_off: why it is off according to its BMC, as a sentence; "" if it is not off.
        has_worked: a service that fails has worked on the present system, whose data an older one may not read.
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
    why_off: str = ""
    has_worked: bool = False

    @property
    def accepts_login(self) -> bool:
        return not self.ssh

    @property
    def serves(self) -> bool:
        """Whether its system and its services run, and its raft groups report no problem."""
        return self.accepts_login and not self.evidence.has_failed_service and not self.missed

    @property
    def works(self) -> bool:
        """Whether it is serving and all its other units run, too. It may still need a part, or fail its next boot."""
        return self.serves and not self.units

    @property
    def cause(self) -> Cause | None:
        """Its diagnosis. None if it works, and no repair concerns what is left, such as a dead disk."""
        causes = (each for each in causes_of(self.evidence) if not TREATMENTS[each].is_beside_repairs)
        cause = next(causes, None)
        return None if cause is None or (self.works and not self._repairs_of(cause)) else cause

    def _repairs_of(self, cause: Cause) -> tuple[Repair, ...]:
        is_impossible = {Repair.RESTART: not self.units, Repair.ROLLBACK: self.has_worked}
        return tuple(each for each in TREATMENTS[cause].repairs if not is_impossible.get(each))

    @property
    def repairs(self) -> tuple[Repair, ...]:
        """What may be tried against its cause, from the smallest."""
        return () if (cause := self.cause) is None else self._repairs_of(cause)

    def untried_repair(self, tried: Collection[Repair] = ()) -> Repair | None:
        return next((each for each in self.repairs if each not in tried), None)

    def lines(self) -> tuple[str, ...]:
        """Return the condition in words, one problem per line."""
        found = [f"power: {self.power}" + (f" ({self.bmc})" if self.bmc else "")]
        if self.why_off:
            found.append(self.why_off)
        if self.boot:
            found.append(f"boot: {self.boot}")
        if self.evidence.waits_for_passphrase:
            found.append("disk: it is waiting for its passphrase")
        found.append(f"SSH: {self.ssh or 'answers'}")
        if self.units:
            found.append(f"units that are not running: {', '.join(self.units)}")
        if self.evidence.default_is_broken:
            found.append("default generation: it does not boot")
        if self.down_voters:
            found.append(f"voters that are down: {fold(self.down_voters)}")
        found += self.faults
        found += self.ill or ("services: all that can be queried are healthy",)
        found += self.missed or ("raft groups: no problems",)
        return tuple(found)


async def observe(node: str, site: Site, *, with_storage: bool = True, stopped_boot: str = "") -> Condition:
    """Query BMC, node, services and raft groups at the same time. Raises nothing: missing answers are part of the
    result.

    Args:
        with_storage: if something is to be started, let monitoring check first that its storage is there.
        stopped_boot: why a boot that was just waited for has stopped. After a panic, the next one may have begun.
    """
    (power, bmc), (ssh, units), _ = await asyncio.gather(
        _power(node, site), _units(node, site), site.monitoring.read_services(node)
    )
    services = _asked_services(node, site)
    failed = frozenset(each.service for each in services if each.has_failed)
    missed = _missed(site.groups(), node, groups_of(node, site))
    if ssh:
        await _read_signs_of_life(node, site, power)
    else:
        site.monitoring.login_worked(node)
        may_be_installer = site.state(node).in_rescue  # one that kexec has started keeps the node's host key
        if may_be_installer or (with_storage and (failed or missed or units != UnitsDown())):
            await site.monitoring.read_system(node)
        site.ledger.tell(node, "ssh", UnitsSeen(units))
    is_in_rescue = site.state(node).in_rescue
    may_be_hosters = bool(ssh) and power is not Power.OFF and not is_in_rescue
    shows_other_host_key = may_be_hosters and await provider_rescue.may_run(node, site)
    has_no_system = is_in_rescue or shows_other_host_key
    boot = "" if has_no_system or not ssh else why_boot_stopped(node, site) or stopped_boot
    readings = Readings(
        expected=_expected(site.state(node)),
        power=None if bmc else power,
        accepts_login=not ssh,
        failed_services=failed.union(units.of_services),
        has_failed_unit=bool(units.others),
        boot_has_stopped=bool(boot),
        shows_other_host_key=shows_other_host_key,
        default_is_broken=not ssh and await _default_is_broken(node, site),
    )
    state, is_rented = site.state(node), provider_rescue.applies_to(node, site)
    evidence = evidence_of(state, site.groups(), time.time(), is_rented=is_rented, readings=readings)
    unwell = [each for each in services if each.status is not Health.OK]
    faults, workloads = judge(state).faults, failed_workloads(state)
    lasting = (
        each for each in faults if each.verdict is Verdict.NEEDS_PART or (each.part and each.part.name in workloads)
    )
    return Condition(
        evidence=evidence,
        power=power,
        bmc=bmc,
        boot=boot,
        ssh=ssh and _INSTEAD_OF_SSH.get(evidence.installer, ssh),
        units=tuple(sorted((*units.of_services, *units.others))),
        ill=tuple(f"{each.service} {each.status}: {each.message}" for each in unwell),
        missed=missed,
        down_voters=await down_voters(node, site, site.groups()),
        faults=tuple(map(_describe, lasting)),
        unit_faults=tuple(_describe(fault) for fault in faults if fault.finding.id == UNIT_FAILED),
        why_off=state.why_off.sentence() if evidence.is_off and state.why_off is not None else "",
        has_worked=has_worked_on_system(state, _names_of_failing(node, site, failed, units), site.memory),
    )


async def _read_signs_of_life(node: str, site: Site, power: Power) -> None:
    """Read what a node without a login still shows, and pass that to monitoring."""
    if power is Power.OFF:
        await site.monitoring.read_why_off(node)
    # A cluster that does not answer takes a minute, so it is asked before the signs of life and the boot are read.
    await site.workloads.facts_of((node,))
    if site.state(node).in_rescue:
        return
    signs = await signs_of(node, site)
    if signs.life is not Life.ANSWERS:
        site.monitoring.login_failed(
            node,
            refuses_connections=signs.refuses_connections,
            is_denied=signs.life is Life.LOCKED,
            is_in_initrd=signs.life is Life.PASSPHRASE,
        )


def _asked_services(node: str, site: Site) -> tuple[ServiceState, ...]:
    known = site.services(node)
    return tuple(each for each in (known.services if known is not None else ()) if each.askable)


def _names_of_failing(node: str, site: Site, failed: Collection[str], units: UnitsDown) -> set[str]:
    """Return the services that fail their check, do not run, or that their raft group misses."""
    of_units = (name for name, each in site.inventory().services.items() if each.unit_name in units.of_services)
    groups = (group for group in site.groups() if _missed((group,), node, groups_of(node, site)))
    return {*failed, *of_units, *(group.name for group in groups)}


def _expected(state: NodeState) -> Expected:
    """Return the state that `recover` expects of a node. A person who runs `recover` wants the node back, even if they
    have switched it off. An installer that an operation has booted is nobody's rescue."""
    is_rescue = state.in_rescue and state.finding(IN_INSTALLER) is None and not state.expected.is_changing
    return Expected.RESCUE if is_rescue else Expected.SERVING


async def down_voters(node: str, site: Site, groups: Sequence[RaftGroup | GroupState]) -> tuple[str, ...]:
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
        first, *results = await ask_batch(site.hosts().system(node), (FACTS_ARGV, *boot_loader.ARGVS), limit=LOOK_LIMIT)
        facts = nixos_facts(node, site, first)
    except (CommandError, NodeFailedError):
        return False
    default = boot_loader.parse_loader([each.out for each in results], broken).default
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
    cause = boot.findings[0].cause if boot.findings else "cause unknown"
    return f"stopped after {boot.reached or 'the beginning'}: {cause}"


async def _units(node: str, site: Site) -> tuple[str, UnitsDown]:
    """Return why the node does not answer, and its units that should run but do not."""
    try:
        host = site.hosts().system(node)
        units = await read_units(host, service_units(site.inventory(), node), LOOK_LIMIT)
        return "", units_down(await without_idle_gettys(host, units), site.inventory(), node)
    except CommandError as error:
        return clean_line(error.message), UnitsDown()


def _missed(groups: Sequence[GroupState], node: str, votes: Collection[str]) -> tuple[str, ...]:
    found: list[str] = []
    for group in groups:
        member = next((each for each in group.members if each.node == node), None)
        if member is None and group.name in votes:
            found.append(f"{group.name}: it is not a member" if group.leader else f"{group.name}: it has no leader")
        elif member is not None and not member.healthy:
            found.append(f"{group.name}: {member.condition}")
    return tuple(found)
