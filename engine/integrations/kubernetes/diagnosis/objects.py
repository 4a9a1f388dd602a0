"""Parsing of a namespace's objects and events from ``kubectl get -o json``. No I/O.

An object that cannot be parsed is counted and skipped, so that it does not hide the others.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any

import msgspec

from engine.core.io.bounded_json import gc_paused
from engine.integrations.kubernetes.diagnosis.state import Condition, Metadata, Pod, unix_ms

MAX_OBJECTS = 20_000
"""Maximum number of objects in one snapshot of a namespace."""
SERIES_MS = 1_860_000
WORKLOAD_KINDS = (
    *("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob"),
    *("Rollout", "ReplicationController", "DeploymentConfig"),
)


class KubernetesEvent(msgspec.Struct, frozen=True, rename="camel", dict=True):
    """A Kubernetes event, which aggregates all its repetitions."""

    involved_object: dict[str, Any] | None = None
    type: str | None = ""
    reason: str | None = ""
    message: str | None = ""
    count: int | None = 1
    first_timestamp: str | None = ""
    last_timestamp: str | None = ""
    event_time: str | None = ""
    series: dict[str, Any] | None = None

    @cached_property
    def about(self) -> str:
        """The title of the involved object, such as ``Pod orders-1``."""
        it = self.involved_object or {}
        return f"{it.get('kind')} {it.get('name')}"

    @cached_property
    def text(self) -> str:
        """The event's message."""
        return self.message or ""

    @cached_property
    def first_ms(self) -> int:
        """When the event first occurred."""
        return unix_ms(self.first_timestamp or self.event_time or "")

    @cached_property
    def last_ms(self) -> int:
        """When the event was last recorded."""
        again = str((self.series or {}).get("lastObservedTime") or "")
        return unix_ms(again or self.last_timestamp or self.event_time or "")

    @cached_property
    def until_ms(self) -> int:
        """The latest time at which the event may have occurred. A series is updated only every 30 min."""
        return self.last_ms + SERIES_MS * bool(self.series)


class KubernetesObject(msgspec.Struct, frozen=True, rename="camel", dict=True):
    """Any Kubernetes object other than a pod or an event."""

    kind: str = ""
    metadata: Metadata = Metadata()
    spec: dict[str, Any] = {}
    status: dict[str, Any] = {}
    data: dict[str, Any] | None = None
    webhooks: tuple[dict[str, Any], ...] = ()
    """The admission webhooks of a webhook configuration."""
    role_ref: dict[str, Any] = {}
    subjects: tuple[dict[str, Any], ...] | None = ()
    rules: tuple[dict[str, Any], ...] | None = ()

    @cached_property
    def title(self) -> str:
        """The kind and name, such as ``Deployment orders``."""
        return f"{self.kind} {self.metadata.name}"

    @cached_property
    def made_ms(self) -> int:
        """When the object was created."""
        return unix_ms(self.metadata.creation_timestamp)

    @cached_property
    def edited_ms(self) -> int:
        """When the object was last created or changed."""
        return max(self.made_ms, self.metadata.changed_ms)

    @cached_property
    def conditions(self) -> Sequence[Condition]:
        """The conditions in the object's status."""
        try:
            return msgspec.convert(self.status.get("conditions") or (), tuple[Condition, ...])
        except msgspec.ValidationError:
            return ()  # Custom resources may use any format.

    @cached_property
    def replicas(self) -> int | None:
        """The desired number of pods, or None if the workload does not specify one."""
        replicas = self.spec.get("replicas")
        return replicas if isinstance(replicas, int) and "Job" not in self.kind else None

    @cached_property
    def pattern(self) -> Pod:
        """The workload's pod template, represented as a pod."""
        try:
            spec = (self.spec.get("jobTemplate") or {}).get("spec") or self.spec
            template = spec.get("template") or {}
            # Keep only the labels, because the template's metadata also has a null timestamp.
            labels = (template.get("metadata") or {}).get("labels") or {}
            return msgspec.convert({**template, "metadata": {"labels": labels}}, Pod)
        except msgspec.ValidationError, AttributeError:
            return Pod(Metadata())

    @cached_property
    def selector(self) -> Mapping[str, Any]:
        """The labels by which a Service, network policy or disruption budget selects pods."""
        selector = self.spec.get("podSelector", self.spec.get("selector"))
        selector = selector if isinstance(selector, dict) else {}
        return selector.get("matchLabels") or ({} if "matchExpressions" in selector else selector)

    def selects(self, labels: Mapping[str, str]) -> bool:
        """Check whether the object's selector matches a pod with these labels."""
        selector = self.spec.get("podSelector") or self.spec.get("selector") or {}
        for it in selector.get("matchExpressions") or ():
            value, among = labels.get(str(it.get("key"))), it.get("values")
            is_in = value is not None and (not among or value in among)
            if is_in == (it.get("operator") in ("NotIn", "DoesNotExist")):
                return False
        return self.selector.items() <= labels.items()


class NamespaceObjects(msgspec.Struct, frozen=True, dict=True):
    """All objects that were read from a namespace, and the nodes if they are readable."""

    pods: tuple[Pod, ...] = ()
    events: tuple[KubernetesEvent, ...] = ()
    others: tuple[KubernetesObject, ...] = ()
    dropped: int = 0
    """Number of objects that could not be parsed or exceeded the limit."""
    is_whole: bool = True
    """Whether the listing is complete, so that a ConfigMap that is not in it does not exist."""
    unheeded: Mapping[str, int] = {}
    """Workloads whose latest generation no controller has observed, by title, with the time since when."""
    listed: frozenset[str] | None = None
    """The kinds whose lists are complete and current, even if empty. None if that is unknown."""

    @cached_property
    def workloads(self) -> Sequence[KubernetesObject]:
        """The objects that create pods, directly or indirectly."""
        return [it for it in self.others if it.kind in WORKLOAD_KINDS]


class _Kind(msgspec.Struct, frozen=True):
    kind: str = ""


class _RawObjectList(msgspec.Struct, frozen=True):
    items: tuple[msgspec.Raw, ...] = ()


_READ = {"Pod": ("pods", Pod), "Event": ("events", KubernetesEvent)}
_KNOWN = {"", *_READ, *WORKLOAD_KINDS, "Node", "Service", "PersistentVolumeClaim"}


@gc_paused()
def parse_objects(printed: Iterable[str]) -> NamespaceObjects:
    """Parse the JSON lists that ``kubectl get`` printed."""
    items: list[msgspec.Raw] = []
    dropped = 0
    for text in printed:
        try:
            items += msgspec.json.decode(text, type=_RawObjectList).items
        except msgspec.DecodeError, RecursionError:
            dropped += 1
    found: dict[str, list[Any]] = {"pods": [], "events": [], "others": []}
    dropped += max(0, len(items) - MAX_OBJECTS)
    for raw in items[:MAX_OBJECTS]:
        kind = ""
        try:
            kind = msgspec.json.decode(raw, type=_Kind).kind
            field, of = _READ.get(kind, ("others", KubernetesObject))
            found[field].append(msgspec.json.decode(raw, type=of))
        except msgspec.DecodeError, RecursionError:
            dropped += (
                kind in _KNOWN
            )  # Other kinds may have any structure, so they are not counted.
    pods, events, others = map(tuple, found.values())
    return NamespaceObjects(pods, events, others, dropped)
