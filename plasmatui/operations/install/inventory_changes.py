"""Changes that an operation makes to the inventory file: shown as a diff in the plan, and applied to the file as it
is later."""

from __future__ import annotations

import asyncio

import msgspec

from plasmatui.inventory.text.edit import EditError, Editor
from plasmatui.model.operation import NodePlan, Step
from plasmatui.model.step import Effect
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Change, Site

LIMIT = 60.0

STEP = "edit-inventory"


def amend_step(text: str) -> Step:
    """Return the step that writes the change."""
    return Step(
        STEP,
        text,
        "the inventory file, comments kept; the engine reads it again",
        LIMIT,
        proof="the file",
        effect=Effect.EDITS_INVENTORY,
        repeatable=True,
    )


async def previewed(plan: NodePlan, change: Change, site: Site) -> NodePlan:
    """Return the plan with the change as a diff. Skip the node if the change cannot be made."""
    try:
        diff = await asyncio.to_thread(_diff, change, site)
    except EditError as error:
        return NodePlan(plan.node, skipped=f"{plan.node}: the inventory cannot be changed: {error}")
    return msgspec.structs.replace(plan, diff=diff)


def _diff(change: Change, site: Site) -> str:
    editor = Editor(site.inventory().path)
    change(editor)
    return editor.edit().diff()


async def amend(work: NodeWork, change: Change) -> None:
    """Run the step. The change is applied to the file as it is now; parts that are already there are not written
    again.

    Raises:
        NodeFailedError: "inventory".
    """
    await work.act(STEP, lambda: _amend(work, change))


async def _amend(work: NodeWork, change: Change) -> None:
    try:
        diff = await work.site.amend(change)
    except EditError as error:
        raise NodeFailedError("inventory", f"{work.node}: {error}. Edit the inventory by hand.") from error
    for line in diff.splitlines() or ["the inventory is already up to date"]:
        work.log(line)
