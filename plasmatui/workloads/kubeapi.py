"""The fields that are read of Kubernetes' nodes, pods and budgets. All others are skipped while decoding.

https://kubernetes.io/docs/reference/kubernetes-api/
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal

import msgspec

MARK = "plasmatui/cordoned-by"
"""Annotation of a node that we cordoned."""

_NOTHING = msgspec.Raw(b"")


class _Object(msgspec.Struct, frozen=True, rename="camel", gc=False):
    pass


class Condition(_Object, frozen=True):
    type: str
    status: str
    reason: str = ""


class Owner(_Object, frozen=True):
    kind: str
    controller: bool = False


class Metadata(_Object, frozen=True):
    name: str
    namespace: str = ""
    uid: str = ""
    labels: dict[str, str] = {}
    owner_references: tuple[Owner, ...] = ()
    deletion_timestamp: str | None = None


class Page(_Object, frozen=True):
    next: str = msgspec.field(default="", name="continue")


class Managed(_Object, frozen=True):
    """Which fields a client has set ("Field management" in the manual of server-side apply)."""

    manager: str = ""
    fields_v1: msgspec.Raw = _NOTHING


class Annotations(_Object, frozen=True):
    mark: str = msgspec.field(default="", name=MARK)


class NodeMetadata(_Object, frozen=True):
    name: str
    annotations: Annotations = Annotations()
    managed_fields: tuple[Managed, ...] = ()


class Taint(_Object, frozen=True):
    effect: str = ""


class NodeSpec(_Object, frozen=True):
    unschedulable: bool = False
    taints: tuple[Taint, ...] = ()


class Address(_Object, frozen=True):
    address: str


class NodeInfo(_Object, frozen=True):
    boot_id: str = msgspec.field(default="", name="bootID")


class NodeStatus(_Object, frozen=True):
    conditions: tuple[Condition, ...] = ()
    addresses: tuple[Address, ...] = ()
    node_info: NodeInfo = NodeInfo()


class Node(_Object, frozen=True):
    metadata: NodeMetadata
    spec: NodeSpec
    status: NodeStatus

    @property
    def ready(self) -> bool:
        return _is_ready(self.status.conditions)

    @property
    def takes_pods(self) -> bool:
        """Whether the scheduler puts ordinary pods on it."""
        tainted = any(taint.effect in ("NoSchedule", "NoExecute") for taint in self.spec.taints)
        return self.ready and not self.spec.unschedulable and not tainted

    @property
    def cordoned_by(self) -> str:
        """The client that set `unschedulable`; "" if it is not set. The API server's own record comes first, because
        our annotation outlives somebody's uncordon. Not every node has that record."""
        if not self.spec.unschedulable:
            return ""
        owners = (
            each.manager for each in self.metadata.managed_fields if b'"f:unschedulable"' in bytes(each.fields_v1)
        )
        return next(owners, "") or self.metadata.annotations.mark or "somebody"


class Volume(_Object, frozen=True):
    empty_dir: msgspec.Raw = _NOTHING


class PodSpec(_Object, frozen=True):
    node_name: str = ""
    volumes: tuple[Volume, ...] = ()


class PodStatus(_Object, frozen=True):
    phase: str = ""
    conditions: tuple[Condition, ...] = ()


class Pod(_Object, frozen=True):
    metadata: Metadata
    spec: PodSpec
    status: PodStatus = PodStatus()

    @property
    def name(self) -> str:
        return f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def key(self) -> tuple[str, str]:
        """Differs for a StatefulSet's new pod of the same name."""
        return self.name, self.metadata.uid

    @property
    def controller(self) -> str:
        """The kind of its controller, "" for none. That of a static pod is "Node"."""
        return next((owner.kind for owner in self.metadata.owner_references if owner.controller), "")

    @property
    def terminating(self) -> bool:
        return self.metadata.deletion_timestamp is not None

    @property
    def healthy(self) -> bool:
        """Whether a budget counts it."""
        return _is_ready(self.status.conditions) and not self.terminating

    @property
    def has_local_data(self) -> bool:
        return any(len(volume.empty_dir) for volume in self.spec.volumes)


class Requirement(_Object, frozen=True):
    key: str
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"]
    values: tuple[str, ...] = ()

    def holds(self, labels: Mapping[str, str]) -> bool:
        found = labels.get(self.key) in self.values if self.operator in ("In", "NotIn") else self.key in labels
        return found == (self.operator in ("In", "Exists"))


class Selector(_Object, frozen=True):
    match_labels: dict[str, str] = {}
    match_expressions: tuple[Requirement, ...] = ()


class BudgetSpec(_Object, frozen=True):
    selector: Selector | None = None
    unhealthy_pod_eviction_policy: str = ""


class BudgetStatus(_Object, frozen=True):
    disruptions_allowed: int
    current_healthy: int
    desired_healthy: int


class Budget(_Object, frozen=True):
    """A PodDisruptionBudget."""

    metadata: Metadata
    spec: BudgetSpec
    status: BudgetStatus

    def covers(self, pod: Pod) -> bool:
        """Whether it selects the pod. In policy/v1 an empty selector selects all pods, and a missing one none."""
        selector, labels = self.spec.selector, pod.metadata.labels
        return (
            selector is not None
            and pod.metadata.namespace == self.metadata.namespace
            and selector.match_labels.items() <= labels.items()
            and all(each.holds(labels) for each in selector.match_expressions)
        )

    def holds(self, pod: Pod) -> bool:
        """Whether it forbids the eviction of one of its pods now. One that is not ready is held, too, while its
        application lacks pods ("Unhealthy Pod Eviction Policy" in the manual)."""
        status = self.status
        if status.disruptions_allowed > 0:
            return False
        spare = status.current_healthy >= status.desired_healthy > 0
        return pod.healthy or not (spare or self.spec.unhealthy_pod_eviction_policy == "AlwaysAllow")

    def __str__(self) -> str:
        about, status = self.metadata, self.status
        counts = f"{status.current_healthy} healthy, {status.desired_healthy} needed"
        return f"budget {about.namespace}/{about.name} ({counts})"


class Name(_Object, frozen=True):
    name: str
    namespace: str = ""


class Placement(_Object, frozen=True):
    node_name: str = ""


class Outline(_Object, frozen=True):
    """What says whom an object concerns, if the rest of it is not understood."""

    metadata: Name
    spec: Placement = Placement()


class ObjectList(_Object, frozen=True):
    kind: Literal["NodeList", "PodList", "PodDisruptionBudgetList"]
    items: tuple[msgspec.Raw, ...]
    metadata: Page = Page()


def _is_ready(conditions: tuple[Condition, ...]) -> bool:
    return any(each.type == "Ready" and each.status == "True" for each in conditions)
