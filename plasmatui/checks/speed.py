"""Smoke tests of latency, bandwidth and writes. They load the cluster, so they run only when they are named."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Final

import msgspec

from plasmatui import units
from plasmatui.checks.context import Context
from plasmatui.checks.reachability import Port, probe, voters_of
from plasmatui.checks.result import FAILED, OK, UNKNOWN, WARNING, Found, skipped
from plasmatui.inventory.catalogue import DEFAULT_SSH_PORT
from plasmatui.model.command import CommandError

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

# The limits of PlasmaCloud's runbook.
MAX_LATENCY: Final = 0.005
MIN_BANDWIDTH: Final = 0.85e9
"""Bits per second that TCP gets out of 1 Gbit/s, with some margin."""

WRITES: Final = 1000
WRITE_SECONDS: Final = 10.0
MAX_QUERY: Final = 0.1

PAIRS: Final = 4
"""Links that are measured, one after the other."""

SECONDS: Final = 3
TRIES: Final = 3
IPERF_PORT: Final = 5201

_NO_PAIR: Final = "fewer than two nodes with a production address are on"


class _Sum(msgspec.Struct):
    bits_per_second: float


class _End(msgspec.Struct):
    sum_received: _Sum | None = None


class _Report(msgspec.Struct):
    """The output of `iperf3 --json`."""

    end: _End
    error: str = ""


def _pairs(context: Context) -> list[tuple[str, str]]:
    """Return links from other nodes to the first voter: from voters, then from one node of each rack."""
    nodes = context.inventory.nodes
    running = [name for name in context.running if nodes[name].production_ip]
    racks = {nodes[name].rack: name for name in reversed(running)}
    first, *others = dict.fromkeys((*voters_of(context.inventory, running)[:3], *racks.values(), *running)) or ("",)
    return [(other, first) for other in others[:PAIRS]]


def _listed(found: dict[str, Found], nothing: str) -> Found:
    """Combine results and keep every figure: they are what was asked for."""
    if not found:
        return skipped(nothing)
    worst = min(found.values(), key=lambda each: (FAILED, UNKNOWN, WARNING, OK).index(each.state))
    return Found(worst.state, "; ".join(f"{name}: {each.reason}" for name, each in found.items()), worst.fix)


async def latency(context: Context) -> Found:
    """Time TCP handshakes with the other node's sshd: its port is open, and ping may be filtered."""

    async def one(source: str, target: str) -> Found:
        inventory = context.inventory
        port = Port(target, inventory.nodes[target].production_ip, inventory.ssh.port or DEFAULT_SSH_PORT)
        try:
            tries = [(await probe(context.hosts().system(source), (port,))).get(port) for _ in range(TRIES)]
        except CommandError as error:
            return Found(UNKNOWN, error.message)
        best = min((each.seconds for each in tries if each is not None and each.seconds is not None), default=None)
        if best is None:
            why = next((f"port {port.port}: {each.fault}" for each in tries if each and each.fault), "it needs bash 5")
            return Found(UNKNOWN, why)
        slow = best > MAX_LATENCY
        return Found(WARNING if slow else OK, f"{best * 1000:.2f} ms", "raft groups need a latency below 5 ms" * slow)

    return _listed({f"{a} to {b}": await one(a, b) for a, b in _pairs(context)}, _NO_PAIR)


async def bandwidth(context: Context) -> Found:
    async def one(source: str, target: str) -> Found:
        address = context.inventory.nodes[target].production_ip
        try:
            return await _iperf(context.hosts().system(source), context.hosts().system(target), address)
        except CommandError as error:
            return Found(UNKNOWN, error.message)

    return _listed({f"{a} to {b}": await one(a, b) for a, b in _pairs(context)}, _NO_PAIR)


async def _iperf(source: Host, target: Host, address: str) -> Found:
    for host in (source, target):
        if (await host.run(("iperf3", "--version"), limit=10.0, sudo=False)).status != 0:
            return Found(UNKNOWN, f"{host.node} has no iperf3", "install iperf3 on the nodes")
    serve = ("iperf3", "--server", "--one-off", f"--bind={address}", f"--port={IPERF_PORT}")
    send = (
        "iperf3",
        f"--client={address}",
        f"--port={IPERF_PORT}",
        f"--time={SECONDS}",
        "--connect-timeout=3000",
        "-J",
    )
    server = asyncio.create_task(target.run(serve, limit=SECONDS + 20.0, sudo=False), name=f"iperf3 on {target.node}")
    try:
        for _ in range(TRIES * 2):
            await asyncio.sleep(0.3)
            report = msgspec.json.decode((await source.run(send, limit=SECONDS + 10.0, sudo=False)).out, type=_Report)
            if "refused" not in report.error:  # else the server has not started yet
                break
    except msgspec.MsgspecError:
        return Found(UNKNOWN, "the output of iperf3 cannot be parsed")
    finally:
        server.cancel()
        with contextlib.suppress(CommandError, asyncio.CancelledError):
            await server
    if report.end.sum_received is None:
        return Found(UNKNOWN, report.error, f"open TCP port {IPERF_PORT} of {target.node} for the test")
    rate = report.end.sum_received.bits_per_second
    slow = rate < MIN_BANDWIDTH
    return Found(WARNING if slow else OK, units.rate(rate), "compare the links' speed: ethtool INTERFACE" * slow)


async def writes(context: Context) -> Found:
    from plasmatui.cluster.replication import measure

    clients, found = context.cluster(), {}
    for name in (name for name in context.inventory.raft_services if clients.nodes_of(name)):
        speed = await measure(clients, name, WRITES, WRITE_SECONDS)
        slow = speed.writes < WRITES or speed.read > MAX_QUERY
        text = f"{speed.writes} writes in {speed.seconds:.1f} s, a read in {speed.read * 1000:.0f} ms"
        fix = f"{WRITES} writes should take {WRITE_SECONDS:g} s at most: look at the voters' disks and at node-load"
        found[name] = (
            Found(FAILED, speed.problem) if speed.problem else Found(WARNING if slow else OK, text, fix * slow)
        )
    return _listed(found, "no profile runs a raft group")
