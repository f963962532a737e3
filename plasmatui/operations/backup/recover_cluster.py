"""One node's part in recovering a lost cluster: prepares its data, then starts its services together with the
others."""

from __future__ import annotations

import asyncio
from functools import partial

from plasmatui.backups.manifest import SNAPSHOT, BackupError, RaftSeen, read_backup
from plasmatui.model.operation import RecoverClusterOrder
from plasmatui.model.words import StepResult
from plasmatui.operations.backup import consul, marker_key
from plasmatui.operations.backup.recover_cluster_plan import READ_LIMIT, chosen, judge, look, steps, waves_of, why_alive
from plasmatui.operations.backup.restore import Item, bring, move_back, place, prepare, remove_beside, told_old
from plasmatui.operations.backup.restore_plan import is_loaded, service_of
from plasmatui.operations.drain import service_pause
from plasmatui.operations.etcd import snapshots
from plasmatui.operations.kind import does
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork


@does(RecoverClusterOrder, steps, bmc=False, look=look, waves=waves_of, judge=judge, by_cluster=True)
async def recover_cluster(work: NodeWork, order: RecoverClusterOrder) -> None:
    """Recover the node. Until all nodes are ready, each can still return to its old data. After the first start, all
    continue."""
    items = await prepare(work, order.backup, (), group=True)
    if not any(_begun(work, "start", item) for item in items):
        await _stand_ready(work, order, items)
    else:
        work.turns.ready(work.node)
    try:
        with work.uncancelled():
            for item in items:
                await service_pause.start(work, service_of(item.part, work.site), partial(_load, work, item))
            await work.look("read-back", lambda: _read_back(work, items))
    except NodeFailedError as error:
        old = ", ".join(item.old for item in items)
        raise NodeFailedError(error.id, f"{error.message}. The previous data is in {old}", error.evidence) from None
    for item in items:
        work.skip(f"put-back-{item.part.service}", "it is healthy")
    with work.uncancelled():
        work.update(message=await told_old(work, items))


async def _stand_ready(work: NodeWork, order: RecoverClusterOrder, items: tuple[Item, ...]) -> None:
    """Run all steps until every node has its restored data in place and its services stopped."""
    try:
        if any(_begun(work, "put-back", item) for item in items):
            raise NodeFailedError(
                "restore-failed", f"{work.node}: its old data was being put back when the engine was restarted"
            )
        await work.look("check-cluster", lambda: _check(work, order, items))
        for item in items:
            await (_make_empty(work, item) if is_loaded(item.part, work.site) else bring(work, order.backup, item))
        for item in reversed(items):
            await service_pause.stop(work, service_of(item.part, work.site), _nothing)
        for item in items:
            await place(work, item)
        await _others(work)
    except (NodeFailedError, NodeLeftError) as error:
        raise await _back(work, items, error) from None


async def _make_empty(work: NodeWork, item: Item) -> None:
    async def do() -> None:
        await remove_beside(work, item)
        await consul.make_empty(work, item.beside, item.target.path, await asyncio.to_thread(own))

    def own() -> RaftSeen:  # `item` is the newest snapshot, which may be another node's
        part = read_backup(item.file.parents[1]).nodes[work.node].part(item.part.service)
        return (part and part.raft) or RaftSeen()

    await work.act(f"copy-{item.part.service}", do)


async def _load(work: NodeWork, item: Item) -> None:
    if not is_loaded(item.part, work.site):
        return
    name = item.part.service
    first = next(node for node in work.site.cluster().nodes_of(name) if node in work.peers)
    if work.node == first:
        await work.act(f"load-{name}", lambda: consul.load(work, name, item.file))
    else:
        work.skip(f"load-{name}", f"{first} does it")


def _begun(work: NodeWork, verb: str, item: Item) -> bool:
    return work.history.was_begun(f"{verb}-{item.part.service}")


async def _check(work: NodeWork, order: RecoverClusterOrder, items: tuple[Item, ...]) -> None:
    from plasmatui.cluster.members import read_groups

    try:
        await asyncio.to_thread(chosen, order, work.peers, work.site)
    except BackupError as error:
        raise NodeFailedError("backup-damaged", f"{work.node}: {error}; nothing was touched") from None
    if work.overridden or any(_begun(work, "stop", item) for item in items):
        return
    refused = why_alive(await read_groups(work.site.cluster()))
    if refused:
        raise NodeFailedError("refused", f"{work.node}: {refused}")


async def _others(work: NodeWork) -> None:
    work.turns.ready(work.node)
    stopped = await work.look("wait-others", lambda: work.turns.turn(work.node, work.progress))
    if stopped:
        work.amend(StepResult.SKIPPED, stopped)
        raise NodeFailedError("restore-failed", f"{work.node}: {stopped}")


async def _back(
    work: NodeWork, items: tuple[Item, ...], error: NodeFailedError | NodeLeftError
) -> NodeFailedError | NodeLeftError:
    """Put the old data back. Return the error that says so."""
    touched = [item for item in items if work.history.begun(f"stop-{item.part.service}")]
    problems = []
    with work.uncancelled():
        for item in touched:
            try:
                await move_back(work, item, well=False)
            except NodeFailedError as second:
                problems.append(second.message)
    for item in items:
        if item not in touched:
            await remove_beside(work, item)
    result = (
        f". The old data could not be put back either: {'; '.join(problems)}"
        if problems
        else "; nothing was replaced on it"
    )
    if isinstance(error, NodeLeftError):
        return NodeLeftError(f"{error}{result}")
    return NodeFailedError(error.id, f"{error.message}{result}", error.evidence)


async def _read_back(work: NodeWork, items: tuple[Item, ...]) -> None:
    """Verify the marker key that the backup wrote, and the revision of snapshots.

    Raises:
        NodeFailedError: "restore-failed": the key is missing, or has another value.
    """
    for item in items:
        if item.part.codec == SNAPSHOT and item.part.raft is not None and not is_loaded(item.part, work.site):
            await snapshots.see(work, item.part.service, item.part.raft.revision)
    await _read_witness(work, next((item for item in items if item.part.service == marker_key.SERVICE), None))


async def _read_witness(work: NodeWork, item: Item | None) -> None:
    wanted = item.part.raft.witness if item is not None and item.part.raft is not None else ""
    if not wanted:
        work.log("the backup wrote no marker key here, so the restore cannot be verified")
        return
    clients = work.site.cluster()
    if not await marker_key.see(clients, work.node, wanted, READ_LIMIT * 0.5):
        found = await marker_key.read(clients, work.node)
        text = (
            f"{work.node}: the restored key {marker_key.KEY} has the SHA-256 {found[:12] or 'none'}, but it had "
            f"{wanted[:12]} at the backup"
        )
        raise NodeFailedError("restore-failed", text)
    work.log(f"key {marker_key.KEY} has the same SHA-256 as in the backup of {work.node}: {wanted}")


async def _nothing() -> None:
    pass
