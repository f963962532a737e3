"""Watches a node's first boot: its join units, its services, and its membership in the raft groups."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import TYPE_CHECKING

from plasmatui.cluster.calls import members_call
from plasmatui.model.command import CommandError
from plasmatui.model.event import LifecycleChanged
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Lifecycle, Stage
from plasmatui.operations.etcd import joining as etcd
from plasmatui.operations.health_gate import wait_for_services
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.roles import groups_in as groups_in
from plasmatui.operations.runner.roles import groups_of as groups_of
from plasmatui.operations.runner.roles import left_by as left_by
from plasmatui.operations.runner.roles import services_of as services_of
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.remote.retrying import ask

if TYPE_CHECKING:
    from plasmatui.cluster.join import JoinProgress

FIRST_BOOT_LIMIT = 900.0
"""Seconds for the join units. Their own health check gives up after 120."""

JOIN_LIMIT = 600.0
READ_LIMIT = 30.0
JOIN_TRIES = 3
"""Number of retries for a node without a vote."""

PACE = 1.0

MAX_LINES = 500
"""Maximum number of journal lines to read from a join unit."""


def join_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that watch the first boot of a node with this profile; none for a profile without services."""
    from plasmatui.cluster.join import UNITS

    services, groups = services_of(node, site), groups_of(node, site)
    found: list[Step] = []
    joins = _with_unit(groups) or (_with_unit(groups_in(site)) if services else ())
    units = " ".join(UNITS[group] for group in joins)
    if joins:
        text = "Restart join units that failed before"
        found.append(
            Step(
                "start-join",
                text,
                f"ssh {node} systemctl restart {units}",
                READ_LIMIT,
                effect=Effect.HARMLESS,
                phase=Phase.JOIN,
                repeatable=True,
            )
        )
    if _with_unit(groups):
        text = "Watch the join units of the first boot"
        found.append(
            Step(
                "wait-first-boot",
                text,
                f"ssh {node} journalctl -o json -u ... ({units})",
                FIRST_BOOT_LIMIT,
                phase=Phase.JOIN,
            )
        )
    found += etcd.join_steps(node, site)
    if services:
        found.append(
            Step(
                "see-health",
                "Wait until its services are healthy",
                "GET /health of each",
                wait_for_services.LIMIT,
                phase=Phase.JOIN,
            )
        )
    if groups:
        text = f"Wait until it is a healthy voter of {' and '.join(groups)}"
        found.append(Step("see-joined", text, members_call(site.inventory(), groups), JOIN_LIMIT))
    elif joins:
        text = "If it has a join unit, wait until it is a healthy member that does not vote"
        found.append(Step("see-listed", text, members_call(site.inventory(), joins), JOIN_LIMIT))
    return tuple(found)


def _with_unit(groups: Iterable[str]) -> tuple[str, ...]:
    """Return the groups that a unit of the first boot joins."""
    from plasmatui.cluster.join import UNITS

    return tuple(group for group in groups if group in UNITS)


async def see_join(work: NodeWork) -> None:
    """Run the steps of `join_steps`."""
    node, boots = work.node, work.site.boots
    services, groups = services_of(node, work.site), groups_of(node, work.site)
    units = _with_unit(groups)
    joins = units or (_with_unit(groups_in(work.site)) if services else ())
    work.tell(LifecycleChanged(Lifecycle.JOINING))
    if joins and work.again:
        await work.act("start-join", lambda: _start_again(work, joins))
    elif joins:
        work.skip("start-join", "it is their first start")
    if units:
        boots.stage(node, Stage.FIRST_BOOT, "running", "the join units of the first boot")
        await work.look("wait-first-boot", lambda: _first_boot(work, units))
        boots.stage(node, Stage.FIRST_BOOT, "done", "the join units have finished")
    await etcd.join(work)
    if services:
        boots.stage(node, Stage.SERVICES_UP, "running", "the services of its profile")
        seen = await work.look("see-health", lambda: wait_for_services.wait_healthy(work))
        boots.stage(node, Stage.SERVICES_UP, "done", seen)
    if groups:
        boots.stage(node, Stage.JOINING, "running", " and ".join(groups))
        text = await work.look("see-joined", lambda: _joined(work, groups))
        boots.stage(node, Stage.JOINING, "done", text)
        boots.stage(node, Stage.VOTER, "done", text)
    elif joins:
        boots.stage(node, Stage.JOINING, "running", "as a member without a vote")
        text = await work.look("see-listed", lambda: _listed(work, joins))
        boots.stage(node, Stage.JOINING, "done", text)
    boots.stage(node, Stage.HEALTHY, "done", "in service")
    work.tell(LifecycleChanged(Lifecycle.ACTIVE))


async def _start_again(work: NodeWork, groups: tuple[str, ...]) -> None:
    """Start the failed join units again, and leave the others alone."""
    from plasmatui.cluster.join import UNITS

    host = system(work)
    for group in groups:
        state = await ask(host, ("systemctl", "is-active", UNITS[group]), limit=READ_LIMIT)
        if state.out.strip() == b"failed":
            work.log(f"{UNITS[group]} failed before; restarting it")
            await host.run(("systemctl", "restart", UNITS[group]), limit=READ_LIMIT)


async def _first_boot(work: NodeWork, groups: tuple[str, ...]) -> None:
    """Follow the join units until each has joined its group.

    Raises:
        NodeFailedError: "join-refused" or "first-boot-timeout", with the unit's own message.
    """
    from plasmatui.cluster.join import JoinState

    async for _ in Polls(PACE):
        found = [await _progress(work, group) for group in groups]
        refused = [each for each in found if each.state is JoinState.REFUSED]
        if refused:
            raise _refused(work, refused[0])
        if all(each.state in (JoinState.JOINED, JoinState.VOTER) or each.bootstrap for each in found):
            return
        work.progress("; ".join(f"{each.group}: {each.message or each.state}" for each in found))


async def _progress(work: NodeWork, group: str) -> JoinProgress:
    from plasmatui.cluster.join import UNITS, JoinProgress, progress

    argv = ("journalctl", "--output=json", f"--lines={MAX_LINES}", "--no-pager", f"--unit={UNITS[group]}")
    try:
        ran = await system(work).run(argv, limit=READ_LIMIT)
    except CommandError as error:
        if error.lasting:
            raise
        return JoinProgress(group, message=error.message)
    return progress(group, ran.out.decode(errors="replace").splitlines())


def _refused(work: NodeWork, found: JoinProgress) -> NodeFailedError:
    work.site.boots.stage(work.node, Stage.FIRST_BOOT, "failed", found.message)
    text = f"{work.node}: {found.group}: {found.reason}"
    return NodeFailedError(found.finding, text, (found.message,), found.remedy)


async def _listed(work: NodeWork, groups: tuple[str, ...]) -> str:
    """Wait until a node without a vote is a healthy member, and return what was seen. Only groups whose join unit on
    the node prints something count."""
    from plasmatui.cluster.join import JoinState

    found = [await _progress(work, group) for group in groups]
    joins = tuple(each.group for each in found if each.state is not JoinState.UNKNOWN)
    if not joins:
        return "no join unit of the node has printed anything"
    for again in range(JOIN_TRIES, -1, -1):
        try:
            await _first_boot(work, joins)
            break
        except NodeFailedError as error:
            if not again:
                raise
            await _led(work, joins, error)
            await _start_again(work, joins)
            await asyncio.sleep(PACE)  # until the unit prints something again
    return await _joined(work, joins)


async def _led(work: NodeWork, groups: tuple[str, ...], error: NodeFailedError) -> None:
    """Wait until the groups have leaders. A node that started before the voters installed with it was refused for
    lack of one.

    Raises:
        NodeFailedError: `error`, if there is no leader within half of the step's timeout.
    """
    from plasmatui.cluster.members import read_group

    work.log(f"{error.message}; it will be retried when {' and '.join(groups)} have a leader")
    try:
        async with asyncio.timeout(JOIN_LIMIT / 2):
            for group in groups:
                async for _ in Polls(PACE):
                    if (await read_group(work.site.cluster(), group)).leader:
                        break
                    work.progress(f"{group} has no leader yet")
    except TimeoutError:
        raise error from None


async def _joined(work: NodeWork, groups: tuple[str, ...]) -> str:
    """Wait until every group lists the node as a healthy voter, or as a healthy member if it has no vote. Return
    what was seen.

    Raises:
        NodeFailedError: "join-refused", shortly before the step's timeout.
    """
    from plasmatui.cluster.members import read_group
    from plasmatui.cluster.services import joined

    votes = groups_of(work.node, work.site)
    async for _ in Polls(PACE, JOIN_LIMIT * 0.95):
        seen = []
        for group in groups:
            group_state = await read_group(work.site.cluster(), group)
            member = group_state.member(work.node)
            shown = joined(group_state, work.node)
            seen.append((bool(shown.ok) and member is not None and (member.voter or group not in votes), shown.message))
        text = "; ".join(message for _, message in seen)
        if all(ok for ok, _ in seen):
            return text
        work.progress(text)
    raise NodeFailedError("join-refused", f"{work.node}: {text}", tuple(message for _, message in seen))
