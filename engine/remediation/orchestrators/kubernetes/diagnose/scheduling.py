"""Diagnosis of pods that cannot be scheduled and of unbound PersistentVolumeClaims. No I/O."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import cached_property

from engine.consensus.cluster.findings import OrchestratorFindingKind
from engine.remediation.orchestrators.kubernetes.diagnose.cluster import (
    NOT_READY,
    POD_STARTUP_MS,
    NamespaceSnapshot,
)
from engine.remediation.orchestrators.kubernetes.diagnose.dependencies import volume_source
from engine.remediation.orchestrators.kubernetes.diagnose.messages import (
    ObjectFault,
    UnschedulableReason,
    count_unschedulable_reasons,
    insufficient_resource,
    parse_object_fault,
)
from engine.remediation.orchestrators.kubernetes.diagnose.objects import KubernetesObject
from engine.remediation.orchestrators.kubernetes.state import Pod
from engine.remediation.orchestrators.kubernetes.value_parsing import parse_quantity

CLAIM = "PersistentVolumeClaim"
USABLE_NODE_SHARE = 0.85
"""The share of a node that one pod can use. Per-node daemons take the rest."""


class SchedulingDiagnoser:
    """Diagnoses scheduling and volume problems in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot) -> None:
        self._cluster = cluster

    def why(self, pod: Pod) -> ObjectFault | None:
        """Return why a pod is not scheduled, or None if it was only just created."""
        placed = pod.condition("PodScheduled")
        told = self._cluster.said(f"Pod {pod.metadata.name}")
        # The condition is current, but events may be from an earlier attempt.
        texts = [it.text for it in told if it.reason != "NotTriggerScaleUp"]
        texts = [placed.message, *texts] if placed and placed.message else texts
        if texts:
            named = (it for it in map(parse_object_fault, texts) if it)
            absent = (it for it in named if not self._cluster.is_there(it))
            return next(absent, None) or self._by_count(pod, texts[0])
        if self._cluster.now_ms - self._cluster.since_ms(pod) < POD_STARTUP_MS:
            return None
        for name in self._cluster.ill_nodes:
            return ObjectFault(OrchestratorFindingKind.NODE, f"Node {name}", NOT_READY)
        return ObjectFault(OrchestratorFindingKind.NOT_STARTED, "", "no scheduler has processed it")

    def _by_count(self, pod: Pod, text: str) -> ObjectFault | None:
        """Return why a pod cannot be scheduled, from the node counts in the scheduler's message.

        The reason that rules out the most nodes is chosen. Control-plane nodes are ignored.
        """
        lacks, nodes = count_unschedulable_reasons(text), [*self._cluster.nodes.values()]
        if (
            lacks[UnschedulableReason.CORDON]
            and nodes
            and not any(it.spec.get("unschedulable") for it in nodes)
        ):
            del lacks[
                UnschedulableReason.CORDON
            ]  # The nodes were uncordoned, and the scheduler has not retried yet.
            if not lacks.total():
                return None
        if lacks[UnschedulableReason.VOLUME] and lacks[UnschedulableReason.VOLUME] >= max(
            lacks.values()
        ):
            return self.of_claim(self.claim(pod))
        has = [it for it in self._cluster.workers if not _is_too_small(it, pod)]
        fitting = [it for it in has if pod.spec.node_selector.items() <= it.metadata.labels.items()]
        ill = [it.title for it in fitting if it.metadata.name in self._cluster.ill_nodes]
        if lacks[UnschedulableReason.ILL] and (
            ill or not nodes or not lacks[UnschedulableReason.ROOM]
        ):
            return ObjectFault(OrchestratorFindingKind.NODE, ill[0] if ill else "Nodes", NOT_READY)
        closed = [it.title for it in fitting if it.spec.get("unschedulable")]
        if lacks[UnschedulableReason.CORDON] >= max(1, lacks[UnschedulableReason.ROOM]) and (
            closed or not nodes
        ):
            return ObjectFault(OrchestratorFindingKind.CORDONED, closed[0] if closed else "Nodes")
        if lacks[UnschedulableReason.ROOM]:
            sizes = [it for it in self._cluster.workers if it.status.get("allocatable")]
            has_grown = self._has_grown(self._cluster.maker(pod.metadata, "Pod"))
            if has_grown or (
                sizes and all(_is_too_small(it, pod, USABLE_NODE_SHARE) for it in sizes)
            ):
                return ObjectFault(OrchestratorFindingKind.TOO_LARGE)
            return ObjectFault(
                OrchestratorFindingKind.NO_ROOM, "Nodes", insufficient_resource(text)
            )
        if lacks[UnschedulableReason.PORT]:
            return ObjectFault(
                OrchestratorFindingKind.NO_NODE_FITS, "", "its host ports are in use"
            )
        if (
            lacks[UnschedulableReason.TAINT]
            and not lacks[UnschedulableReason.WISH]
            and self._take_nobody(nodes)
        ):
            return ObjectFault(OrchestratorFindingKind.TAINTED, self._cluster.workers[0].title)
        return ObjectFault(OrchestratorFindingKind.NO_NODE_FITS)

    def _has_grown(self, maker: str) -> bool:
        """Check whether a workload's newest ReplicaSet requests more resources than the one before."""
        sets = [it for it in self._cluster.parts[maker] if it.kind == "ReplicaSet"]
        sets.sort(key=lambda it: it.metadata.revision)
        asked: list[Mapping[str, float]] = [{}, {}, *(total_requests(it.pattern) for it in sets)]
        return any(0 < asked[-2].get(it, 0) < wanted for it, wanted in asked[-1].items())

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
            return ObjectFault(OrchestratorFindingKind.MISSING, claim)
        if not claim or self.is_bound(claim):
            return ObjectFault(OrchestratorFindingKind.NO_VOLUME, claim)
        named = (parse_object_fault(it.text) for it in self._cluster.said(claim))
        absent = (it for it in named if it and it.thing != claim and not self._cluster.is_there(it))
        return next(absent, ObjectFault(OrchestratorFindingKind.NO_VOLUME, claim, "not bound"))

    def is_bound(self, claim: str) -> bool:
        """Check whether a PersistentVolumeClaim is bound to a volume."""
        return claim in self._holders.values()

    @cached_property
    def _holders(self) -> dict[str, str]:
        """The claim to which each volume is bound, by volume name."""
        claims = (it for it in self._cluster.kinds[CLAIM] if it.status.get("phase") != "Pending")
        return {str(it.spec["volumeName"]): it.title for it in claims if it.spec.get("volumeName")}


def _is_too_small(node: KubernetesObject, pod: Pod, part: float = 1.0) -> bool:
    has, asked = node.status.get("allocatable") or {}, total_requests(pod)
    return any(
        it in has and part * parse_quantity(str(has[it])) < wanted for it, wanted in asked.items()
    )


def total_requests(pod: Pod) -> Mapping[str, float]:
    """Return the sum of the resource requests of a pod's containers."""
    found: defaultdict[str, float] = defaultdict(float)
    for it in pod.spec.containers:
        for name, wanted in ((it.get("resources") or {}).get("requests") or {}).items():
            found[name] += parse_quantity(str(wanted))
    return found
