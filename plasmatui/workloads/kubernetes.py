"""Kubernetes, through `kubectl --raw`: its own formatting of a list takes ten times the CPU.

A drain follows `kubectl drain --ignore-daemonsets`: pods of DaemonSets and static pods stay, and every other pod that
is there after the cordon is asked to leave. The API server decides. We read the budgets only to explain a wait, and to
judge orders that do not drain.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, TypeVar
from urllib.parse import quote, urlencode

import msgspec

from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.inventory.ranges import fold
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.text import clean_line, last_lines
from plasmatui.workloads.kubeapi import MARK, Budget, Node, ObjectList, Outline, Pod
from plasmatui.workloads.programs import Programs, member
from plasmatui.workloads.workload import (
    US,
    Blocker,
    Listing,
    Members,
    Reading,
    Unreadable,
    WorkloadError,
    cluster_steps,
    known,
    once,
    shown_work,
    some,
)

if TYPE_CHECKING:
    from plasmatui.remote.hosts import Hosts

T = TypeVar("T")

PAGE: Final = 2000
"""Pods in one answer. A poll reads one page: beyond it, pods are counted only on nodes that an order is about."""

FEW: Final = 16
"""Up to this many nodes, the pods of each are asked for. Beyond, all pods are."""

RETRY: Final = 5.0
"""Seconds until a refused eviction is requested again, as in kubectl."""

_RUNNING: Final = "status.phase!=Succeeded,status.phase!=Failed"
_STAY: Final = ("DaemonSet", "Node")
_LATER: Final = (b"(TooManyRequests)", b"(NotFound)", b"(Conflict)", b"because it is being terminated")
"""Answers to an eviction that are no failure: a budget allows none now, or the pod is gone or goes anyway."""

_NEVER: Final = b"more than one PodDisruptionBudget"


@dataclass
class _Pods:
    """What a drain has to move, by Kubernetes' name of the node. `unreadable`: nodes with an odd pod."""

    by_node: dict[str, list[Pod]] = field(default_factory=dict)
    unreadable: dict[str, Unreadable] = field(default_factory=dict)

    def on(self, node: Node) -> list[Pod]:
        return self.by_node.get(node.metadata.name, [])


@dataclass
class _Budgets:
    """By namespace. `unreadable`: the name of a budget that is not understood. It may cover any pod there."""

    by_namespace: dict[str, list[Budget]] = field(default_factory=dict)
    unreadable: dict[str, str] = field(default_factory=dict)

    def covering(self, pod: Pod) -> list[Budget]:
        return [each for each in self.by_namespace.get(pod.metadata.namespace, ()) if each.covers(pod)]


@dataclass
class Evictions:
    """What one drain of one node remembers.

    Attributes:
        wanted: the pods that were there after the cordon. Later ones tolerate it, and would return if evicted.
        refused: when each eviction was last refused, and the API server's reason.
    """

    wanted: frozenset[tuple[str, str]] | None = None
    refused: dict[tuple[str, str], tuple[float, str]] = field(default_factory=dict)

    def among(self, pods: list[Pod]) -> list[Pod]:
        return [pod for pod in pods if self.wanted is None or pod.key in self.wanted]


class Kubernetes:
    """See the module and `Workload`."""

    def __init__(self, inventory: Inventory, service: Service, hosts: Callable[[], Hosts]) -> None:
        self.name = service.name
        self.kind = service.kind
        self.members = Members(inventory, service)
        self._service = service
        login = (
            f"Give `services.{self.name}.kubeconfig` a login that may list nodes, pods and poddisruptionbudgets, "
            "get and patch nodes, and create pods/eviction."
        )
        self._programs = Programs(inventory, service, hosts, login)
        given = {"kubeconfig": service.workload.kubeconfig, "context": service.workload.context}
        self._kubectl = ("kubectl", *(f"--{option}={value}" for option, value in given.items() if value))
        self._nodes = Reading(self._read_nodes)
        self._budgets = Reading(self._read_budgets)
        self._large = False

    def steps(self, node: str) -> tuple[Step, Step]:
        out = f"{self._programs.shown(*self._patch(node, True))}; POST /api/v1/namespaces/NS/pods/POD/eviction for each"
        text = f"Cordon it in {self.name} and evict its pods, as their budgets allow"
        back = self._programs.shown(*self._patch(node, False))
        return cluster_steps(self._service, (text, out, "only pods of DaemonSets and static pods are left"), back)

    async def status(
        self, nodes: Collection[str] | None = None, evictions: Evictions | None = None
    ) -> Mapping[str, WorkloadFacts]:
        listing = await self._nodes()
        listed = listing.found
        pods = await self._polled_pods() if nodes is None else await self._pods(listed[n] for n in nodes if n in listed)
        budgets = await self._budgets() if pods and pods.by_node else _Budgets()
        now, evictions = time.time(), evictions or Evictions()
        return {
            node: self._facts(node, listed[node], pods, budgets, evictions, now)
            if node in listed
            else self.members.missing(node, listing, now)
            for node in (self.members.nodes if nodes is None else nodes)
        }

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        listing = await self._nodes()
        listed = listing.found
        for node in nodes - listed.keys():
            known(self.members.missing(node, listing, 0.0))
        going = {node: listed[node] for node in sorted(nodes) if node in listed and listed[node].ready}
        if not going:
            return ()
        gone = {node: listed[node] for node in out - nodes if abrupt and node in listed and listed[node].ready}
        placed = await self._pods((*going.values(), *gone.values()))
        for name, each in (going | gone).items():
            if odd := placed.unreadable.get(each.metadata.name):
                known(self.members.unreadable(name, odd, 0.0))
        pods = [pod for node in going.values() for pod in placed.on(node)]
        found = self._last_nodes(going, out, listing)
        if not abrupt:
            return (*found, *(Blocker(f"pod {pod.name} {why}", True) for pod in pods if (why := self._protected(pod))))
        others = [pod for node in gone.values() for pod in placed.on(node)]
        return (*found, *_broken(pods, others, await self._budgets() if pods else _Budgets(), fold(going)))

    async def cordon(self, node: str, evictions: Evictions | None = None) -> tuple[str, ...]:
        found, done, evictions = await self._member(node), [], evictions or Evictions()
        if found is None:
            return ()
        if not found.spec.unschedulable:
            await self._programs.output(*self._patch(found.metadata.name, True))
            done.append(f"{self.name}: cordoned")
            evictions.wanted = None  # somebody may have uncordoned it during this drain
        placed = await self._pods((found,))
        if odd := placed.unreadable.get(found.metadata.name):
            known(self.members.unreadable(node, odd, 0.0))
        if evictions.wanted is None:
            evictions.wanted = frozenset(pod.key for pod in placed.on(found))
        pods = self._due(evictions.among(placed.on(found)), evictions)
        results = await asyncio.gather(*(self._evict(pod, evictions) for pod in pods), return_exceptions=True)
        for pod, result in zip(pods, results, strict=True):
            awaited = found.ready or pod.healthy
            if isinstance(result, BaseException) and (awaited or not isinstance(result, WorkloadError)):
                raise result
        return (
            *done,
            *(f"{self.name}: evicted {pod.name}" for pod, ok in zip(pods, results, strict=True) if ok is True),
        )

    async def uncordon(self, node: str) -> tuple[str, ...]:
        found = await self._member(node)
        if found is None or (found.cordoned_by or found.metadata.annotations.mark) != US:
            return ()
        await self._programs.output(*self._patch(found.metadata.name, False))
        return (f"{self.name}: uncordoned",)

    # --- judging --------------------------------------------------------------------------------------------------

    def _facts(
        self, name: str, node: Node, pods: _Pods | None, budgets: _Budgets, evictions: Evictions, now: float
    ) -> WorkloadFacts:
        if pods is not None and (odd := pods.unreadable.get(node.metadata.name)):
            return self.members.unreadable(name, odd, now)
        left = evictions.among(pods.on(node)) if pods is not None else []
        if not node.ready:  # no kubelet confirms the end of a pod, and one that is not ready serves nobody
            left = [pod for pod in left if pod.healthy and not self._protected(pod)]
        reasons = [(self._reason(pod, budgets, evictions), pod.name) for pod in left]
        reasons.sort(key=lambda each: not each[0])
        return WorkloadFacts(
            self.name,
            now,
            self.kind,
            ready=node.ready,
            status="Ready" if node.ready else "NotReady",
            cordoned_by=clean_line(node.cordoned_by, 80),
            ours=node.cordoned_by == US,
            count=len(left) if pods is not None else None,
            noun="pod",
            work=shown_work([f"pod {pod} {why}".rstrip() for why, pod in reasons]),
            boot=clean_line(node.status.node_info.boot_id, 80),
        )

    def _reason(self, pod: Pod, budgets: _Budgets, evictions: Evictions) -> str:
        """Return why a pod has not left, "" if nothing is known to hold it."""
        if pod.terminating:
            return "is terminating"
        refused = f"was not evicted: {evictions.refused[pod.key][1]}" if pod.key in evictions.refused else ""
        return self._protected(pod) or _held(pod, budgets) or refused

    def _due(self, pods: list[Pod], evictions: Evictions) -> list[Pod]:
        """Return the pods whose eviction is requested in this round."""
        since = asyncio.get_running_loop().time() - RETRY
        recent = {key for key, (at, _) in evictions.refused.items() if at > since}
        return [pod for pod in pods if not (pod.terminating or self._protected(pod) or pod.key in recent)]

    def _protected(self, pod: Pod) -> str:
        """Return why `kubectl drain` would not evict a pod without an option, "" if it would."""
        settings, key = self._service.workload, f"services.{self.name}"
        if pod.terminating:
            return ""
        if not pod.controller and not settings.force:
            return f"has no controller that would recreate it. Delete it, or set {key}.force"
        if pod.has_local_data and not settings.delete_emptydir_data:
            return f"would lose its emptyDir. Delete it, or set {key}.delete_emptydir_data"
        return ""

    def _last_nodes(
        self, going: Mapping[str, Node], out: frozenset[str], listing: Listing[Node]
    ) -> tuple[Blocker, ...]:
        """Refuse to take the last nodes that take pods. A cluster of one node has nothing to protect."""
        listed, strangers = listing.found, listing.strangers.values()
        takers = {name for name, node in listed.items() if node.takes_pods}
        left = takers - going.keys() - out or any(isinstance(node, Node) and node.takes_pods for node in strangers)
        if left or takers.isdisjoint(going) or len(listed) + len(listing.unreadable) + len(strangers) == 1:
            return ()
        missing = [name for name, node in listed.items() if name not in going and not node.ready]
        why = f" ({some(missing)} NotReady)" if missing else ""
        return (Blocker(f"without {fold(going)} no node could run pods{why}", not (missing or out)),)

    # --- calls ----------------------------------------------------------------------------------------------------

    async def _member(self, node: str) -> Node | None:
        listing = await self._nodes()
        if node not in listing.found:
            known(self.members.missing(node, listing, 0.0))
        return listing.found.get(node)

    async def _list(self, form: type[T], path: str) -> tuple[list[T], list[tuple[Outline, Unreadable]], str]:
        """Return the objects of a list, those that are not understood, and the token for the next page."""
        argv = (*self._kubectl, "get", "--raw", path)
        page = await self._programs.json(ObjectList, *argv)
        items, odd = [], []
        for raw in page.items:
            if not isinstance(item := member(raw, form), Unreadable):
                items.append(item)
            elif isinstance(outline := member(raw, Outline), Unreadable):
                raise self._programs.not_understood(argv, outline.why)
            else:
                odd.append((outline, item))
        return items, odd, page.metadata.next

    async def _read_nodes(self) -> Listing[Node]:
        nodes, odd, _ = await self._list(Node, "/api/v1/nodes")
        listed = ((n.metadata.name, [each.address for each in n.status.addresses], n) for n in nodes)
        return self.members.match((*listed, *((outline.metadata.name, (), why) for outline, why in odd)))

    async def _read_budgets(self) -> _Budgets:
        budgets, odd, _ = await self._list(Budget, "/apis/policy/v1/poddisruptionbudgets")
        found = _Budgets(unreadable={each.metadata.namespace: each.metadata.name for each, _ in odd})
        for budget in budgets:
            found.by_namespace.setdefault(budget.metadata.namespace, []).append(budget)
        return found

    async def _add_page(self, found: _Pods, node: str = "", after: str = "") -> str:
        """Add a page of pods, and return the token for the next."""
        selector = f"{_RUNNING},spec.nodeName{'=' + node if node else '!='}"
        query = {"fieldSelector": selector, "limit": PAGE} | ({"continue": after} if after else {})
        path = f"/api/v1/pods?{urlencode(query)}"
        pods, odd, token = await once((self, node, after), lambda: self._list(Pod, path))
        for pod in pods:
            if pod.controller not in _STAY:
                found.by_node.setdefault(pod.spec.node_name, []).append(pod)
        for each, error in odd:
            name = f"{each.metadata.namespace}/{each.metadata.name}"
            found.unreadable[each.spec.node_name or node] = Unreadable(f"pod {name}: {error.why}")
        return token

    async def _polled_pods(self) -> _Pods | None:
        """Return the pods of all nodes, or None if they are too many for a poll."""
        found = _Pods()
        self._large = self._large or bool(await self._add_page(found))
        return None if self._large else found

    async def _pods(self, nodes: Iterable[Node]) -> _Pods:
        names, found = [node.metadata.name for node in nodes], _Pods()
        for name in names if len(names) <= FEW else ("",):
            token = await self._add_page(found, name)
            while token:
                token = await self._add_page(found, name, token)
        return found

    def _patch(self, node: str, unschedulable: bool) -> tuple[str, ...]:
        fields = {
            "spec": {"unschedulable": unschedulable},
            "metadata": {"annotations": {MARK: US if unschedulable else None}},
        }
        patch = msgspec.json.encode(fields).decode()
        return (*self._kubectl, "patch", f"node/{node}", f"--field-manager={US}", "-p", patch)

    async def _evict(self, pod: Pod, evictions: Evictions) -> bool:
        """Ask for an eviction. The UID spares a StatefulSet's new pod of the same name."""
        about = pod.metadata
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": about.name, "namespace": about.namespace},
            "deleteOptions": {"preconditions": {"uid": about.uid}},
        }
        path = f"/api/v1/namespaces/{quote(about.namespace, safe='')}/pods/{quote(about.name, safe='')}/eviction"
        argv = (*self._kubectl, "create", "--raw", path, "-f", "-")
        done = await self._programs.run(*argv, stdin=msgspec.json.encode(eviction))
        if done.status == 0:
            return True
        if _NEVER in done.err:
            text = f"{self.name}: pod {pod.name} {_held(pod, await self._budgets()) or 'has several budgets'}"
            raise WorkloadError(text, "Let only one budget select the pod.", lasting=True)
        if not any(answer in done.err for answer in _LATER):
            raise self._programs.failure(argv, done)
        reason = "".join(last_lines(done.err, 1)).partition("): ")[2]
        evictions.refused[pod.key] = asyncio.get_running_loop().time(), reason
        return False


class KubernetesDrain:
    """The cluster as one drain of one node sees it. See `Workload`."""

    def __init__(self, cluster: Kubernetes) -> None:
        self.name = cluster.name
        self._cluster = cluster
        self._evictions = Evictions()

    def steps(self, node: str) -> tuple[Step, Step]:
        return self._cluster.steps(node)

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        return await self._cluster.status(nodes, self._evictions)

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        return await self._cluster.blockers(nodes, out, abrupt=abrupt)

    async def cordon(self, node: str) -> tuple[str, ...]:
        return await self._cluster.cordon(node, self._evictions)

    async def uncordon(self, node: str) -> tuple[str, ...]:
        return await self._cluster.uncordon(node)


def _held(pod: Pod, budgets: _Budgets) -> str:
    """Return why the API server is likely to refuse an eviction, "" if it is not. A pending pod needs no budget."""
    own = budgets.covering(pod) if pod.status.phase != "Pending" else []
    if len(own) > 1:
        return f"cannot be evicted, because it has several budgets: {some([each.metadata.name for each in own])}"
    return f"is blocked by its {own[0]}" if own and own[0].holds(pod) else ""


def _broken(pods: list[Pod], others: list[Pod], budgets: _Budgets, nodes: str) -> list[Blocker]:
    """Return the budgets that break if `pods` end, besides `others` that are as good as gone."""
    healthy = [pod for pod in pods if pod.healthy]
    hit = {str(budget): budget for pod in healthy for budget in budgets.covering(pod)}
    lost = Counter(str(budget) for pod in (*pods, *others) if pod.healthy for budget in budgets.covering(pod))
    texts = [
        f"without {nodes} the {name} would lose {lost[name]}"
        for name, budget in hit.items()
        if lost[name] > budget.status.disruptions_allowed
    ]
    doubtful = sorted({pod.metadata.namespace for pod in healthy} & budgets.unreadable.keys())
    texts += [f"the budget {each}/{budgets.unreadable[each]} is not understood" for each in doubtful]
    return [Blocker(f"{text}; a drain will move its pods first") for text in texts]
