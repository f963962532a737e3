"""Checks that a new system would accept the login that works now, before a machine without a console is changed.

A generated system of a rented server is refused in any doubt, since its `interfaces` can simply say what works now. For
any other system, a certain obstacle needs a person's answer, and a doubt is a warning in the plan.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, replace
from ipaddress import ip_address
from typing import TYPE_CHECKING

from plasmatui.inventory.inventory import Inventory
from plasmatui.nix import reachability
from plasmatui.nix.configuration import Configuration
from plasmatui.nix.reachability import Obstacle
from plasmatui.nix.reproduced_network import reproduce
from plasmatui.nix.running_network import NETWORK_ARGV, RunningNetwork, parse_network
from plasmatui.operations.runner.endings import LEAVE, STOP, NodeFailedError, NodeLeftError
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.work import NodeWork
from plasmatui.remote.asking import ask

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

UNREACHABLE = "install-unreachable"
GO_ON = "install"
LIMIT = 30.0


@dataclass(frozen=True)
class Connection:
    """How a node is reached now.

    Attributes:
        network: None if it cannot be read, and then `problem` says why.
        user, public_keys: of the login to the new system. No key is known if they all come from an agent.
        is_by_name: a host name leads to the node, so the new system may be found at another of its addresses.
        is_strict: the node is a rented server with a generated system.
    """

    network: RunningNetwork | None
    problem: str
    user: str
    public_keys: tuple[str, ...]
    is_by_name: bool
    is_strict: bool


async def read_connection(node: str, host: Host, site: Site) -> Connection:
    """Read the network from the system or the installer that runs now. Raises CommandError."""
    from plasmatui.certs.sshkeys import public_half
    from plasmatui.remote.target import Role

    output = (await ask(host, NETWORK_ARGV, limit=LIMIT, sudo=False)).out
    network, problem = None, ""
    try:
        network = parse_network(output)
        reproduce(network)
    except ValueError as error:
        network, problem = None, str(error)
    target = await site.hosts().target(node, Role.SYSTEM)
    files = (target.key,) if target.key else target.settings.keys
    keys = await asyncio.to_thread(lambda: tuple(filter(None, map(public_half, files))))
    is_strict = await asyncio.to_thread(_is_strict, node, site.inventory())
    return Connection(network, problem, target.user, keys, not _is_ip(target.address), is_strict)


def plan_notes(node: str, configuration: Configuration, connection: Connection) -> tuple[str, ...]:
    """Return the warnings for a plan.

    Raises:
        NodeFailedError: "install-unreachable".
    """
    notes = []
    for obstacle in _checked_obstacles(node, configuration, connection):
        verb = "would" if obstacle.is_certain else "may"
        notes.append(f"the new system {verb} be unreachable: {obstacle.text}")
    if connection.network is not None and configuration.access is not None:
        notes += [
            f"the new system is exposed: {text}"
            for text in reachability.exposures(configuration.access, connection.network)
        ]
        if connection.is_strict:
            notes += _losses(configuration.access, connection.network)
    return tuple(notes)


def kexec_notes(connection: Connection) -> tuple[str, ...]:
    """Warn of a network that the installer cannot take over: it sets addresses only on NICs (nixos-images,
    restore_routes.py)."""
    network = connection.network
    found = network.find(network.login.address) if network is not None else None
    if network is None or found is None:
        return ()
    for layer in network.layers_of(found[0]):
        if layer.kind == "vlan" or layer.linkinfo.info_data.get("mode") == "802.3ad":
            return (
                f"this login needs the {layer.kind} {layer.ifname}, which the installer of nixos-images does not set "
                "up. If the installer does not answer, nothing is wiped, and a reset brings the old system back",
            )
    return ()


async def check_reachable(work: NodeWork, host: Host, configuration: Configuration) -> None:
    """Check again when the operation runs, since a plan may not have waited for the evaluation.

    Raises:
        NodeFailedError: "install-unreachable". NodeLeftError: a person declined. CommandError: no login.
    """
    connection = await read_connection(work.node, host, work.site)
    certain = [each.text for each in _checked_obstacles(work.node, configuration, connection) if each.is_certain]
    if not certain:
        return
    answer = await work.ask(
        f"{work.node}: the new system would be unreachable: {'; '.join(certain)}. Nothing was wiped",
        {GO_ON: "wipe the disks and install it all the same", **LEAVE},
        destroying=(GO_ON,),
    )
    if answer == STOP:
        raise NodeLeftError("nothing was wiped, since the answer was stop")


def _checked_obstacles(node: str, configuration: Configuration, connection: Connection) -> list[Obstacle]:
    obstacles = list(_obstacles(configuration, connection))
    if obstacles and connection.is_strict:
        raise NodeFailedError(
            UNREACHABLE,
            f"{node}: The new system could be unreachable: {'; '.join(each.text for each in obstacles)}. Nothing was "
            "wiped. Correct its `interfaces` or the flake. To move the node to another network, install it with the "
            "one that works now, and then run an update, which rolls back by itself.",
        )
    return obstacles


def _obstacles(configuration: Configuration, connection: Connection) -> Iterator[Obstacle]:
    from plasmatui.certs.authorized import has_key

    if configuration.access is None:
        return
    if connection.network is None:
        yield Obstacle(f"its present network cannot be read ({connection.problem})", is_certain=False)
    else:
        for obstacle in reachability.obstacles(configuration.access, connection.network, connection.user):
            yield replace(obstacle, is_certain=False) if connection.is_by_name else obstacle
    accepted = configuration.lets_in(connection.user)
    if accepted is None:
        if connection.is_strict and not configuration.keys.get(connection.user):
            yield Obstacle(f"it accepts no key for {connection.user}", is_certain=False)
    elif connection.public_keys and not any(has_key(accepted, key) for key in connection.public_keys):
        text = f"it accepts none of our key files for {connection.user} (add one to the flake's authorized_keys)"
        yield Obstacle(text, is_certain=False)


def _losses(access: reachability.Access, network: RunningNetwork) -> Iterator[str]:
    """Name what works now, and will not in the new system."""
    reproduced, kept = reproduce(network), reachability.static_addresses(access)
    yield from (text.removesuffix(".") for text in reproduced.omissions)
    lost = [str(own.ip) for each in reproduced.interfaces for own in each.addresses if own.ip not in kept]
    if lost:
        yield f"the new system will not have these addresses of the running one: {', '.join(lost)}"


def _is_strict(node: str, inventory: Inventory) -> bool:
    from plasmatui.flake.generated import is_generated

    return inventory.is_ssh_only(node) and node not in inventory.configurations and is_generated(inventory)


def _is_ip(address: str) -> bool:
    try:
        ip_address(address)
    except ValueError:
        return False
    return True
