"""Whether nodes reach each other's ports. That this host reaches both ends says nothing about it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.checks.context import Context
from plasmatui.checks.result import FAILED, OK, Found, skipped, together
from plasmatui.inventory.inventory import Inventory
from plasmatui.model.command import CommandError
from plasmatui.units import first_few

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

TIMEOUT: Final = 15.0
MAX_VOTERS: Final = 9

# bash, because minimal systems have no nc. It measures the handshake itself, without the start of a program.
_CONNECT: Final = 'b=$EPOCHREALTIME; : <"/dev/tcp/$0" && echo open $b $EPOCHREALTIME'
_SCRIPT: Final = 'c=$1; shift; for t; do echo $t $(timeout 3 bash -c "$c" $t 2>&1 || echo status $?) & done; wait'
_ADDRESS: Final = re.compile(r"[0-9A-Za-z:][0-9A-Za-z:._-]*")
_OPEN: Final = re.compile(r" open(?: ([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+))?$")
_FAULTS: Final = {
    "Connection refused": "refused",
    "No route to host": "no route",
    "Network is unreachable": "no route",
    "status 124": "timed out",
}


@dataclass(frozen=True)
class Port:
    node: str
    address: str
    port: int
    service: str = ""

    def __str__(self) -> str:
        return f"{self.node}:{self.port}" + (f" ({self.service})" if self.service else "")


@dataclass(frozen=True)
class Reached:
    """The result of one attempt to connect. `fault`: why there is no connection, "" if there is. `seconds`: how long it
    took, None if not measured."""

    fault: str = ""
    seconds: float | None = None


async def probe(host: Host, ports: Iterable[Port]) -> dict[Port, Reached]:
    """Connect from a node to ports, all at once. A port is missing if the node lacks the programs to try it.

    Raises:
        CommandError
    """
    ports = tuple(ports)
    if not _paths(ports):
        return {}
    ran = await host.run(probe_argv(ports), limit=TIMEOUT, sudo=False, most=64 * 1024)
    return parse_probe(ran.out.decode(errors="replace"), ports)


def _paths(ports: Iterable[Port]) -> dict[str, Port]:
    return {f"{each.address}/{each.port}": each for each in ports if _ADDRESS.fullmatch(each.address)}


def probe_argv(ports: Iterable[Port]) -> tuple[str, ...]:
    """Return the program of `probe`."""
    return ("env", "LC_ALL=C", "sh", "-c", _SCRIPT, "sh", _CONNECT, *_paths(ports))


def parse_probe(output: str, ports: Iterable[Port]) -> dict[Port, Reached]:
    paths, found = _paths(ports), {}
    for line in output.splitlines():
        port = paths.get(line.partition(" ")[0])
        if port is not None and (times := _OPEN.search(line)):
            found[port] = Reached(seconds=float(times[2]) - float(times[1]) if times[1] else None)
        elif port is not None and (fault := next((word for text, word in _FAULTS.items() if text in line), "")):
            found[port] = Reached(fault)
    return found


def voters_of(inventory: Inventory, running: Collection[str]) -> list[str]:
    """Return the running voters that have an address."""
    voters = (name for name, node in inventory.nodes.items() if node.voter and node.production_ip and name in running)
    return list(voters)[:MAX_VOTERS]


def needed_ports(inventory: Inventory, node: str, voters: Iterable[str]) -> list[Port]:
    """Return the ports of the voters that a node needs: those of the services that both run, between voters also the
    raft ports, and Chainfire's, where every node joins."""

    def services(name: str) -> tuple[str, ...]:
        profile = inventory.profiles.get(inventory.nodes[name].profile)
        return profile.services if profile is not None else ()

    own, found = services(node), []
    for other in (each for each in voters if each != node and own):
        for name in services(other):
            service = inventory.services.get(name)
            if service is None or service.health_port is None or not (name in own or name == "chainfire"):
                continue
            api = service.port if service.raft else service.health_port  # FlashDNS's own port is UDP
            raft = service.raft_port if inventory.nodes[node].voter and name in own else None
            found += [Port(other, inventory.nodes[other].production_ip, port, name) for port in (api, raft) if port]
    return found


def unreached(found: dict[Port, Reached]) -> tuple[str, ...]:
    return tuple(sorted(f"{port}: {each.fault}" for port, each in found.items() if each.fault))


async def reach(context: Context) -> Found:
    voters = voters_of(context.inventory, set(context.running))

    async def one(node: str) -> Found:
        if not (ports := needed_ports(context.inventory, node, voters)):
            return skipped("")
        try:
            found = await probe(context.hosts().system(node), ports)
        except CommandError:
            return skipped("no node answers over SSH")  # ssh-login says why
        if faults := unreached(found):
            fix = (
                "start the service if the connection is refused; otherwise check the firewalls and routes of both nodes"
            )
            return Found(FAILED, f"no connection to {first_few(faults, 4)}", fix)
        return Found(OK) if found else skipped("the nodes have no bash that opens connections")

    return together(await context.each(context.running, one), "{} nodes", "no node needs a port of another")
