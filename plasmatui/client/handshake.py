"""Ask an engine of another version for its identity, or ask it to end."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any, Final

import msgspec

from plasmatui import __version__
from plasmatui.model import wire
from plasmatui.model.greeting import End, Engine, Who, encode
from plasmatui.paths import socket_name

LIMIT: Final = 10.0
"""Timeout in seconds for the engine's answer."""

_PROTOCOL_OF_0_1: Final = 20
"""Protocol of 0.1.0. Its engine does not support `Who` and `End`, so it gets the requests of that version."""

_ANSWER_DECODER: Final = msgspec.msgpack.Decoder(dict[str, Any])

FAILURES: Final = (OSError, EOFError, ValueError, KeyError, TimeoutError)
"""Exceptions of `ask` if the engine does not answer, or the answer is not valid."""


async def ask(socket: Path, asked: Who | End) -> Engine:
    """Return the identity of the engine on `socket`.

    With `End` it begins to end, or says why not. Raises one of `FAILURES`.
    """
    async with asyncio.timeout(LIMIT):
        with socket_name(socket) as name:
            reader, writer = await asyncio.open_unix_connection(name)
        try:
            writer.write(encode(asked))
            answer = _ANSWER_DECODER.decode(await read_frame(reader))
        finally:
            writer.close()
        if answer["type"] == "engine":
            return msgspec.convert(answer, Engine)
        return await _ask_engine_of_0_1(socket, asked)


async def read_frame(reader: asyncio.StreamReader) -> bytes:
    """Return the next frame without its length. Raises `EOFError`, or `ValueError` if it is too long."""
    try:
        size = int.from_bytes(await reader.readexactly(4), "big")
        if size > wire.MAX_ANSWER:
            raise ValueError(f"a frame of {size} bytes, more than {wire.MAX_ANSWER}")
        return await reader.readexactly(size)
    except asyncio.IncompleteReadError as error:
        raise EOFError("end of stream") from error


async def _ask_engine_of_0_1(socket: Path, asked: Who | End) -> Engine:
    """Ask an engine of version 0.1.0 for its identity, or to stop, like `ask` but in the protocol of that version."""
    with socket_name(socket) as name:
        reader, writer = await asyncio.open_unix_connection(name, limit=wire.MAX_FRAME)
    try:
        user = asked.user if isinstance(asked, End) else ""
        _send_frame(
            writer, type="hello", protocol=_PROTOCOL_OF_0_1, version=__version__, kind="cli", user=user, terminal=""
        )
        welcome = _ANSWER_DECODER.decode(await read_frame(reader))
        if welcome["type"] != "welcome":
            raise ValueError(str(welcome.get("message", "")))
        refused = ""
        if isinstance(asked, End):
            _send_frame(writer, type="request", id=1, body={"type": "stop", "force": asked.force})
            while (reply := _ANSWER_DECODER.decode(await read_frame(reader)))["type"] != "reply":
                pass
            refused = (reply.get("problem") or {}).get("message", "")
        return Engine(str(welcome["version"]), _PROTOCOL_OF_0_1, int(welcome["pid"]), refused)
    finally:
        writer.close()


def _send_frame(writer: asyncio.StreamWriter, **message: object) -> None:
    body = msgspec.msgpack.encode(message)
    writer.write(len(body).to_bytes(4, "big") + body)
