"""Registry of operation kinds: maps each type of `Order` to the module that runs it."""

from __future__ import annotations

import dataclasses
import functools
import importlib
import pkgutil

import plasmatui.operations
from plasmatui.model.operation import OperationRecord, Order, UnknownOrder
from plasmatui.model.orders import ORDERS
from plasmatui.operations.kind import KINDS, Kind


@functools.cache
def _modules() -> tuple[str, ...]:
    """Return the names of all modules below `operations/`."""
    found = pkgutil.walk_packages(plasmatui.operations.__path__, "plasmatui.operations.")
    return tuple(module.name for module in found if not module.ispkg)


def kind_for(order: type[Order]) -> Kind:
    """Return how operations of a type are planned and run. The module that does it is imported when it is first needed.

    Raises:
        LookupError: the type is declared but no module implements it.
    """
    if order not in KINDS:
        work = ORDERS[order].work
        for name in _modules():
            if name.replace("_", "").endswith("." + work.replace("_", "")):
                importlib.import_module(name)
        if order not in KINDS:
            raise LookupError(f"{order.__name__} has no coroutine marked @does in operations/{work}.py")
    return KINDS[order]


def kind_of(order: Order) -> Kind:
    """Return how an operation is planned and run, given its options."""
    kind = kind_for(type(order))
    return kind if kind.varies is None else dataclasses.replace(kind, **kind.varies(order))


def level_of(order: Order) -> int:
    """Return the confirmation level: 1 reversible, 2 disruptive, 3 destructive."""
    level = kind_of(order).level
    return ORDERS[type(order)].level if level is None else level(order)


def order_of(record: OperationRecord) -> Order:
    """Return the order of an operation that this version can continue. The engine withholds all others when it
    starts."""
    assert not isinstance(record.order, UnknownOrder)
    return record.order


def word_of(order: Order) -> str:
    """Return the kind's name as on the command line: "power", "install" ..."""
    return str(order.__struct_config__.tag)
