"""Plans backups of nodes, one node at a time.

Each service is stopped while its data is read, unless the backup is `live`. etcd and Consul keep running and write a
snapshot. The manifest with the checksums is written last: it marks the node's part of the backup as complete.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Final

import msgspec

from plasmatui import units
from plasmatui.backups.manifest import CONFIGURATION
from plasmatui.cluster.calls import members_call
from plasmatui.inventory.inventory import Service
from plasmatui.model.command import CommandError
from plasmatui.model.operation import BackupOrder, NodePlan, Order, Step
from plasmatui.model.step import Effect, Phase
from plasmatui.operations.backup import consul
from plasmatui.operations.backup.node_data import AT_NIXOS, NodeData, look_at, usual_directory
from plasmatui.operations.drain.service_pause import SERVICE_LIMIT, START_LIMIT, STOP_LIMIT
from plasmatui.operations.etcd.snapshots import backup_steps, data_of
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.rollout import Waves
from plasmatui.operations.runner.site_access import Site

LOOK_LIMIT: Final = 600.0
STREAM_LIMIT: Final = 86400.0
TURN_LIMIT: Final = 7 * 86400.0
FILES_LIMIT: Final = 300.0


def services_of(order: BackupOrder, node: str, site: Site) -> tuple[Service, ...]:
    """Return the services to back up: those requested, or all with a known data directory."""
    inventory = site.inventory()
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    there = [inventory.services[name] for name in (profile.services if profile else ()) if name in inventory.services]
    return tuple(each for each in there if each.data and (not order.services or each.name in order.services))


def steps(order: BackupOrder, node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: check, wait for the turn, each service, the configuration, the manifest."""
    ssh = f"ssh {node} "
    place = f"{order.directory}/{order.name or 'BACKUP'}/{node}"
    services = services_of(order, node, site)
    data = " ".join(service.data for service in services if service.kind != "etcd")
    found = [
        Step(
            "check-node",
            "Read the location and size of its data, and check that it fits here",
            f"{ssh}realpath, du {data or AT_NIXOS}; free space of {order.directory}",
            LOOK_LIMIT,
            phase=Phase.PREPARE,
        ),
        Step("wait-turn", "Wait for its turn: one node at a time, leaders last", "-", TURN_LIMIT, effect=Effect.QUEUES),
    ]
    for service in services:
        if service.kind == "etcd":
            found += backup_steps(service, place, STREAM_LIMIT)
        elif service.name in order.snapshots:
            found += consul.backup_steps(service.name, place, STREAM_LIMIT)
        else:
            found += _service_steps(order, service, site, ssh, place)
    excluded = "" if order.secrets else f" --exclude={AT_NIXOS.lstrip('/').partition('/')[2]}/secrets"
    found += [
        Step(
            "stream-configuration",
            f"Copy {AT_NIXOS}" + (" with its secrets" if order.secrets else " without its secrets"),
            f"{ssh}tar --create{excluded} {AT_NIXOS} > {place}/{CONFIGURATION}.tar",
            STREAM_LIMIT,
            effect=Effect.HARMLESS,
            phase=Phase.BACKUP,
        ),
        Step(
            "write-manifest",
            "Write the manifest, which marks the node's backup as complete",
            f"write {place}/manifest.json",
            FILES_LIMIT,
            precondition="every archive is complete",
            effect=Effect.HARMLESS,
            phase=Phase.BACKUP,
            repeatable=True,
        ),
    ]
    return tuple(found)


def _service_steps(order: BackupOrder, service: Service, site: Site, ssh: str, place: str) -> list[Step]:
    name, unit = service.name, service.unit_name
    stream = Step(
        f"stream-{name}",
        f"Copy the data of {name}" + (" while it is running (the copy is only crash-consistent)" if order.live else ""),
        f"{ssh}tar --create {service.data} > {place}/{name}.tar",
        STREAM_LIMIT,
        proof=f"{place}/{name}.json records the archive's size and SHA-256",
        effect=Effect.HARMLESS,
        phase=Phase.BACKUP,
    )
    if order.live:
        return [_group_step(name, site), stream]
    return [
        _group_step(name, site),
        Step(
            f"stop-{name}",
            f"Stop {name}, so that its data does not change",
            f"{ssh}systemctl stop {unit}",
            STOP_LIMIT,
            precondition="the service is running, and its raft group keeps a majority without this node",
            effect=Effect.STOPS_SERVICE,
            service=name,
            phase=Phase.BACKUP,
        ),
        stream,
        Step(
            f"start-{name}",
            f"Start {name} again",
            f"{ssh}systemctl start {unit}",
            START_LIMIT,
            effect=Effect.STARTS_SERVICE,
            service=name,
        ),
        Step(f"see-{name}", f"Wait until {name} and its raft group are healthy", "GET /health, members", SERVICE_LIMIT),
    ]


def _group_step(name: str, site: Site) -> Step:
    key = "; PUT /v1/kv/plasmatui-backup, by which a restore recognises the backup" if name == "chainfire" else ""
    call = members_call(site.inventory(), (name,)) + key
    return Step(f"read-group-{name}", f"Read the state of {name}'s raft group", call, LOOK_LIMIT)


def waves_of(order: BackupOrder, nodes: tuple[str, ...], site: Site) -> Waves:
    """Return one wave per node. Raft leaders come last, because stopping a leader causes an election."""
    return tuple((node,) for node in sorted(nodes, key=lambda node: node in order.leaders))


async def look(order: BackupOrder, plans: tuple[NodePlan, ...], site: Site) -> tuple[Order, tuple[NodePlan, ...]]:
    """Choose the backup's name. Add to each plan what the node's backup contains. Skip nodes that cannot be backed
    up."""
    from plasmatui.cluster.members import read_groups

    inventory = site.inventory()
    order = msgspec.structs.replace(order, directory=order.directory or usual_directory(inventory))
    problem = _problem(order, site)
    if problem:
        return order, tuple(NodePlan(plan.node, skipped=problem) for plan in plans)
    groups = await read_groups(site.cluster())
    leads = {group.leader_node: group.name for group in groups if group.leader_node}
    name = order.name or f"{inventory.cluster}-{units.stamp()}"
    consuls = {each.name for plan in plans for each in services_of(order, plan.node, site) if each.kind == "consul"}
    refusals = {each: await consul.refusal(site, each) for each in sorted(consuls)}
    snapshots = tuple(each for each, why in refusals.items() if not why)
    order = msgspec.structs.replace(order, name=name, leaders=tuple(sorted(leads)), snapshots=snapshots)
    leads = {node: group for node, group in leads.items() if group not in snapshots}
    notes = tuple(
        f"{each} cannot make a snapshot, so its files will be copied: {why}" for each, why in refusals.items() if why
    )
    plans = tuple(msgspec.structs.replace(plan, notes=(*plan.notes, *notes)) for plan in plans)
    return order, tuple(await asyncio.gather(*(_look(order, plan, site, leads) for plan in plans)))


def _problem(order: BackupOrder, site: Site) -> str:
    """Return why the backup cannot run on any node, or ""."""
    known = site.inventory().services
    if not Path(order.directory).is_absolute():
        return f"the directory {order.directory!r} is not absolute"
    for name in order.services:
        if name not in known:
            return f"--service {name}: the inventory has no such service. It has these: {', '.join(known)}"
        if not known[name].data:
            return f"--service {name}: its data directory is unknown. Set services.{name}.data in the inventory"
    return ""


async def node_data(site: Site, node: str, services: tuple[Service, ...]) -> NodeData:
    """Return the data to back up on the node. Raises as `look_at`."""
    found = await look_at(site.hosts().system(node), [each for each in services if each.kind != "etcd"])
    snapshots = [await data_of(site, node, each) for each in services if each.kind == "etcd"]
    return msgspec.structs.replace(found, data=(*found.data, *snapshots))


async def _look(order: BackupOrder, plan: NodePlan, site: Site, leads: dict[str, str]) -> NodePlan:
    node, services = plan.node, services_of(order, plan.node, site)
    if plan.skipped:
        return plan
    if order.services and not services:
        return NodePlan(node, skipped=f"{node} runs none of {', '.join(order.services)}")
    try:
        found = await node_data(site, node, services)
    except (CommandError, NodeFailedError) as error:
        return NodePlan(node, skipped=error.message, cause=error.id)

    notes = [f"{node}: {each.service} {units.size(each.bytes)} in {each.path}" for each in found.data]
    notes += [
        f"{node}: {each.service} is not running, and the backup will not start it"
        for each in found.data
        if not each.active
    ]
    if node in leads and not order.live:
        notes.append(
            f"{node}: it leads {leads[node]}, so it goes last. Another leader will be elected during its backup"
        )
    if order.live:
        notes.append(f"{node}: with --live, the backup is only crash-consistent, and its manifest says so")
    if order.secrets:
        notes.append(f"{node}: the backup will contain the node's secrets, so protect it accordingly")
    return NodePlan(node, steps(order, node, site), "", (*plan.notes, *notes))
