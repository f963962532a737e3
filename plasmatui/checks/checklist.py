"""Runs the checklist: all checks in parallel, each with its own time limit. Results are reported as they arrive."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from typing import Final

from plasmatui.checks import (
    automatic_restart,
    bios,
    bmcs,
    certificates,
    cluster,
    dns,
    host,
    http,
    identity,
    monitoring,
    reachability,
    secrets,
    speed,
    systems,
    tftp,
    usage,
)
from plasmatui.checks.context import Context
from plasmatui.checks.result import UNKNOWN, WARNING, Found
from plasmatui.model.checks import CHECKS, INFORMATIVE, ON_REQUEST, Check, CheckAnswer
from plasmatui.text import clean_line

log = logging.getLogger(__name__)

LIMIT: Final = 90.0
"""Seconds for one check. The queries in it have their own, shorter timeouts."""
LIMITS: Final = {"flake-nodes": host.FLAKE_LIMIT + 5.0, "node-health": 300.0, "node-watched": 300.0}
AT_ONCE: Final = 16

WORK: Final[dict[str, Callable[[Context], Awaitable[Found]]]] = {
    "tftp-loaders": tftp.loaders,
    "loader-architecture": tftp.architecture,
    "http-port": http.port,
    "http-script": http.script,
    "http-loaders": http.loaders,
    "http-kernel": http.kernel,
    "http-initrd": http.initrd,
    "http-netboot": http.netboot,
    "http-ranges": http.ranges,
    "assets-served": http.assets,
    "dhcp-port": host.dhcp_port_after_survey,
    "boot-service": http.boot_service,
    "clock-pxe": http.clock,
    "bmc-reachable": bmcs.reachable,
    "bmc-credentials": bmcs.credentials,
    "bmc-power": bmcs.power,
    "boot-device": bmcs.boot_device,
    "boot-override": bmcs.override,
    "bios-needs": bios.needs,
    "bios-profile": bios.profile,
    "hardware-minimum": bios.hardware,
    "console-open": bmcs.console,
    "console-recorded": bmcs.recorded,
    "identity": identity.one_machine,
    "ssh-key": systems.key,
    "host-keys": systems.host_keys,
    "ssh-login": systems.login,
    "clock-nodes": systems.clock,
    "node-space": systems.space,
    "node-load": usage.load,
    "node-health": monitoring.machines,
    "node-watched": monitoring.watched,
    "after-panic": automatic_restart.after_panic,
    "after-hang": automatic_restart.after_hang,
    "after-power-cut": automatic_restart.after_power_cut,
    "dns-forward": dns.forward,
    "dns-reverse": dns.reverse,
    "cluster-ca": certificates.authority,
    "service-chain": certificates.chain,
    "service-expiry": certificates.expiry,
    "service-names": certificates.names,
    "secrets-present": secrets.present,
    "secrets-modes": secrets.modes,
    "secrets-certificates": secrets.certificates,
    "quorum-voters": cluster.voters,
    "quorum-members": cluster.members,
    "quorum-margin": cluster.margin,
    "service-health": cluster.health,
    "iam-login": cluster.iam_login,
    "node-reach": reachability.reach,
    "node-firewall": cluster.firewall,
    "flake-nodes": host.flake,
    "disks-named": host.disks,
    "tools": host.tools,
    "space-journal": host.space_journal,
    "space-assets": host.space_assets,
    "space-store": host.space_store,
    "journal": host.journal,
    "log-sources": host.log_sources,
    "log-recent": host.log_recent,
    "speed-latency": speed.latency,
    "speed-bandwidth": speed.bandwidth,
    "speed-writes": speed.writes,
    "notify": monitoring.notify,
}


async def run(context: Context, only: Collection[str], tell: Callable[[CheckAnswer], Awaitable[None]]) -> None:
    """Run the checks (all if `only` is empty) and report each answer. An error in one check does not affect the
    others."""
    gate = asyncio.Semaphore(AT_ONCE)

    async def one(check: Check) -> None:
        async with gate:
            found = await _found(context, check)
        nodes = tuple(name for name in found.nodes if name in context.inventory.nodes)
        await tell(CheckAnswer(check.id, check.group, check.what, found.state, found.reason, found.fix, nodes))

    try:
        async with asyncio.TaskGroup() as group:
            for check in CHECKS:
                if not only or check.id in only:
                    group.create_task(one(check), name=f"check {check.id}")
        for check in ON_REQUEST:  # each alone, or they would measure each other
            if check.id in only:
                await one(check)
    finally:
        await context.close()


async def _found(context: Context, check: Check) -> Found:
    limit = LIMITS.get(check.id, LIMIT)
    unanswered = WARNING if check in INFORMATIVE else UNKNOWN
    try:
        async with asyncio.timeout(limit):
            found = await WORK[check.id](context)
    except TimeoutError:
        return Found(unanswered, f"it did not finish within {limit:g} s", f"plasmatui check --online --only {check.id}")
    except Exception as error:
        log.exception("check %s failed", check.id)
        return Found(unanswered, f"this check failed ({type(error).__name__}); the engine's log has the details")
    return Found(found.state, clean_line(found.reason, 1000), clean_line(found.fix, 1000), found.nodes)
