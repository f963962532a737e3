"""Keep the inventory entries of nodes unchanged while operations work on them.

If an entry disappeared during an installation, the node would be left half installed. If its BMC changed, another
machine would be switched. Changes in the file apply when the operation has ended.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Collection, Mapping
from typing import TypeVar

from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.nodesets import fold
from plasmatui.operations.runner.runner import Busy

T = TypeVar("T")


class OrderedNodes:
    """See the module.

    Args:
        busy: the nodes that operations work on, or will.
    """

    def __init__(self, store: Store, busy: Callable[[], Mapping[str, Busy]]) -> None:
        self._store = store
        self._busy = busy
        self._kept: frozenset[str] = frozenset()

    @property
    def over(self) -> bool:
        """Return whether a node's entry is still kept although its operation has ended."""
        return bool(self._kept) and not self._kept <= self._busy().keys()  # asked for each node that begins or ends

    def keep(self, read: Inventory, used: Inventory, changed: frozenset[str]) -> Inventory:
        """Return the new inventory, but with the current entries of nodes that operations work on.

        Args:
            changed: nodes that an operation has just changed itself.
        """
        busy = {node: each for node, each in self._busy().items() if node in used.nodes and node not in changed}
        # One that is not begun is not begun any more when it was taken out.
        gone = {node: each.number for node, each in busy.items() if node not in read.nodes and each.begun}
        other = {
            node: each.number
            for node, each in busy.items()
            if node in read.nodes and _said_of(read, node) != _said_of(used, node)
        }
        self._say("removed", gone, "not in the inventory any more")
        self._say("changed", other, "changed in the inventory")
        self._kept = frozenset(gone | other)
        if not self._kept:
            return read
        profiles = {name for node in self._kept if (name := used.nodes[node].profile) in used.profiles}
        services = {name for profile in profiles for name in used.profiles[profile].services}
        return dataclasses.replace(
            read,
            nodes=_with(read.nodes, used.nodes, self._kept),
            bmcs=_with(read.bmcs, used.bmcs, self._kept),
            ssh_entries=_with(read.ssh_entries, used.ssh_entries, self._kept),
            configurations=_with(read.configurations, used.configurations, self._kept),
            consoles=_with(read.consoles, used.consoles, self._kept),
            power=_with(read.power, used.power, self._kept),
            profiles=_with(read.profiles, used.profiles, profiles),
            services=_with(read.services, used.services, services),
        )

    def _say(self, key: str, nodes: Mapping[str, int], what: str) -> None:
        text = ""
        if nodes:
            numbers = sorted(set(nodes.values()))
            operations = f"operation{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"
            goes, has = ("go", "have") if len(numbers) > 1 else ("goes", "has")
            text = (
                f"{fold(nodes)}: {what}; {operations} {goes} on with {'them' if len(nodes) > 1 else 'it'} as ordered. "
                f"The change takes effect when the {'operations' if len(numbers) > 1 else 'operation'} {has} ended"
            )
        self._store.notice(f"ordered {key}", text)


def _said_of(inventory: Inventory, node: str) -> tuple[object, ...]:
    """Return all inventory data of a node that operations use."""
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    services = tuple(inventory.services.get(name) for name in (profile.services if profile is not None else ()))
    reached = inventory.bmcs.get(node), inventory.power.get(node), inventory.ssh_entries.get(node)
    return inventory.nodes[node], *reached, inventory.configurations.get(node), profile, services


def _with(read: Mapping[str, T], used: Mapping[str, T], names: Collection[str]) -> dict[str, T]:
    """Return the new inventory with these current entries. Entries that are no longer in the file come last, so
    that they take precedence over other entries with the same addresses."""
    entries = {name: used.get(name) if name in names else entry for name, entry in read.items()}
    entries |= {name: used.get(name) for name in names if name not in entries}
    return {name: entry for name, entry in entries.items() if entry is not None}
