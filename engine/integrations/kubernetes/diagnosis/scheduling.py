"""Diagnosis of pods that cannot be scheduled and of unbound PersistentVolumeClaims. No I/O."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any

from engine.integrations.kubernetes.diagnosis.cluster import (
    NOT_READY,
    POD_STARTUP_MS,
    RECENT_MS,
    NamespaceSnapshot,
)
from engine.integrations.kubernetes.diagnosis.dependencies import volume_source
from engine.integrations.kubernetes.diagnosis.messages import (
    ObjectFault,
    UnschedulableReason,
    count_unschedulable_reasons,
    insufficient_resource,
    parse_object_fault,
)
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.quotes import (
    constraint_field,
    joined,
    scheduler_reason,
    valid_name,
)
from engine.integrations.kubernetes.diagnosis.state import Pod, unix_ms
from engine.integrations.kubernetes.diagnosis.value_parsing import parse_quantity
from engine.observe.fleet.findings import OrchestratorFindingKind

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_CONDITION_TAINT_PREFIX = "node.kubernetes.io/"
"""Kubernetes sets such taints while a node is cordoned or unhealthy, and removes them afterwards."""

CLAIM = "PersistentVolumeClaim"
USABLE_NODE_SHARE = 0.85
"""The share of a node that one pod can use. Per-node daemons take the rest."""


def selects_node(pod: Pod, node: KubernetesObject) -> bool:
    """Check whether a node matches a pod's node selector and required node affinity."""
    labels = node.metadata.labels
    required = ((pod.spec.affinity or {}).get("nodeAffinity") or {}).get(_REQUIRED) or {}
    return pod.spec.node_selector.items() <= labels.items() and any(
        all(_holds(it, labels) for it in term.get("matchExpressions") or ())
        and all(
            _holds(it, {"metadata.name": node.metadata.name})
            for it in term.get("matchFields") or ()
        )
        for term in required.get("nodeSelectorTerms") or [{}]
    )


def tolerates_node(pod: Pod, node: KubernetesObject) -> bool:
    """Check whether a pod tolerates the taints that the node would keep if it were healthy and open."""
    return all(
        any(_tolerates(it, taint) for it in pod.spec.tolerations or ())
        for taint in node.spec.get("taints") or ()
        if taint.get("effect") != "PreferNoSchedule"
        and not str(taint.get("key")).startswith(_CONDITION_TAINT_PREFIX)
    )


def _holds(requirement: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Check one requirement of a node affinity. Numeric comparisons need only the label."""
    value, operator = labels.get(str(requirement.get("key"))), requirement.get("operator")
    is_list = operator in ("In", "NotIn")
    is_found = value in (requirement.get("values") or ()) if is_list else value is not None
    return is_found != (operator in ("NotIn", "DoesNotExist"))


def _tolerates(toleration: Mapping[str, Any], taint: Mapping[str, Any]) -> bool:
    fields = ("key", "effect")
    is_same = all(toleration.get(it) in (None, "", taint.get(it)) for it in fields)
    has_value = (toleration.get("value") or "") == (taint.get("value") or "")
    return is_same and (has_value or toleration.get("operator") == "Exists")


class SchedulingDiagnoser:
    """Diagnoses scheduling and volume problems in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot) -> None:
        self._cluster = cluster

    def why(self, pod: Pod) -> ObjectFault | None:
        """Return why a pod is not scheduled, or None if it was only just created."""
        placed = pod.condition("PodScheduled")
        events = self._cluster.warning_events(f"Pod {pod.metadata.name}")
        # The condition is current, but events may be from an earlier attempt.
        texts = [it.text for it in events if it.reason != "NotTriggerScaleUp"]
        texts = [placed.message, *texts] if placed and placed.message else texts
        if texts:
            named = (it for it in map(parse_object_fault, texts) if it)
            absent = (it for it in named if not self._cluster.is_there(it))
            return next(absent, None) or self._by_count(pod, texts[0])
        if self._cluster.now_ms - self._cluster.since_ms(pod) < POD_STARTUP_MS:
            return None
        for name in self._cluster.unhealthy_nodes:
            return ObjectFault(OrchestratorFindingKind.NODE, f"Node {name}", NOT_READY)
        return ObjectFault(OrchestratorFindingKind.NOT_STARTED, "", "no scheduler has processed it")

    def _by_count(self, pod: Pod, text: str) -> ObjectFault | None:
        """Return why a pod cannot be scheduled, from the node counts in the scheduler's message.

        The reason that rules out the most nodes is chosen, unless the pod could use only nodes that
        are ruled out for another reason. Control-plane nodes are ignored.
        """
        lacks, nodes = count_unschedulable_reasons(text), [*self._cluster.nodes.values()]
        is_open = nodes and not any(it.spec.get("unschedulable") for it in nodes)
        if is_open and lacks.pop(UnschedulableReason.CORDON, 0) and not lacks.total():
            return None  # The nodes were uncordoned, and the scheduler has not retried yet.
        if 0 < lacks[UnschedulableReason.VOLUME] == max(lacks.values(), default=0):
            return self.of_claim(self.claim(pod))
        if unavailable := self._unavailable_node(pod, lacks, text):
            return unavailable
        is_unmatched = lacks[UnschedulableReason.SELECTOR] and self._selects_no_node(pod)
        room = lacks[UnschedulableReason.ROOM]
        if room and room >= lacks[UnschedulableReason.OTHER_PODS] and not is_unmatched:
            return self._without_room(pod, text)
        if lacks[UnschedulableReason.PORT]:
            return ObjectFault(
                OrchestratorFindingKind.NO_NODE_FITS, "", "its host ports are in use"
            )
        # On a tie, a taint comes last: most clusters have a node that is always tainted.
        own = (
            UnschedulableReason.OTHER_PODS,
            UnschedulableReason.SELECTOR,
            UnschedulableReason.TAINT,
        )
        reason = UnschedulableReason.SELECTOR if is_unmatched else max(own, key=lacks.__getitem__)
        clause = scheduler_reason(text, reason)
        if lacks[UnschedulableReason.TAINT] == sum(lacks[it] for it in own) > 0:
            tainted = [it for it in self._cluster.workers if not tolerates_node(pod, it)]
            if self._take_nobody(nodes):
                node = min(tainted or self._cluster.workers, key=self._is_unused)
                return ObjectFault(OrchestratorFindingKind.TAINTED, node.title, clause)
        detail = joined(clause, constraint_field(pod, clause))
        return ObjectFault(OrchestratorFindingKind.NO_NODE_FITS, "", detail)

    def _unavailable_node(
        self, pod: Pod, lacks: Counter[UnschedulableReason], text: str
    ) -> ObjectFault | None:
        """Return the unhealthy or cordoned node that keeps a pod from being scheduled, or None."""
        cluster = self._cluster
        selected = [it for it in cluster.workers if selects_node(pod, it)]
        usable = [it for it in selected if tolerates_node(pod, it) and not _is_too_small(it, pod)]
        usable.sort(key=lambda it: (-_unavailable_since_ms(it), self._is_unused(it)))
        unhealthy = [it for it in usable if it.metadata.name in cluster.unhealthy_nodes]
        closed = [it for it in usable if it.spec.get("unschedulable")]
        has_no_other = all(it in unhealthy or it in closed for it in usable)
        maker = cluster.named.get(cluster.maker(pod.metadata, "Pod"))
        # The workload was installed without a node that has been away for longer.
        installed_ms = maker.made_ms - RECENT_MS if maker and not has_no_other else 0
        unhealthy, closed = (
            [it for it in them if not 0 < _unavailable_since_ms(it) < installed_ms]
            for them in (unhealthy, closed)
        )
        max_count = max(lacks.values(), default=0)
        if count := lacks[UnschedulableReason.UNHEALTHY]:
            if unhealthy:
                return ObjectFault(OrchestratorFindingKind.NODE, unhealthy[0].title, NOT_READY)
            if count == max_count and not (cluster.nodes and lacks[UnschedulableReason.ROOM]):
                return ObjectFault(OrchestratorFindingKind.NODE, "Nodes", NOT_READY)
        if count := lacks[UnschedulableReason.CORDON]:
            is_pinned = has_no_other and len(selected) < len(cluster.workers)
            # A tainted or unselected node is no alternative, so it does not count against a cordon.
            rivals = max(lacks[UnschedulableReason.ROOM], lacks[UnschedulableReason.OTHER_PODS])
            is_main_reason = count == max_count or (count >= rivals and closed == usable)
            if (closed and (is_main_reason or is_pinned)) or (is_main_reason and not cluster.nodes):
                clause = scheduler_reason(text, UnschedulableReason.CORDON)
                thing = closed[0].title if closed else "Nodes"
                return ObjectFault(OrchestratorFindingKind.CORDONED, thing, clause)
        return None

    def _selects_no_node(self, pod: Pod) -> bool:
        """Check whether the nodes' labels are known, and no node matches a pod's selector and affinity."""
        labelled = [it for it in self._cluster.nodes.values() if it.metadata.labels]
        return bool(labelled) and not any(selects_node(pod, it) for it in labelled)

    def _is_unused(self, node: KubernetesObject) -> bool:
        """Check whether no pod of the namespace runs on a node."""
        return node.metadata.name not in self._used_nodes

    @cached_property
    def _used_nodes(self) -> set[str]:
        return {it.spec.node_name for it in self._cluster.things.pods}

    def _without_room(self, pod: Pod, text: str) -> ObjectFault:
        """Return whether a pod requests too much or the nodes are full."""
        sizes = [it for it in self._cluster.workers if it.status.get("allocatable")]
        short = insufficient_resource(text)
        if self._has_grown(self._cluster.maker(pod.metadata, "Pod")) or (
            sizes and all(_is_too_small(it, pod, USABLE_NODE_SHARE) for it in sizes)
        ):
            field = f"resources.requests.{short.rpartition(' ')[2]}" if short else ""
            return ObjectFault(OrchestratorFindingKind.TOO_LARGE, "", joined(short, field))
        return ObjectFault(OrchestratorFindingKind.NO_ROOM, "Nodes", short)

    def _has_grown(self, maker: str) -> bool:
        """Check whether a workload's newest ReplicaSet requests more resources than the one before."""
        sets = [it for it in self._cluster.parts[maker] if it.kind == "ReplicaSet"]
        sets.sort(key=lambda it: it.metadata.revision)
        requests: list[Mapping[str, float]] = [{}, {}, *(total_requests(it.pattern) for it in sets)]
        return any(0 < requests[-2].get(it, 0) < wanted for it, wanted in requests[-1].items())

    def _take_nobody(self, nodes: Sequence[KubernetesObject]) -> bool:
        """Check whether all nodes are tainted and no scheduled pod tolerates a custom taint."""
        keys = {str(one.get("key")) for it in nodes for one in it.spec.get("taints") or ()}
        placed = (it for it in self._cluster.things.pods if it.spec.node_name)
        tolerated = {str(one.get("key")) for it in placed for one in it.spec.tolerations or ()}
        own = {it for it in keys & tolerated if "kubernetes.io/" not in it}
        choosy = [it for it in nodes if it.spec.get("taints")]
        return bool(nodes) and not own and len(nodes) in (1, len(choosy))

    def source(self, pod: Pod, volumes: Sequence[str]) -> str:
        """Return the volume claim, Secret or ConfigMap behind one of a pod's ``volumes``.

        Volume claims are preferred. Return an empty string if there is no such object.
        """
        own = {str(it.get("name")): volume_source(pod, it) for it in pod.spec.volumes}
        found = [it for it in ((self._holders | own).get(name, "") for name in volumes) if it]
        if not found and not own.keys() & set(volumes):
            found = [self.claim(pod)]
        return min(found, key=lambda it: not it.startswith(CLAIM), default="")

    def claim(self, pod: Pod) -> str:
        """Return the pod's unbound PersistentVolumeClaim, or else its first one.

        If the pod lists no volumes, the claims of the namespace are considered.
        """
        own = [volume_source(pod, it) for it in pod.spec.volumes]
        own = own or [it.title for it in self._cluster.kinds[CLAIM]]
        claims = (it for it in own if it.startswith(CLAIM))
        return min(claims, key=self.is_bound, default="")

    def of_claim(self, claim: str) -> ObjectFault:
        """Return why a PersistentVolumeClaim provides no volume, based on its state and events."""
        if claim and self._cluster.lacks(claim):
            full = self._cluster.exhausted_quota("persistentvolumeclaims", "requests.storage")
            return full or ObjectFault(OrchestratorFindingKind.MISSING, claim)
        if not claim or self.is_bound(claim):
            return ObjectFault(OrchestratorFindingKind.NO_VOLUME, claim)
        name = claim.partition(" ")[2]
        named = (parse_object_fault(it.text) for it in self._cluster.warning_events(claim))
        absent = (it for it in named if it and it.thing != claim and not self._cluster.is_there(it))
        found = next(absent, ObjectFault(OrchestratorFindingKind.NO_VOLUME, claim, "not bound"))
        if found.thing.startswith("StorageClass "):
            return found._replace(detail=f"spec.storageClassName of {CLAIM} {valid_name(name)}")
        return found

    def is_bound(self, claim: str) -> bool:
        """Check whether a PersistentVolumeClaim is bound to a volume."""
        return claim in self._holders.values()

    @cached_property
    def _holders(self) -> dict[str, str]:
        """The claim to which each volume is bound, by volume name."""
        claims = (it for it in self._cluster.kinds[CLAIM] if it.status.get("phase") != "Pending")
        return {str(it.spec["volumeName"]): it.title for it in claims if it.spec.get("volumeName")}


def _unavailable_since_ms(node: KubernetesObject) -> int:
    """Return since when a node has been cordoned or not ready, or 0 if that is unknown."""
    times = [str(it.get("timeAdded") or "") for it in node.spec.get("taints") or ()]
    times += [
        it.last_transition_time or ""
        for it in node.conditions
        if it.type == "Ready" and it.status != "True"
    ]
    return max(map(unix_ms, times), default=0)


def _is_too_small(node: KubernetesObject, pod: Pod, part: float = 1.0) -> bool:
    has, requested = node.status.get("allocatable") or {}, total_requests(pod)
    return any(
        it in has and part * parse_quantity(str(has[it])) < wanted
        for it, wanted in requested.items()
    )


def total_requests(pod: Pod) -> Mapping[str, float]:
    """Return the sum of the resource requests of a pod's containers."""
    found: defaultdict[str, float] = defaultdict(float)
    for it in pod.spec.containers:
        for name, wanted in ((it.get("resources") or {}).get("requests") or {}).items():
            found[name] += parse_quantity(str(wanted))
    return found
