"""New certificates for nodes. `certificate_rotation` is imported on first use, because it adds 50 ms to the engine's
start."""

from __future__ import annotations

from plasmatui.model.operation import CertsRotateOrder, NodePlan, Order
from plasmatui.operations.credentials.certificates_plan import steps
from plasmatui.operations.kind import does
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site


async def look(order: CertsRotateOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Add to each plan the node's current certificate. Skip nodes whose certificate cannot be rotated. Raft leaders
    come last."""
    from plasmatui.operations.credentials import certificate_rotation

    return order, await certificate_rotation.look(order, plans, site)


@does(CertsRotateOrder, steps, bmc=False, look=look)
async def rotate(work: NodeWork, order: CertsRotateOrder) -> None:
    """Give the node its new certificate."""
    from plasmatui.operations.credentials import certificate_rotation

    await certificate_rotation.rotate(work, order)
