"""What monitoring already knows of a node. The health gate compares with that, too."""

from __future__ import annotations

from typing import Final

import msgspec

from plasmatui.model.parts import PartKind
from plasmatui.operations.runner.site_access import Site
from plasmatui.remote.units import Units
from plasmatui.storage.expected import Holdings

PARTS: Final = "parts:"
"""Journal key prefix, before a node's name: what monitoring has stored of its parts."""


class _StoredParts(msgspec.Struct):
    holdings: Holdings = Holdings()


def monitored_storage(node: str, site: Site) -> Holdings:
    """Return the storage that monitoring expects of the node's boots."""
    try:
        return msgspec.msgpack.decode(site.memory.get(PARTS + node) or b"", type=_StoredParts).holdings
    except msgspec.DecodeError:
        return Holdings()


def faulty_units(node: str, site: Site, units: Units) -> set[str]:
    """Return the units with an open fault that a single reading may miss, because they run between two failures."""
    parts = (part for finding in site.state(node).findings for part in finding.subjects)
    known = {part.name for part in parts if part.kind is PartKind.UNIT}
    # A person may have repaired a unit since the last reading. Its restart has then reset the counter.
    unsteady = {name for name, unit in units.loaded.items() if unit.restarts or unit.active == "activating"}
    return known & unsteady
