"""The operation's context, as passed to the work on each node."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from plasmatui.model.operation import NodeRecord, Origin, Pace, Step
from plasmatui.operations.runner.interfaces import Absence
from plasmatui.operations.runner.plan_contract import Contract
from plasmatui.operations.runner.rollout import OneAtATime, Turns


@dataclass(frozen=True)
class OperationContext:
    """The operation's context, as passed to the work on each node.

    Attributes:
        mark: same as `OperationRecord.mark`.
        word: the kind of operation ("install").
        override: a person overrode the guard by typing the cluster's name. overridden: only that of these workloads.
        absence: how the operation takes its nodes out of their raft groups.
        revives, decides, urgent, is_rollout: see `Kind`.
        one_at_a_time: for steps that the nodes take one after the other, although they have no turns.
        keep: saves the node's record in the operation's record. show: the same, for changes that need not be saved.
        peers: all nodes of the operation. again: it retries nodes that failed in another operation.
        origin: where the request came from. break_lock: an admin ignores the locks that the plan named.
        pace: how fast the operation runs. turns: which nodes may start now, where nodes take turns.
        intent: awaited before a step starts, so that the step is in the journal first.
        gate: awaited before a step starts; blocks while the operation is held. held: whether it is held.
        regain: awaited after `gate`; blocks while the node is lent to another operation. If it was, returns its steps
            as they are now. Raises `NodeFailedError` if another engine has taken it.
        contract: compares a node with the confirmed plan. unattended: nobody can answer if it differs.
    """

    number: int
    mark: str
    word: str
    by: str
    override: bool
    peers: frozenset[str]
    again: bool
    origin: Origin
    pace: Pace
    turns: Turns
    absence: Absence
    keep: Callable[[NodeRecord], None]
    show: Callable[[NodeRecord], None]
    intent: Callable[[], Awaitable[bool]]
    gate: Callable[[], Awaitable[None]]
    regain: Callable[[], Awaitable[tuple[Step, ...] | None]]
    held: Callable[[], bool]
    contract: Contract
    unattended: bool
    overridden: frozenset[str]
    break_lock: bool
    revives: bool = False
    decides: bool = False
    urgent: bool = False
    is_rollout: bool = False
    one_at_a_time: OneAtATime = field(default_factory=OneAtATime)
