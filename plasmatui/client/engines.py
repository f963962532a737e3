"""List all clusters with a running engine of this user, each with its problems, for the command line and the screen."""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from plasmatui.client.connection import EngineClient
from plasmatui.client.errors import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.model.words import Health, Severity
from plasmatui.paths import runtime_root, shared_root

LIMIT = 5.0
"""Timeout in seconds for an engine's answer."""

MOST = 3
"""Most kinds of findings in a line."""


@dataclass(frozen=True)
class ClusterLine:
    """Summary of a cluster in one line.

    Attributes:
        inventory: its file.
        nodes: number of nodes. running: number of running operations.
        wrong: its problems, the worst first.
        lost: why its engine did not answer, "" if it did.
    """

    inventory: str
    name: str = "?"
    environment: str = ""
    nodes: int = 0
    running: int = 0
    wrong: tuple[str, ...] = ()
    lost: str = ""


async def all_clusters() -> tuple[ClusterLine, ...]:
    """Return the clusters whose engine runs, including shared ones, sorted by name."""
    found = await asyncio.to_thread(_sockets)
    lines = await asyncio.gather(*map(_ask, found))
    known = {line.inventory: line for line in lines if line is not None}
    return tuple(sorted(known.values(), key=lambda line: (line.name, line.inventory)))


def _sockets() -> list[Path]:
    return [path for root in (shared_root(), runtime_root()) if root.is_dir() for path in sorted(root.glob("*.sock"))]


async def _ask(socket: Path) -> ClusterLine | None:
    """Ask an engine for its summary. Return None if its socket is stale, or this user has no access."""
    try:
        async with (
            asyncio.timeout(LIMIT),
            await EngineClient.connect(socket, kind="cli", read_only=True) as client,
        ):
            seen = await client.ask(wire.Watch(summaries=True))
    except TimeoutError:
        return ClusterLine(socket.stem, lost=f"its engine did not answer within {LIMIT:g} s")
    except EngineUnreachableError as error:
        return None if isinstance(error.__cause__, OSError) else ClusterLine(socket.stem, lost=str(error))
    except EngineError as error:
        return ClusterLine(socket.stem, lost=str(error))
    assert isinstance(seen, wire.Snapshot)
    welcome = client.welcome
    running = sum(not record.state.ended for record in seen.operations)
    nodes = len(seen.nodes)
    return ClusterLine(welcome.inventory, welcome.cluster, welcome.environment, nodes, running, what_is_wrong(seen))


def what_is_wrong(seen: wire.Snapshot) -> tuple[str, ...]:
    """Return the problems: first unhealthy raft groups, then findings by their number of nodes, then the engine's
    own problems."""
    groups = [
        f"{group.name}: {group.healthy} of {group.voters} voters healthy"
        for group in seen.groups
        if group.voters and group.healthy < group.voters
    ]
    findings = Counter(
        finding.id for state in seen.states for finding in state.findings if finding.severity is not Severity.INFO
    )
    named = [f"{id_} on {count} {'node' if count == 1 else 'nodes'}" for id_, count in findings.most_common(MOST)]
    more = len(findings) - MOST
    named += [f"{more} more kinds of findings"] if more > 0 else []
    failed = sum(state.health is Health.FAILED for state in seen.states)
    services = [f"services failed on {failed} {'node' if failed == 1 else 'nodes'}"] if failed else []
    return (*groups, *services, *named, *seen.notices)
