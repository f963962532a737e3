"""Keep the inventory entries of nodes unchanged while operations work on them.

If an entry disappeared during an installation, the node would be left half installed. If its BMC changed, another
machine would be switched. Changes in the file apply when the operation has ended.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.nodesets import fold
from plasmatui.operations.runner.runner import OccupyingOperation


class FrozenEntries:
    """Holds back inventory changes of busy nodes, and shows a notice about them.

    Args:
        busy: the nodes that operations work on, or will.
    """

    def __init__(self, store: Store, busy: Callable[[], Mapping[str, OccupyingOperation]]) -> None:
        self._store = store
        self._busy_nodes = busy
        self._frozen_nodes: frozenset[str] = frozenset()

    @property
    def has_stale_entries(self) -> bool:
        """Whether a node's old inventory entry is still frozen although its operation has ended."""
        # Asked for each node that begins or ends.
        return bool(self._frozen_nodes) and not self._frozen_nodes <= self._busy_nodes().keys()

    def with_frozen_entries(self, read: Inventory, used: Inventory, changed: frozenset[str]) -> Inventory:
        """Return the newly `read` inventory, but with the entries of busy nodes taken from the `used` one.

        Also record these nodes as frozen, and publish a notice about them.

        Args:
            changed: nodes that an operation has just changed itself.
        """
        busy = {node: each for node, each in self._busy_nodes().items() if node in used.nodes and node not in changed}
        # A node that has not started will not start once it is removed from the inventory.
        gone = {
            node: each.operation_number for node, each in busy.items() if node not in read.nodes and each.has_started
        }
        other = {
            node: each.operation_number
            for node, each in busy.items()
            if node in read.nodes and read.entry(node) != used.entry(node)
        }
        self._set_notice("removed", gone, "not in the inventory any more")
        self._set_notice("changed", other, "changed in the inventory")
        self._frozen_nodes = frozenset(gone | other)
        return read.with_entries(used, self._frozen_nodes) if self._frozen_nodes else read

    def _set_notice(self, key: str, nodes: Mapping[str, int], what: str) -> None:
        text = ""
        if nodes:
            numbers = sorted(set(nodes.values()))
            operations = f"operation{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"
            has = "have" if len(numbers) > 1 else "has"
            text = (
                f"{fold(nodes)}: {what}; {operations} will continue with {'them' if len(nodes) > 1 else 'it'} as "
                f"planned. The change takes effect when the {'operations' if len(numbers) > 1 else 'operation'} {has} "
                "ended"
            )
        self._store.set_notice(f"ordered {key}", text)
