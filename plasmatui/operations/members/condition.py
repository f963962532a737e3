"""Observes a node's condition, then chooses the smallest action that may repair it."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING

from plasmatui.bmc.controller import BmcError
from plasmatui.inventory.inventory import NO_UNIT
from plasmatui.model.command import CommandError
from plasmatui.model.health import IN_INSTALLER, UNIT_FAILED, is_no_member
from plasmatui.model.judgement import Fault, judge
from plasmatui.model.parts import Verdict
from plasmatui.model.words import Health, Power
from plasmatui.nix import loader
from plasmatui.nix.fallback import system_of_entry
from plasmatui.operations.install.joining import groups_of, services_of
from plasmatui.operations.members import hosters_rescue
from plasmatui.operations.members.membership import groups_now
from plasmatui.operations.members.silence import Life, is_booting, signs_of
from plasmatui.operations.runner.down import is_seen_down
from plasmatui.operations.runner.endings import NodeFailedError
from plasmatui.operations.runner.site import Site
from plasmatui.operations.update.generations import nixos_facts
from plasmatui.operations.update.known_marks import known_marks
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.facts import FACTS_ARGV
from plasmatui.remote.units import is_ignored, read_units
from plasmatui.text import clean_line

if TYPE_CHECKING:
    from plasmatui.cluster.raft import RaftGroup

LOOK_LIMIT = 20.0
"""Seconds for one query to the node."""


class Repair(StrEnum):
    """Actions that may repair a node, from the smallest to the largest."""

    POWER_ON = "power-on"
    UNLOCK = "unlock"
    RESTART = "restart-units"
    REBOOT = "reboot"
    ROLLBACK = "rollback"
    LAST_GOOD = "last-good"
    """Its system does not boot, so another generation is selected from the installer."""

    BOOT_MENU = "boot-menu"
    """The same, where a person must do it."""

    JOURNAL = "journal"
    """It runs, but nothing has cured its services."""

    REPLACE = "replace"
    """Deletes data, so a person must order it."""

    UNIT = "unit"
    """Only units outside its profile have failed. The node does its work, so nothing that disturbs it is done."""

    END_RESCUE = "end-rescue"
    """Somebody may be working on its disks, so a person must order the boot."""

    RESCUE = "rescue"
    """Its firmware finds nothing to boot on its disks, and goes on to the installer."""

    OTHER_VOTERS = "other-voters"
    """It runs, and waits for voters that are down."""

    PERSON = "person"
    """Nothing can be done remotely."""


@dataclass(frozen=True)
class Condition:
    """A node's condition.

    Attributes:
        power: power state reported by the BMC; `bmc` says why it is unknown, or "".
        boot: why its last boot stopped, or "".
        ssh: why its system does not answer, or "".
        units: failed units, and services of its profile that do not run. stopped: there is one of the latter.
        lives: SSH does not let us in, but sshd or a service answers.
        disk_locked: it waits for the passphrase of its disk.
        ill: unhealthy services, each with what it reports.
        missed: raft groups in which it is not a healthy member, each with what they report.
        lost: a group that has a leader does not list the node at all.
        is_booting: a boot is under way. A system that resets after each panic is seen so most of the time.
        in_installer: it runs an installer. in_rescue: a person has started that.
        holds_system: see `NodeState`.
        is_seen_working: it accepts no login, but a raft group or a workload's cluster says that it works.
        default_is_broken: it runs another generation than its default, which was seen not to boot.
        down_voters: other voters that are seen to be down, while a group of the node has no leader.
        in_hosters_rescue: a rented server shows another host key, as its hoster's rescue system does.
        part_faults: what no restart mends, such as a dead disk.
        unit_faults: what monitoring last said of its units. One that crashes in a loop runs at most moments.
    """

    power: Power = Power.UNKNOWN
    bmc: str = ""
    boot: str = ""
    ssh: str = ""
    units: tuple[str, ...] = ()
    ill: tuple[str, ...] = ()
    missed: tuple[str, ...] = ()
    lost: bool = False
    stopped: bool = False
    lives: bool = False
    disk_locked: bool = False
    in_rescue: bool = False
    is_booting: bool = False
    in_installer: bool = False
    holds_system: bool = True
    is_seen_working: bool = False
    default_is_broken: bool = False
    down_voters: tuple[str, ...] = ()
    part_faults: tuple[str, ...] = ()
    unit_faults: tuple[str, ...] = ()
    in_hosters_rescue: bool = False

    @property
    def accepts_login(self) -> bool:
        return not self.ssh

    @property
    def has_bmc(self) -> bool:
        """Whether its BMC answers."""
        return not self.bmc

    @property
    def boot_has_failed(self) -> bool:
        return bool(self.boot) and not self.accepts_login and not self.lives

    @property
    def was_removed_from_raft(self) -> bool:
        return self.lost

    @property
    def serves(self) -> bool:
        """Whether its services and raft groups report no problem."""
        return not self.ill and not self.missed

    @property
    def works(self) -> bool:
        """Whether its system, units and services run. It may still need a part, or fail its next boot."""
        return self.serves and self.accepts_login and not self.units

    def lines(self) -> tuple[str, ...]:
        """Return the condition in words, one problem per line."""
        found = [f"power: {self.power}" + (f" ({self.bmc})" if self.bmc else "")]
        if self.boot:
            found.append(f"boot: {self.boot}")
        if self.disk_locked:
            found.append("disk: it waits for its passphrase")
        found.append(f"SSH: {self.ssh or 'answers'}")
        if self.units:
            found.append(f"units that do not run: {', '.join(self.units)}")
        if self.default_is_broken:
            found.append("default generation: it does not boot")
        found += self.part_faults
        found += self.ill or ("services: all that can be queried are healthy",)
        found += self.missed or ("raft groups: nothing against it",)
        return tuple(found)


def next_repair(now: Condition, tried: frozenset[Repair] = frozenset()) -> Repair | None:
    """Return the smallest suitable action that was not tried yet, or None for a node that needs none. Pure."""
    if now.works and now.default_is_broken and Repair.LAST_GOOD not in tried:
        return Repair.LAST_GOOD
    if now.works:
        return None
    if now.power is Power.OFF:
        return Repair.POWER_ON if Repair.POWER_ON not in tried else Repair.PERSON
    if now.in_rescue:
        return Repair.END_RESCUE
    if now.in_hosters_rescue:
        return Repair.LAST_GOOD if Repair.LAST_GOOD not in tried else Repair.PERSON
    if now.in_installer:  # from its disk first, since a person may have repaired that meanwhile
        return Repair.REBOOT if now.has_bmc and Repair.REBOOT not in tried else Repair.RESCUE
    if now.disk_locked:
        return Repair.UNLOCK if Repair.UNLOCK not in tried else Repair.PERSON
    if now.accepts_login:
        return _repair_of_running(now, tried)
    return _repair_of_silent(now, tried)


def _repair_of_running(now: Condition, tried: frozenset[Repair]) -> Repair:
    if now.units and Repair.RESTART not in tried:
        return Repair.RESTART
    if now.serves and not now.stopped:
        return Repair.UNIT
    if now.was_removed_from_raft:
        return Repair.REPLACE  # no restart brings it back with its old data
    if now.down_voters and not now.stopped:
        return Repair.OTHER_VOTERS
    if Repair.REBOOT not in tried:
        return Repair.REBOOT
    if Repair.ROLLBACK not in tried:
        return Repair.ROLLBACK
    return Repair.JOURNAL


def _repair_of_silent(now: Condition, tried: frozenset[Repair]) -> Repair:
    if now.lives:
        return Repair.PERSON  # a reboot would disturb its work, and would not mend a login
    has_restarted = now.boot_has_failed or now.is_booting
    if not has_restarted and now.is_seen_working:
        return Repair.PERSON
    if not has_restarted and now.serves and not now.holds_system:
        return Repair.PERSON  # nothing of it has ever answered, so its silence says nothing
    if now.has_bmc and Repair.REBOOT not in tried:
        return Repair.REBOOT  # the cause may have passed, and then it keeps its newest system
    if not now.boot_has_failed:
        return Repair.PERSON
    if now.has_bmc and Repair.LAST_GOOD not in tried:
        return Repair.LAST_GOOD
    return Repair.BOOT_MENU


async def observe(node: str, site: Site) -> Condition:
    """Query BMC, node, services and raft groups at the same time. Raises nothing: missing answers are part of the
    result."""
    (power, bmc), (ssh, units, stopped), ill, groups = await asyncio.gather(
        _power(node, site), _units(node, site), _services(node, site), groups_now(site)
    )
    missed, lost = _missed(groups, node, groups_of(node, site))
    state = site.state(node)
    if ssh and power is not Power.OFF and state.in_rescue:
        in_rescue = state.finding(IN_INSTALLER) is None
        runs = "it runs the installer for a rescue" if in_rescue else "it runs the installer"
        return Condition(power, bmc, ssh=runs, ill=ill, missed=missed, in_installer=True, in_rescue=in_rescue)
    if ssh and await hosters_rescue.may_run(node, site):
        runs = "it shows another host key, as the hoster's rescue system would"
        return Condition(power, bmc, ssh=runs, ill=ill, missed=missed, in_hosters_rescue=True)
    life = (await signs_of(node, site)).life if ssh else Life.ANSWERS
    lives, disk_locked = life in (Life.LOCKED, Life.RUNS), life is Life.PASSPHRASE
    faults = judge(site.state(node)).faults
    return Condition(
        power=power,
        bmc=bmc,
        boot=why_boot_stopped(node, site),
        ssh=ssh,
        units=units,
        ill=ill,
        missed=missed,
        lost=lost,
        stopped=stopped,
        lives=lives,
        disk_locked=disk_locked,
        is_booting=is_booting(node, site),
        holds_system=site.state(node).holds_system,
        is_seen_working=bool(ssh) and await _is_seen_working(node, site, groups),
        default_is_broken=not ssh and await _default_is_broken(node, site),
        down_voters=await down_voters(node, site, groups),
        part_faults=tuple(_describe(fault) for fault in faults if fault.verdict is Verdict.NEEDS_PART),
        unit_faults=tuple(_describe(fault) for fault in faults if fault.finding.id == UNIT_FAILED),
    )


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
    cause = boot.findings[0].cause if boot.findings else "nothing says why"
    return f"stopped after {boot.reached or 'the beginning'}: {cause}"


async def _units(node: str, site: Site) -> tuple[str, tuple[str, ...], bool]:
    """Return why the node does not answer, its units that should run but do not, and whether one is the profile's."""
    known = site.inventory().services
    names = [known[service].unit_name for service in services_of(node, site) if service in known]
    own = [name for name in names if name != NO_UNIT]
    try:
        units = await read_units(site.hosts().system(node), own, LOOK_LIMIT)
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
