"""Declares how an operation is run: one coroutine per node, registered with its steps."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING, Any, Concatenate, NamedTuple, ParamSpec, Protocol, TypeVar

from plasmatui.model.operation import NodePlan, Order, Step
from plasmatui.model.step import with_phases
from plasmatui.operations.runner.interfaces import Absence, Judgement

if TYPE_CHECKING:
    from plasmatui.operations.runner.site_access import Site


class Leaves(Enum):
    """The state in which an operation leaves a node that it has disrupted."""

    IN_SERVICE = "in-service"
    OUT = "out"
    """It is drained, or nothing has waited for its services."""

    OFF = "off"


class CheckedPlans(NamedTuple):
    """The plan of each node, and the notes that concern them all."""

    plans: tuple[NodePlan, ...]
    notes: tuple[str, ...]


@dataclass(frozen=True)
class Kind:
    """Declares how one kind of operation is planned and run.

    Attributes:
        act: runs one node's part, given its `NodeWork` and the order.
        steps: returns the steps for one node, without contacting anything.
        level: returns the confirmation level; None: all operations of this kind have the same.
        bmc: the operation is useless on a node whose BMC does not answer. With `powers`, it always needs a BMC.
        powers: switches machines on, so their starts are staggered.
        downloads: nodes fetch a boot image, which counts against the bandwidth limit.
        resumes: a restarted engine continues the operation; otherwise unfinished steps are marked as uncertain.
        look: completes the plan by querying nodes and services. Returns the order with what was found, and each
            node's plan.
        preflight: checks the finished plans against what they need of the site, such as its boot servers. It is
            required with `downloads`.
        waves: groups nodes into waves that run one after the other. If a node fails, no further wave starts.
        judge: replaces the guards for the plan of these nodes.
        by_cluster: level 3 is confirmed by typing the cluster's name.
        verb: used in the phrase that confirms level 3 on many nodes.
        absence: how the operation takes nodes out of their raft groups.
        urgent: it may be an emergency, so it waits neither for a busy node, nor to learn which machine an unreachable
            one is.
        revives: it disrupts a node only to bring it back, so no guard holds it up on a node that is seen to be down.
        decides: it chooses by itself which of its steps a node needs, so each step is held for any hazard.
        vacant: it is refused for a node that is in use.
        replaces: the node may be new hardware.
        prepares: later operations may depend on it, so it lends no node that waits for its turn.
        on_system: the plan names the system that the node runs, and holds only for that.
        leaves: returns how the operation leaves a node.
        canary: the first node of each profile that it changes goes alone; see `rollout.Turns`.
        by_hand: returns whether a person switches a node on, so that it needs no BMC.
        varies: returns the attributes that differ for an order with these options.
    """

    act: Callable[[Any, Any], Awaitable[None]]
    steps: Callable[[Any, str, Site], tuple[Step, ...]]
    level: Callable[[Any], int] | None = None
    bmc: bool = True
    powers: bool = False
    downloads: bool = False
    resumes: bool = True
    look: Callable[[Any, tuple[NodePlan, ...], Site], Awaitable[tuple[Order, tuple[NodePlan, ...]]]] | None = None
    waves: Callable[[Any, tuple[str, ...], Site], tuple[tuple[str, ...], ...]] | None = None
    judge: Callable[[tuple[str, ...], Site], Awaitable[Judgement]] | None = None
    by_cluster: bool = False
    verb: str = ""
    absence: Absence = Absence.AWAY
    urgent: bool = False
    vacant: bool = False
    replaces: bool = False
    prepares: bool = False
    on_system: bool = False
    leaves: Callable[[Any], Leaves] = lambda _: Leaves.IN_SERVICE
    by_hand: Callable[[str, Site], bool] | None = None
    canary: bool = False
    varies: Callable[[Any], dict[str, Any]] | None = None
    revives: bool = False
    decides: bool = False
    preflight: Callable[[Order, tuple[NodePlan, ...], Site], Awaitable[CheckedPlans]] | None = None

    def __post_init__(self) -> None:
        assert self.preflight or not self.downloads, "a network boot needs preflight=check_network_boot"

    @property
    def is_rollout(self) -> bool:
        """Whether it changes or reboots running systems in turn, so that a node may be reached long after its plan."""
        return self.on_system and self.waves is not None


KINDS: dict[type, Kind] = {}
"""How each type of operation is run, once its module is imported: see `operations/kind_registry.py`."""

Act = TypeVar("Act", bound=Callable[..., Awaitable[None]])
Properties = ParamSpec("Properties")
Steps = Callable[[Any, str, "Site"], tuple[Step, ...]]


class Mark(Protocol):
    def __call__(self, act: Act, /) -> Act: ...


def _marking(
    make: Callable[Concatenate[Any, Steps, Properties], Kind],
) -> Callable[Concatenate[type[Order], Steps, Properties], Mark]:
    """Return `does`. Made this way, its keywords are the fields of `Kind`, with their types."""

    def does(order: type[Order], steps: Steps, /, *args: Properties.args, **more: Properties.kwargs) -> Mark:
        """Register the coroutine that runs one node's part of an operation. For the keywords, see `Kind`."""

        def mark(act: Act) -> Act:
            KINDS[order] = make(act, lambda given, node, site: with_phases(steps(given, node, site)), *args, **more)
            return act

        return mark

    return does


does = _marking(Kind)
