"""Marks of the tests that use the real node."""

import pytest

from tests.lab.node.lab import TIMEOUT

REAL_NODE = [pytest.mark.lab, pytest.mark.timeout(6 * TIMEOUT)]
"""The longest test waits for an update and five boots."""

MORE_BOOTS = pytest.mark.on_request("PLASMATUI_MORE_BOOTS")
ALL_RACKS = pytest.mark.on_request("PLASMATUI_LAB_ALL_RACKS")


def first_by_default(racks):
    """Return the parameters of a fixture. All racks but the first are tested on request."""
    first, *others = racks
    return [first, *(pytest.param(name, marks=ALL_RACKS) for name in others)]
