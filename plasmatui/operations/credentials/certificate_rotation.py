"""Rotates certificates of nodes: issues them here, uploads them beside the old ones, and reloads one service at a
time.

A service has loaded a certificate when it presents it and is healthy. If one service fails, the old files are put back,
and every service that was restarted is restarted again with them.
"""

from __future__ import annotations

import asyncio

from plasmatui.base.tls import is_pin
from plasmatui.certs import rotate as pairs
from plasmatui.certs.issue import IssueError, Pair
from plasmatui.inventory.secrets import reference
from plasmatui.model.command import CommandError
from plasmatui.model.operation import CertsRotateOrder, NodePlan
from plasmatui.model.words import StepResult
from plasmatui.operations.credentials import certificate_files
from plasmatui.operations.credentials.certificate_files import NodeFiles
from plasmatui.operations.credentials.certificate_services import Shows, see_all, take
from plasmatui.operations.credentials.certificate_state import Found, expects, find
from plasmatui.operations.credentials.certificates_plan import rotating
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system


async def look(order: CertsRotateOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[NodePlan, ...]:
    """Add to each plan the node's current certificate. Skip nodes whose certificate cannot be rotated. Raft leaders
    come last."""
    inventory = site.inventory()
    try:
        problem = await asyncio.to_thread(pairs.why_not, inventory, reference(order.passphrase))
    except ValueError as error:
        problem = f"--passphrase: {error}"
    pinned = [service.name for service in inventory.services.values() if is_pin(service.verify_tls)]
    if problem:
        return tuple(NodePlan(plan.node, skipped=problem) for plan in plans)
    leaders = await _leaders(site) if len(plans) > 1 else {}
    looked = await asyncio.gather(*(_look(plan, site, pinned, leaders.get(plan.node, "")) for plan in plans))
    return tuple(sorted(looked, key=lambda plan: plan.node in leaders))


async def _leaders(site: Site) -> dict[str, str]:
    """Return the nodes that lead raft groups, with their groups. Restarting a leader causes an election."""
    from plasmatui.cluster.members import read_groups

    found: dict[str, list[str]] = {}
    for group in await read_groups(site.cluster()):
        if group.leader_node:
            found.setdefault(group.leader_node, []).append(group.name)
    return {node: " and ".join(names) for node, names in found.items()}


async def _look(plan: NodePlan, site: Site, pinned: list[str], leads: str) -> NodePlan:
    used = [service for service in rotating(plan.node, site) if service in pinned]
    if used:
        text = f"services.{used[0]}.verify_tls pins the current certificate. Replace that pin with the CA's file first"
        return NodePlan(plan.node, skipped=f"{plan.node}: {text}")
    try:
        found = await find(plan.node, site, NodeFiles(plan.node, ""))
    except (CommandError, NodeFailedError) as error:
        return NodePlan(plan.node, skipped=error.message, cause=error.id)
    if found.why_useless:
        return NodePlan(plan.node, skipped=f"{plan.node}: {found.why_useless}")
    notes = [f"{plan.node}: its certificate {found.words}", *found.notes]
    if leads:
        notes.append(f"{plan.node}: it leads {leads}, so it goes last")
    return NodePlan(plan.node, plan.steps, "", (*plan.notes, *notes))


async def rotate(work: NodeWork, order: CertsRotateOrder) -> None:
    """Give the node its new certificate."""
    files = NodeFiles(work.node, work.mark)
    found = await work.look("check-node", lambda: find(work.node, work.site, files, strict=not _changed(work)))
    if found.why_useless and not _changed(work):
        raise NodeFailedError("service-unhealthy", f"{work.node}: {found.why_useless}; nothing was changed")
    if not work.record.before:
        work.update(before=found.words)
    if work.history.was_begun("put-back") and not work.history.was_done(
        "see-certificates"
    ):  # otherwise it was not needed
        text = f"{work.node}: the engine was restarted before every service had loaded the new certificate"
        await _put_back(work, files, found, NodeFailedError("service-unhealthy", text))
    inventory = work.site.inventory()
    await work.act("issue", lambda: _issue(work, order), seen=lambda: _is_staged(work))
    pair = await asyncio.to_thread(pairs.staged, inventory, work.node)
    if pair is None and not work.history.was_done("adopt"):
        raise NodeFailedError("secrets", f"{work.node}: the new key and certificate are missing in {inventory.secrets}")
    if pair is not None:
        await _deploy(work, files, found, pair)
    await work.act("adopt", lambda: _adopt(work))
    await work.act("remove-old", lambda: certificate_files.remove(system(work), files))
    pairs.discard(inventory, work.node)
    work.update(after=(await find(work.node, work.site, files)).words)


async def _deploy(work: NodeWork, files: NodeFiles, found: Found, pair: Pair) -> None:
    """Upload the files and let the services load them. On a failure, restore the earlier state."""
    host = system(work)
    taken: list[str] = []
    try:
        await work.act("upload", lambda: certificate_files.upload(host, files, pair, found.key, found.certificate))
        await work.act("verify-files", lambda: _verify(work, files, found, pair))
        await work.act(
            "place", lambda: _place(work, files, pair), seen=lambda: certificate_files.placed(host, files, pair)
        )
        shows = expects(found, pair)
        for service in rotating(work.node, work.site):
            if await _one(work, service, shows):
                taken.append(service)
        left = await work.look("see-certificates", lambda: see_all(work, shows))
        work.update(message="; ".join((*_own(shows), *left)))
    except NodeFailedError as error:
        if _changed(work):
            await _put_back(work, files, found, error)
        try:
            await work.act("remove-old", lambda: certificate_files.remove(host, files))
        except NodeFailedError as second:  # the first failure is the cause
            work.log(f"the uploaded files could not be removed: {second.message}")
        raise error from None
    except NodeLeftError as error:
        if not _changed(work):
            raise
        text = (
            f"the new files are in place; {', '.join(taken) or 'no service'} loaded them, and the others will at "
            "their next start"
        )
        raise NodeLeftError(f"{error}; {text}") from None
    work.skip("put-back", "every service has loaded the new certificate")


def _own(shows: Shows) -> tuple[str, ...]:
    """Return a note about services that were left unchanged because they use their own certificate."""
    names = ", ".join(sorted(shows.own))
    return (f"these services have their own certificates, and were not changed: {names}",) if names else ()


async def _one(work: NodeWork, service: str, shows: Shows) -> bool:
    """Let one service load the certificate, or note why it is left unchanged. Return whether it was loaded."""
    notes: list[str] = []

    async def do() -> None:
        notes.append(await take(work, service, shows))

    await work.act(f"take-{service}", do)
    if notes and notes[0]:
        work.amend(StepResult.SKIPPED, notes[0])
    return not (notes and notes[0])


async def _put_back(work: NodeWork, files: NodeFiles, found: Found, error: NodeFailedError) -> None:
    """Restore the old files, and restart every service with them.

    Raises:
        NodeFailedError: always: with the original failure, and whether the earlier state was restored.
    """
    work.commit()  # a cancel must not leave a service without a certificate that it accepts
    try:
        await work.act("put-back", lambda: _restore(work, files, found))
    except NodeFailedError as second:
        text = f"{error.message}. The old certificate could not be put back completely: {second.message}"
        raise NodeFailedError(error.id, text, (*error.evidence, *second.evidence)) from None
    raise NodeFailedError(error.id, f"{error.message}; the old certificate was put back", error.evidence)


async def _restore(work: NodeWork, files: NodeFiles, found: Found) -> None:
    await certificate_files.put_back(system(work), files)
    before = Shows(found.old, found.running)
    for service in rotating(work.node, work.site):
        if work.history.begun(f"take-{service}"):
            work.progress(f"{service} with the old certificate")
            await take(work, service, before, put_back=True)
    await asyncio.to_thread(pairs.discard, work.site.inventory(), work.node)


def _changed(work: NodeWork) -> bool:
    """Whether the operation changed something on the node, now or before the engine restarted."""
    return bool(work.history.begun("place"))


async def _issue(work: NodeWork, order: CertsRotateOrder) -> None:
    try:
        await asyncio.to_thread(pairs.stage, work.site.inventory(), work.node, reference(order.passphrase))
    except (IssueError, ValueError) as error:
        raise NodeFailedError("secrets", f"{work.node}: {error}") from None


async def _is_staged(work: NodeWork) -> bool:
    return await asyncio.to_thread(pairs.staged, work.site.inventory(), work.node) is not None


async def _verify(work: NodeWork, files: NodeFiles, found: Found, pair: Pair) -> None:
    wrong = list(await asyncio.to_thread(pairs.faults, work.site.inventory(), work.node, pair))
    wrong += await certificate_files.arrived(system(work), files, pair, found.key)
    if wrong:
        raise NodeFailedError("secrets", f"{work.node}: {wrong[0]}; nothing was changed", tuple(wrong))


async def _place(work: NodeWork, files: NodeFiles, pair: Pair) -> None:
    host = system(work)
    await certificate_files.place(host, files)
    if not await certificate_files.placed(host, files, pair):
        raise NodeFailedError("secrets", f"{work.node}: the new files are not in place")


async def _adopt(work: NodeWork) -> None:
    try:
        await asyncio.to_thread(pairs.adopt, work.site.inventory(), work.node)
    except IssueError as error:
        raise NodeFailedError("secrets", f"{work.node}: {error}") from None
