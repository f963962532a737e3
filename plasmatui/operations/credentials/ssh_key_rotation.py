"""Rotates the provisioning key on nodes: adds the new key, tests it, switches to it, and only then removes the old
one.

The key named in the inventory is accepted at all times; during the rotation, both keys are. Progress can be read from
the nodes and the inventory, so the rotation can be resumed after the engine ends.
"""

from __future__ import annotations

import asyncio
import os
import shlex
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from plasmatui import units
from plasmatui.certs.authorized import has_key, with_key, without_key
from plasmatui.certs.sshkeys import KeyFileError, make_key, next_path, public_line, read_key
from plasmatui.flake.generated import is_generated
from plasmatui.inventory.nodesets import fold
from plasmatui.inventory.text.edit import EditError
from plasmatui.model.command import CommandError
from plasmatui.model.operation import NodePlan, SshKeysRotateOrder
from plasmatui.operations.credentials import ssh_keys_plan
from plasmatui.operations.credentials.authorized_keys import login, read_keys, tried, write_keys
from plasmatui.operations.credentials.login_checks import after_rotation, replace_in_flake
from plasmatui.operations.runner.errors import NodeFailedError, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.runner.site_access import Site

PACE = 0.5
SWITCH, STOP = "switch", "stop"
"""Possible answers when hosts outside the node set do not answer."""


async def look(
    order: SshKeysRotateOrder, plans: tuple[NodePlan, ...], site: Site
) -> tuple[SshKeysRotateOrder, tuple[NodePlan, ...]]:
    """Choose the new key's file, and add to each plan the node's current keys and which other hosts must accept the new
    one."""
    key = site.inventory().ssh.key
    if key and not (order.old and order.new):
        new = order.new or await asyncio.to_thread(next_path, key, units.stamp()[:8])
        order = SshKeysRotateOrder(key, new)
    problem = await asyncio.to_thread(_problem, order)
    if problem:
        return order, tuple(NodePlan(plan.node, skipped=problem) for plan in plans)
    looked = await asyncio.gather(*(_look(order, plan, site) for plan in plans))
    silent = tuple(plan.node for plan in looked if plan.skipped)
    notes = _notes(order, site, frozenset(plan.node for plan in plans), silent)
    first = next((plan for plan in looked if not plan.skipped), None)
    return order, tuple(replace(plan, notes=(*plan.notes, *notes)) if plan is first else plan for plan in looked)


def _problem(order: SshKeysRotateOrder) -> str:
    """Return why no key can be rotated, or ""."""
    if not order.old:
        return (
            "ssh.key is not set in the inventory, so the keys come from an agent or from your ~/.ssh. Replace them "
            "there."
        )
    old = Path(os.path.expanduser(order.old))
    if old.with_name(f"{old.name}-cert.pub").exists():
        return f"{old} logs in by a certificate of an SSH CA. Have that CA sign a new key instead"
    try:
        public_line(order.old)
        if Path(os.path.expanduser(order.new)).exists():
            public_line(order.new)
    except KeyFileError as error:
        return str(error)
    return ""


async def _look(order: SshKeysRotateOrder, plan: NodePlan, site: Site) -> NodePlan:
    """Query one node. Skip it if it does not answer: otherwise it would stop the others. If it refuses the old key it
    stays in the plan: its part fails, and the key is not switched."""
    from plasmatui.remote.connection_errors import ConnectError, Why

    steps = ssh_keys_plan.steps(order, plan.node, site)
    try:
        text = await _keys_of(site, plan.node, order.old)
    except (CommandError, NodeFailedError) as error:
        if isinstance(error, ConnectError) and error.why in (Why.REFUSED, Why.UNREACHABLE, Why.SILENT, Why.DROPPED):
            return NodePlan(plan.node, skipped=error.message, cause=error.id)
        return NodePlan(
            plan.node, steps, notes=(*plan.notes, f"{error.message}. Until that is fixed, the key will not be changed")
        )
    lines = sum(1 for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#"))
    own = has_key(text, await asyncio.to_thread(public_line, order.old))
    keys = "1 key" if lines == 1 else f"{lines} keys"
    note = f"{plan.node}: {keys} in authorized_keys{'' if own else ', the old one is authorized by its configuration'}"
    return NodePlan(plan.node, steps, "", (*plan.notes, note))


def _notes(order: SshKeysRotateOrder, site: Site, chosen: frozenset[str], silent: tuple[str, ...]) -> tuple[str, ...]:
    outside = [node for node in site.inventory().nodes if node not in chosen]
    notes = [f"put {order.new}.pub into the flake and the netboot images, or each installation brings the old key back"]
    if is_generated(site.inventory()):
        notes = ["the new key replaces the old one in flake/authorized_keys. Update the nodes afterwards"]
    if silent:
        notes.append(
            f"{fold(silent)}: skipped, because SSH does not answer. You will be asked before ssh.key is switched"
        )
    if outside:
        notes.append(
            f"{fold(outside)}: not in the set. These nodes must accept the new key too, or nothing is switched"
        )
    notes += [f"{host}: must accept the new key too. Add it there first" for host in _other_hosts(site)]
    return tuple(notes)


def _other_hosts(site: Site) -> tuple[str, ...]:
    """Return hosts that are not nodes but use the same key: a jump host, log hosts."""
    inventory = site.inventory()
    return tuple(
        dict.fromkeys(
            host
            for host in (*inventory.ssh.jump.split(",")[:1], *(log.ssh for log in inventory.logs))
            if host not in ("", "none")
        )
    )


async def rotate(work: NodeWork, order: SshKeysRotateOrder) -> None:
    """Install the new key on the node, then remove the old one."""
    if not order.old or not order.new:
        raise NodeFailedError("refused", f"{work.node}: the operation names no keys. Make a plan for it first")
    await work.act("make-key", lambda: _make(work, order))
    old, new = await asyncio.to_thread(_publics, order)
    if not work.record.before:
        work.update(before=read_key(order.old).fingerprint)
    await work.act("add-key", lambda: _add(work, order, old, new))
    await work.look("verify-new", lambda: _enter(work, order.new))
    await work.look("wait-others", lambda: _wait(work, order))
    await work.act("switch-inventory", lambda: _switch(work, order), seen=lambda: _is_switched(work, order))
    await work.act("remove-old", lambda: _remove(work, order, old))
    notes, update = [], f"`plasmatui update {fold(work.peers)}`"
    in_flake = await _replace_in_flake(work, old, new)
    if await work.look("verify-removed", lambda: tried(work.site, work.node, order.old)):
        way = f"Run {update}" if in_flake else f"Remove that key from the flake, and run {update}"
        notes.append(f"the node's configuration still accepts the old key. {way}")
    elif in_flake:
        notes.append(f"the flake has the new key. Run {update}")
    notes.append(await asyncio.to_thread(after_rotation, work.node, work.site.inventory()))
    work.update(after=read_key(order.new).fingerprint, message="; ".join(filter(None, notes)))


async def _replace_in_flake(work: NodeWork, old: str, new: str) -> bool:
    try:
        async with work.site.writing:
            return await asyncio.to_thread(replace_in_flake, work.site.inventory(), old, new)
    except OSError as error:
        work.log(f"the flake keeps the old key: {error}")
        return False


def _publics(order: SshKeysRotateOrder) -> tuple[str, str]:
    try:
        return public_line(order.old), public_line(order.new, _comment(order))
    except KeyFileError as error:
        raise NodeFailedError("ssh-refused", str(error)) from None


def _comment(order: SshKeysRotateOrder) -> str:
    return read_key(order.old).comment or "provisioning"


async def _make(work: NodeWork, order: SshKeysRotateOrder) -> None:
    try:
        await asyncio.to_thread(make_key, order.new, _comment(order))
    except KeyFileError as error:
        raise NodeFailedError("ssh-refused", f"{work.node}: {error}") from None


def _switched(work: NodeWork, order: SshKeysRotateOrder) -> bool:
    return Path(os.path.expanduser(work.site.inventory().ssh.key)) == Path(os.path.expanduser(order.new))


async def _is_switched(work: NodeWork, order: SshKeysRotateOrder) -> bool:
    return _switched(work, order)


async def _keys_of(site: Site, node: str, key: str) -> str:
    async with login(site, node, key) as host:
        return (await read_keys(host))[1]


async def _add(work: NodeWork, order: SshKeysRotateOrder, old: str, new: str) -> None:
    """Add the new key to the node's authorized keys. Raises NodeFailedError, CommandError: the node cannot be reached,
    or another program manages the file."""
    async with login(work.site, work.node, order.new if _switched(work, order) else order.old) as host:
        path, text = await read_keys(host)
        changed = with_key(text, old, new)
        if changed != text:
            await write_keys(host, path, changed)
            work.log(f"{path}: {new.split(None, 2)[0]} {read_key(order.new).fingerprint} was added")


async def _enter(work: NodeWork, key: str) -> None:
    """Log in with only this key."""
    async with login(work.site, work.node, key):
        work.log(f"{work.node} accepts {key}")


async def _wait(work: NodeWork, order: SshKeysRotateOrder) -> None:
    """Wait until all nodes of the set accept the new key. All but the first then wait until the first has switched.

    Raises:
        NodeFailedError: "peers": a node does not accept it.
    """
    if _switched(work, order):
        return
    work.turns.ready(work.node)
    stopped = await work.turns.turn(work.node, work.progress)
    first = min(work.peers)
    async for _ in Polls(PACE):
        if (stopped := stopped or work.turns.stopped) or work.node == first or _switched(work, order):
            break
        work.progress(f"{first} switches the inventory")
    if stopped and not _switched(work, order):
        text = f"the node accepts both keys. The old key stays in use as ssh.key: {stopped}"
        raise NodeFailedError("peers", f"{work.node}: {text}")


async def _switch(work: NodeWork, order: SshKeysRotateOrder) -> None:
    """Name the new key in the inventory, if no host would refuse it.

    Raises:
        NodeFailedError: "peers": a host outside the set refuses the new key; "inventory": it cannot be edited.
        NodeLeftError: a person chose to stop.
    """
    if _switched(work, order):
        return
    await _see_outside(work, order)
    try:
        diff = await work.site.amend(lambda editor: editor.set_ssh_key(_written(work, order.new)))
    except EditError as error:
        raise NodeFailedError("inventory", f"{work.node}: ssh.key cannot be switched: {error}") from None
    for line in diff.splitlines():
        work.log(line)


def _written(work: NodeWork, path: str) -> str:
    """Return the path written like the old one: with ~ if that has one."""
    home = Path.home()
    if work.site.inventory().ssh.key.startswith("~") and Path(path).is_relative_to(home):
        return f"~/{Path(path).relative_to(home)}"
    return path


async def _see_outside(work: NodeWork, order: SshKeysRotateOrder) -> None:
    site = work.site
    outside = [node for node in site.inventory().nodes if node not in work.peers]
    hosts = _other_hosts(site)
    answers = await asyncio.gather(
        *(_asked(partial(tried, site, node, order.new)) for node in outside),
        *(_asked(partial(site.hosts().lets_in, host, order.new)) for host in hosts),
    )
    found = dict(zip((*outside, *hosts), answers, strict=True))
    refused = [name for name, answer in found.items() if answer is False]
    silent = [name for name, answer in found.items() if isinstance(answer, str)]
    if refused:
        text = (
            f"{', '.join(refused[:5])} {'do' if len(refused) > 1 else 'does'} not accept the new key, and could no "
            "longer be reached"
        )
        hint = f"Add {'them' if len(refused) > 1 else 'it'} to the set, or authorize {shlex.quote(order.new)}.pub there"
        raise NodeFailedError("peers", f"{work.node}: {text}. The key was not switched. {hint}")
    if silent:
        work.log("\n".join(f"{name}: {found[name]}" for name in silent))
        names = fold(silent)
        answer = await work.ask(
            f"{names}: SSH does not answer, so the new key could not be tested. Once ssh.key is switched, {order.old} "
            "may be the only way in",
            {SWITCH: "switch", STOP: "leave both keys everywhere"},
        )
        if answer == STOP:
            raise NodeLeftError("ssh.key was not changed, because the answer was stop. The node accepts both keys")


async def _asked(ask: Callable[[], Awaitable[bool]]) -> bool | str:
    """Return whether the host accepts the key, or why that is unknown."""
    try:
        return await ask()
    except CommandError as error:
        return error.message


async def _remove(work: NodeWork, order: SshKeysRotateOrder, old: str) -> None:
    """Remove the old key. The connection stays open until a second one has shown that the new key is accepted.

    Raises:
        NodeFailedError: "ssh-refused": it is not accepted; the old key was put back.
    """
    async with login(work.site, work.node, order.new) as host:
        path, text = await read_keys(host)
        left = without_key(text, old)
        if left == text:
            work.log(f"{path} does not hold the old key")
            return
        await write_keys(host, path, left)
        try:
            await _enter(work, order.new)
        except CommandError as error:
            await write_keys(host, path, text)
            why = (
                f"the new key was refused after the old one was removed ({error.message}), so the old key was put back"
            )
            raise NodeFailedError("ssh-refused", f"{work.node}: {why}") from None
        work.log(f"{path}: the old key was removed")
