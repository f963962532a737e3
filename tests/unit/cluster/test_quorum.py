"""The guard: majorities, counted without those in transition and unknown; what it says; and that it never errs."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from plasmatui.cluster.quorum import Remark, merged, recovered, rest, verdict
from plasmatui.cluster.raft import NOT_IN_INVENTORY, Member, RaftGroup

NODES = ("node01", "node02", "node03")
VOTERS = frozenset(NODES)
NONE: frozenset[str] = frozenset()


def group(name: str = "chainfire", nodes: tuple[str, ...] = NODES, **bad: str) -> RaftGroup:
    members = tuple(
        Member(node, node, f"{node}:2380", bad.get(node, "healthy"), "leader" if node == nodes[0] else "follower")
        for node in nodes
    )
    return RaftGroup(name, members, leader=nodes[0], asked=nodes)


def test_one_of_three_may_go_and_the_risk_is_told() -> None:
    found = verdict([group()], frozenset({"node02"}), NONE, voters=VOTERS)
    assert found.allowed
    assert (found.group, found.healthy_left, found.voters, found.needed) == ("chainfire", 2, 3, 2)
    assert found.reason == "chainfire: 3 of 3 voters healthy. Taking node02 out leaves 2, and quorum needs 2"
    assert found.warnings == ("chainfire: one more lost voter breaks the majority",)


def test_a_second_one_is_refused_with_counts_and_the_lost_one_named() -> None:
    found = verdict([group(node03="unhealthy")], frozenset({"node02"}), NONE)
    assert not found.allowed
    assert found.reason == (
        "chainfire: 2 of 3 voters healthy (node03 unhealthy). Taking node02 out leaves 1, and quorum needs 2"
    )


def test_those_in_transition_count_as_lost() -> None:
    found = verdict([group()], frozenset({"node02"}), frozenset({"node01"}))
    assert not found.allowed
    assert "node01 in transition" in found.reason
    assert "2 of 3" in found.reason


def test_a_silent_member_is_lost_though_the_leader_calls_it_healthy() -> None:
    seen = group()
    silent = replace(seen, members=tuple(replace(m, answers=m.node != "node03") for m in seen.members))
    found = verdict([silent], frozenset({"node02"}), NONE)
    assert not found.allowed
    assert "node03 does not answer" in found.reason


def test_a_group_that_does_not_work_is_disturbed_only_to_mend_it() -> None:
    full = replace(group(), alarms=("its database is full",))
    target = frozenset({"node02"})
    assert verdict([full], target, NONE).reason == "chainfire: its database is full"
    assert verdict([full], target, NONE, restores=True).allowed
    assert (
        rest([replace(full, members=(*full.members, Member("d", "d", status="healthy")))], target, NONE).allowed
        is False
    )
    assert verdict([full], frozenset({"worker"}), NONE).allowed


def test_a_voter_of_one_group_is_none_of_another() -> None:
    others = frozenset({"db1", "db2", "db3"})
    seen = replace(group(), nodes=VOTERS)
    found = verdict([seen], frozenset({"db1"}), NONE, voters=VOTERS | others)
    assert (found.allowed, found.warnings) == (True, ())
    silent = RaftGroup("etcd", unknown={"db2": "no answer"}, nodes=others)
    assert verdict([silent], frozenset({"node01"}), NONE, voters=VOTERS | others).allowed
    assert not verdict([silent], frozenset({"db1"}), NONE, voters=VOTERS | others).allowed


def test_two_targets_at_once_are_judged_together() -> None:
    assert not verdict([group()], frozenset({"node01", "node02"}), NONE).allowed
    five = group(nodes=("a", "b", "c", "d", "e"))
    assert verdict([five], frozenset({"a", "b"}), NONE).allowed
    assert not verdict([five], frozenset({"a", "b"}), frozenset({"c"})).allowed


def test_each_group_must_keep_its_majority_and_the_refusing_one_is_named() -> None:
    found = verdict([group(), group("flaredb", node01="down")], frozenset({"node02"}), NONE)
    assert not found.allowed
    assert found.group == "flaredb"
    assert found.reason.startswith("flaredb: 2 of 3")


def test_nodes_that_do_not_vote_are_no_matter_but_a_lost_majority_is_told() -> None:
    found = verdict([group(node01="down", node02="down")], frozenset({"worker01"}), NONE, voters=VOTERS)
    assert found.allowed
    assert found.group == ""
    assert found.warnings == ("chainfire: its majority is lost: 1 of 3 voters healthy",)


def test_a_voter_of_the_inventory_that_the_group_does_not_list_is_told() -> None:
    found = verdict([group(nodes=("node01", "node03"))], frozenset({"node02"}), NONE, voters=VOTERS)
    assert found.allowed
    assert found.warnings == ("chainfire: node02 is a voter in the inventory, but the group does not list it",)


def test_a_lost_majority_refuses_every_voter_and_says_so() -> None:
    found = verdict([group(node01="down", node03="down")], frozenset({"node03"}), NONE)
    assert not found.allowed
    assert "Quorum needs 2, so it is already lost" in found.reason


def test_an_only_voter_is_refused() -> None:
    found = verdict([group(nodes=("node01",))], frozenset({"node01"}), NONE)
    assert not found.allowed
    assert found.reason == "chainfire: 1 of 1 voters healthy. Taking node01 out leaves 0, and quorum needs 1"


def test_learners_neither_count_nor_need_a_guard() -> None:
    seen = group(nodes=(*NODES, "node04"))
    with_learner = replace(seen, members=tuple(replace(m, voter=m.node != "node04") for m in seen.members))
    assert verdict([with_learner], frozenset({"node04"}), NONE).group == ""
    assert verdict([with_learner], frozenset({"node02"}), NONE).voters == 3


def test_what_cannot_be_read_refuses_voters_of_the_inventory_only() -> None:
    dark = RaftGroup("chainfire", unknown={"node01": "no connection to port 2379 in time"})
    found = verdict([dark], frozenset({"node02"}), NONE, voters=VOTERS)
    assert not found.allowed
    assert found.reason == (
        "chainfire: its members cannot be read (node01: no connection to port 2379 in time). "
        "The inventory says that node02 is a voter, so quorum may be lost"
    )
    assert verdict([dark], frozenset({"worker01"}), NONE, voters=VOTERS).allowed


def test_a_cluster_that_does_not_exist_yet_does_not_block_its_first_nodes() -> None:
    dark = RaftGroup("chainfire", unknown={"node01": "no connection"})
    forming = verdict([dark], VOTERS, NONE, voters=VOTERS, bootstrapping=True)
    assert (forming.allowed, forming.warnings) == (True, ("chainfire: there is no cluster yet",))
    assert not verdict([dark], VOTERS, NONE, voters=VOTERS).allowed


def test_forming_a_cluster_never_takes_a_voter_that_is_there() -> None:
    forming = group(node02="joining", node03="joining")
    assert verdict([forming], frozenset({"node02", "node03"}), NONE, voters=VOTERS, bootstrapping=True).allowed
    assert not verdict([forming], frozenset({"node01"}), NONE, voters=VOTERS, bootstrapping=True).allowed


def test_a_member_on_no_known_node_may_be_the_target() -> None:
    seen = group()
    members = (replace(seen.members[0]), replace(seen.members[1], node=""), replace(seen.members[2], status="down"))
    found = verdict([replace(seen, members=members)], frozenset({"node02"}), NONE, voters=VOTERS)
    assert not found.allowed
    assert found.healthy_left == 1


def test_a_member_on_no_known_node_may_be_on_a_silent_one() -> None:
    seen = group()
    strange = replace(seen.members[2], id="c.internal", node="")
    silent = replace(seen, members=(*seen.members[:2], strange), unknown={"node03": "no answer"})
    assert not verdict([silent], frozenset({"node02"}), NONE, voters=VOTERS).allowed
    assert verdict([replace(silent, unknown={})], frozenset({"node02"}), NONE, voters=VOTERS).allowed


def test_a_node_has_one_healthy_member() -> None:
    seen = group()
    twice = replace(seen, members=(*seen.members, replace(seen.members[2], id="its former member")))
    assert not verdict([twice], frozenset({"node02"}), NONE).allowed


def test_a_leader_a_disagreement_and_unverified_tls_are_warned_of() -> None:
    seen = replace(group(), disagreement="the leader: a says b", verified=False)
    warnings = verdict([seen], frozenset({"node01"}), NONE).warnings
    assert warnings == (
        "chainfire: node01 is the leader, so a new one will be elected",
        "chainfire: its members disagree on the leader: a says b",
        "chainfire: read over TLS without verification",
        "chainfire: one more lost voter breaks the majority",
    )


names = st.sampled_from([f"n{i}" for i in range(1, 8)])
nodesets = st.frozensets(names, max_size=5)
members = st.builds(
    Member,
    id=names,
    node=names | st.just(""),
    status=st.sampled_from(["healthy", "healthy", "unhealthy", ""]),
    voter=st.booleans() | st.just(True),
    answers=st.sampled_from([True, None, False]),
)
groups = st.lists(
    st.builds(
        RaftGroup,
        name=st.sampled_from(["chainfire", "flaredb"]),
        members=st.lists(members, max_size=7).map(tuple),
        asked=st.sampled_from([(), ("n1",), ("n1",)]),
    ),
    max_size=2,
)


def majority_stays(group: RaftGroup, down: frozenset[str]) -> bool:
    """Counted another way, from the words of the rule."""
    left = [m for m in group.members if m.voter and m.status == "healthy" and m.answers is not False]
    return 2 * len([m for m in left if m.node not in down]) > len([m for m in group.members if m.voter])


@settings(max_examples=100)
@given(groups, nodesets, nodesets, nodesets)
def test_it_never_allows_what_breaks_a_majority(
    groups: list[RaftGroup], targets: frozenset[str], away: frozenset[str], voters: frozenset[str]
) -> None:
    found = verdict(groups, targets, away, voters=voters)
    for each in groups:
        if each.asked and any(m.voter and m.node in targets for m in each.members):
            assert not found.allowed or majority_stays(each, targets | away)
        if not each.asked and targets & voters:
            assert not found.allowed


@settings(max_examples=100)
@given(groups, nodesets, nodesets, nodesets, nodesets, nodesets)
def test_more_targets_and_more_away_never_allow_more(
    groups: list[RaftGroup],
    targets: frozenset[str],
    away: frozenset[str],
    voters: frozenset[str],
    more: frozenset[str],
    farther: frozenset[str],
) -> None:
    if verdict(groups, targets | more, away | farther, voters=voters).allowed:
        assert verdict(groups, targets, away, voters=voters).allowed


@settings(max_examples=100)
@given(groups, nodesets, nodesets, nodesets, st.booleans(), st.data())
def test_knowing_less_never_allows_more(
    groups: list[RaftGroup],
    targets: frozenset[str],
    away: frozenset[str],
    voters: frozenset[str],
    silent: bool,
    data: st.DataObject,
) -> None:
    dimmer = [
        replace(
            each,
            members=tuple(
                (replace(m, answers=False) if silent else replace(m, status="")) if data.draw(st.booleans()) else m
                for m in each.members
            ),
        )
        for each in groups
    ]
    if verdict(dimmer, targets, away, voters=voters).allowed:
        assert verdict(groups, targets, away, voters=voters).allowed


@settings(max_examples=100)
@given(groups, nodesets, nodesets, nodesets)
def test_what_is_left_after_a_departure_may_lose_one_more(
    groups: list[RaftGroup], leavers: frozenset[str], away: frozenset[str], voters: frozenset[str]
) -> None:
    found = rest(groups, leavers, away, voters=voters)
    for each in groups:
        left = replace(each, members=tuple(m for m in each.members if m.node not in leavers))
        if each.asked and len(left.voters) < len(each.voters) and found.allowed:
            assert majority_stays(left, away)
            assert len(left.voters) >= 3
        if not each.asked and leavers & voters:
            assert not found.allowed


def test_what_holds_for_several_groups_is_said_once() -> None:
    healthy, leads = (
        [Remark(name, "3 of 3 healthy") for name in ("chainfire", "flaredb")],
        Remark("flaredb", "n1 leads"),
    )
    assert merged([*healthy, leads, leads]) == ("chainfire and flaredb: 3 of 3 healthy", "flaredb: n1 leads")


def test_a_voter_that_the_inventory_does_not_have_is_named_with_what_to_do() -> None:
    seen = group(node03=NOT_IN_INVENTORY)
    seen = replace(seen, members=tuple(replace(m, node="" if m.id == "node03" else m.node) for m in seen.members))
    found = verdict([seen], frozenset({"node02"}), NONE)
    assert not found.allowed
    assert found.reason == (
        "chainfire: 2 of 3 voters healthy (node03 not in the inventory). Taking node02 out leaves 1, and quorum "
        "needs 2. node03 at node03:2380: this voter counts as lost, because only nodes of the inventory are asked. "
        "Add its machine to the inventory, or remove the member from chainfire if it is gone"
    )


def test_a_group_that_cannot_be_read_lets_only_a_way_back_pass() -> None:
    silent, target = RaftGroup("chainfire", unknown={"node01": "no answer"}), frozenset({"node02"})
    assert [verdict([silent], target, NONE, voters=VOTERS, restores=each).allowed for each in (False, True)] == [
        False,
        True,
    ]
    assert recovered([silent, RaftGroup("empty", asked=NODES)], NONE) == ()


def test_a_voter_that_the_group_has_dropped_by_itself_counts_as_lost() -> None:
    shrunk, target = replace(group(nodes=(*NODES, "node04")), missing=("node05", "node06")), frozenset({"node02"})
    assert [verdict([replace(shrunk, shrinks=each)], target, NONE).allowed for each in (False, True)] == [True, False]


def test_a_new_cluster_does_not_excuse_a_node_that_may_run_an_unknown_member() -> None:
    members = (*group(nodes=NODES[:1]).members, Member("stranger", "", status="healthy"))
    found = verdict([replace(group(), members=members)], frozenset({"node02"}), NONE, voters=VOTERS, bootstrapping=True)
    assert not found.allowed


FIVE = (*NODES, "node04", "node05")
STRANGER = Member("old", "", "10.0.0.9:2380", NOT_IN_INVENTORY)


@pytest.mark.parametrize(
    ("seen", "target", "away", "reason", "risk", "warnings"),
    [
        (
            group(nodes=FIVE),
            "node02",
            "",
            "5 of 5 voters healthy. Taking node02 out leaves 4, and quorum needs 3",
            "",
            "",
        ),
        (
            group(nodes=FIVE),
            "node01",
            "",
            "leaves 4, and quorum needs 3",
            "",
            "node01 is the leader, so a new one will be elected",
        ),
        (replace(group(nodes=FIVE), leader=""), "node02", "", "needs 3", "", "no leader is known"),
        (replace(group(nodes=FIVE), disagreement="it"), "node02", "", "needs 3", "", "its members disagree on it"),
        (replace(group(nodes=FIVE), verified=False), "node02", "", "needs 3", "", "read over TLS without verification"),
        (group(nodes=NODES[1::-1]), "node01", "", "needs 2", "can lose no more voters", ""),
        (
            group(),
            "node02",
            "node02 node03",
            "(node03 in transition). Taking node02 out leaves 1, and quorum needs 2",
            "can lose no more voters; an operation is running on node03",
            "",
        ),
        (
            group(node03="down"),
            "node02",
            "node03",
            "(node03 down). Taking node02 out leaves 1, and quorum needs 2",
            "can lose no more voters; node03 down",
            "",
        ),
        (
            replace(group(node03="down"), drained=frozenset({"node03"})),
            "node02",
            "",
            "(node03 is drained). Taking node02 out leaves 1, and quorum needs 2",
            "can lose no more voters; node03 is drained",
            "",
        ),
        (
            group(node01="down", node03="down"),
            "node02",
            "",
            "so it is already lost",
            "has lost its majority; node01 down, node03 down",
            "",
        ),
        (
            replace(group(), members=(*group(nodes=FIVE).members, STRANGER)),
            "node02",
            "",
            "needs 4",
            "",
            "one more lost voter breaks the majority",
        ),
        (
            replace(group(), members=(*group().members, STRANGER)),
            "node02",
            "",
            "if it is gone",
            f"can lose no more voters; old {STRANGER.condition}",
            "",
        ),
        (group(), "worker", "", "is affected", "", ""),
        (group(), "worker", "node01 node02", "is affected", "", "its majority is lost: 1 of 3 voters healthy"),
        (
            group(nodes=("node01",)),
            "node02",
            "",
            "is affected",
            "",
            "node02 is a voter in the inventory, but the group does not list it",
        ),
        (
            RaftGroup("chainfire"),
            "node02",
            "",
            "node02 is a voter, so quorum may be lost",
            "chainfire: its members cannot be read (there is nobody to ask)",
            "",
        ),
        (RaftGroup("chainfire", asked=("node01",)), "worker", "", "is affected", "", "node01 lists no voter"),
    ],
)
def test_what_the_guard_says(seen, target, away, reason, risk, warnings) -> None:
    found = verdict([seen], frozenset({target}), frozenset(away.split()), voters=VOTERS)
    assert found.reason.endswith(reason)
    assert (found.risk.removeprefix("chainfire "), found.allowed) == (risk, not risk)
    assert [each.words for each in found.cautions] == [warnings] * bool(warnings)


@pytest.mark.parametrize(
    ("seen", "allowed", "reason"),
    [
        (group(nodes=FIVE), True, "leaves 4 voters, 4 of them healthy. 4 voters tolerate no more failures than 3"),
        (group(nodes=FIVE[:4]), True, "leaves 3 voters, 3 of them healthy"),
        (group(nodes=FIVE[:4], node03="down", node04="down"), False, "1 of them healthy, and quorum needs 2"),
        (group(), False, "leaves 2 voters, so one failure would stop the group"),
        (replace(group(nodes=FIVE), alarms=("it is full",)), False, "it is full"),
        (group(nodes=("node01",)), True, "no voter of a raft group is affected"),
        (RaftGroup("chainfire"), False, "so quorum may be lost"),
        (RaftGroup("chainfire", asked=NODES), False, "so quorum may be lost"),
    ],
)
def test_what_the_guard_says_about_a_removal(seen, allowed, reason) -> None:
    found = rest([seen], frozenset({"node02"}), NONE, voters=VOTERS)
    assert (found.allowed, found.reason.endswith(reason), found.risk) == (
        allowed,
        True,
        "" if allowed else found.reason,
    )
