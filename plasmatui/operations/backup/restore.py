"""Restores a node's data: unpacks it beside the current data, verifies it, swaps it in, and swaps back on a failure."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from plasmatui import units
from plasmatui.backups.manifest import SNAPSHOT, BackupError, Part, RaftSeen, read_backup
from plasmatui.backups.verify import CHUNK, Contents, check_list, verify_part
from plasmatui.model.operation import RestoreOrder
from plasmatui.model.words import StepResult
from plasmatui.operations.backup.node_data import LIMIT, extract_argv, is_active, real_path
from plasmatui.operations.backup.restore_plan import (
    COPY_LIMIT,
    FILES_LIMIT,
    look,
    manifest_of,
    parts_of,
    service_of,
    steps,
    waves_of,
)
from plasmatui.operations.backup.streams import Copying, Stalls
from plasmatui.operations.backup.transfer_rate import Gauge
from plasmatui.operations.drain import service_pause
from plasmatui.operations.etcd import snapshots
from plasmatui.operations.kind import does
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import system
from plasmatui.remote.isolated_queries import why_failed
from plasmatui.text import clean_line, last_lines
from plasmatui.trace.surprises import check_skipped

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

MARGIN: Final = 64 * 1024 * 1024
"""Bytes that must stay free on the node's file system."""


class Target(msgspec.Struct, frozen=True):
    """Where a service's data is restored to. `active`: the service was running before."""

    service: str
    path: str
    active: bool


@dataclass(frozen=True)
class Item:
    """One archive to restore. `stamp` and `mark` are part of the names of the directories beside the data."""

    part: Part
    contents: Contents
    target: Target
    stamp: str
    mark: str
    file: Path

    @property
    def beside(self) -> str:
        return f"{self.target.path}.restoring-{self.mark}"

    @property
    def old(self) -> str:
        return f"{self.target.path}.before-restore-{self.stamp}"

    @property
    def failed(self) -> str:
        return f"{self.target.path}.failed-restore-{self.mark}"


@does(RestoreOrder, steps, bmc=False, look=look, waves=waves_of, verb="restore")
async def restore(work: NodeWork, order: RestoreOrder) -> None:
    """Restore the node's services one at a time. On a failure, a service gets its old data back."""
    items = await prepare(work, order.backup, order.services)
    await _turn(work, items)
    for item in items:
        await _one(work, order.backup, item)
    with work.uncancelled():
        work.update(message=await told_old(work, items))


async def told_old(work: NodeWork, items: tuple[Item, ...]) -> str:
    """Return how to remove the old data that was moved aside, or "" if there is none or the node does not answer."""
    from plasmatui.model.command import CommandError

    try:
        old = [item.old for item in items if await _exists(system(work), item.old)]
    except CommandError:
        return ""
    return f"when you no longer need the old data, remove it with: ssh {work.node} rm -r {' '.join(old)}" if old else ""


async def prepare(work: NodeWork, backup: str, services: tuple[str, ...], *, group: bool = False) -> tuple[Item, ...]:
    """Run the steps `verify-backup` and `check-node`, which change nothing.

    Raises:
        NodeFailedError: "backup-damaged", "no-space", "data-missing".
    """
    parts, contents = await work.look("verify-backup", lambda: _verify(work, backup, services, group))
    found = await work.remember("check-node", lambda: _check(work, parts, contents), list[Target])
    targets = {target.service: target for target in found}
    stamp = units.stamp(work.history.begun("check-node"))
    return tuple(
        Item(part, contents[part.service], targets[part.service], stamp, work.mark, file) for file, part in parts
    )


async def _verify(
    work: NodeWork, backup: str, services: tuple[str, ...], group: bool
) -> tuple[tuple[tuple[Path, Part], ...], dict[str, Contents]]:
    over = False
    read = 0

    def progress(count: int) -> None:
        nonlocal read
        read += count
        if over:
            raise BackupError("left")

    def verify() -> tuple[tuple[tuple[Path, Part], ...], dict[str, Contents]]:
        named = parts_of(manifest_of(backup, work.node, work.site), services, group=group)
        parts = tuple(_source(backup, work.node, part) for part in named)
        found = {part.service: verify_part(file.parent, part, progress) for file, part in parts}
        return parts, found

    task = asyncio.create_task(asyncio.to_thread(verify), name=f"verify a backup of {work.node}")
    try:
        while not task.done():
            work.progress(f"{units.size(read)} read")
            await asyncio.wait((task,), timeout=0.5)
        return task.result()
    except BackupError as error:
        raise NodeFailedError("backup-damaged", f"{work.node}: {error}; nothing was touched") from None
    finally:
        over = True
        await asyncio.gather(task, return_exceptions=True)


def _source(backup: str, node: str, part: Part) -> tuple[Path, Part]:
    """Return the file to restore a part from. All nodes use the same snapshot."""
    snapshot = read_backup(Path(backup)).snapshot(part.service) if part.codec == SNAPSHOT else None
    node, part = snapshot if snapshot is not None else (node, part)
    return Path(backup) / node / part.file, part


async def _check(work: NodeWork, parts: tuple[tuple[Path, Part], ...], contents: dict[str, Contents]) -> list[Target]:
    host = system(work)
    targets = []
    for _, part in parts:
        service = service_of(part, work.site)
        path = await real_path(host, service.data or part.path) or part.path
        parent = path.rpartition("/")[0]
        if await real_path(host, parent) is None:
            raise NodeFailedError(
                "data-missing", f"{work.node}: {path} cannot be created, because {parent} does not exist"
            )
        if (await host.run(("findmnt", "--mountpoint", path), limit=LIMIT)).status == 0:
            text = f"{work.node}: {path} is a mount point, so its data cannot be moved aside; nothing was touched"
            raise NodeFailedError(
                "restore-failed", f"{text}. Stop {part.service} and unpack {part.file} there yourself"
            )
        needed = sum(each.bytes for each in contents.values())
        ran = await host.run(("df", "-B1", "--output=avail", "--", parent), limit=LIMIT)
        word = ran.out.decode(errors="replace").split()[-1:]
        if not (word and word[0].isdigit()):
            check_skipped(work.node, f"the free space in {parent}", why_failed("df", ran))
        elif int(word[0]) < needed + MARGIN:
            text = (
                f"{work.node}: the data needs {units.size(needed)}, but {parent} has only {units.size(int(word[0]))} "
                "free"
            )
            raise NodeFailedError("no-space", f"{text}; nothing was touched")
        targets.append(Target(part.service, path, await is_active(host, service.unit_name)))
    return targets


async def _turn(work: NodeWork, items: tuple[Item, ...]) -> None:
    work.turns.ready(work.node)
    if any(work.history.was_begun(f"copy-{item.part.service}") for item in items):
        work.done_before("wait-turn")
        return

    stopped = await work.look("wait-turn", lambda: work.turns.turn(work.node, work.progress))
    if stopped:
        work.amend(StepResult.SKIPPED, stopped)
        raise NodeLeftError(f"{stopped}; nothing was changed on it")


async def _one(work: NodeWork, backup: str, item: Item) -> None:
    """Restore one service. On a failure, put its old data back."""
    name, service = item.part.service, service_of(item.part, work.site)
    if work.history.was_begun(f"put-back-{name}"):
        text = f"{work.node}: the engine was restarted before {name} had come up with the restored data"
        await put_back(work, item, NodeFailedError("restore-failed", text))
    await bring(work, backup, item)
    try:
        if item.target.active or work.history.was_begun(f"stop-{name}"):
            await service_pause.stop(work, service, _nothing)
        else:
            work.skip(f"stop-{name}", "it was not running")
        with work.uncancelled():
            await place(work, item)
            await service_pause.start(work, service)
    except NodeFailedError as error:
        if not work.history.begun(f"stop-{name}") and not work.history.begun(
            f"place-{name}"
        ):  # the guard refused, so nothing changed
            await remove_beside(work, item)
            raise
        await put_back(work, item, error)
    work.skip(f"put-back-{name}", "it is healthy")


async def bring(work: NodeWork, backup: str, item: Item) -> None:
    """Run the steps `copy-NAME` and `verify-files-NAME`: unpack the archive beside the current data, and verify the
    files.

    Raises: as `NodeWork.act`; the unpacked files are removed then.
    """
    name = item.part.service
    copying = _Copy(work, item).copying
    # The data was verified then, and may already be in place.
    if work.history.was_done(f"place-{name}") or work.history.was_begun(f"stop-{name}"):
        work.done_before(f"copy-{name}")
        work.done_before(f"verify-files-{name}")
        return
    try:
        await work.act(f"copy-{name}", copying.run, stop=copying.stop)
        await work.look(f"verify-files-{name}", lambda: _compare(work, item))
    except (NodeFailedError, NodeLeftError):
        await remove_beside(work, item)
        raise


async def remove_beside(work: NodeWork, item: Item) -> None:
    """Remove unpacked files that are not used. Errors are ignored."""
    await _remove(work, item.beside)


async def _remove(work: NodeWork, *paths: str) -> None:
    from plasmatui.model.command import CommandError

    try:
        await system(work).run(("rm", "-rf", "--", *paths), limit=FILES_LIMIT)
    except CommandError as error:
        work.log(f"{' and '.join(paths)} may be left: {error.message}")


class _Copy:
    """Streams an archive to the node."""

    def __init__(self, work: NodeWork, item: Item) -> None:
        self._work = work
        self._file = item.file
        self._item = item
        self.copying = Copying(work, item.part.service, self._copy, "; its data was not changed")

    async def _copy(self) -> None:
        try:
            await self._send()
        except OSError as error:
            raise NodeFailedError("backup-damaged", f"{self._work.node}: {self._file}: {error.strerror}") from None

    async def _send(self) -> None:
        work, item, host = self._work, self._item, system(self._work)
        snapshot = f"{item.beside}.snapshot"
        await host.run(("rm", "-rf", "--", item.beside, snapshot), limit=FILES_LIMIT, check=True)
        if item.part.codec == SNAPSHOT:
            argv: tuple[str, ...] = ("sh", "-c", 'umask 077; cat > "$1"', "sh", snapshot)
        else:
            argv = extract_argv(item.beside, item.part.codec)
            await host.run(("mkdir", "-m", "700", "--", item.beside), limit=LIMIT, check=True)
        gauge = Gauge(item.part.service, item.part.bytes, work.pace.bandwidth, work.progress, exact=True)
        async with Stalls(work, item.part.service) as stalls:

            async def source() -> AsyncIterator[bytes]:
                with self._file.open("rb") as file:
                    while data := await asyncio.to_thread(file.read, CHUNK // 4):
                        yield data
                        await gauge.passed(len(data))
                        stalls.moved()

            ended = await host.send(argv, source(), limit=COPY_LIMIT)
        if ended.status != 0:
            lines = last_lines(ended.err)
            reason = lines[-1] if lines else "no output"
            text = f"{work.node}: {argv[0]} exited with status {ended.status}: {reason}"
            raise NodeFailedError("restore-failed", f"{text}; its data was not changed", lines)
        if item.part.codec == SNAPSHOT:
            await snapshots.unpack(work, snapshot, item.beside, item.target.path, item.part.raft or RaftSeen())
            return
        top = item.contents.top  # --strip-components removes it
        await host.run(("chown", f"{top.uid}:{top.gid}", "--", item.beside), limit=LIMIT, check=True)
        await host.run(("chmod", f"{top.mode & 0o7777:04o}", "--", item.beside), limit=LIMIT, check=True)


async def _compare(work: NodeWork, item: Item) -> None:
    """Compare the unpacked files with the backup: checksums with sha256sum, the rest with find. A snapshot was
    already verified when it was restored into a data directory."""
    host = system(work)
    if item.part.codec == SNAPSHOT:
        if not await _exists(host, f"{item.beside}/member"):
            text = f"{work.node}: {item.beside} is empty, so the service's data was not changed"
            raise NodeFailedError("restore-failed", text)
        return
    sums = check_list(item.contents, item.beside)
    if sums:
        argv = ("sha256sum", "--check", "--quiet", "--strict", "-")
        ran = await host.run(argv, limit=FILES_LIMIT, input=sums)
        if ran.status != 0:
            lines = last_lines(ran.out + ran.err)
            text = f"{work.node}: the received files differ from the backup: {lines[0] if lines else 'sha256sum fails'}"
            raise NodeFailedError("restore-failed", f"{text}; its data was not changed", lines)
    ran = await host.run(("find", item.beside, "-printf", "%y %m %U %G %P\\0"), limit=FILES_LIMIT, check=True)
    found = set(filter(None, ran.out.decode("utf-8", "surrogateescape").split("\0")))
    wanted = {_shown(member) for member in item.contents.members}
    wrong = sorted({entry for entry in found ^ wanted if not entry.startswith("l ")})
    if wrong:
        text = (
            f"{work.node}: a restored file has another owner, mode or name than in the backup: "
            f"{clean_line(wrong[0], 200)}"
        )
        raise NodeFailedError("restore-failed", f"{text}; its data was not changed", tuple(wrong))


def _shown(member: object) -> str:
    from plasmatui.backups.verify import Member

    assert isinstance(member, Member)
    kind = {"file": "f", "link": "f", "directory": "d", "symlink": "l", "fifo": "p"}[member.kind]
    return f"{kind} {member.mode & 0o7777:o} {member.uid} {member.gid} {member.path}"


async def place(work: NodeWork, item: Item) -> None:
    """Run the step `place-NAME`. Each move is checked before it is made, so that an interrupted swap can be
    completed."""

    async def do() -> None:
        host = system(work)
        if await _exists(host, item.beside):
            await _move(host, item.target.path, item.old)
            await _move(host, item.beside, item.target.path)
        if not await placed():
            raise NodeFailedError("restore-failed", f"{work.node}: {item.target.path} is not in place")

    async def placed() -> bool:
        host = system(work)
        return not await _exists(host, item.beside) and await _exists(host, item.target.path)

    await work.act(f"place-{item.part.service}", do, seen=placed)


async def put_back(work: NodeWork, item: Item, error: NodeFailedError) -> None:
    """Put the old directory back, and start the service again if it was running.

    Raises:
        NodeFailedError: always: with the original failure, and whether the earlier state was restored.
    """
    try:
        await move_back(work, item, well=True)
    except NodeFailedError as second:
        text = f"{error.message}. The old data could not be put back: {second.message}. It is in {item.old}"
        raise NodeFailedError(error.id, text, (*error.evidence, *second.evidence)) from None
    raise NodeFailedError(error.id, f"{error.message}; the old data is in place again", error.evidence)


async def move_back(work: NodeWork, item: Item, *, well: bool) -> None:
    """Run the step `put-back-NAME`, which cannot be cancelled. With `well`, the service must be healthy afterwards, if
    it was running.

    Raises:
        NodeFailedError: the earlier state was not restored.
    """
    service = service_of(item.part, work.site)

    async def do() -> None:
        host = system(work)
        await host.run(("systemctl", "stop", "--", service.unit_name), limit=service_pause.STOP_LIMIT, check=True)
        old = await _exists(host, item.old)
        if (old or await placed(host)) and not await _exists(host, item.failed):
            await _move(host, item.target.path, item.failed)
        if old:
            await _move(host, item.old, item.target.path)
        if item.target.active:
            await host.run(("systemctl", "reset-failed", "--", service.unit_name), limit=LIMIT)
            await host.run(("systemctl", "start", "--", service.unit_name), limit=service_pause.START_LIMIT, check=True)
            if well:
                await service_pause.wait_healthy(work, service)

    async def placed(host: Host) -> bool:
        """Whether the restored data is in a place where there was no data before."""
        begun = bool(work.history.begun(f"place-{item.part.service}"))
        return begun and not await _exists(host, item.beside) and await _exists(host, item.target.path)

    with work.uncancelled():
        await work.act(f"put-back-{item.part.service}", do)
    # Only after the step, which uses these names to see how far it got.
    await _remove(work, item.beside, item.failed)


async def _exists(host: Host, path: str) -> bool:
    return (await host.run(("test", "-e", path), limit=LIMIT)).status == 0


async def _move(host: Host, old: str, new: str) -> None:
    """Rename a directory if it exists. It is never moved into another directory."""
    if await _exists(host, old):
        await host.run(("mv", "-T", "--", old, new), limit=LIMIT, check=True)


async def _nothing() -> None:
    pass
