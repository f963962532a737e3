"""Lines from before what an engine keeps, and logs of which it understands nothing."""

from __future__ import annotations

import gzip
import time
from pathlib import Path

import pytest

from plasmatui.engine.boots import log_feed, old_log_search
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire
from plasmatui.model.boot import LogFilter
from tests.engine.bootserver import IPS, Server, following
from tests.engine.conftest import Start, until

HOUR = 3600.0


def access(ago: float, path: str, ip: str = IPS["n1"]) -> str:
    stamp = time.strftime("%d/%b/%Y:%H:%M:%S +0000", time.gmtime(time.time() - ago))
    return f'{ip} - - [{stamp}] "GET {path} HTTP/1.1" 404 153 "-" "iPXE/1.21.1"\n'


def write_old(server: Server, *, damaged: bool = False) -> None:
    packed = gzip.compress(access(5 * HOUR, "/packed").encode())
    Path(f"{server.http}.2.gz").write_bytes(packed[:20] if damaged else packed)
    Path(f"{server.http}.1").write_text(access(4 * HOUR, "/rotated"))
    server.http.write_text(access(3 * HOUR, "/old") + access(2 * HOUR, "/old", IPS["n2"]) + access(60, "/new"))


async def test_lines_of_hours_ago_are_found_in_the_files(start: Start, inventory: Inventory, server: Server) -> None:
    write_old(server)
    running = await start(inventory=inventory)
    await following(running)
    async with await running.client() as client:

        async def old(**wanted: object) -> list[tuple[str, str]]:
            reply = await client.ask(wire.ListOldLogs(LogFilter(**{"kinds": ("http",), **wanted})))
            assert isinstance(reply, wire.OldLogs)
            assert reply.notes == ()
            return [(line.node, line.text.split()[6]) for line in reply.lines]

        since = time.time() - 6 * HOUR
        assert await old(since=since) == [("n1", "/packed"), ("n1", "/rotated"), ("n1", "/old"), ("n2", "/old")]
        assert await old(since=since, include="/ROTATED|packed") == [("n1", "/packed")], "capitals matter when written"
        assert await old(since=time.time() - 2.5 * HOUR) == [("n2", "/old")]
        assert await old(since=since, nodes=("n2",)) == [("n2", "/old")]
        assert await old(since=time.time() - 30) == []


async def test_lines_of_other_nodes_do_not_silently_displace_those_of_a_node(
    start: Start, inventory: Inventory, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_old(server)
    running = await start(inventory=inventory)
    await following(running)
    wanted = wire.ListOldLogs(LogFilter(kinds=("http",), nodes=("n1",), since=time.time() - 6 * HOUR), limit=1)
    async with await running.client() as client:
        for most, nodes, is_cut in ((100, ["n1"], False), (1, [], True)):
            monkeypatch.setattr(old_log_search, "MAX_RESULT_LINES", most)
            reply = await client.ask(wanted)
            assert isinstance(reply, wire.OldLogs)
            assert ([line.node for line in reply.lines], bool(reply.notes)) == (nodes, is_cut)


async def test_files_that_cannot_be_read_are_named_and_the_others_searched(
    start: Start, inventory: Inventory, server: Server
) -> None:
    write_old(server, damaged=True)
    running = await start(inventory=inventory)
    await following(running)
    wanted = wire.ListOldLogs(LogFilter(kinds=("http",), since=time.time() - 6 * HOUR))
    async with await running.client() as client:
        reply = await client.ask(wanted)
        assert isinstance(reply, wire.OldLogs)
        assert [line.text.split()[6] for line in reply.lines] == ["/rotated", "/old", "/old"]
        assert f"{server.http}.2.gz cannot be read" in reply.notes[0]
        server.http.parent.rename(f"{server.http.parent}.away")
        assert await client.ask(wanted) == wire.OldLogs(
            (), (f"{server.http.parent} cannot be read: No such file or directory",)
        )


async def test_a_log_of_another_format_says_so(
    start: Start, inventory: Inventory, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_feed, "MAX_UNRECOGNIZED_LINES", 5)
    running = await start(inventory=inventory)
    await following(running)
    for number in range(8):
        server.write(server.dhcp, f"Nov 21 00:00:01 pxe CRON[7]: job {number}")
        server.write(server.http, f"some words of a program {number}")

    def state(path: Path) -> tuple[str, str]:
        source = running.engine._store.log_sources[str(path)]
        return source.status, source.message

    await until(lambda: state(server.http)[0] == "failed")
    assert "lines is understood as nginx-access; correct `format` in the inventory" in state(server.http)[1]
    assert state(server.dhcp) == ("running", ""), "lines of other daemons are no sign"
    server.write(server.http, access(0, "/boot.ipxe").strip())
    await until(lambda: state(server.http) == ("running", ""))
