"""What programs and engines of any two versions say to each other. The bytes here are released: they never change."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest

from plasmatui import __version__
from plasmatui.client import EngineClient
from plasmatui.client.attach import end_other
from plasmatui.client.errors import OtherVersionError
from plasmatui.client.handshake import ask, read_frame
from plasmatui.model import wire
from plasmatui.model.greeting import End, Engine, Who
from plasmatui.model.operation import PowerOrder
from plasmatui.model.words import PowerAction
from tests.engine.conftest import Start, until

Words = dict[str, Any]


def frame(message: Words) -> bytes:
    body = msgspec.msgpack.encode(message)
    return len(body).to_bytes(4, "big") + body


async def told(socket: Path, message: Words) -> Words:
    reader, writer = await asyncio.open_unix_connection(str(socket))
    writer.write(frame(message))
    answer = msgspec.msgpack.decode(await read_frame(reader))
    assert await reader.read() == b""
    writer.close()
    assert isinstance(answer, dict)
    return answer


async def test_every_program_can_ask_and_end_the_engine(start: Start) -> None:
    running = await start(1)
    me = {"type": "engine", "version": __version__, "protocol": wire.PROTOCOL, "pid": os.getpid(), "refused": ""}
    assert await told(running.paths.socket, {"type": "who", "later": "words are ignored"}) == me
    assert not running.engine.stop_requested.is_set()
    assert await told(running.paths.socket, {"type": "end", "force": False, "user": "anna"}) == me
    assert running.engine.stop_requested.is_set()
    assert running.engine.stop_reason == "anna stopped it"


async def test_an_engine_at_work_ends_only_when_forced(start: Start) -> None:
    running = await start(1)
    running.backend.machines["n1"].gate = asyncio.Event()
    async with await running.client() as client:
        await client.ask(wire.StartOrder(PowerOrder(PowerAction.ON), ("n1",)))
        refused = await ask(running.paths.socket, End(user="anna"))
        assert (
            refused.refused == "operation 1 is running. Wait for it to finish, or add --force to stop the engine anyway"
        )
        assert not running.engine.stop_requested.is_set()
        assert (await ask(running.paths.socket, End(force=True, user="anna"))).refused == ""
        assert running.engine.stop_requested.is_set()


async def test_a_client_of_another_version_names_the_engine(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    running = await start(1)
    monkeypatch.setattr("plasmatui.client.connection.wire.Hello", lambda _, *more: Hello(99, *more))
    with pytest.raises(OtherVersionError, match="Stop it with plasmatui engine stop") as caught:
        await EngineClient.connect(running.paths.socket, kind="cli")
    assert caught.value.engine == Engine(__version__, wire.PROTOCOL, os.getpid())


Hello = wire.Hello


class First:
    """The engine of 0.1.0, as far as it greets: it knows no `who`, and its own protocol alone."""

    def __init__(self, busy: str = "") -> None:
        self.heard: list[Words] = []
        self.busy = busy

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        hello = await self._hear(reader)
        if hello.get("protocol") != 20:
            id_ = "version" if "protocol" in hello else "protocol"
            writer.write(frame({"type": "goodbye", "id": id_, "message": "no greeting of plasmatui"}))
        else:
            writer.write(frame({"type": "welcome", "protocol": 20, "version": "0.1.0", "pid": 4711, "nodes": []}))
            while not reader.at_eof():
                request = await self._hear(reader)
                if request:
                    problem = {"id": "busy", "message": self.busy} if self.busy else None
                    writer.write(frame({"type": "reply", "id": request["id"], "body": None, "problem": problem}))
        writer.close()

    async def _hear(self, reader: asyncio.StreamReader) -> Words:
        try:
            heard = msgspec.msgpack.decode(await read_frame(reader))
        except EOFError:
            return {}
        assert isinstance(heard, dict)
        self.heard.append(heard)
        return heard


@pytest.fixture
async def first(tmp_path: Path) -> AsyncIterator[Callable[..., Any]]:
    servers = []

    async def make(busy: str = "") -> tuple[Path, First]:
        made = First(busy)
        servers.append(await asyncio.start_unix_server(made.serve, str(tmp_path / "s")))
        return tmp_path / "s", made

    yield make
    for server in servers:
        server.close()


async def test_the_engine_of_the_first_release_is_asked_in_its_own_words(first: Callable[..., Any]) -> None:
    socket, engine = await first()
    with pytest.raises(OtherVersionError) as caught:
        await EngineClient.connect(socket, kind="cli")
    assert caught.value.engine == Engine("0.1.0", 20, 4711)
    assert await end_other(caught.value, force=True) == ""
    await until(lambda: engine.heard[-1]["type"] == "request")
    assert engine.heard[-1] == {"type": "request", "id": 1, "body": {"type": "stop", "force": True}}


async def test_the_first_release_may_refuse(first: Callable[..., Any]) -> None:
    socket, _ = await first("operation 3 is running")
    assert (await ask(socket, End())).refused == "operation 3 is running"
    assert await ask(socket, Who()) == Engine("0.1.0", 20, 4711)
