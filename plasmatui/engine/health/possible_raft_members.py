"""Checks whether a voter may be running in a cluster that this engine has never seen, before the voter is disrupted.

A node that merely does not respond is not ruled out. It must be known to be unable to run a raft member.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable

from plasmatui.model.node import NodeState
from plasmatui.model.words import Lifecycle, Power

POWER_READ_TIMEOUT = 5.0
"""Time limit in seconds for reading the power state from the BMCs."""

_WIPED_LIFECYCLES = frozenset({Lifecycle.READY, Lifecycle.DEPLOYING})
"""Lifecycles in which nothing is installed. A node without a known lifecycle has none of them."""


class PossibleRaftMemberFinder:
    """Finds the nodes that may run a raft member.

    A node is ruled out if it is off, in the installer, being installed, or has nothing to boot.

    Args:
        state: returns the known state of a node.
        power: queries its BMC now.
    """

    def __init__(self, state: Callable[[str], NodeState], power: Callable[[str], Awaitable[Power]]) -> None:
        self._state_of = state
        self._query_power = power

    async def possible_members(self, nodes: Iterable[str]) -> tuple[str, ...]:
        """Query the BMCs, and return a phrase such as "node01 is on" for each of `nodes` that may run a raft member."""
        states = {node: self._state_of(node) for node in sorted(nodes)}
        asked = [node for node, state in states.items() if not (_is_installing(state) or _has_nothing_to_boot(state))]
        powers = await asyncio.gather(*(self._read_power(node) for node in asked))
        words = {Power.ON: "is on", Power.UNKNOWN: "may be on: its power is unknown"}
        return tuple(f"{node} {words[power]}" for node, power in zip(asked, powers, strict=True) if power in words)

    async def nodes_without_running_system(self, nodes: frozenset[str]) -> frozenset[str]:
        """Return the `nodes` that can run no workload, because they are off, in the installer or being installed.

        A BMC is only queried to confirm that its machine is off.
        """
        off = [node for node in nodes if self._state_of(node).power.value is Power.OFF]
        powers = await asyncio.gather(*map(self._read_power, off))
        confirmed = (node for node, power in zip(off, powers, strict=True) if power is Power.OFF)
        return frozenset((*confirmed, *(node for node in nodes if _is_installing(self._state_of(node)))))

    async def _read_power(self, node: str) -> Power:
        try:
            async with asyncio.timeout(POWER_READ_TIMEOUT):
                return await self._query_power(node)
        except TimeoutError:
            return Power.UNKNOWN


def _is_installing(state: NodeState) -> bool:
    """Return whether the machine runs an installer or is being installed."""
    return state.lifecycle in _WIPED_LIFECYCLES or state.booted_installer


def _has_nothing_to_boot(state: NodeState) -> bool:
    """Return whether the firmware found nothing to boot.

    A failed network boot is not enough: the machine may have continued with its disk, without output on the console.
    `nodes_without_running_system` does not need this test, because a workload's cluster can be asked about the node.
    """
    return state.stage is not None and state.stage.nothing_boots
