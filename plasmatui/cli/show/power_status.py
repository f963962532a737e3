"""The answer of `plasmatui power status`, and a quick way to it while an engine runs.

Scripts poll this command, and loading click, asyncio and all messages of the engine takes longer than asking 64 BMCs.
`quick` needs none of them. It leaves every other case, and every error, to the ordinary command.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Mapping
from typing import IO, Protocol

import msgspec

from plasmatui import __version__
from plasmatui.cli import hints
from plasmatui.cli.failure import Failure, code_of_results
from plasmatui.cli.output import LiveLine, clean, collated, json_error, json_text
from plasmatui.cli.sets import pick
from plasmatui.cli.settings import Settings
from plasmatui.model.node_entry import Node
from plasmatui.model.protocol import MAX_FRAME, PROTOCOL
from plasmatui.model.words import Power, without_node
from plasmatui.paths import NoHomeError, engine_paths, socket_name

HANDSHAKE_LIMIT = 1.0
"""Seconds for the engine's welcome. The ordinary command waits longer, and explains an engine that hangs."""


class _Problem(Protocol):
    @property
    def id(self) -> str: ...
    @property
    def message(self) -> str: ...


class Answer(Protocol):
    """The part of `wire.NodeAnswer` that is about power."""

    @property
    def power(self) -> Power | None: ...
    @property
    def problem(self) -> _Problem | None: ...


def report(answers: Mapping[str, Answer], as_json: bool) -> tuple[str, int]:
    """Return the output and the exit code."""
    code = code_of_results(sum(answer.problem is not None for answer in answers.values()), len(answers))
    if as_json:
        return json_text({"nodes": {name: _json(answer) for name, answer in answers.items()}}), code
    return hints.pasteable(collated({name: _text(name, answer) for name, answer in answers.items()})), code


def _json(answer: Answer) -> dict[str, object]:
    problem = answer.problem
    return {
        "ok": problem is None,
        "power": answer.power or Power.UNKNOWN,
        "error": json_error(problem.id, problem.message) if problem is not None else None,
    }


def _text(name: str, answer: Answer) -> str:
    if answer.problem is not None:
        return f"unknown: {answer.problem.id}: {without_node(answer.problem.message, name)}"
    return str(answer.power or Power.UNKNOWN)


class _Error(msgspec.Struct, frozen=True):
    id: str
    message: str


class _Body(msgspec.Struct, frozen=True):
    node: str = ""
    power: Power | None = None
    problem: _Error | None = None
    warning: str = ""


class _Message(msgspec.Struct, frozen=True):
    """What `quick` reads of `wire.Welcome`, `wire.Item` and `wire.Reply`."""

    type: str
    nodes: tuple[Node, ...] = ()
    notices: tuple[str, ...] = ()
    body: _Body | None = None


_decode = msgspec.msgpack.Decoder(_Message).decode


def quick(settings: Settings, node_set: str, as_json: bool) -> int | None:
    """Print the answer and return the exit code. Return None, with nothing printed, if the ordinary command has to."""
    live = LiveLine()
    try:
        paths = engine_paths(settings.engine_inventory())
        if paths.current() != paths.inventory or paths.socket.parent.stat().st_uid != os.getuid():
            return None
        with socket.socket(socket.AF_UNIX) as link, socket_name(paths.socket) as address, link.makefile("rb") as frames:
            link.settimeout(HANDSHAKE_LIMIT)
            link.connect(address)
            who = {"kind": "cli", "user": os.environ.get("USER", ""), "terminal": "", "read_only": True}
            _send(link, {"type": "hello", "protocol": PROTOCOL, "version": __version__, **who})
            if (welcome := _read(frames)).type != "welcome":
                return None
            names = pick(node_set, welcome.nodes)
            link.settimeout(None)  # the engine limits the time of each BMC
            _send(link, {"type": "request", "id": 1, "body": {"type": "query", "what": "power", "nodes": names}})
            answers: dict[str, _Body] = {}
            live.show(f"querying {len(names)} BMCs")
            while (item := _read(frames)).type == "item" and item.body is not None:
                answers[item.body.node] = item.body
                live.show(f"{len(answers)} of {len(names)} BMCs answered")
    except (OSError, ValueError, Failure, NoHomeError):
        return None
    finally:
        live.clear()
    if answers.keys() != set(names):
        return None
    hints.use(settings.options)
    for notice in welcome.notices:
        sys.stderr.write(hints.pasteable(f"plasmatui: {clean(notice)}\n"))
    for answer in answers.values():
        if answer.warning:
            sys.stderr.write(hints.pasteable(f"{clean(answer.warning)}\n"))
    text, code = report({name: answers[name] for name in names}, as_json)
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()
    return code


def _send(link: socket.socket, message: Mapping[str, object]) -> None:
    data = msgspec.msgpack.encode(message)
    link.sendall(len(data).to_bytes(4, "big") + data)


def _read(frames: IO[bytes]) -> _Message:
    """Raises ValueError at the end of the connection, and for anything unexpected."""
    return _decode(frames.read(min(int.from_bytes(frames.read(4), "big"), MAX_FRAME)))
