"""Removes a node from its raft groups, so that it can rejoin under the same name."""

from __future__ import annotations

from functools import partial

import msgspec

from plasmatui.cluster.calls import remove_call
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.operations.install.joining import left_by
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site

LEAVE_LIMIT = 120.0
PACE = 1.0


def leave_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return one step for each group of the cluster. The last one settles: a retry does not drain a node that was
    removed."""
    steps = tuple(
        Step(
            f"leave-{group}",
            f"Remove it from the members of {group}",
            f"{remove_call(site.inventory(), group, node)} at the leader of {group}",
            LEAVE_LIMIT,
            proof=f"{group} does not list it",
            effect=Effect.LEAVES_GROUP,
            service=group,
            phase=Phase.LEAVE,
        )
        for group in left_by(node, site)
    )
    return (*steps[:-1], *(msgspec.structs.replace(step, settles=True) for step in steps[-1:]))


async def leave_groups(work: NodeWork) -> None:
    """Run the steps of `leave_steps`."""
    for group in left_by(work.node, work.site):
        await work.act(f"leave-{group}", partial(_leave, work, group), seen=partial(_is_out, work, group))


async def _is_out(work: NodeWork, name: str) -> bool:
    from plasmatui.cluster.members import read_group

    group = await read_group(work.site.cluster(), name)
    return group.readable and group.member(work.node) is None


async def _leave(work: NodeWork, name: str) -> None:
    """Remove the member, and check that the others no longer list it.

    Raises:
        NodeFailedError: "quorum-lost": the group cannot be read, or does not accept the removal; "refused": the
            guard, which is asked again, does not allow it.
    """
    from plasmatui.cluster.errors import ServiceError
    from plasmatui.cluster.members import read_group, remove_member

    clients = work.site.cluster()
    text = ""
    async for _ in Polls(PACE, LEAVE_LIMIT * 0.9):
        group = await read_group(clients, name)
        listed = [member for member in group.members if member.node == work.node]
        member = min(listed, key=lambda each: each.healthy, default=None)  # first one that was never removed
        if group.readable and member is None:
            work.log(f"{name}: {work.node} is not a member")
            return
        if member is not None:
            await work.judge()
            try:
                await remove_member(clients, group, member.id)
            except ServiceError as error:
                text = error.message
        else:
            text = f"{name}: its members cannot be read"
        work.progress(text or f"{name}: removal requested")
    raise NodeFailedError("quorum-lost", f"{work.node}: it could not be removed from {name}: {text}", (text,))
