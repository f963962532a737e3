"""Compares a node's new system with what it has: for the plan, and for the node's log."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from plasmatui.inventory.nodesets import fold
from plasmatui.model.command import CommandError
from plasmatui.model.consequences import Reboot, SharedDetail
from plasmatui.model.health import machine_word
from plasmatui.model.judgement import describe, judge
from plasmatui.model.nixos_version import NixosVersion, downgrade_warning, parse_version
from plasmatui.model.operation import NodePlan, Step, UpdateOrder
from plasmatui.model.system import Mark, flake_of
from plasmatui.model.words import without_node
from plasmatui.nix import boot_parts
from plasmatui.nix.derivations import SYSTEM
from plasmatui.nix.generations import PROFILE
from plasmatui.nix.packages import NOTABLE, Changes, closure_argv, compare, parse_closure
from plasmatui.nix.programs import run_local
from plasmatui.nix.tools import OutputError, find_tool, nix_environment
from plasmatui.operations.disk_unlock.unattended_unlock import can_unlock
from plasmatui.operations.install.closures import builds_itself
from plasmatui.operations.install.nix_calls import Nix, PlanProgress
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.plan_contract import Contract
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.boot_state import changes_argvs, parse_changes, read_boot_state
from plasmatui.operations.update.change_method import Method
from plasmatui.operations.update.consequences import (
    OPTIONS,
    fallback_warning,
    node_warnings,
    warnings,
    with_consequences,
    with_restarts,
)
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.retrying import ask

READ_LIMIT: Final = 120.0

COMPARISON_TIMEOUT: Final = 10.0
"""Seconds for which the plan of a rollback waits for its packages. nix lists a system in less than one."""

MOST_TOLD: Final = 12

MOST_LOGGED: Final = 500

REJECTED_BEFORE: Final = "this same system has failed here before, and was rejected"


def changes_step(node: str) -> Step:
    """Return the step that lists the changes. The operation's log has the full list."""
    command = f"ssh {node} nix path-info --recursive --size {PROFILE} TOPLEVEL"
    return Step("see-changes", "List which packages change, and by how much the system grows", command, 2 * READ_LIMIT)


async def see_changes(
    work: NodeWork, order: UpdateOrder, method: Method, toplevel: str, options: Mapping[str, Any] | None
) -> None:
    """Run `changes_step`. A failed comparison does not stop the update, and loses no warning.

    Args:
        options: those of `consequences.OPTIONS`; None if an earlier engine has built the system.
    """

    async def see() -> str:
        host, boot_changes = system(work), None
        try:
            programs = (closure_argv("nix", PROFILE), closure_argv("nix", toplevel), *changes_argvs(toplevel))
            old, new, *parts = await ask_batch(host, programs, limit=READ_LIMIT)
            boot_changes = parse_changes(parts)
            found = _compare(old.out, new.out)
        except (CommandError, OutputError) as error:
            message = f"unknown: {error}"
        else:
            message = str(found)
            for change in found.packages[:MOST_LOGGED]:
                work.log(str(change))
        known = options if options is not None else await _read_options(work)
        unlocks = can_unlock(work.site.inventory(), work.node)
        warned = warnings(order, known, method.reboots(boot_changes), host.target.port, unlocks=unlocks)
        warned = _downgrade(work.node, work.site, toplevel) + warned
        if warned := warned + await node_warnings(work.node, work.site, known):
            work.update(message="; ".join(warned))  # with -y nobody has read the plan
        return message

    await work.remember("see-changes", see, str)


async def _read_options(work: NodeWork) -> dict[str, Any]:
    try:
        with work.unlimited():
            return (await Nix.of(work).read((), OPTIONS)).options
    except (CommandError, NodeFailedError, TimeoutError) as error:
        work.log(f"its options cannot be read, so the plan may lack warnings: {error}")
        return {}


async def with_changes(
    order: UpdateOrder, method: Method, plans: Sequence[NodePlan], site: Site
) -> tuple[NodePlan, ...]:
    """Build every node's system, and add to the plans what it changes. Skip a node that would get another host's
    system, or that could not roll back. If nobody reads the plan, the operation builds instead."""
    contract = Contract(order, site)
    plans = [plan if plan.skipped else with_consequences(plan, method, None, contract) for plan in plans]
    taking = [plan for plan in plans if not plan.skipped]
    preview = _Preview(order, method, site, len(taking))
    found = {plan.node: plan for plan in await asyncio.gather(*map(preview.of, taking))}
    remaining = [node for node, plan in found.items() if not plan.skipped]
    for first, lines in _with_their_nodes(preview.notes, remaining):
        found[first] = replace(found[first], notes=(*found[first].notes, *map(str, lines)))
    for first, lines in _with_their_nodes(preview.details, remaining):
        found[first] = found[first].with_shared(lines)
    return tuple(found.get(plan.node, plan) for plan in plans)


def _with_their_nodes(
    nodes_by_texts: Mapping[tuple[str, ...], set[str]], remaining: Sequence[str]
) -> Iterator[tuple[str, list[SharedDetail]]]:
    """Yield each group of texts once, with the first of the nodes that it is true of."""
    for texts, nodes in nodes_by_texts.items():
        if names := tuple(node for node in remaining if node in nodes):
            yield names[0], [SharedDetail(names, fold(names), text) for text in texts]


class _Preview:
    """Builds and compares the systems of a plan. `notes` and `details` have the nodes for each group of texts."""

    def __init__(self, order: UpdateOrder, method: Method, site: Site, count: int) -> None:
        self.notes: dict[tuple[str, ...], set[str]] = {}
        self.details: dict[tuple[str, ...], set[str]] = {}
        self._order = order
        self._method = method
        self._site = site
        self._progress = PlanProgress(site, count)
        self._contract = Contract(order, site)
        self._alike: dict[object, tuple[str, ...]] = {}

    async def of(self, plan: NodePlan) -> NodePlan:
        node, site = plan.node, self._site
        for finding in judge(site.state(node)).findings:
            if machine_word(finding.id):
                self._note(node, f"{finding.id}: {describe(finding, time.time())}")
        if site.progress is None:
            return plan
        try:
            if builds_itself(node, site.inventory()):
                self._note(
                    node,
                    "packages are not compared, because the system is built on the node. The operation's log will "
                    "list the changes",
                )
                return plan
            built, options = await Nix(node, site, self._progress, flake_of(self._order)).build(SYSTEM, OPTIONS)
        except (CommandError, NodeFailedError, TimeoutError) as error:
            effect = "so it is skipped" if self._order.keep_going else "which will stop the update (see --keep-going)"
            self._note(node, f"DOES NOT BUILD, {effect}: {_reason(error, node)}")
            return replace(plan, consequences=replace(plan.consequences, does_not_build=True))
        finally:
            self._progress.built += 1
        if (problem := self._contract.contradiction(node, built.toplevel)) is not None:
            return NodePlan(node, skipped=problem.message, error=problem.id)
        host = site.hosts().system(node)
        try:
            plan = await self._with_boot(plan, built.toplevel, options)
            if not plan.skipped and not plan.consequences.unchanged:
                plan = await with_restarts(plan, self._method, built.toplevel, site)
                plan = await self._with_packages(plan, built.toplevel)
        except (CommandError, NodeFailedError, OutputError, TimeoutError) as error:
            self._note(node, f"not compared: {_reason(error, node)}")
        unlocks = can_unlock(site.inventory(), node)
        warned = warnings(self._order, options, plan.consequences.reboots, host.target.port, unlocks=unlocks)
        for text in _downgrade(node, site, built.toplevel) + warned + await node_warnings(node, site, options):
            self._note(node, text)
        return plan

    async def _with_boot(self, plan: NodePlan, new: str, options: Mapping[str, Any]) -> NodePlan:
        listing, parameters = [await self._here(argv) for argv in boot_parts.store_argvs(self._nix(), new)]
        parts = boot_parts.parse_store(listing, parameters)
        state = await read_boot_state(plan.node, self._site, new, parts)
        plan = with_consequences(plan, self._method, state, self._contract, options)
        if self._method.leaves_alone(state.facts, state.changes, new):
            self.details.setdefault(("nothing to change: it is already running the flake's system",), set()).add(
                plan.node
            )
            return replace(plan, consequences=replace(plan.consequences, restarts=(), packages=0, unchanged=True))
        if state.new_mark is Mark.REJECTED:
            self._note(plan.node, REJECTED_BEFORE)
        if plan.consequences.reboots is Reboot.NO and not plan.skipped and new != state.facts.booted:
            keep = self._site.inventory().policy.keep_generations
            if warning := fallback_warning(state, options, keep):
                self._note(plan.node, warning)
        return plan

    async def _with_packages(self, plan: NodePlan, new: str) -> NodePlan:
        host = self._site.hosts().system(plan.node)
        old = await ask(host, closure_argv("nix", PROFILE), limit=READ_LIMIT, check=True)
        found = _compare(old.out, await self._here(closure_argv(self._nix(), new)))
        release = _release_change(plan.node, self._site, new)
        key = (release, frozenset((each.name, each.old, each.new) for each in found.packages))
        texts = self._alike.setdefault(key, _change_lines(release, found))
        self.details.setdefault(texts, set()).add(plan.node)
        growth = found.growth if abs(found.growth) >= NOTABLE else 0
        return replace(plan, consequences=replace(plan.consequences, packages=len(found.packages), growth=growth))

    def _note(self, node: str, text: str) -> None:
        self.notes.setdefault((text,), set()).add(node)

    def _nix(self) -> str:
        return str(find_tool("nix", self._site.inventory()))

    async def _here(self, argv: Sequence[str]) -> bytes:
        async with asyncio.timeout(READ_LIMIT):
            return (await run_local(argv, nix_environment(self._site.inventory()), lambda _: None)).out


async def with_changes_on_node(plan: NodePlan, running: str, target: str, site: Site) -> NodePlan:
    """Add the packages that differ between two systems which the node has. A rollback does not depend on that."""
    if plan.skipped or site.progress is None:  # nobody reads the plan
        return plan
    programs = (closure_argv("nix", running), closure_argv("nix", target))
    try:
        old, new = await ask_batch(site.hosts().system(plan.node), programs, limit=COMPARISON_TIMEOUT)
        texts = _change_lines(_release_change(plan.node, site, target), _compare(old.out, new.out))
    except (CommandError, OutputError) as error:
        texts = (f"packages are not compared: {_reason(error, plan.node)}",)
    return plan.with_shared([SharedDetail((plan.node,), plan.node, text) for text in texts])


def _change_lines(release: tuple[str, ...], found: Changes) -> tuple[str, ...]:
    more = [f"and {left} more"] if (left := len(found.packages) - MOST_TOLD) > 0 else []
    return (str(found), *release, *map(str, found.packages[:MOST_TOLD]), *more)


def _running_version(node: str, site: Site) -> NixosVersion | None:
    system = site.state(node).facts.system
    return None if system is None else parse_version(system.version)


def _release_change(node: str, site: Site, toplevel: str) -> tuple[str, ...]:
    old, new = _running_version(node, site), parse_version(toplevel)
    return (f"NixOS {old} -> {new}",) if old and new and old != new else ()


def _downgrade(node: str, site: Site, toplevel: str) -> tuple[str, ...]:
    warning = downgrade_warning(_running_version(node, site), parse_version(toplevel))
    return () if warning is None else (warning,)


def _reason(error: Exception, node: str) -> str:
    return without_node(str(error), node) or "timed out"


def _compare(old: bytes, new: bytes) -> Changes:
    """Compare two closures as nix has printed them. Raises `OutputError`."""
    return compare(parse_closure(old.decode(errors="replace")), parse_closure(new.decode(errors="replace")))
