"""Quorum guard: no operation of this engine may cost a raft group its majority."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from plasmatui.coordination.coordinator import Alone, CoordinationError, Coordinator
from plasmatui.engine.health.pending_disruptions import Effects
from plasmatui.engine.health.undeclared_clusters import UndeclaredMembers
from plasmatui.engine.health.voter_links import split_without
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.memory import Memory
from plasmatui.model.consequences import GuardName, GuardRefusal, GuardVerdict
from plasmatui.model.step import Step
from plasmatui.operations.runner.interfaces import Absence, Ends, Judgement, Refusal
from plasmatui.workloads.guard import Leaving, WorkloadGuard, leaving

if TYPE_CHECKING:
    from plasmatui.cluster.clients import ClusterClients
    from plasmatui.cluster.quorum import Verdict
    from plasmatui.cluster.raft import RaftGroup
    from plasmatui.remote.hosts import Hosts

SEEN = "raft:"
"""Journal key prefix: a raft group once had voters. If it is unreachable now, this is not a new cluster."""

OVERRIDE = "To force it, add --override-quorum CLUSTER"

POLL = 0.5
"""Seconds between two readings of the raft groups while a voter is expected to go down."""


class QuorumGuard:
    """Implements `operations.runner.interfaces.Guard`. A node counts as lost from `enter` until `leave`, and while an
    action on it may still take effect (`pending_disruptions.py`); after that its own services decide.

    Until a raft group was seen, there is either no cluster yet and nothing to guard, or a cluster that cannot be read
    from here. The guard assumes the first only if every voter runs no installed system (`undeclared_clusters.py`), or
    is in a running operation that passed the same check. Otherwise a voter is only disrupted when a user overrides the
    guard.

    Args:
        out: nodes that are out of service on purpose: they do not come back by themselves.
        coordinator: knows which voters other engines take away.
        workloads: asks Kubernetes, Slurm and Ceph. hosts: SSH, to see whether voters reach each other.
        drained: those of `out` whose drain has ended.
    """

    def __init__(
        self,
        inventory: Callable[[], Inventory],
        cluster: Callable[[], ClusterClients],
        memory: Memory,
        bare: UndeclaredMembers,
        out: Callable[[], frozenset[str]] = frozenset,
        coordinator: Coordinator | None = None,
        workloads: WorkloadGuard | None = None,
        hosts: Callable[[], Hosts] | None = None,
        drained: Callable[[], frozenset[str]] = frozenset,
    ) -> None:
        self._drained = drained
        self._workloads = workloads
        self._hosts = hosts
        self._inventory = inventory
        self._cluster = cluster
        self._memory = memory
        self._bare = bare
        self._out = out
        self._coordinator = coordinator or Alone()
        self._away: dict[str, set[int]] = {}
        self._listed: frozenset[str] = frozenset()
        self._lock = asyncio.Lock()
        self._left = asyncio.Event()
        self._effects = Effects(memory, self._announce)
        self._delayed: set[str] = set()  # nodes on which a delayed step runs

    def recall(self) -> None:
        """Read which disruptions the previous engine waited for, once the journal is loaded."""
        self._effects.recall()

    async def run(self) -> None:
        """Watch for the effects of actions on voters, until cancelled."""
        while True:
            if self._effects.nodes:
                await self._groups()
                await asyncio.sleep(POLL)
            else:
                await self._left.wait()

    def act_begins(self, node: str, *, delayed: bool) -> None:
        if delayed and self._is_watched(node):
            self._delayed.add(node)
            self._effects.expect(node, acting=True)

    def act_ends(self, node: str, *, effective: bool | None) -> None:
        delayed = node in self._delayed
        self._delayed.discard(node)
        if delayed and effective is False:
            self._effects.end(node)
        elif node in self._effects.nodes if delayed else effective is None and self._is_watched(node):
            self._effects.expect(node, acting=False)

    def out_until(self, node: str) -> float:
        """Return until when a voter that no operation works on counts as out, in Unix seconds; otherwise 0."""
        left = 0.0 if self._away.get(node) else self._effects.left(node)
        return time.time() + left if left else 0.0

    def _is_watched(self, node: str) -> bool:
        return self._may_vote(node) and bool(self._inventory().raft_services) and bool(self._memory.under(SEEN))

    def _awaited(self, targets: frozenset[str]) -> tuple[str, ...]:
        """Return a note on each other voter that no operation works on any more, but that may still go down."""
        return tuple(
            (
                f"{node} may still go down because of its last operation, so it counts as down for up to "
                f"{self._effects.left(node):.0f} s"
            )
            for node in sorted(self._effects.nodes - targets)
            if not self._away.get(node)
        )

    async def look(
        self, nodes: Collection[str], absence: Absence = Absence.AWAY, *, stay_out: bool = False
    ) -> Judgement:
        targets = frozenset(nodes)
        if absence is Absence.RETIRES:
            return await self._look_after(targets)
        from plasmatui.cluster.quorum import merged

        groups, alone = await self._judge([frozenset((node,)) for node in nodes], later=True)
        verdicts = dict(zip(nodes, alone, strict=True))
        together = self._together(groups, [node for node, found in verdicts.items() if found.group and found.allowed])
        if stay_out:
            verdicts |= together
        refused = {node: found.reason for node, found in verdicts.items() if not found.allowed}
        allowed = {node: found for node, found in verdicts.items() if found.allowed}
        reasons = (text for found in allowed.values() for text in found.reasons)
        if not stay_out and len(verdicts) > 1:
            reasons = (text for found in allowed.values() for text in found.reasons_of_any)
        notes = merged((*reasons, *(text for found in verdicts.values() for text in found.cautions)))
        if any(found.group for found in verdicts.values()):
            notes += tuple(f"{text}. The other voters will wait until then" for text in self._awaited(targets))
        hint = self._hint(groups, targets) if refused else ""
        lines = _sentences(refused[min(refused)], hint, OVERRIDE) if refused and not allowed else ()
        verdict = GuardVerdict(
            {
                node: GuardRefusal(GuardName.QUORUM, _text(reason, hint), summary=_summary(verdicts[node]))
                for node, reason in refused.items()
            },
            voters_take_turns=not stay_out and not all(found.allowed for found in together.values()),
            lines=lines,
        )
        return Judgement(" ".join(lines), notes, verdict)

    def _together(self, groups: tuple[RaftGroup, ...], voters: list[str]) -> dict[str, Verdict]:
        """Return the verdicts for voters that could each go alone, with those before them out."""
        from plasmatui.cluster.quorum import verdict

        found: dict[str, Verdict] = {}
        out = frozenset(voters[:1])
        for node in voters[1:]:
            targets = out | {node}
            found[node] = verdict(groups, targets, self._taken() - targets, voters=self._voters())
            if found[node].allowed:
                out = targets
        return found

    async def ask_workloads(self, nodes: frozenset[str], steps: Collection[Step], *, together: bool) -> Judgement:
        if self._workloads is None:
            return Judgement()
        found = await self._workloads.look(nodes, leaving(steps, self._inventory()), together=together)
        refused = {
            node: GuardRefusal(GuardName.WORKLOADS, each.text, each.services) for node, each in found.nodes.items()
        }
        lines = _sentences(found.all.text, *_overrides(found.all.services)) if found.all else ()
        return Judgement(" ".join(lines), found.notes, GuardVerdict(refused, lines=lines))

    async def _blocked(
        self, node: str, step: Step | None, overridden: Collection[str], *, override: bool
    ) -> Refusal | None:
        """Ask the workloads about one node, together with all that count as lost."""
        if self._workloads is None:
            return None
        how = Leaving.ABRUPTLY if step is None else leaving((step,), self._inventory())
        found = await self._workloads.enter(node, self._lost(), how, override=override, overridden=overridden)
        if not found:
            return None
        ends = Ends.PERSON if found.lasting else Ends.TURN if self._others(node) else Ends.RECOVERY
        return Refusal(_text(f"the guard refuses it: {found.text}", *_overrides(found.services)), ends, found.text)

    async def _look_after(self, nodes: frozenset[str]) -> Judgement:
        """Return what would be left of the groups if all of `nodes` were gone for good."""
        from plasmatui.cluster.quorum import merged

        found = self._rest(await self._groups(), nodes)
        if found.allowed:
            return Judgement(notes=merged((*found.reasons, *found.cautions)))
        lines = _sentences(found.reason, OVERRIDE)
        verdict = GuardVerdict(dict.fromkeys(sorted(nodes), GuardRefusal(GuardName.QUORUM, lines[0])), lines=lines)
        return Judgement(" ".join(lines), found.warnings, verdict)

    async def enter(
        self,
        node: str,
        number: int,
        *,
        override: bool,
        absence: Absence = Absence.AWAY,
        restores: bool = False,
        step: Step | None = None,
        overridden: Collection[str] = (),
    ) -> Refusal | None:
        async def judge() -> Refusal | None:
            here = number in self._away.get(node, ())
            if absence is not Absence.AWAY and not here and (other := self._changing(node)):
                told = f"{other}, and only one voter at a time may join or leave the raft groups."
                return Refusal(told, Ends.TURN if self._others(node) else Ends.RECOVERY, other)
            refusal = None if override else await self._refusal(node, absence, restores=restores)
            return refusal or await self._blocked(node, step, overridden, override=override or restores)

        async with self._lock:
            try:
                claim = self._coordinator.claim(node, number, judge) if self._may_vote(node) else judge()
                refusal = await claim
            except CoordinationError as error:
                if not (override or restores):
                    return Refusal(_text(f"{node} is a voter, and {error}", OVERRIDE), Ends.RECOVERY, str(error))
                refusal = await judge()
            if refusal is None:
                self._away.setdefault(node, set()).add(number)
        return refusal

    async def risk(self, node: str) -> str:
        refusal = await self._refusal(node, Absence.AWAY, restores=False)
        return refusal.risk if refusal is not None else ""

    async def _refusal(self, node: str, absence: Absence, *, restores: bool) -> Refusal | None:
        """Check one node against the current groups."""
        if not self._may_vote(node):
            return None
        target = frozenset((node,))
        groups, (found,) = await self._judge([target], restores=restores)
        if found.allowed and absence is Absence.RETIRES:
            found = self._rest(groups, target)
        if found.allowed:
            return None
        told = _text(f"the quorum guard refuses it: {found.reason}", self._hint(groups, target))
        risk = "; ".join(filter(None, (found.risk, self._elsewhere(target))))
        return Refusal(told, self._ends(groups, target, absence), risk)

    def _ends(self, groups: tuple[RaftGroup, ...], target: frozenset[str], absence: Absence) -> Ends:
        """Return what can end the refusal: our own operation, the recovery of a voter, or only a person."""
        from plasmatui.cluster.quorum import recovered, rest, verdict

        others = self._lost() - target
        turn = Ends.TURN if any(map(self._others, target)) else Ends.RECOVERY
        if not self._memory.under(SEEN):
            return turn if others else Ends.PERSON
        best, voters = recovered(groups, self._out() - others - target), self._voters()
        allowed = verdict(best, target, frozenset(), voters=voters).allowed
        if absence is Absence.RETIRES:
            allowed = allowed and rest(best, target, frozenset(), voters=voters).allowed
        return Ends.PERSON if not allowed else turn

    def _hint(self, groups: tuple[RaftGroup, ...], targets: frozenset[str]) -> str:
        """Return who else takes voters away, or how to bring back one that is out of service on purpose, "" for
        neither."""
        if elsewhere := self._elsewhere(targets):
            return elsewhere
        voting = {member.node for group in groups for member in group.voters}
        busy = {node: max(numbers) for node, numbers in self._away.items() if numbers and node in voting - targets}
        if busy:
            node, number = min(busy.items())
            return (
                f"Operation {number} is running on {node}. Wait for it to finish with `plasmatui ops follow {number}`"
            )
        if awaited := self._awaited(targets):
            return awaited[0]
        missing = {member.node for group in groups for member in group.voters if not member.healthy}
        missing.update(node for group in groups if group.shrinks for node in group.missing)
        out = sorted((self._out() & missing) - self._lost() - targets)
        return f"Run `plasmatui undrain {out[0]}` first" if out else ""

    def _elsewhere(self, targets: frozenset[str]) -> str:
        """Return which other voters are taken away by engines on other hosts, and by whom, "" for none."""
        taken = [(node, holder) for node, holder in self._coordinator.away().items() if node not in targets]
        return "; ".join(f"{node} is reserved by {holder}" for node, holder in taken[:3])

    def _changing(self, node: str) -> str:
        """Describe another voter that an operation works on, "" if there is none or `node` has no vote."""
        voters = self._voters()
        held = ((other, max(numbers)) for other, numbers in self._away.items() if numbers and other in voters)
        other = next(((name, f"operation {number}") for name, number in held if name != node), None)
        elsewhere = ((name, str(holder)) for name, holder in self._coordinator.away().items() if name != node)
        other = other or next(elsewhere, None)
        return f"{other[0]} is reserved by {other[1]}" if other is not None and node in voters else ""

    def _others(self, node: str) -> bool:
        """Return whether an operation of this engine takes another node away."""
        taken = any(numbers for other, numbers in self._away.items() if other != node)
        return taken or bool(self._effects.nodes - {node})

    async def turn(self, node: str) -> bool:
        if not self._others(node):
            return False
        event = self._left
        await event.wait()
        return True

    def resume(self, node: str, number: int) -> None:
        self._away.setdefault(node, set()).add(number)

    def leave(self, node: str, number: int) -> None:
        if number in self._away.get(node, ()):
            self._away[node].discard(number)
            self._announce()

    def _announce(self) -> None:
        """Wake whoever waits for a change of the nodes that count as lost."""
        self._left.set()
        self._left = asyncio.Event()
        self._coordinator.released()

    async def _groups(self) -> tuple[RaftGroup, ...]:
        """Read the groups. Read them again if an operation released a voter meanwhile: it may have been read before the
        operation stopped it."""
        from plasmatui.cluster.members import read_groups

        while True:
            away = {node for node in self._lost() if self._may_vote(node)}
            asked = time.monotonic()
            groups = await read_groups(self._cluster())
            self._listed = frozenset(member.node for group in groups for member in group.voters)
            if away <= self._lost():
                self._effects.observe(groups, asked)
                return groups

    async def _judge(
        self, targets: list[frozenset[str]], *, restores: bool = False, later: bool = False
    ) -> tuple[tuple[RaftGroup, ...], list[Verdict]]:
        """Read the current groups and evaluate the loss of each of `targets`. `later`: once the effects of operations
        that have ended were seen."""
        from plasmatui.cluster.quorum import Verdict, merged, verdict

        seen = self._memory.under(SEEN)
        voters = self._voters()
        if not seen and not any(each & voters for each in targets):
            return (), [Verdict(True) for _ in targets]
        groups = tuple(replace(group, drained=self._drained()) for group in await self._groups())
        for group in groups:
            if group.voters:
                self._memory.put(SEEN + group.name, b"1")
        away = self._taken() if later else self._lost()
        unknown = () if seen else await self._bare.others(self._members(groups) - away)
        forming = not seen and not unknown
        found = [
            verdict(groups, each, away - each, voters=voters, bootstrapping=forming, restores=restores)
            for each in targets
        ]
        for index, each in enumerate(targets):
            if self._hosts and found[index].allowed and not restores:
                split = await split_without(groups, each, away, self._inventory(), self._hosts)
                if split is not None:
                    found[index] = replace(found[index], allowed=False, reasons=(split,), risk=merged((split,))[0])
        return groups, [each if each.allowed else replace(each, advice=_maybe_a_cluster(unknown)) for each in found]

    def _rest(self, groups: tuple[RaftGroup, ...], leavers: frozenset[str]) -> Verdict:
        from plasmatui.cluster.quorum import rest

        return rest(groups, leavers, self._lost(), voters=self._voters())

    def _voters(self) -> frozenset[str]:
        return frozenset(node.name for node in self._inventory().nodes.values() if node.voter)

    def _may_vote(self, node: str) -> bool:
        """Return whether a node is a voter in the inventory, or may be one: its profile runs a raft service, or a group
        listed it when the groups were last read."""
        inventory = self._inventory()
        entry = inventory.nodes.get(node)
        profile = inventory.profiles.get(entry.profile) if entry is not None else None
        return (
            entry is None
            or entry.voter
            or node in self._listed
            or profile is None
            or not set(inventory.raft_services).isdisjoint(profile.services)
        )

    def _members(self, groups: Iterable[RaftGroup]) -> frozenset[str]:
        """Return the voters whose profile runs a raft service."""
        clients = self._cluster()
        return self._voters() & {node for group in groups for node in clients.nodes_of(group.name)}

    def _lost(self) -> frozenset[str]:
        return self._taken() | self._effects.nodes

    def _taken(self) -> frozenset[str]:
        return frozenset(node for node, numbers in self._away.items() if numbers) | self._coordinator.away().keys()

    def voters_away(self) -> frozenset[str]:
        """Return the voters that operations of this engine take away, for other engines."""
        taken = (node for node, numbers in self._away.items() if numbers and self._may_vote(node))
        return self._effects.nodes.union(taken)


def _sentences(*parts: str) -> tuple[str, ...]:
    return tuple(f"{part.removesuffix('.')}." for part in parts if part)


def _text(*parts: str) -> str:
    return " ".join(_sentences(*parts))


def _overrides(services: Iterable[str]) -> tuple[str, str]:
    options = " ".join(f"--override {name}" for name in services)
    return f"To skip only this check, add {options}", "To override every guard, add --override-quorum CLUSTER"


def _maybe_a_cluster(unknown: tuple[str, ...]) -> str:
    """Explain why the rack does not count as one without a cluster, and how to prove that it is one."""
    if not unknown:
        return ""
    some = ", ".join(unknown[:3]) + (" ..." if len(unknown) > 3 else "")
    told = f"This engine has not seen a cluster yet, but one may exist: {some}"
    return f"{told}. For a first provisioning, the voters must be off or in their installer"


def _summary(verdict: Verdict) -> str:
    """Return a refusal in one sentence, "" if it is not for lack of voters."""
    if verdict.healthy_left >= verdict.needed:
        return ""
    left = f"{verdict.healthy_left} of {verdict.voters} voters"
    return f"{verdict.group} would be left with {left}, and quorum needs {verdict.needed}."
