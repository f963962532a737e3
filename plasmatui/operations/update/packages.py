"""Lists the packages that an update changes: in the plan for each distinct system, and in every node's log."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable

import msgspec

from plasmatui.inventory.nodesets import fold
from plasmatui.model.command import CommandError
from plasmatui.model.operation import NodePlan, Step, UpdateOrder
from plasmatui.nix.generations import PROFILE
from plasmatui.nix.packages import Changes, closure_argv, compare, parse_closure
from plasmatui.nix.programs import run_local
from plasmatui.nix.tools import OutputError, find_tool
from plasmatui.operations.install.closures import builds_itself
from plasmatui.operations.install.flake import BUILD_LIMIT, build_system, environment
from plasmatui.operations.runner.contract import Contract
from plasmatui.operations.runner.endings import NodeFailedError
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.work import NodeWork
from plasmatui.operations.update.consequences import reboot, restarts, warnings
from plasmatui.text import clean_line

PROGRESS_INTERVAL = 0.25
"""Seconds between two reports of a plan's builds."""

READ_LIMIT = 120.0

MOST_TOLD = 12
"""Maximum number of packages that a plan lists."""

MOST_LOGGED = 500


def changes_step(node: str) -> Step:
    """Return the step that lists the changes. The operation's log has the full list."""
    command = f"ssh {node} nix path-info --recursive --size {PROFILE}; nix path-info --recursive --size TOPLEVEL"
    return Step("see-changes", "List which packages change, and by how much the system grows", command, READ_LIMIT)


async def see_changes(work: NodeWork, order: UpdateOrder, toplevel: str) -> None:
    """Run `changes_step`. A failed comparison does not stop the update."""

    async def see() -> str:
        try:
            async with asyncio.timeout(READ_LIMIT * 0.9):
                found = await _changes(work.node, toplevel, work.site)
                warned = await warnings(order, work.node, toplevel, work.site)
        except (CommandError, OutputError, TimeoutError) as error:
            return f"not known: {error}"
        if warned:  # with -y nobody has read the plan
            work.update(message="; ".join(warned))
        for change in found.packages[:MOST_LOGGED]:
            work.log(str(change))
        return str(found)

    await work.remember("see-changes", see, str)


async def with_changes(order: UpdateOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[NodePlan, ...]:
    """Build every node's system, and add what changes to the plans: once for all nodes with the same changes. Leave
    out a node that would get another host's system. If nobody reads the plan, the operation builds instead."""
    if site.progress is None:
        return plans
    nodes = [plan.node for plan in plans if not plan.skipped]
    progress = _Progress(site.progress, len(nodes))
    found = dict(
        zip(nodes, await asyncio.gather(*(_preview(order, node, site, progress) for node in nodes)), strict=True)
    )
    contract = Contract(order, site)
    problems = {node: contract.contradiction(node, system) for node, (system, _) in found.items()}
    alike: dict[object, list[str]] = {}
    for node, (_, changes) in found.items():
        if problems[node] is None:
            key = changes if isinstance(changes, str) else frozenset((c.name, c.old, c.new) for c in changes.packages)
            alike.setdefault(key, []).append(node)
    notes = {each[0]: _notes(fold(each), found[each[0]][1]) for each in alike.values()}
    built = {node: system for node, (system, _) in found.items() if system and problems[node] is None}
    for text, names in (await _consequences(order, built, site)).items():
        notes[names[0]] = (*notes.get(names[0], ()), f"{fold(names)}: {text}")
    return tuple(
        NodePlan(plan.node, skipped=problem.message, error=problem.id)
        if (problem := problems.get(plan.node)) is not None
        else msgspec.structs.replace(plan, notes=(*plan.notes, *notes.get(plan.node, ())))
        for plan in plans
    )


async def _consequences(order: UpdateOrder, systems: dict[str, str], site: Site) -> dict[str, list[str]]:
    """Return the nodes for each thing that their update does besides changing packages."""

    async def of(node: str, toplevel: str) -> tuple[str, ...]:
        try:
            return tuple(
                [text for read in (restarts, reboot, warnings) for text in await read(order, node, toplevel, site)]
            )
        except CommandError as error:
            return (f"its restarts are not known: {error.message.removeprefix(f'{node}: ')}",)

    found: dict[str, list[str]] = {}
    for node, texts in zip(systems, await asyncio.gather(*map(of, systems, systems.values())), strict=True):
        for text in texts:
            found.setdefault(text, []).append(node)
    return found


class _Progress:
    """Shows the builds of a plan in one line. A `flake.Listener`."""

    def __init__(self, show: Callable[[str], None], total: int) -> None:
        self.done = 0
        self._show = show
        self._total = total
        self._shown = float("-inf")

    def progress(self, text: str, percent: float | None = None) -> None:
        if time.monotonic() - self._shown >= PROGRESS_INTERVAL:
            self._shown = time.monotonic()
            self._show(clean_line(f"building systems, {self.done} of {self._total} done: {text}".rstrip(": "), 200))

    def log(self, text: str) -> None:
        """Drop a line of nix. If the build fails, its error explains why."""


async def _preview(order: UpdateOrder, node: str, site: Site, progress: _Progress) -> tuple[str, Changes | str]:
    """Return a node's new system ("" if it is not built), and its changes or why they are unknown."""
    inventory, system = site.inventory(), ""
    try:
        if builds_itself(node, inventory):
            return "", "not compared: the system is built on the node, and its changes are in the operation's log"
        async with site.building, asyncio.timeout(BUILD_LIMIT):
            progress.progress(node)
            system = await build_system(node, inventory, str(find_tool("nix", inventory)), progress)
        async with asyncio.timeout(READ_LIMIT):
            return system, await _changes(node, system, site)
    except (CommandError, NodeFailedError, OutputError, TimeoutError) as error:
        why = str(error).removeprefix(f"{node}: ") or "timed out"
        effect = "so it is left out" if order.keep_going else "which stops the update (see --keep-going)"
        return system, f"not compared: {why}" if system else f"DOES NOT BUILD, {effect}: {why}"
    finally:
        progress.done += 1


def _notes(names: str, changes: Changes | str) -> tuple[str, ...]:
    if isinstance(changes, str):
        return (f"{names}: {changes}",)
    more = [f"{names}: and {left} more"] if (left := len(changes.packages) - MOST_TOLD) > 0 else []
    return (f"{names}: {changes}", *(f"{names}: {change}" for change in changes.packages[:MOST_TOLD]), *more)


async def _changes(node: str, toplevel: str, site: Site) -> Changes:
    """Raises: CommandError, OutputError."""
    inventory = site.inventory()
    nix = str(find_tool("nix", inventory))
    host = site.hosts().system(node)

    async def on_node(system: str) -> bytes:
        return (await host.run(closure_argv("nix", system), limit=READ_LIMIT, check=True)).out

    async def here(system: str) -> bytes:
        return (await run_local(closure_argv(nix, system), environment(inventory), lambda _: None)).out

    listed = await asyncio.gather(on_node(PROFILE), (on_node if builds_itself(node, inventory) else here)(toplevel))
    return compare(*(parse_closure(each.decode(errors="replace")) for each in listed))
