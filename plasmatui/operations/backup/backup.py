"""Backs up a node: stops each service, streams its data to this host, starts it, and waits until it is healthy."""

from __future__ import annotations

import asyncio
import errno
import time
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.backups import writer
from plasmatui.backups.manifest import (
    CONFIGURATION,
    INVENTORY,
    MANIFEST,
    SNAPSHOT,
    SUFFIXES,
    BackupError,
    Head,
    NodeManifest,
    Part,
    RaftSeen,
    moment,
    write_json,
)
from plasmatui.base.files import write_atomic
from plasmatui.inventory.inventory import Service
from plasmatui.model.operation import BackupOrder
from plasmatui.model.words import StepResult
from plasmatui.operations.backup import consul, marker_key
from plasmatui.operations.backup.backup_plan import STREAM_LIMIT, look, node_data, services_of, steps, waves_of
from plasmatui.operations.backup.node_data import AT_NIXOS, NodeData, ServiceData, create_argv
from plasmatui.operations.backup.streams import Copying, Stalls
from plasmatui.operations.backup.transfer_rate import Gauge
from plasmatui.operations.drain import service_pause
from plasmatui.operations.etcd import snapshots
from plasmatui.operations.kind import does
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import system
from plasmatui.text import clean_line, last_lines

MARGIN: Final = 64 * 1024 * 1024
"""Bytes that must stay free on this host's disk after a backup."""


@does(BackupOrder, steps, bmc=False, look=look, waves=waves_of, prepares=True)
async def back_up(work: NodeWork, order: BackupOrder) -> None:
    """Back up the node. On a failure, restore its earlier state and mark the written files as partial."""
    found = await work.remember("check-node", lambda: _check(work, order), NodeData)
    place = await _turn(work, order)
    for service in services_of(order, work.node, work.site):
        data = next(each for each in found.data if each.service == service.name)
        if service.kind == "etcd" or service.name in order.snapshots:
            await _snapshot(work, data, service, place)
        else:
            await _service(work, order, found, data, service, place)
    if found.nixos:
        exclude = "" if order.secrets else f"{found.nixos.rpartition('/')[2]}/secrets"
        argv = create_argv(found.nixos, found.codec, exclude)
        configuration = _Stream(work, place, CONFIGURATION, found.nixos, "", 0, False, found.codec, argv, None)
        await work.act(
            "stream-configuration", configuration.copying.run, seen=configuration.seen, stop=configuration.copying.stop
        )
    else:
        work.skip("stream-configuration", f"the node has no {AT_NIXOS}")
    await work.act("write-manifest", lambda: _manifest(work, order, found, place))
    work.update(after=f"{order.directory}/{order.name}/{work.node}")


async def _check(work: NodeWork, order: BackupOrder) -> NodeData:
    found = await node_data(work.site, work.node, services_of(order, work.node, work.site))
    await _room(work, order, found.bytes)
    return found


async def _room(work: NodeWork, order: BackupOrder, needed: int) -> None:
    try:
        free = await asyncio.to_thread(writer.free_bytes, Path(order.directory))
    except OSError as error:
        raise NodeFailedError("no-space", f"{order.directory} on this host: {error.strerror}") from None
    if free < needed + MARGIN:
        text = (
            f"{work.node}: the backup needs {units.size(needed)}, but {order.directory} on this host has only "
            f"{units.size(free)} free"
        )
        raise NodeFailedError("no-space", f"{text}; nothing was stopped")


async def _turn(work: NodeWork, order: BackupOrder) -> Path:
    """Wait for the node's turn, and create its directory."""
    work.turns.ready(work.node)
    if any(work.history.was_begun(f"{verb}-{name}") for verb in ("stop", "stream") for name in _names(work, order)):
        work.done_before("wait-turn")
        return await _begin(work, order)

    async def wait() -> Path | str:
        return await work.turns.turn(work.node, work.progress) or await _begin(work, order)

    stopped = await work.look("wait-turn", wait)
    if isinstance(stopped, str):
        work.amend(StepResult.SKIPPED, stopped)
        raise NodeLeftError(f"{stopped}; nothing was changed on it")
    return stopped


def _names(work: NodeWork, order: BackupOrder) -> tuple[str, ...]:
    return (*(service.name for service in services_of(order, work.node, work.site)), "configuration")


async def _begin(work: NodeWork, order: BackupOrder) -> Path:
    inventory = work.site.inventory()
    directory = Path(order.directory) / order.name
    head = Head(
        inventory.cluster, order.name, moment(time.time()), tuple(sorted(work.peers)), order.live, order.secrets
    )

    def make() -> Path:
        place = writer.begin(directory, head, work.node)
        write_atomic(directory / INVENTORY, inventory.path.read_bytes())
        return place

    try:
        return await asyncio.to_thread(make)
    except OSError as error:
        raise _not_written(work, directory, error) from None


async def _service(
    work: NodeWork, order: BackupOrder, found: NodeData, data: ServiceData, service: Service, place: Path
) -> None:
    """Copy the data of one service. A service that was running is always started again."""
    name = service.name
    quiesce, quiesced = data.active and not order.live, not (data.active and order.live)
    raft = await work.remember(f"read-group-{name}", lambda: _raft(work, order, name), RaftSeen | None)
    argv = create_argv(data.path, found.codec)
    stream = _Stream(work, place, name, data.path, service.unit_name, data.bytes, quiesced, found.codec, argv, raft)
    failure: NodeFailedError | NodeLeftError | None = None
    try:
        if quiesce:
            await service_pause.stop(work, service, lambda: _room(work, order, data.bytes))
        elif not order.live:
            work.skip(f"stop-{name}", "it was not running")
        copy = partial(service_pause.while_stopped, work, service, stream.copying) if quiesce else stream.copying.run
        await work.act(f"stream-{name}", copy, seen=stream.seen, stop=stream.copying.stop)
    except (NodeFailedError, NodeLeftError) as error:
        failure = error
    if quiesce and work.history.begun(f"stop-{name}"):
        await _start_again(work, service, failure)
    elif not order.live:
        work.skip(f"start-{name}", "it was not stopped")
        work.skip(f"see-{name}", "it was not stopped")
    if failure is not None:
        raise failure


async def _snapshot(work: NodeWork, data: ServiceData, service: Service, place: Path) -> None:
    name = service.name

    async def group() -> RaftSeen:
        seen = snapshots.seen(work, service) if service.kind == "etcd" else consul.seen(work, name)
        return await seen

    raft = await work.remember(f"read-group-{name}", group, RaftSeen)
    stream = _Snapshot(work, place, name, data.path, service.unit_name, data.bytes, True, SNAPSHOT, (), raft)
    await work.act(f"stream-{name}", stream.copying.run, seen=stream.seen, stop=stream.copying.stop)


async def _start_again(work: NodeWork, service: Service, failure: NodeFailedError | NodeLeftError | None) -> None:
    try:
        await service_pause.start(work, service)
    except NodeFailedError as error:
        before = f"{failure}; and " if failure is not None else ""
        raise NodeFailedError(error.id, f"{before}{error.message}", error.evidence) from None
    if failure is None and work.left:
        raise NodeLeftError(
            f"{work.left}; {service.name} is running again, but the backup of {work.node} is incomplete"
        )
    if isinstance(failure, NodeLeftError):
        raise NodeLeftError(f"{failure}; {service.name} is running again, but the backup of {work.node} is incomplete")
    if failure is not None:
        text = f"{failure.message}; {service.name} is running again, but the backup of {work.node} is incomplete"
        raise NodeFailedError(failure.id, text, failure.evidence)


async def _raft(work: NodeWork, order: BackupOrder, service: str) -> RaftSeen | None:
    """Return what the members of the service's raft group report about this one; None for a service without a group.
    Write a marker key into Chainfire by which a restore can recognise this backup."""
    from plasmatui.cluster.members import read_group

    if not work.site.inventory().services[service].raft:
        return None
    group = await read_group(work.site.cluster(), service)
    member = group.member(work.node)
    left = ""
    if service == marker_key.SERVICE:
        left = await marker_key.leave(work.site.cluster(), group, work.node, order.name)
    return RaftSeen(
        clean_line(member.id, 60) if member else "",
        ("leader" if member.id == group.leader else "follower") if member else "",
        clean_line(group.leader, 60),
        tuple(each.node or clean_line(each.id, 60) for each in group.voters),
        left,
    )


class _Stream:
    """Streams one archive from the node into a file on this host."""

    def __init__(
        self,
        work: NodeWork,
        place: Path,
        service: str,
        path: str,
        unit: str,
        content: int,
        quiesced: bool,
        codec: str,
        argv: tuple[str, ...],
        raft: RaftSeen | None,
    ) -> None:
        self._work = work
        self._place = place
        self._part = Part(service, path, unit, f"{service}{SUFFIXES[codec]}", 0, "", content, quiesced, "", "", raft)
        self._argv = argv
        self.copying = Copying(work, service, self._write)

    async def seen(self) -> bool:
        """Whether the archive was complete before the engine restarted. A partial one is written again."""
        try:
            return await asyncio.to_thread(writer.entry, self._place, self._part.service) is not None
        except BackupError:
            return False

    async def _write(self) -> None:
        """Stream the archive.

        Raises:
            NodeFailedError: "no-space", "stalled", "backup-failed".
            CommandError: the connection broke.
        """
        try:
            out = await asyncio.to_thread(writer.ArchiveWriter, self._place, self._part.file)
        except OSError as error:
            raise _not_written(self._work, self._place, error) from None
        try:
            await self._receive(out)
        except OSError as error:
            raise _not_written(self._work, self._place, error) from None
        finally:
            out.discard()

    async def _receive(self, out: writer.ArchiveWriter) -> None:
        work, part = self._work, self._part
        gauge = Gauge(part.service, part.content, work.pace.bandwidth, work.progress)
        begin = time.time()
        async with Stalls(work, part.service) as stalls:

            async def sink(data: bytes) -> None:
                await out.write(data)
                await gauge.passed(len(data))
                stalls.moved()

            await self._fill(sink)
        await asyncio.to_thread(out.finish)
        whole = msgspec.structs.replace(
            part, bytes=out.bytes, sha256=out.sha256, begin=moment(begin), end=moment(time.time())
        )
        await asyncio.to_thread(write_json, self._place / f"{part.service}.json", whole)
        work.log(f"{part.service}: {units.size(out.bytes)}, SHA-256 {out.sha256}")

    async def _fill(self, sink: Callable[[bytes], Awaitable[None]]) -> None:
        """Write the archive's bytes to `sink`."""
        work, part = self._work, self._part
        ended = await system(work).receive(self._argv, sink, limit=STREAM_LIMIT)
        lines = last_lines(ended.err)
        for line in lines:
            work.log(line)
        changed = ended.status == 1 and not part.quiesced  # GNU tar: a file changed while it was read
        if ended.status != 0 and not changed:
            text = f"{work.node}: tar of {part.path} exited with status {ended.status}"
            raise NodeFailedError("backup-failed", f"{text}: {lines[-1] if lines else 'no output'}", lines)


class _Snapshot(_Stream):
    """Streams a snapshot of a running etcd or Consul into a file on this host."""

    async def _fill(self, sink: Callable[[bytes], Awaitable[None]]) -> None:
        work, service = self._work, self._work.site.inventory().services[self._part.service]
        async for piece in snapshots.take(work, service) if service.kind == "etcd" else consul.take(work, service.name):
            await sink(piece)


async def _manifest(work: NodeWork, order: BackupOrder, found: NodeData, place: Path) -> None:
    inventory = work.site.inventory()
    entry = inventory.nodes[work.node]
    names = (*(each.service for each in found.data), *((CONFIGURATION,) if found.nixos else ()))

    def write() -> None:
        parts = [writer.entry(place, name) for name in names]
        whole = tuple(part for part in parts if part is not None)
        if len(whole) != len(names):
            raise BackupError(f"{place}: an archive that was already written is missing")
        began = work.record.steps[0].begin if work.record.steps else time.time()
        manifest = NodeManifest(
            inventory.cluster, work.node, entry.profile, entry.voter, found.generation, work.number,
            moment(began), moment(time.time()), order.secrets, whole,
        )  # fmt: skip
        write_json(place / MANIFEST, manifest)
        writer.remove_entries(place)

    try:
        if not (place / MANIFEST).exists():
            await asyncio.to_thread(write)
    except BackupError as error:
        raise NodeFailedError("backup-failed", f"{work.node}: {error}") from None
    except OSError as error:
        raise _not_written(work, place, error) from None


def _not_written(work: NodeWork, place: Path, error: OSError) -> NodeFailedError:
    full = error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
    why = "the disk of this host is full" if full else error.strerror or str(error)
    return NodeFailedError("no-space" if full else "backup-failed", f"{work.node}: {place} cannot be written: {why}")
