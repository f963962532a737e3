"""A raft group's state, combined from what several of its members report.

A single member may be wrong: a node that was cut off sees the others as dead. So several are queried. The leader is the
one that a majority of the voters, including itself, names. Without such a leader, only facts that all agree on count.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from plasmatui.base.hostnames import canonical_host, is_same_host
from plasmatui.inventory.inventory import Inventory

NEVER_STARTED: Final = "never started"
"""Status of an etcd member that was added and counts for the majority, but has never started."""

NOT_IN_INVENTORY: Final = "not in the inventory"
"""Status of an etcd member on a machine that the inventory does not have: nobody can ask whether it runs."""

NOT_LISTED: Final = "is a voter in the inventory, but not a member of the group"

HEALTHY_WORDS: Final = frozenset({"healthy", "ok", "up", "alive", "active", "online"})


@dataclass(frozen=True)
class Member:
    """One member of a raft group.

    Attributes:
        node: its name in the inventory, "" if none matches.
        status: as the group reports it ("healthy" ...), "" if it reports none.
        role: "leader", "follower" or another role that the group reports.
        answers: whether its own API answered; None if it was not queried.
        key: its name in the group's API, if that is not `id`.
        lag: log entries that it is behind the leader. database, used: size in bytes. None: unknown.
    """

    id: str
    node: str
    raft_addr: str = ""
    status: str = ""
    role: str = ""
    voter: bool = True
    answers: bool | None = None
    key: str = ""
    lag: int | None = None
    database: int | None = None
    used: int | None = None
    version: str = ""

    @property
    def healthy(self) -> bool:
        """Whether it counts for a majority: the group reports it as healthy, and its own API answered if it was
        queried."""
        return self.status.lower() in HEALTHY_WORDS and self.answers is not False

    @property
    def condition(self) -> str:
        """Return in a few words why it counts for a majority, or why not."""
        if self.answers is False:
            return "does not answer"
        return self.status or "status unknown"


@dataclass(frozen=True)
class RaftGroup:
    """A raft group as several of its members see it.

    Attributes:
        name: of the service.
        leader: member id of the leader that a majority of the voters names; "" if there is none or it is unknown.
        disagreement: what the members report differently, in one sentence; "" if they agree.
        asked: nodes that answered.
        unknown: nodes that were queried without a result, with the reason.
        verified: False if an answer came over TLS that was not verified.
        alarms: faults of the whole group that last until a person fixes them, such as a full database.
        trouble: why the group does not answer although its voters are up; this may pass.
        nodes: nodes that run the service according to the inventory; None: any may.
        down: those of `unknown` on which the service certainly does not work.
        missing: voters of the inventory that the group does not list.
        shrinks: the group removes dead members by itself, so those that are `missing` were lost.
        settling: a majority answers, but their health is only known again some seconds after an election.
        drained: nodes whose services a drain has stopped. Only the guard fills it in.
    """

    name: str
    members: tuple[Member, ...] = ()
    leader: str = ""
    disagreement: str = ""
    asked: tuple[str, ...] = ()
    unknown: Mapping[str, str] = field(default_factory=dict)
    verified: bool = True
    alarms: tuple[str, ...] = ()
    trouble: str = ""
    nodes: frozenset[str] | None = None
    down: frozenset[str] = frozenset()
    missing: tuple[str, ...] = ()
    shrinks: bool = False
    settling: bool = False
    drained: frozenset[str] = frozenset()

    @property
    def readable(self) -> bool:
        return bool(self.asked)

    @property
    def voters(self) -> tuple[Member, ...]:
        return tuple(member for member in self.members if member.voter)

    @property
    def fault(self) -> str:
        """Return why the group as a whole does not work, or "" if no fault is known."""
        return "; ".join((*self.alarms, *((self.trouble,) if self.trouble else ())))

    def voting(self, voters: frozenset[str]) -> frozenset[str]:
        """Return the inventory's voters that should vote in this group."""
        return voters if self.nodes is None else voters & self.nodes

    @property
    def leader_node(self) -> str:
        """Return the leader's name in the inventory, or "" if unknown."""
        return next((member.node for member in self.members if member.id == self.leader), "") if self.leader else ""

    def member(self, node: str) -> Member | None:
        """Return the member on a node of the inventory, or None. If an earlier one is still listed, return the healthy
        one."""
        found = [member for member in self.members if member.node == node]
        return next((member for member in found if member.healthy), found[0] if found else None)


@dataclass(frozen=True)
class View:
    """A group as one of its members reports it. `node`: that member's node; `leader`: the id that it names, "" for
    none."""

    node: str
    members: tuple[Member, ...]
    leader: str = ""
    verified: bool = True


def node_of(inventory: Inventory, id: str, name: str = "", raft_addr: str = "") -> str:  # noqa: A002
    """Return the inventory's node for a member, by its id, its name, or the host in its raft address; "" for none."""
    has_port = raft_addr.count(":") == 1 or "]:" in raft_addr
    host = canonical_host(raft_addr.rpartition(":")[0] if has_port else raft_addr)
    for candidate in (id, name, host):
        if node_name := _node_named(inventory, candidate):
            return node_name
    if host:
        for node in inventory.nodes.values():
            if host in map(canonical_host, (node.production_ip, node.provisioning_ip)):
                return node.name
        by_ssh = [node for node, entry in inventory.ssh_entries.items() if is_same_host(entry.address, host)]
        if len(by_ssh) == 1:
            return by_ssh[0]
    return ""


def _node_named(inventory: Inventory, host: str) -> str:
    """Return the node that has this name, with or without the cluster's domain; "" for none."""
    name = canonical_host(host).removesuffix(f".{canonical_host(inventory.domain)}")
    if name in inventory.nodes:
        return name
    return next((node for node in inventory.nodes if is_same_host(node, name)), "")


def compared(group: RaftGroup, inventory: Inventory) -> RaftGroup:
    """Return the group with the inventory's voters that it does not list. A member on an unknown node may be any of
    them."""
    listed = {member.node for member in group.members}
    if not group.voters or "" in listed:
        return group
    voters = group.voting(frozenset(name for name, node in inventory.nodes.items() if node.voter))
    return replace(group, missing=tuple(sorted(voters - listed)))


def agreed(name: str, views: Sequence[View], unknown: Mapping[str, str]) -> RaftGroup:
    """Combine several views into one group: that of the confirmed leader, or else only what all agree on. Pure.

    A leader is confirmed if its own view and those of more than half of the voters name it. Without one, every member
    that any view lists is a member, and every one that any view calls a voter is a voter. A member is healthy only if
    all views say so.
    """
    differences = _differences(views)
    leader, view = _believed(views)
    members = view.members if view is not None else _union(views)
    answering = {view.node for view in views}
    seen = tuple(
        replace(member, answers=True if member.node in answering else False if member.node in unknown else None)
        for member in members
    )
    return RaftGroup(
        name=name,
        members=seen,
        leader=leader,
        disagreement="; ".join(differences),
        asked=tuple(view.node for view in views),
        unknown=dict(unknown),
        verified=all(view.verified for view in views),
    )


def _believed(views: Sequence[View]) -> tuple[str, View | None]:
    named = Counter(view.leader for view in views if view.leader)
    for leader, count in named.most_common():
        own = next((view for view in views if _is_member(view, leader) and view.leader == leader), None)
        if own is not None and count * 2 > sum(member.voter for member in own.members):
            return leader, own
    return "", None


def _is_member(view: View, id_: str) -> bool:
    return any(member.id == id_ and member.node == view.node for member in view.members)


def _union(views: Sequence[View]) -> tuple[Member, ...]:
    merged: dict[str, Member] = {}
    for member in (member for view in views for member in view.members):
        held = merged.setdefault(member.id, member)
        worse = member if held.healthy and not member.healthy else held
        merged[member.id] = replace(worse, voter=held.voter or member.voter, node=held.node or member.node)
    votes: dict[str, set[bool]] = {}
    for member in (member for view in views for member in view.members):
        votes.setdefault(member.id, set()).add(member.voter)
    everywhere = set(merged).intersection(*({member.id for member in view.members} for view in views))
    return tuple(
        replace(member, status="listed by some members only")
        if member.id not in everywhere
        else replace(member, status="listed as a voter by only some members")
        if len(votes[member.id]) > 1
        else member
        for member in merged.values()
    )


def _differences(views: Sequence[View]) -> list[str]:
    told = []
    leaders = {view.leader for view in views}
    if len(leaders) > 1:
        said = ", ".join(f"{view.node} says {view.leader or 'none'}" for view in views)
        told.append(f"the leader: {said}")
    if len({frozenset(member.id for member in view.members) for view in views}) > 1:
        said = ", ".join(f"{view.node} lists {len(view.members)}" for view in views)
        told.append(f"the members: {said}")
    words: dict[str, set[str]] = {}
    for member in (member for view in views for member in view.members):
        words.setdefault(member.id, set()).add(member.status or "unknown")
    told += [f"{id_}: {' or '.join(sorted(found))}" for id_, found in words.items() if len(found) > 1]
    return told
