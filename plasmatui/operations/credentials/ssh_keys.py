"""Rotates the provisioning key. `ssh_key_rotation` is imported on first use, because it adds 50 ms to the engine's
start."""

from __future__ import annotations

from plasmatui.model.operation import NodePlan, Order, SshKeysRotateOrder
from plasmatui.operations.credentials.ssh_keys_plan import steps, waves
from plasmatui.operations.kind import does
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site


async def look(
    order: SshKeysRotateOrder, plans: tuple[NodePlan, ...], site: Site
) -> tuple[Order, tuple[NodePlan, ...]]:
    """Choose the new key's file. Add to each plan the node's current key, and which other hosts must accept the new
    one."""
    from plasmatui.operations.credentials import ssh_key_rotation

    return await ssh_key_rotation.look(order, plans, site)


@does(SshKeysRotateOrder, steps, bmc=False, look=look, waves=waves)
async def rotate(work: NodeWork, order: SshKeysRotateOrder) -> None:
    """Install the new key on the node, then remove the old one."""
    from plasmatui.operations.credentials import ssh_key_rotation

    await ssh_key_rotation.rotate(work, order)
