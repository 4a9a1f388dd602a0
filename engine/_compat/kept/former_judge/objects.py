"""Objects around pods, as ``kubectl get -o json`` prints them (pure).

What is not read for complaints is left out, and what cannot be read is counted: one strange object
must not hide the others.
"""

import re
from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Any

import msgspec

from engine._compat.kept.former_judge.claims import Claim
from engine._compat.kept.former_judge.events import Event
from engine._compat.kept.former_judge.labels import Labelled
from engine._compat.kept.former_judge.others import Other, Others
from engine.core.io.bounded_json import gc_paused
from engine.integrations.kubernetes.diagnosis.state import Condition, Metadata, Pod

MAX_THINGS = 20_000
"""Of one look at a namespace."""


_LETTERS = re.compile(r"[^a-z]")
_ILLS = ("Pressure", "Unavailable", "OutOfDisk", "Deadlock", "ReadonlyFilesystem")
"""How conditions end that a healthy node does not have."""


_STALLED = ("DeploymentPaused", "ProgressDeadlineExceeded")


class WorkloadSpec(msgspec.Struct, frozen=True, rename="camel"):
    """How many pods there should be, and which."""

    replicas: int | None = None
    template: dict[str, Any] | None = None
    service_name: str | None = ""
    """Of a StatefulSet: by which its pods find each other."""

    @property
    def labels(self) -> dict[str, str]:
        """Of its pods, before there are any."""
        metadata = (self.template or {}).get("metadata")
        labels = metadata.get("labels") if isinstance(metadata, dict) else None
        return labels if isinstance(labels, dict) else {}


class WorkloadStatus(msgspec.Struct, frozen=True):
    """What is said of it, for as long as it is so."""

    conditions: tuple[Condition, ...] = ()


class Workload(msgspec.Struct, frozen=True, dict=True):
    """Anything that makes pods, or makes what makes them."""

    kind: str
    metadata: Metadata
    spec: WorkloadSpec = WorkloadSpec()
    status: WorkloadStatus = WorkloadStatus()

    @property
    def title(self) -> str:
        """``Deployment orders``."""
        return f"{self.kind} {self.metadata.name}"

    @property
    def is_stalled(self) -> bool:
        """Whether a new release of it does not go on: it takes too long, or somebody has paused it."""
        return any(it.reason in _STALLED for it in self.status.conditions)


class NodeStatus(msgspec.Struct, frozen=True):
    """``status`` of a node."""

    conditions: tuple[Condition, ...] = ()
    allocatable: dict[str, Any] = {}
    """How much of what its pods may have in all."""


class NodeSpec(msgspec.Struct, frozen=True):
    """``spec`` of a node."""

    unschedulable: bool = False
    """Whether somebody wants no more pods there."""
    taints: tuple[dict[str, Any], ...] | None = ()
    """For which it takes only pods that say so."""


class Node(msgspec.Struct, frozen=True):
    """A machine of the cluster."""

    metadata: Metadata
    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()

    @property
    def title(self) -> str:
        """``Node node-a``."""
        return f"Node {self.metadata.name}"

    @property
    def ails(self) -> str:
        """What is wrong with it; empty for nothing."""
        for it in self.status.conditions:
            if it.type == "Ready" and it.status != "True":
                return "not ready"
        said = (it.type for it in self.status.conditions if it.status == "True")
        return next((it for it in said if it.endswith(_ILLS)), "")

    def is_meant_by(self, wrong: str) -> bool:
        """Whether the scheduler holds ``wrong`` against it, such as ``not-ready``, ``UnderDiskPressure`` or ``unreachable``."""
        told = _LETTERS.sub("", wrong.lower()).removeprefix("under")
        ready = {"False": "notready", "Unknown": "unreachable"}
        conditions = (
            ready.get(it.status, "")
            if it.type == "Ready"
            else it.type.lower() * (it.status == "True")
            for it in self.status.conditions
        )
        return told in filter(None, conditions)


class Port(msgspec.Struct, frozen=True, rename="camel"):
    """A port of a Service."""

    target_port: int | str = 0
    """Of the pods: its number or its name."""
    port: int = 0
    name: str | None = ""

    @property
    def numbers(self) -> tuple[int, ...]:
        """Its own, and that of the pods."""
        return (self.port, self.target_port) if isinstance(self.target_port, int) else (self.port,)


class Selector(msgspec.Struct, frozen=True):
    """``spec`` of a Service."""

    selector: dict[str, str] = {}
    ports: tuple[Port, ...] = ()
    type: str = "ClusterIP"


class Balancer(msgspec.Struct, frozen=True):
    """What answers for a Service from outside."""

    ingress: tuple[dict[str, Any], ...] | None = None


class ServiceStatus(msgspec.Struct, frozen=True, rename="camel"):
    """``status`` of a Service."""

    load_balancer: Balancer | None = None


class Service(msgspec.Struct, frozen=True):
    """A name by which pods are called."""

    metadata: Metadata
    spec: Selector = Selector()
    status: ServiceStatus = ServiceStatus()

    @property
    def title(self) -> str:
        """``Service orders``."""
        return f"Service {self.metadata.name}"

    @property
    def awaits_address(self) -> bool:
        """Whether it wants an address from outside, and nobody has given it one."""
        balancer = self.status.load_balancer
        return self.spec.type == "LoadBalancer" and balancer is not None and not balancer.ingress


class Endpoints(msgspec.Struct, frozen=True):
    """Where a Service leads, as the cluster itself has found."""

    metadata: Metadata
    subsets: tuple[dict[str, Any], ...] | None = ()

    @property
    def lead_anywhere(self) -> bool:
        """Whether anything behind the Service is ready."""
        return any(it.get("addresses") for it in self.subsets or ())


class Things(msgspec.Struct, frozen=True, dict=True):
    """All that was told of a namespace, and of nodes where these may be read."""

    pods: tuple[Pod, ...] = ()
    workloads: tuple[Workload, ...] = ()
    events: tuple[Event, ...] = ()
    nodes: tuple[Node, ...] = ()
    services: tuple[Service, ...] = ()
    claims: tuple[Claim, ...] = ()
    others: tuple[Other, ...] = ()
    endpoints: tuple[Endpoints, ...] = ()
    dropped: int = 0
    """Objects that could not be read, or were too many."""
    is_whole: bool = True
    """Whether all was told that is asked for, so that settings which are not here do not exist."""

    def has_endpoints(self, service: Service) -> bool:
        """Whether the cluster says that a Service leads somewhere, whatever pods are told of."""
        return service.metadata.name in self._leading

    @cached_property
    def _leading(self) -> set[str]:
        return {it.metadata.name for it in self.endpoints if it.lead_anywhere}

    @cached_property
    def listed(self) -> Others:
        """All ``others``, to be found by what they are."""
        return Others(self.others)

    @cached_property
    def pods_by_label(self) -> Labelled[Pod]:
        """To find those that a selector means."""
        return Labelled(self.pods, lambda it: it.metadata.labels.items())

    @cached_property
    def workloads_by_label(self) -> Labelled[Workload]:
        """The same of what makes pods with such labels."""
        return Labelled(self.workloads, lambda it: it.spec.labels.items())


class _Kind(msgspec.Struct, frozen=True):
    kind: str = ""


_OTHER = ("others", Other)


class _Listed(msgspec.Struct, frozen=True):
    items: tuple[msgspec.Raw, ...] = ()


MAKERS = (
    *("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob"),
    *("ReplicationController", "DeploymentConfig", "Rollout"),
)
_READ: Mapping[str, tuple[str, type[msgspec.Struct]]] = {
    "Pod": ("pods", Pod),
    "Event": ("events", Event),
    "Node": ("nodes", Node),
    "Service": ("services", Service),
    "PersistentVolumeClaim": ("claims", Claim),
    "Endpoints": ("endpoints", Endpoints),
    **dict.fromkeys(MAKERS, ("workloads", Workload)),
}
"""Whatever else there is, is an ``Other``."""


@gc_paused()
def things_in(printed: Iterable[str]) -> Things:
    """What ``kubectl get`` printed, each list as JSON."""
    items: list[msgspec.Raw] = []
    dropped = 0
    for text in printed:
        try:
            items += msgspec.json.decode(text, type=_Listed).items
        except (msgspec.DecodeError, RecursionError):
            dropped += 1
    found: dict[str, list[msgspec.Struct]] = {field: [] for field, _ in (*_READ.values(), _OTHER)}
    dropped += max(0, len(items) - MAX_THINGS)
    for raw in items[:MAX_THINGS]:
        kind = ""
        try:
            kind = msgspec.json.decode(raw, type=_Kind).kind
            field, of = _READ.get(kind, _OTHER)
            found[field].append(msgspec.json.decode(raw, type=of))
        except (msgspec.DecodeError, RecursionError):
            dropped += not kind or kind in _READ  # Other kinds may look like anything.
    return msgspec.convert({**found, "dropped": dropped}, Things, from_attributes=True)
