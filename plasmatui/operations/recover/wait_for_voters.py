"""Lets voters that are recovered together wait for each other: without a majority, none of them is healthy."""

from __future__ import annotations

from typing import Final

from plasmatui.inventory.nodesets import fold
from plasmatui.operations.install.joining import groups_of
from plasmatui.operations.members.membership_checks import groups_now
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls
from plasmatui.operations.update.trial_reboot import BACK_LIMIT

INTERVAL: Final = 5.0

TIMEOUT: Final = 3 * BACK_LIMIT
"""Seconds for the three boots of a voter that needs another generation: its default, the installer, and that one."""


async def wait_for_voters(work: NodeWork) -> None:
    """Wait while a raft group of the node has no leader, and this operation still boots another of its voters. That
    time does not count against the running step."""
    with work.unlimited():
        async for _ in Polls(INTERVAL, TIMEOUT):
            booting = await _booting_voters(work)
            if not booting:
                return
            work.progress(f"its raft group has no majority yet, so it is waiting for {fold(booting)}")


async def _booting_voters(work: NodeWork) -> list[str]:
    site = work.site
    own_groups = set(groups_of(work.node, site))
    peers = (node for node in sorted(work.peers - {work.node}) if site.state(node).operation == work.number)
    booting = [node for node in peers if not own_groups.isdisjoint(groups_of(node, site)) and not _is_up(node, work)]
    if not booting:
        return []
    lacks_leader = any(group.name in own_groups and not group.leader for group in await groups_now(site))
    return booting if lacks_leader else []


def _is_up(node: str, work: NodeWork) -> bool:
    boot = work.site.boots.current(node)
    return boot is None or boot.outcome == "healthy"
