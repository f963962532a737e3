"""The consequences of a plan that follow from its steps, whatever the order."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from plasmatui.model.consequences import Reboot, WayBack
from plasmatui.model.operation import NodePlan, Order
from plasmatui.model.phases import Phases
from plasmatui.model.step import Effect, with_phases
from plasmatui.model.words import OperationState, Power
from plasmatui.operations.kind import Leaves
from plasmatui.operations.kinds import kind_of, word_of
from plasmatui.operations.runner.site import Site


class Outlook:
    """Adds phases and reboots to the plans of one order's nodes."""

    def __init__(self, order: Order, site: Site) -> None:
        self._site = site
        self._ends_off = kind_of(order).leaves(order) is Leaves.OFF
        self._usual = partial(site.ledger.usual, word_of(order))
        self._phases: dict[tuple[object, ...], dict[str, float]] = {}  # most nodes have the same steps

    def added(self, plan: NodePlan) -> NodePlan:
        """Return the plan with them. An order that has looked at the node's system knows better whether it reboots."""
        key = tuple((step.id, step.waits) for step in plan.steps)
        if key not in self._phases:
            stated = self._site.inventory().policy.phase_times
            phases = Phases(with_phases(plan.steps), self._usual, stated).of((), OperationState.PLANNED)
            self._phases[key] = {each.phase.value: each.usual for each in phases}
        known = plan.consequences
        reboots = known.reboots if known.reboots is not Reboot.NO or known.way_back is not WayBack.NOT_NEEDED else None
        return replace(
            plan, consequences=replace(known, phases=self._phases[key], reboots=reboots or self._reboots(plan))
        )

    def _reboots(self, plan: NodePlan) -> Reboot:
        if self._ends_off or self._site.state(plan.node).power.value is Power.OFF:
            return Reboot.NO
        stops = [step for step in plan.steps if step.effect is Effect.STOPS_MACHINE and not step.on_failure]
        return Reboot.YES if any(step.case is None for step in stops) else Reboot.UNKNOWN if stops else Reboot.NO
