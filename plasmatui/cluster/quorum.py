"""The quorum guard: decides whether nodes may be disturbed without breaking a raft group's majority. Pure functions.

A voter counts only if it is known to be healthy and no operation disturbs it. Voters in transition or in an unknown
state count as lost.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from plasmatui.cluster.raft import NOT_IN_INVENTORY, NOT_LISTED, Member, RaftGroup

DRAINED = "is drained"


@dataclass(frozen=True)
class Remark:
    """What the guard has to say about one raft group. `words` do not name the group."""

    group: str
    words: str


@dataclass(frozen=True)
class Verdict:
    """Whether a disruptive step is allowed, decided by one group: the one that refuses, or else the one with the
    least margin.

    Attributes:
        group: "" if no raft group is affected.
        healthy_left: healthy voters that remain without the targets and without those already away.
        voters, needed: number of voters, and of a majority. 0 if unknown.
        reasons: the counts in words, for each group that decides.
        cautions: what the user should know, even if the step is allowed.
        risk: the same as `reasons` in a few words, for the progress line; "" if the step is allowed.
        reasons_of_any: the same as `reasons`, without the targets' names.
        advice: what follows the reasons once, whichever groups they are about.
    """

    allowed: bool
    group: str = ""
    healthy_left: int = 0
    voters: int = 0
    needed: int = 0
    reasons: tuple[Remark, ...] = ()
    cautions: tuple[Remark, ...] = ()
    risk: str = ""
    reasons_of_any: tuple[Remark, ...] = ()
    advice: str = ""

    @property
    def reason(self) -> str:
        """The reasons and the advice as one text, without a final period."""
        return ". ".join(filter(None, (*merged(self.reasons), self.advice))) or "no voter of a raft group is affected"

    @property
    def warnings(self) -> tuple[str, ...]:
        """The cautions as texts."""
        return merged(self.cautions)


def merged(remarks: Iterable[Remark]) -> tuple[str, ...]:
    """Return texts of the form `GROUP: words`, with one text for all groups of which the same is said."""
    groups: dict[str, list[str]] = {}
    for remark in dict.fromkeys(remarks):
        groups.setdefault(remark.words, []).append(remark.group)
    return tuple(f"{_named(names)}: {words}" for words, names in groups.items())


def verdict(
    groups: Sequence[RaftGroup],
    targets: frozenset[str],
    away: frozenset[str],
    *,
    voters: frozenset[str] = frozenset(),
    bootstrapping: bool = False,
    restores: bool = False,
) -> Verdict:
    """Decide whether all `targets` may be disturbed at once.

    Args:
        groups: as just read. Groups that are missing here are not checked.
        targets: names of the nodes that the step takes out of service.
        away: nodes that running operations have out of service.
        voters: nodes that vote according to the inventory. Used if a group cannot be read or a member is not
            recognised.
        bootstrapping: the cluster is known not to exist yet (no node of it is installed). A group that cannot be
            read, or whose healthy voters are not targets, does not refuse then.
        restores: the step restores the targets' earlier state. A group that has lost its majority, or cannot be read,
            does not refuse then: there is nothing left to lose.
    """
    judged = [_judge(group, targets, away, voters, bootstrapping=bootstrapping, restores=restores) for group in groups]
    return _decided(judged)


def _decided(judged: Sequence[Verdict]) -> Verdict:
    """Return the verdict of the group that decides, with what the other groups add to it."""
    concerned = [found for found in judged if found.group]
    cautions = tuple(dict.fromkeys(caution for found in judged for caution in found.cautions))
    if not concerned:
        return Verdict(True, cautions=cautions)
    decides = min(concerned, key=lambda found: (found.allowed, found.healthy_left - found.needed))
    return replace(
        decides,
        reasons=tuple(reason for found in concerned if found.allowed == decides.allowed for reason in found.reasons),
        cautions=cautions,
        risk="; ".join(found.risk for found in concerned if found.risk),
        reasons_of_any=tuple(reason for found in concerned for reason in found.reasons_of_any or found.reasons),
    )


def recovered(groups: Sequence[RaftGroup], out: frozenset[str]) -> tuple[RaftGroup, ...]:
    """Return the groups as they would be if every voter not in `out` were healthy. Groups that cannot be read are
    left out."""
    return tuple(
        replace(group, members=tuple(each if each.node in out else _well(each) for each in group.members), trouble="")
        for group in groups
        if group.readable and group.voters
    )


def _well(member: Member) -> Member:
    return replace(member, status="healthy", answers=True)


def rest(
    groups: Sequence[RaftGroup], leavers: frozenset[str], away: frozenset[str], *, voters: frozenset[str] = frozenset()
) -> Verdict:
    """Decide whether `leavers` may be removed from the groups permanently. The rest must keep its majority, even if
    one more voter fails. Arguments as for `verdict`."""
    found = _decided([_judge_rest(group, leavers, away, voters) for group in groups])
    return replace(found, risk="" if found.allowed else found.reason)


def _judge_rest(group: RaftGroup, leavers: frozenset[str], away: frozenset[str], voters: frozenset[str]) -> Verdict:
    """Check one group without its leavers. The result's `group` is "" if none of them votes there."""
    voters = group.voting(voters)
    if not group.readable or not group.voters:
        return _untold(group, leavers & voters)
    left = [member for member in group.voters if member.node not in leavers]
    if len(left) == len(group.voters):
        return Verdict(True)
    healthy = _healthy(group, left, away, voters)
    counted, needed = len(left), len(left) // 2 + 1
    if group.fault:
        return Verdict(False, group.name, healthy, counted, needed, _about(group, group.fault))
    who = _named(leavers & {member.node for member in group.voters})
    told = f"removing {who} leaves {counted} {'voter' if counted == 1 else 'voters'}"
    if healthy < needed:
        reason = f"{told}, {healthy} of them healthy, and quorum needs {needed}"
    elif counted == needed:
        reason = f"{told}, so one failure would stop the group"
    else:
        even = f". {counted} voters tolerate no more failures than {counted - 1}" if counted % 2 == 0 else ""
        reason = f"{told}, {healthy} of them healthy{even}"
    allowed = healthy >= needed < counted
    return Verdict(allowed, group.name, healthy, counted, needed, _about(group, reason))


def _judge(
    group: RaftGroup,
    targets: frozenset[str],
    away: frozenset[str],
    voters: frozenset[str],
    *,
    bootstrapping: bool,
    restores: bool,
) -> Verdict:
    """Check one group. The result's `group` is "" if no target votes there."""
    voters = group.voting(voters)
    if not group.readable or not group.voters:
        return _untold(group, targets & voters, bootstrapping=bootstrapping, restores=restores)
    unplaced = _unplaced(group, voters)
    hit = [member for member in group.voters if member.node in targets]
    if not hit and not targets & unplaced:
        return Verdict(True, cautions=_standing(group, targets, away, voters))
    down = targets | away
    left = _healthy(group, group.voters, down, voters)
    before = _healthy(group, group.voters, away - targets, voters)
    counted = len(group.voters) + len(_dropped(group))
    needed = counted // 2 + 1
    lost = _healthy(group, group.voters, frozenset(), voters) < needed  # those held by operations may still be up
    allowed = left >= needed or (restores and lost)
    reason = _reason(group, targets, away, before, left, needed, _named(targets))
    cautions = _about(group, *_warnings(group, targets))
    if not allowed and bootstrapping and not any(member.healthy for member in hit) and not targets & unplaced:
        verb = "have" if len(targets) > 1 else "has"
        told = f"{_named(targets)} {verb} not joined yet, because the cluster is still being formed"
        return Verdict(True, group.name, left, counted, needed, _about(group, told), cautions)
    if allowed and left == needed:
        cautions += _about(group, "one more lost voter breaks the majority")
    if group.fault and not restores:
        risk = f"{group.name}: {group.fault}"
        return Verdict(False, group.name, left, counted, needed, _about(group, group.fault), cautions, risk)
    risk = "" if allowed else _risk(group, targets, away, before, needed)
    of_any = _about(group, _reason(group, targets, away, before, left, needed, "one of them"))
    return Verdict(allowed, group.name, left, counted, needed, _about(group, reason), cautions, risk, of_any)


def _about(group: RaftGroup, *texts: str) -> tuple[Remark, ...]:
    return tuple(Remark(group.name, words) for words in texts)


def _dropped(group: RaftGroup) -> tuple[str, ...]:
    """Return the voters that the group has removed by itself. They count as lost: else it could be taken apart voter by
    voter."""
    return group.missing if group.shrinks else ()


def _untold(
    group: RaftGroup, concerned: frozenset[str], *, bootstrapping: bool = False, restores: bool = False
) -> Verdict:
    """Return the verdict for a group that cannot be read."""
    if bootstrapping:  # silence is expected then, so its causes would only hide what matters
        return Verdict(True, cautions=_about(group, "there is no cluster yet"))
    if group.readable:
        told = f"{', '.join(group.asked)} lists no voter"
    else:
        causes = "; ".join(f"{node}: {cause}" for node, cause in list(group.unknown.items())[:3])
        told = f"its members cannot be read ({causes or 'there is nobody to ask'})"
    if not concerned or restores:
        return Verdict(True, cautions=_about(group, told))
    many = "are voters" if len(concerned) > 1 else "is a voter"
    reason = f"{told}. The inventory says that {_named(concerned)} {many}, so quorum may be lost"
    return Verdict(False, group.name, reasons=_about(group, reason), risk=f"{group.name}: {told}")


def _unplaced(group: RaftGroup, voters: frozenset[str]) -> frozenset[str]:
    """Return the inventory's voters that may run a member of an unknown node: those that the group does not list."""
    strange = any(not member.node for member in group.voters)
    return voters - {member.node for member in group.members} if strange else frozenset()


def _healthy(group: RaftGroup, members: Iterable[Member], down: frozenset[str], voters: frozenset[str]) -> int:
    """Return how many of these voters are healthy while some nodes are down.

    A node runs one member: a second one that is listed there was never removed. A member of an unknown node may be on
    any unplaced voter that is down or silent.
    """
    healthy = [member.node for member in members if member.healthy]
    lost = (down | group.unknown.keys()) & _unplaced(group, voters)
    return len({node for node in healthy if node} - down) + max(0, healthy.count("") - len(lost))


def _reason(
    group: RaftGroup, targets: frozenset[str], away: frozenset[str], before: int, left: int, needed: int, who: str
) -> str:
    lost = [f"{m.id} {_condition(group, m)}" for m in group.voters if not m.healthy]
    lost += [f"{m.id} in transition" for m in group.voters if m.healthy and m.node and m.node in away - targets]
    lost += [f"{node} {DRAINED if node in group.drained else NOT_LISTED}" for node in _dropped(group)]
    named = f" ({', '.join(lost)})" if lost else ""
    counts = f"{before} of {len(group.voters) + len(_dropped(group))} voters healthy{named}"
    remedy = _unlisted(group) if left < needed else ""
    if before < needed:
        return f"{counts}. Quorum needs {needed}, so it is already lost{remedy}"
    return f"{counts}. Taking {who} out leaves {left}, and quorum needs {needed}{remedy}"


def _unlisted(group: RaftGroup) -> str:
    """Return why voters that the inventory does not have count as lost, and what to do; "" if there are none."""
    found = [member for member in group.voters if member.status == NOT_IN_INVENTORY]
    if not found:
        return ""
    many = len(found) > 1
    where = ", ".join(f"{member.id} at {member.raft_addr or 'an unknown address'}" for member in found)
    return (
        f". {where}: {'these voters count' if many else 'this voter counts'} as lost, because only nodes of the "
        f"inventory are asked. Add {'their machines' if many else 'its machine'} to the inventory, or remove "
        f"{'the members' if many else 'the member'} from {group.name} if {'they are' if many else 'it is'} gone"
    )


def _risk(group: RaftGroup, targets: frozenset[str], away: frozenset[str], before: int, needed: int) -> str:
    what = "has lost its majority" if before < needed else "can lose no more voters"
    lost = [f"{m.id} {DRAINED if m.node in group.drained else m.condition}" for m in group.voters if not m.healthy]
    lost += [f"an operation is running on {m.id}" for m in group.voters if m.healthy and m.node in away - targets]
    return f"{group.name} {what}; {', '.join(lost)}" if lost else f"{group.name} {what}"


def _condition(group: RaftGroup, member: Member) -> str:
    """Return why a member does not count. If its own API was queried and failed, return that error."""
    if member.node in group.drained:
        return DRAINED
    return group.unknown.get(member.node, member.condition) if member.answers is False else member.condition


def _warnings(group: RaftGroup, targets: frozenset[str]) -> tuple[str, ...]:
    found = []
    if group.leader_node in targets:
        found.append(f"{group.leader_node} is the leader, so a new one will be elected")
    if not group.leader:
        found.append("no leader is known")
    if group.disagreement:
        found.append(f"its members disagree on {group.disagreement}")
    if not group.verified:
        found.append("read over TLS without verification")
    return tuple(found)


def _standing(
    group: RaftGroup, targets: frozenset[str], away: frozenset[str], voters: frozenset[str]
) -> tuple[Remark, ...]:
    """Return a note about a group in which no target votes."""
    found: tuple[str, ...] = ()
    strange = (targets & voters) - {member.node for member in group.members}
    if strange:
        found += (f"{_named(strange)} is a voter in the inventory, but the group does not list it",)
    healthy, needed = _healthy(group, group.voters, away, voters), len(group.voters) // 2 + 1
    if healthy < needed:
        found += (f"its majority is lost: {healthy} of {len(group.voters)} voters healthy",)
    return _about(group, *found)


def _named(nodes: Iterable[str]) -> str:
    names = sorted(nodes)
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"
