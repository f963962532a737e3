"""Results of the last service checks, for sparklines."""

from __future__ import annotations

import math
from array import array
from collections.abc import Collection, Iterable
from typing import Final

from plasmatui.cluster.result import ServiceHealth
from plasmatui.model.health import Trend
from plasmatui.model.words import Health

KEPT: Final = 40
"""Number of checks kept: some minutes."""


class Trends:
    """Check results per node and service, and per service over all nodes."""

    def __init__(self) -> None:
        self._nodes: dict[str, dict[str, _Points]] = {}
        self._services: dict[str, _Points] = {}
        self._look: dict[str, list[tuple[float, int]]] = {}

    def take(self, node: str, found: Iterable[ServiceHealth]) -> None:
        """Add the check result of a node."""
        kept = self._nodes.setdefault(node, {})
        for each in found:
            if not each.askable:
                continue
            latency, unwell = round((each.latency or 0.0) * 1000, 1), int(each.status is not Health.OK)
            if each.service not in kept:
                kept[each.service] = _Points()
            kept[each.service].add(latency, unwell)
            self._look.setdefault(each.service, []).append((latency, unwell))

    def end_look(self) -> tuple[Trend, ...]:
        """End a check: sum up each service over all nodes."""
        for service, points in self._look.items():
            answered = sorted(latency for latency, _ in points if latency)
            slow = answered[math.ceil(len(answered) * 0.95) - 1] if answered else 0.0
            self._services.setdefault(service, _Points()).add(slow, sum(unwell for _, unwell in points))
        self._look.clear()
        return tuple(points.trend(service) for service, points in self._services.items())

    def of(self, node: str) -> tuple[Trend, ...]:
        """Return the results of a node's services."""
        return tuple(points.trend(service) for service, points in self._nodes.get(node, {}).items())

    def forget(self, nodes: Collection[str], services: Collection[str]) -> None:
        """Drop all other nodes and services."""
        self._nodes = {node: kept for node, kept in self._nodes.items() if node in nodes}
        self._services = {service: points for service, points in self._services.items() if service in services}


class _Points:
    """The newest results, as numbers in one piece of memory: thousands of services have them."""

    __slots__ = ("_numbers",)

    def __init__(self) -> None:
        self._numbers = array("f")  # by turns latency and count of unhealthy nodes

    def add(self, latency: float, unwell: int) -> None:
        self._numbers.extend((latency, unwell))
        del self._numbers[: -2 * KEPT]

    def trend(self, service: str) -> Trend:
        latencies = tuple(round(latency, 1) for latency in self._numbers[::2])
        return Trend(service, latencies, tuple(int(count) for count in self._numbers[1::2]))
