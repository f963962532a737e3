"""Waits until a node's services are healthy. Operations on cluster members end with this check."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from plasmatui.model.words import Health
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls

if TYPE_CHECKING:
    from plasmatui.cluster.result import ServiceHealth

LIMIT = 600.0
"""Seconds that services get to become healthy."""

PACE = 1.0
"""Seconds between two checks."""


async def wait_healthy(work: NodeWork) -> str:
    """Wait until every service of the node that can be queried reports healthy. Return what was seen, in words.

    Raises:
        NodeFailedError: "service-unhealthy", with each service's report, shortly before the step's timeout.
    """
    from plasmatui.cluster.health import HealthChecks, node_health

    clients = work.site.cluster()
    checks = HealthChecks(clients)
    async for _ in Polls(PACE, LIMIT * 0.95):
        seen = (await checks.cycle((work.node,)))[work.node]
        asked = [each for each in seen if each.askable]
        if not asked:
            return "no service of the node can be checked"
        if node_health(seen) is Health.OK:
            return f"{len(asked)} services healthy"
        bad = [each for each in asked if each.status is not Health.OK]
        work.progress(f"{len(asked) - len(bad)} of {len(asked)} services healthy; {_told(bad[:1])}")
    first = bad[0]
    raise NodeFailedError(
        first.finding or "service-unhealthy",
        f"{work.node}: {len(bad)} of {len(asked)} services are not healthy: {_told(bad[:3])}",
        tuple(_told([each]) for each in bad),
    )


def _told(seen: Sequence[ServiceHealth]) -> str:
    return "; ".join(f"{each.service} {each.status}: {each.message}" for each in seen)
