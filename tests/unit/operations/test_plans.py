"""Plans of orders whose nodes cannot all take part."""

from __future__ import annotations

import dataclasses
from types import SimpleNamespace
from typing import Any, cast

from plasmatui.journal.locks import MemoryLocks
from plasmatui.model.operation import NodePlan, Pace
from plasmatui.model.orders.own import OwnOrder
from plasmatui.operations.runner.plans import in_use, make_plan
from tests.engine.fakes import FakeBackend, make_site, rack


async def test_a_node_that_another_engine_works_on_stays_left_out() -> None:
    """What an order finds out about a node must not bring it back into the plan."""
    coordinator: Any = SimpleNamespace(held=lambda node: "n1 is reserved" if node == "n1" else "")
    site = dataclasses.replace(
        make_site(rack(2), FakeBackend(rack(2)), cast(Any, SimpleNamespace(usual=lambda *_: 0.0))),
        coordinator=coordinator,
    )
    locks: Any = SimpleNamespace(holder=lambda node: 0)
    plan = await make_plan(OwnOrder("scrub"), ("n1", "n2"), Pace(), site, locks)
    assert plan.nodes[0].skipped == "n1 is reserved"
    assert "no action scrub" in plan.nodes[1].skipped


def test_a_node_that_is_being_installed_is_left_out_because_of_that() -> None:
    locks = MemoryLocks()
    locks.take(["node08"], 8)
    strange = NodePlan("node08", skipped="node08: its host key is not known")
    assert in_use(strange, locks).skipped.startswith("node08: operation 8 works on it; ")
    free = NodePlan("node07", skipped="node07: connection refused")
    assert in_use(free, locks) is free
