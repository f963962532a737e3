"""What monitoring has found on the machines, and whether its alerts reach a person."""

from __future__ import annotations

import time

from plasmatui import units
from plasmatui.base import process
from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, WARNING, Found, together
from plasmatui.model.health import health_of, machine_findings
from plasmatui.model.judgement import describe
from plasmatui.model.words import Health


async def _read_machines(context: Context) -> None:
    async def read() -> None:
        await context.check_machines()

    await context.once("machines", read)


async def watched(context: Context) -> Found:
    await _read_machines(context)
    found = {}
    for node in context.running:
        reasons = {what: why_not(node) for what, why_not in context.watches.items()}
        lines = [f"its {what} is not monitored: {reason}" for what, reason in reasons.items() if reason]
        found[node] = Found(WARNING, "; ".join(lines), "plasmatui health --systems") if lines else Found(OK)
    return together(found, "{} nodes", "no node is on")


async def machines(context: Context) -> Found:
    await _read_machines(context)
    found = {}
    for node, state in context.states.items():
        findings = machine_findings(state)
        result = {Health.OK: OK, Health.FAILED: FAILED}.get(health_of(findings), WARNING)
        reason = "; ".join(f"{each.id}: {describe(each, time.time())}" for each in findings)
        found[node] = Found(result, reason, "plasmatui health --systems")
    return together(found, "no finding on {} nodes", "the inventory has no nodes")


async def notify(context: Context) -> Found:
    if (hook := context.inventory.hooks.get("notify")) is None:
        return Found(FAILED, "the inventory has no hook `notify`", "add `hooks: {notify: [PROGRAM, ARGUMENT]}`")
    text = f"plasmatui, cluster {context.inventory.cluster}, {units.dated(time.time())}\n\nThis is a test message.\n"
    why = await process.failure_of(hook.command, timeout=hook.limit, stdin=text.encode())
    return Found(FAILED, why, "correct `hooks.notify`") if why else Found(OK, "the message was sent")
