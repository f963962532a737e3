"""Detects a second, uncoordinated engine on the same nodes.

It also gives each engine an id that keeps their systemd unit names apart.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import socket
from collections.abc import Iterable, Set
from pathlib import Path

from plasmatui.model.node import NodeState
from plasmatui.model.words import ConsoleStatus

MIN_HELD_CONSOLE_FRACTION = 0.8
"""If another client holds at least this fraction of the consoles, it must be an engine, because a person does not open
so many."""

OTHER_ENGINE_WARNING = (
    "another client holds nearly every serial console. A second engine may be using this rack, from another host or "
    "with a copy of the inventory. Two engines do not see each other's operations and locks, and may take two voters "
    "down at once. Stop one of them (plasmatui engine stop) and share the other, or set policy.shared"
)

_OPEN_OR_OPENING_CONSOLE_STATUSES = (
    ConsoleStatus.OPEN,
    ConsoleStatus.HELD,
    ConsoleStatus.CONNECTING,
    ConsoleStatus.WAITING,
)


def detect_other_engine(states: Iterable[NodeState], own: Set[str]) -> str:
    """Return `OTHER_ENGINE_WARNING` if another client holds nearly all consoles that we need, else "".

    Args:
        own: consoles that a BMC still holds for our previous engine process.
    """
    states = tuple(states)
    held = sum(state.console.status is ConsoleStatus.HELD and state.name not in own for state in states)
    if held < 2:
        return ""
    return (
        OTHER_ENGINE_WARNING
        if held
        >= MIN_HELD_CONSOLE_FRACTION
        * sum(state.console.status in _OPEN_OR_OPENING_CONSOLE_STATUSES for state in states)
        else ""
    )


def load_or_create_engine_id(path: Path) -> str:
    """Return the id in `path`, created if missing. A copy of the state on another host gets a new id."""
    host = socket.gethostname()
    with contextlib.suppress(OSError, UnicodeDecodeError):
        id_, _, made_on = path.read_text().strip().partition(" ")
        if made_on == host and id_.isalnum() and id_.isascii() and len(id_) <= 16:
            return id_
    id_ = secrets.token_hex(3)
    with contextlib.suppress(OSError):  # the next engine creates another id; operations keep theirs
        handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
        with os.fdopen(handle, "w") as file:
            file.write(f"{id_} {host}\n")
    return id_
