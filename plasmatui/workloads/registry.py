"""The workloads of an inventory, and what was last seen of them."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.cluster.request_descriptions import running_services
from plasmatui.inventory.inventory import CLUSTER_KINDS, Inventory, OwnCommand
from plasmatui.model.facts import WorkloadFacts
from plasmatui.workloads.ceph import Ceph
from plasmatui.workloads.hooks import Hooks, Run, hooks_of
from plasmatui.workloads.kubernetes import Kubernetes, KubernetesDrain
from plasmatui.workloads.preview import Preview
from plasmatui.workloads.slurm import Slurm
from plasmatui.workloads.workload import Workload, WorkloadError

if TYPE_CHECKING:
    from plasmatui.cluster.clients import ClusterClients
    from plasmatui.remote.hosts import Hosts
    from plasmatui.workloads.plasmavmc import PlasmaVmc

Cluster = Kubernetes | Slurm | Ceph

KINDS: Final[dict[str, type[Cluster]]] = {"kubernetes": Kubernetes, "slurm": Slurm, "ceph": Ceph}


async def _not_run(step: str, command: OwnCommand) -> None:
    raise AssertionError("only an operation runs hooks")


@dataclass(frozen=True)
class Drain:
    """What an operation gives the workloads of one node. A plan gives nothing.

    Attributes:
        together: nodes that are drained at the same time, and take no VMs.
        warn: called with what a user should know although a step succeeds.
    """

    together: frozenset[str] = frozenset()
    run: Run = _not_run
    warn: Callable[[str], None] = lambda _: None


class Workloads:
    """See the module.

    Args:
        cordoned: returns the nodes that this engine has taken out of service.

    Attributes:
        on_facts: called with a service's name and all that `status` reads.
    """

    def __init__(
        self,
        inventory: Callable[[], Inventory],
        hosts: Callable[[], Hosts],
        clients: Callable[[], ClusterClients],
        cordoned: Callable[[], frozenset[str]],
    ) -> None:
        self.on_facts: Callable[[str, Mapping[str, WorkloadFacts]], None] = lambda _, __: None
        self._inventory = inventory
        self._hosts = hosts
        self._clients = clients
        self._cordoned = cordoned
        self._placing = asyncio.Lock()
        self._made_for: Inventory | None = None
        self._clusters: tuple[Cluster, ...] = ()
        self._running: frozenset[str] = frozenset()

    def clusters(self) -> tuple[Cluster, ...]:
        """Return the workloads that are asked as a whole. Ceph is last, because the others may keep data there."""
        inventory = self._inventory()
        if inventory is not self._made_for:
            self._made_for = inventory
            self._running = running_services(inventory)
            services = [each for kind in CLUSTER_KINDS for each in inventory.services.values() if each.kind == kind]
            made = (KINDS[service.kind](inventory, service, self._hosts) for service in services)
            self._clusters = tuple(each for each in made if each.members.nodes)
        return self._clusters

    def runs(self, node: str, service: str) -> bool:
        """Whether a node's profile names a service."""
        inventory = self._inventory()
        profile = inventory.profiles.get(inventory.nodes[node].profile) if node in inventory.nodes else None
        return profile is not None and service in profile.services

    def of(self, node: str, drain: Drain = Drain(), *, again: bool = False) -> tuple[Workload, ...]:
        """Return a node's workloads in the order in which it leaves them.

        Args:
            again: the node was drained before. Only those in which somebody else may have put it back.
        """
        from plasmatui.workloads.plasmavmc import FiberLb, PlasmaVmc  # httpx takes a fifth of a second

        inventory, clusters = self._inventory(), self.clusters()
        found: list[Workload] = [Hooks(inventory, *each, drain.run) for each in hooks_of(inventory, node).items()]
        if FiberLb.name in self._running and not again:
            found.append(FiberLb(self._clients(), drain.warn))
        if self.runs(node, PlasmaVmc.name) and not again:
            found.append(self._vms(drain.together))
        own = (each for each in clusters if node in each.members)
        return (*found, *(KubernetesDrain(each) if isinstance(each, Kubernetes) else each for each in own))

    def _vms(self, together: frozenset[str]) -> PlasmaVmc:
        from plasmatui.workloads.plasmavmc import PlasmaVmc

        return PlasmaVmc(self._clients(), self._hosts, lambda: self._cordoned() | together, self._placing)

    async def placements(self, nodes: Sequence[str], together: frozenset[str]) -> dict[str, Preview]:
        """Return for a plan where the VMs of these nodes would go."""
        asked = [node for node in nodes if self.runs(node, "plasmavmc")]
        return await self._vms(together).preview(asked, together) if asked else {}

    async def status(self, workload: Workload, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        """Same as `Workload.status`, and publishes the answer."""
        found = await workload.status(nodes)
        self.on_facts(workload.name, found)
        return found

    async def observe(self, cluster: Cluster, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        """Same as `status`, but raises nothing: an error becomes the `problem` of each node."""
        try:
            return await self.status(cluster, nodes)
        except WorkloadError as error:
            facts = WorkloadFacts(cluster.name, time.time(), cluster.kind, problem=error.message, remedy=error.remedy)
            found = dict.fromkeys(cluster.members.nodes if nodes is None else nodes, facts)
            self.on_facts(cluster.name, found)
            return found

    async def facts_of(self, nodes: Sequence[str]) -> dict[str, tuple[WorkloadFacts, ...]]:
        """Ask Kubernetes, Slurm and Ceph about these nodes now. Raises nothing."""
        asked = [(each, own) for each in self.clusters() if (own := [node for node in nodes if node in each.members])]
        found = await asyncio.gather(*(self.observe(cluster, own) for cluster, own in asked))
        return {node: tuple(each[node] for each in found if node in each) for node in nodes}
