"""Ceph, through `ceph`. Data is not moved: a host gets the flag `noout`, so that Ceph waits for its OSDs.

Ceph says which daemons run on which host (`node ls`), and whether they may stop (`ok-to-stop`). The CRUSH map is read
only to name the place of the flag.

A flag has no owner in Ceph. So ours is noted in the monitors' key-value store, where every engine sees it.
"""

from __future__ import annotations

import asyncio
import errno
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, TypeVar

import msgspec

from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.inventory.ranges import fold
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.text import last_lines
from plasmatui.workloads.programs import Programs, member
from plasmatui.workloads.workload import US, Blocker, Members, Reading, Unreadable, cluster_steps, known, some

if TYPE_CHECKING:
    from plasmatui.remote.hosts import Hosts

T = TypeVar("T")

_CEPH: Final = ("ceph", "--connect-timeout=10")
_OWNED: Final = f"{US}/noout/"


class _Bucket(msgspec.Struct, frozen=True):
    id: int
    name: str
    type: str
    children: tuple[int, ...] = ()


class _Tree(msgspec.Struct, frozen=True):
    nodes: tuple[msgspec.Raw, ...]


class _Osd(msgspec.Struct, frozen=True):
    osd: int
    up: int
    up_from: int
    placed: int = msgspec.field(name="in")
    public_addr: str = ""
    state: tuple[str, ...] = ()


class _OsdMap(msgspec.Struct, frozen=True):
    fsid: str
    epoch: int
    crush_version: int
    osds: tuple[msgspec.Raw, ...]
    crush_node_flags: dict[str, tuple[str, ...]]


class _Monitor(msgspec.Struct, frozen=True):
    name: str
    addr: str = ""


class _MonitorMap(msgspec.Struct, frozen=True):
    fsid: str
    epoch: int
    mons: tuple[_Monitor, ...]


class _Version(msgspec.Struct, frozen=True):
    epoch: int = 0  # Nautilus has it elsewhere; no map has epoch 0, so it is then read every time


class _Rank(msgspec.Struct, frozen=True):
    name: str = ""


class _FileSystems(msgspec.Struct, frozen=True):
    epoch: int = 0
    by_rank: tuple[_Rank, ...] = ()


class _Status(msgspec.Struct, frozen=True):
    fsid: str
    quorum_names: tuple[str, ...]
    osdmap: _Version
    monmap: _Version
    election_epoch: int = 0
    fsmap: _FileSystems = _FileSystems()


class _Daemons(msgspec.Struct, frozen=True):
    """The answer of `node ls`: the daemons of each kind by the host name that they report."""

    mon: dict[str, tuple[str, ...]]
    osd: dict[str, tuple[int, ...]] = {}
    mds: dict[str, tuple[str, ...]] = {}


@dataclass(frozen=True)
class _Flag:
    """Where a node's `noout` is set: a host of the CRUSH map, or a single OSD such as `osd.3`."""

    name: str
    noout: bool
    noted: bool


@dataclass
class _Host:
    """The daemons of one node.

    Attributes:
        osds: without those that are down and out, which were given up. osd_ids: with them.
        monitors: whether each is in the quorum.
        unreadable: OSDs whose state is not understood. They count as running.
    """

    osds: list[_Osd] = field(default_factory=list)
    osd_ids: set[int] = field(default_factory=set)
    unreadable: list[int] = field(default_factory=list)
    monitors: dict[str, bool] = field(default_factory=dict)
    mds: list[str] = field(default_factory=list)
    flags: list[_Flag] = field(default_factory=list)

    @property
    def drained(self) -> bool:
        return any(flag.noout and flag.noted for flag in self.flags)

    def running(self, kind: str) -> list[str]:
        """Return the daemons of a kind that run. Ceph lets a whole list stop if one of its names does not exist."""
        if kind == "osd":
            return [*(str(osd.osd) for osd in self.osds if osd.up), *map(str, self.unreadable)]
        return [name for name, voting in self.monitors.items() if voting] if kind == "mon" else self.mds


@dataclass(frozen=True)
class _Cluster:
    """`hosts`: by node. `strangers`: hosts that the inventory does not have. `unplaced`: running daemons without a
    host."""

    hosts: dict[str, _Host]
    strangers: tuple[str, ...]
    unplaced: tuple[str, ...]
    monitors: int

    def running(self, kind: str, nodes: Iterable[str]) -> list[str]:
        return [name for node in nodes if node in self.hosts for name in self.hosts[node].running(kind)]


class Ceph:
    """See the module and `Workload`."""

    def __init__(self, inventory: Inventory, service: Service, hosts: Callable[[], Hosts]) -> None:
        self.name = service.name
        self.kind = service.kind
        self.members = Members(inventory, service)
        self._service = service
        login = (
            "The ceph command needs ceph.conf and an admin keyring. List nodes that have them in "
            f"`services.{self.name}.ssh`."
        )
        self._programs = Programs(inventory, service, hosts, login)
        self._cluster = Reading(self._read)
        self._osd_map = _OsdMap("", 0, 0, (), {})
        self._monitors = _MonitorMap("", 0, ())
        self._tree: tuple[object, _Tree] = None, _Tree(())
        self._daemons: tuple[object, _Daemons] = None, _Daemons({})
        self._noted: tuple[object, frozenset[str]] = None, frozenset()

    def steps(self, node: str) -> tuple[Step, Step]:
        text = f"Tell {self.name} to wait for its OSDs instead of moving their data"
        out = (text, self._programs.shown("ceph", "osd", "set-group", "noout", node), "the host has the flag noout")
        return cluster_steps(self._service, out, self._programs.shown("ceph", "osd", "unset-group", "noout", node))

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        cluster, now = await self._cluster(), time.time()
        return {node: self._facts(node, cluster, now) for node in (self.members.nodes if nodes is None else nodes)}

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        """A host that we drained counts as out while its OSDs still run: it may be switched off at any time."""
        cluster = await self._cluster()
        for node in nodes:
            known(self._facts(node, cluster, 0.0))
        if cluster.unplaced:
            return (
                Blocker(
                    f"`ceph node ls` does not say on which host {some(cluster.unplaced)} runs, so that could be "
                    f"{fold(nodes)}"
                ),
            )
        drained = {node for node, host in cluster.hosts.items() if host.drained}
        gone = sorted((nodes | out | drained) & cluster.hosts.keys())
        kinds = ("mon", "osd", "mds") if cluster.monitors > 1 else ("osd", "mds")  # a lone monitor could never stop
        asked = (self._unsafe(kind, cluster.running(kind, gone)) for kind in kinds if cluster.running(kind, nodes))
        lasting = bool(drained - nodes - out)
        return tuple(Blocker(f"without {fold(gone)}: {text}", lasting) for text in await asyncio.gather(*asked) if text)

    async def cordon(self, node: str) -> tuple[str, ...]:
        names = [flag.name for flag in (await self._host(node)).flags if not flag.noout]
        for name in names:
            # The note comes first and goes last: an interruption leaves no flag that seems to be somebody else's.
            await self._programs.output(*_CEPH, "config-key", "set", _OWNED + name, "drain")
            await self._programs.output(*_CEPH, "osd", "set-group", "noout", name)
        return (f"{self.name}: set noout",) * bool(names)

    async def uncordon(self, node: str) -> tuple[str, ...]:
        host = await self._host(node)
        for flag in (each for each in host.flags if each.noted or not each.noout):
            if flag.noout:
                await self._programs.output(*_CEPH, "osd", "unset-group", "noout", flag.name)
            await self._programs.output(*_CEPH, "config-key", "rm", _OWNED + flag.name)
        return (f"{self.name}: unset noout",) * host.drained

    async def _host(self, node: str) -> _Host:
        cluster = await self._cluster()
        known(self._facts(node, cluster, 0.0))
        return cluster.hosts.get(node, _Host())

    def _facts(self, node: str, cluster: _Cluster, now: float) -> WorkloadFacts:
        if (host := cluster.hosts.get(node)) is None:
            return self.members.unlisted(node, cluster.strangers, now)
        if host.unreadable:
            return self.members.unreadable(node, Unreadable(f"osd.{host.unreadable[0]} in `ceph osd dump`"), now)
        noout = any(flag.noout for flag in host.flags)
        up = sum(osd.up for osd in host.osds)
        words = [f"{up} of {len(host.osds)} OSDs up"] if host.flags else []
        words += ["monitor in quorum" if voting else "monitor out of quorum" for voting in host.monitors.values()]
        words += [f"{len(host.mds)} MDS"] if host.mds else []
        return WorkloadFacts(
            self.name,
            now,
            self.kind,
            ready=up == len(host.osds) and all(host.monitors.values()) and bool(up or host.monitors or host.mds),
            status=", ".join(words),
            cordoned_by=US if host.drained else "somebody" if noout else "",
            reason="noout" if noout else "",
            ours=host.drained,
            count=0,
            boot=str(min((osd.up_from for osd in host.osds), default="")),
        )

    async def _unsafe(self, kind: str, daemons: Sequence[str]) -> str:
        """Return why these daemons may not stop, "" if they may."""
        argv = (*_CEPH, kind, "ok-to-stop", *daemons)
        done = await self._programs.run(*argv)
        if done.status not in (0, errno.EBUSY, errno.EAGAIN):
            raise self._programs.failure(argv, done)
        return "" if done.status == 0 else "".join(last_lines(done.err, 1)).partition(": ")[2] or "not ok to stop"

    async def _get(self, form: type[T], *words: str) -> T:
        return await self._programs.json(form, *_CEPH, *words, "--format=json")

    async def _read(self) -> _Cluster:
        # Each call takes a third of a second of CPU, so what has not changed its version is not read again.
        status = await self._get(_Status, "status")
        if (self._osd_map.fsid, self._osd_map.epoch) != (status.fsid, status.osdmap.epoch):
            self._osd_map = await self._get(_OsdMap, "osd", "dump")
        if (self._monitors.fsid, self._monitors.epoch) != (status.fsid, status.monmap.epoch):
            self._monitors = await self._get(_MonitorMap, "mon", "dump")
        osd_map = self._osd_map
        if self._tree[0] != (osd_map.fsid, osd_map.crush_version):
            self._tree = (osd_map.fsid, osd_map.crush_version), await self._get(_Tree, "osd", "tree")
        osds = {each.osd: each for each in _understood(osd_map.osds, _Osd)}
        if self._noted[0] != (osd_map.fsid, osd_map.epoch):
            flags = (*osd_map.crush_node_flags.values(), *(osd.state for osd in osds.values()))
            flagged = any("noout" in each for each in flags)
            notes = await self._get(dict[str, str], "config-key", "dump", _OWNED) if flagged else {}
            self._noted = (osd_map.fsid, osd_map.epoch), frozenset(notes)
        version = (status.fsid, osd_map.epoch, self._monitors.epoch, status.election_epoch, status.fsmap.epoch)
        if self._daemons[0] != version or _unplaced(self._daemons[1], status, osds):
            self._daemons = version, await self._get(_Daemons, "node", "ls")
        hosts, strangers = self._hosts(self._daemons[1], status, osds)
        self._add_flags(hosts, osds)
        return _Cluster(hosts, strangers, _unplaced(self._daemons[1], status, osds), len(self._monitors.mons))

    def _hosts(
        self, daemons: _Daemons, status: _Status, osds: Mapping[int, _Osd]
    ) -> tuple[dict[str, _Host], tuple[str, ...]]:
        """Return the daemons by node, and the hosts that are no node. `node ls` may still name removed daemons."""
        monitors = {each.name: each.addr for each in self._monitors.mons}
        odd = len(osds) < len(self._osd_map.osds)
        found: dict[str, _Host] = {}
        strangers = []
        for name in dict.fromkeys((*daemons.osd, *daemons.mon, *daemons.mds)):
            own_osds = [osds[each] for each in daemons.osd.get(name, ()) if each in osds]
            own_monitors = [each for each in daemons.mon.get(name, ()) if each in monitors]
            unreadable = [each for each in daemons.osd.get(name, ()) if odd and each not in osds]
            live = [osd for osd in own_osds if osd.up or osd.placed]
            addresses = (*(osd.public_addr for osd in own_osds), *(monitors[each] for each in own_monitors))
            if not (node := self.members.node_of(name, filter(None, map(_ip, addresses)))):
                strangers += [name] * bool(live or unreadable or own_monitors or name in daemons.mds)
            elif own_osds or unreadable or own_monitors or name in daemons.mds:
                host = found.setdefault(node, _Host())
                host.osds += live
                host.osd_ids.update(osd.osd for osd in own_osds)
                host.unreadable += unreadable
                host.monitors |= {each: each in status.quorum_names for each in own_monitors}
                host.mds += daemons.mds.get(name, ())
        return found, tuple(strangers)

    def _add_flags(self, hosts: dict[str, _Host], osds: Mapping[int, _Osd]) -> None:
        """A node's flag goes on each CRUSH host that has only its OSDs, and on each of its OSDs outside of those."""
        owners = {osd: node for node, host in hosts.items() for osd in host.osd_ids}
        buckets = {each.id: each for each in _understood(self._tree[1].nodes, _Bucket)}
        noted, covered = self._noted[1], set()
        for bucket in (each for each in buckets.values() if each.type == "host"):
            below = set(_osds_below(bucket, buckets))
            nodes = {owners.get(each, "") for each in below if each in owners or (each in osds and osds[each].up)}
            noout = "noout" in self._osd_map.crush_node_flags.get(bucket.name, ())
            if not nodes and noout:  # its disks were replaced during a drain
                nodes = {self.members.node_of(bucket.name)}
            if len(nodes) == 1 and (node := nodes.pop()):
                hosts.setdefault(node, _Host()).flags.append(_Flag(bucket.name, noout, _OWNED + bucket.name in noted))
                covered |= below
        for osd, node in owners.items():
            name, noout = f"osd.{osd}", "noout" in osds[osd].state
            if osd not in covered or (noout and _OWNED + name in noted):
                hosts[node].flags.append(_Flag(name, noout, _OWNED + name in noted))


def _understood(items: Iterable[msgspec.Raw], form: type[T]) -> Iterator[T]:
    return (item for raw in items if not isinstance(item := member(raw, form), Unreadable))


def _osds_below(bucket: _Bucket, buckets: Mapping[int, _Bucket]) -> Iterator[int]:
    for child in bucket.children:
        if child >= 0:  # buckets have negative ids
            yield child
        elif child in buckets:
            yield from _osds_below(buckets[child], buckets)


def _unplaced(daemons: _Daemons, status: _Status, osds: Mapping[int, _Osd]) -> tuple[str, ...]:
    """Return the daemons that run, and for which `node ls` has no host."""
    running = (
        *(f"mon.{name}" for name in status.quorum_names),
        *(f"osd.{osd.osd}" for osd in osds.values() if osd.up),
        *(f"mds.{rank.name}" for rank in status.fsmap.by_rank if rank.name),
    )
    kinds = msgspec.structs.asdict(daemons).items()
    placed = {f"{kind}.{each}" for kind, by_host in kinds for host, names in by_host.items() if host for each in names}
    return tuple(name for name in running if name not in placed)


def _ip(address: str) -> str:
    """Return the IP address of `192.0.2.1:6789/0` or `[2001:db8::1]:6789/0`."""
    return address.rpartition(":")[0].strip("[]")
