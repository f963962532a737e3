"""Custom commands from the inventory: run as an operation, or as `hooks` before and after certain steps."""

from __future__ import annotations

import os

import msgspec

from plasmatui.base import process
from plasmatui.base.proxies import proxy_hint
from plasmatui.inventory import placeholders
from plasmatui.inventory.inventory import Inventory, OwnCommand
from plasmatui.model.operation import NodePlan, Order, Step
from plasmatui.model.orders.own import OwnOrder
from plasmatui.model.step import Effect, Phase
from plasmatui.nix.lines import LineSplitter, shown
from plasmatui.operations.kind import does
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.local_jobs import JobRun
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.text import LINE_LIMIT, clean_line
from plasmatui.trace import private
from plasmatui.workloads import hooks


def steps(order: OwnOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the step that runs the command."""
    own = site.inventory().actions.get(order.name)
    if own is None:
        return ()
    return (_step("run", own.help or f"Run {order.name}", own, node, site, disruptive=own.disruptive),)


def installed_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the step of the hook `installed`, or nothing if the inventory does not define it."""
    own, text = site.inventory().hooks.get("installed"), "Run your hook for a newly installed node"
    return () if own is None else (_step("hook-installed", text, own, node, site, disruptive=False),)


def _step(id_: str, text: str, own: OwnCommand, node: str, site: Site, *, disruptive: bool) -> Step:
    command = clean_line(private.command(words_for(own, node, site.inventory())))
    effect = Effect.INTERRUPTS if disruptive else Effect.HARMLESS
    proof = "it exits with status 0"
    return Step(id_, text, command, own.limit, proof=proof, delayed=disruptive, effect=effect, phase=Phase.RUN)


def words_for(own: OwnCommand, node: str, inventory: Inventory) -> tuple[str, ...]:
    """Return the command with its placeholders replaced for a node. It may only be run if `unusable` finds nothing."""
    return placeholders.filled(own.command, inventory.nodes[node])


def unusable(label: str, own: OwnCommand, node: str, inventory: Inventory) -> str:
    """Return why a placeholder of the command `label` cannot be replaced for a node, "" if all can."""
    why = placeholders.missing(own.command, inventory.nodes[node])
    return why and f"{node}: {label}: {why}"


async def look(order: OwnOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Skip all nodes if the inventory has no such action, and name the actions that it has. Skip nodes that lack
    the value of a placeholder."""
    actions = site.inventory().actions
    if order.name in actions:
        own, label = actions[order.name], f"actions.{order.name}"
        reasons = (unusable(label, own, plan.node, site.inventory()) for plan in plans)
        return msgspec.structs.replace(order, disruptive=own.disruptive), tuple(
            NodePlan(plan.node, skipped=why, error="inventory") if why else plan
            for plan, why in zip(plans, reasons, strict=True)
        )
    there = f"It has these: {', '.join(actions)}" if actions else "Define one under `actions`"
    text = f"the inventory has no action {order.name}. {there}."
    return order, tuple(NodePlan(plan.node, skipped=text, error="unsupported") for plan in plans)


@does(OwnOrder, steps, bmc=False, look=look, level=lambda order: 2 if order.disruptive else 1)
async def run(work: NodeWork, order: OwnOrder) -> None:
    """Run the command for the node."""
    own = work.site.inventory().actions.get(order.name)
    if own is None:
        raise NodeFailedError("unsupported", f"{work.node}: the inventory has no action {order.name} any more")
    _check(work, f"actions.{order.name}", own)
    await _act(work, "run", own)


async def run_installed(work: NodeWork) -> None:
    """Run `installed_steps`.

    Raises:
        NodeFailedError: "command-failed"; "inventory": a placeholder has no value.
    """
    if (own := work.site.inventory().hooks.get("installed")) is not None:
        _check(work, "hooks.installed", own)
        await _act(work, "hook-installed", own)


async def _act(work: NodeWork, id_: str, own: OwnCommand) -> None:
    job = OwnJob(work, id_, own, "command-failed")
    await work.act(id_, job.run, seen=job.attach, stop=job.stop)


class OwnJob:
    """A step's command as a job that keeps running when the engine ends. `failure` is the error id if it fails."""

    def __init__(self, work: NodeWork, id_: str, own: OwnCommand, failure: str) -> None:
        self._work = work
        self._failure = failure
        self._words = words_for(own, work.node, work.site.inventory())
        self._lines = LineSplitter()
        self._job = JobRun(
            work,
            id_,
            lambda data: _show(work, self._lines.feed(data)),
            stall=0.0,
            leaves="the changes that the command has made remain",
        )

    async def run(self) -> None:
        self._judge((await self._job.start(self._words, dict(os.environ), parsed=False)).code)

    async def attach(self) -> bool:
        """Follow the job that an earlier engine started to its end. Return False if there is none."""
        ending = await self._job.attach()
        if ending is not None:
            self._judge(ending.code)
        return ending is not None

    def stop(self) -> None:
        self._job.stop()

    def _judge(self, code: int | None) -> None:
        _show(self._work, self._lines.finish())
        if code != 0:
            last = _last(self._job.tail())
            ended = f"exited with status {code}" if code is not None else "exited with an unknown status"
            ended += proxy_hint()
            text = f"{self._work.node}: {self._words[0]} {private.quote(f'{ended}: ', last[-1]) if last else ended}"
            raise NodeFailedError(self._failure, text, last)


def _show(work: NodeWork, lines: list[bytes]) -> None:
    if lines:
        work.log("\n".join(shown(line, LINE_LIMIT) for line in lines))
        work.progress(shown(lines[-1], LINE_LIMIT))


def _check(work: NodeWork, label: str, own: OwnCommand) -> None:
    if why := unusable(label, own, work.node, work.site.inventory()):
        raise NodeFailedError("inventory", why)


def health_hooks(work: NodeWork) -> dict[str, OwnCommand]:
    """Return the node's hooks `healthy` by their place in the inventory."""
    found = hooks.hooks_of(work.site.inventory(), work.node).items()
    return {hooks.label(service, "healthy"): each["healthy"] for service, each in found if "healthy" in each}


async def healthy(work: NodeWork) -> str:
    """Run the hooks `healthy`. Return why the node is not healthy, or "" if it is or there is no such hook.

    Raises:
        NodeFailedError: "inventory": a placeholder has no value.
    """
    for place, own in health_hooks(work).items():
        _check(work, place, own)
        if why := await try_command(work, own):
            return why
    return ""


async def try_command(work: NodeWork, own: OwnCommand) -> str:
    """Run a command once for the node. Return why it failed, or ""."""
    words = words_for(own, work.node, work.site.inventory())
    private.command(words)
    return clean_line(await process.failure_of(words, timeout=own.limit, quote=private.quote), 400)


def _last(output: bytes) -> tuple[str, ...]:
    """Return the last non-empty lines, cleaned."""
    lines = (clean_line(line, 300).strip() for line in output.decode(errors="replace").splitlines())
    return tuple(line for line in lines if line)[-5:]
