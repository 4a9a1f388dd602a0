"""Diagnosis of failing pods by workload, from events, objects and dependencies. No I/O."""

from collections.abc import Iterable, Mapping, Sequence

from engine.integrations.kubernetes.diagnosis.admission import AdmissionDiagnoser
from engine.integrations.kubernetes.diagnosis.causes import CauseAnalyzer, missing_roles
from engine.integrations.kubernetes.diagnosis.cluster import (
    POD_STARTUP_MS,
    NamespaceSnapshot,
)
from engine.integrations.kubernetes.diagnosis.degraded import degraded_state
from engine.integrations.kubernetes.diagnosis.dependencies import referenced_objects
from engine.integrations.kubernetes.diagnosis.history import FindingHistory
from engine.integrations.kubernetes.diagnosis.messages import OBJECT_TITLE, ObjectFault
from engine.integrations.kubernetes.diagnosis.objects import (
    KubernetesObject,
    NamespaceObjects,
)
from engine.integrations.kubernetes.diagnosis.pods import PodDiagnoser
from engine.integrations.kubernetes.diagnosis.routes import RouteDiagnoser
from engine.integrations.kubernetes.diagnosis.state import Pod
from engine.observe.fleet.findings import (
    FINDING_EXPLANATIONS,
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)

_POD_RESOURCES = (
    *("pods", "count/pods", "cpu", "memory"),
    *("requests.cpu", "requests.memory", "limits.cpu", "limits.memory"),
)
"""The resources of a quota that each new pod uses."""


def diagnose_namespace(
    things: NamespaceObjects,
    services: Mapping[str, str],
    now_ms: int,
    history: FindingHistory | None = None,
) -> dict[str, tuple[OrchestratorFinding, ...]]:
    """Return, for each service, why its pods do not work, strongest finding first.

    ``services`` maps workload titles such as ``Deployment orders`` to service names. Other
    workloads are left out. ``history`` is updated, and must be the same for each snapshot of
    one namespace.
    """
    cluster, history = NamespaceSnapshot(things, now_ms), history or FindingHistory()
    history.observe(cluster)
    diagnoser = _NamespaceDiagnoser(cluster, history)
    findings_by_service = {
        service: diagnoser.explained(title) for title, service in services.items()
    }
    return {service: it for service, it in findings_by_service.items() if it}


class _NamespaceDiagnoser:
    """Diagnoses each top-level workload in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot, history: FindingHistory) -> None:
        self._cluster = cluster
        self._history = history
        self._pods = PodDiagnoser(cluster)
        self._refusals = AdmissionDiagnoser(cluster, self._pods)
        there = cluster.things.workloads
        makers = [it for it in there if cluster.maker(it.metadata, it.title) == it.title]
        self._routes = RouteDiagnoser(cluster, makers, history.deleted_ms)
        found = history.with_first_times({it.title: self._of(it) for it in makers})
        self._findings_by_title = {title: _merged(it) for title, it in found.items()}
        self._causes = CauseAnalyzer(cluster, self._routes, self._findings_by_title)

    def explained(self, title: str) -> tuple[OrchestratorFinding, ...]:
        """Return a workload's findings, preceded by their root cause and followed by its degraded state."""
        it = self._cluster.named.get(title)
        first = self._cluster.maker(it.metadata, title) if it else ""
        if first not in self._findings_by_title:
            return ()
        causes = self._causes.explained(first)
        state = degraded_state(self._cluster, self._history, self._cluster.named[first], causes)
        return (*causes[: MAX_FINDINGS - 1], state) if state else causes

    def _of(self, maker: KubernetesObject) -> list[OrchestratorFinding]:
        """Return the problems of one workload, without tracing them to other workloads."""
        if maker.replicas == 0:
            return self._of_scaled_to_zero(maker)
        newest = self._newest(maker)
        pods = self._lasting(maker, newest.replicas)
        healthy_pods = [it for it in pods if self._cluster.works(it)]
        new = [it for it in healthy_pods if it.metadata.belongs_to(newest.metadata.uid)]
        faults = [(why, self._cluster.since_ms(it)) for it in pods if (why := self._pods.why(it))]
        if newest.replicas is None or len(new) < newest.replicas:
            faults += self._refusals.of(maker, newest)
            idle_ms = self._cluster.idle_since_ms
            if idle_ms and len(pods) < (newest.replicas or 1):
                faults.append(
                    (ObjectFault(OrchestratorFindingKind.NOT_CARRIED_OUT, "Controllers"), idle_ms)
                )
            is_short = not faults and len(pods) < (newest.replicas or 0)
            if is_short and (full := self._cluster.exhausted_quota(*_POD_RESOURCES)):
                # The event about the rejection may have expired.
                short_ms = self._history.short_since_ms.get(maker.title, self._cluster.now_ms)
                faults.append((full, short_ms))
        found = []
        for why, at_ms in faults:
            of_release = (
                bool(healthy_pods) and not new and FINDING_EXPLANATIONS[why.kind].keeps_from_work
            )
            of_release |= not healthy_pods and self._came_with_release(maker, why, at_ms)
            found.append(
                _finding(maker, why, at_ms, serves=bool(healthy_pods), of_release=of_release)
            )
        flaws = self._flaws(maker, healthy_pods) if healthy_pods else []
        if len(healthy_pods) == len(pods):
            # A restart that the pods have recovered from must not hide a newer flaw.
            newest_ms = max((it.since_ms for it in flaws if it.meaning.blocks_requests), default=0)
            found = [it for it in found if not it.meaning.is_symptom or it.since_ms >= newest_ms]
        return [*found, *flaws]

    def _flaws(
        self, maker: KubernetesObject, healthy_pods: Sequence[Pod]
    ) -> list[OrchestratorFinding]:
        """Return the problems of the objects around a workload whose pods ``healthy_pods`` work."""
        return [
            _finding(
                maker, it, it.since_ms, serves=it.kind is not OrchestratorFindingKind.FINDS_NO_POD
            )
            for it in (
                *self._routes.astray(maker, healthy_pods),
                *missing_roles(self._cluster, maker),
            )
        ]

    def _came_with_release(self, maker: KubernetesObject, why: ObjectFault, at_ms: int) -> bool:
        """Check whether a fault is in an object that only the newest release uses, and began with it."""
        newest, *older = self._cluster.releases(maker)
        if not older or not 0 <= at_ms - newest.made_ms <= POD_STARTUP_MS:
            return False
        added = referenced_objects(newest.pattern) - referenced_objects(older[0].pattern)
        classes = (self._cluster.named[it].spec for it in added & self._cluster.named.keys())
        return why.thing in added | {f"StorageClass {it.get('storageClassName')}" for it in classes}

    def _of_scaled_to_zero(self, maker: KubernetesObject) -> list[OrchestratorFinding]:
        """Return a finding if a workload without replicas leaves a Service without endpoints."""
        idle = [it for it in self._routes.leading[maker.title] if self._routes.leads_nowhere(it)]
        scalers = self._cluster.kinds["HorizontalPodAutoscaler"]
        # An event-driven autoscaler such as KEDA starts the workload again when it is needed.
        is_on_demand = any(
            (it.spec.get("scaleTargetRef") or {}).get("name") == maker.metadata.name
            and (it.metadata.owner_references or it.spec.get("minReplicas") == 0)
            for it in scalers
        )
        if not idle or is_on_demand:
            return []
        since_ms = self._history.scaled_to_zero_ms.get(maker.title, 0)
        kind, detail = OrchestratorFindingKind.NO_ENDPOINTS, "spec.replicas is 0"
        if called := next(filter(self._routes.is_called, idle), None):
            kind = OrchestratorFindingKind.SWITCHED_OFF
            callers = self._routes.callers[called.metadata.name]
            detail += f"; {callers[0].title if callers else 'an Ingress'} calls {called.title}"
        return [OrchestratorFinding(kind, maker.title, since_ms, detail, serves=True)]

    def _lasting(self, maker: KubernetesObject, wanted: int | None) -> Sequence[Pod]:
        """Return a workload's pods, except those that have completed or were replaced."""
        made = self._cluster.pods[maker.title]
        left = [it for it in made if it.status.phase != "Succeeded"]
        there = [it for it in left if it.status.phase != "Failed" and not self._cluster.is_lost(it)]
        if "Job" in maker.kind and not there and len(left) < len(made):
            return ()
        if not wanted or len(there) < wanted:
            return left
        # The failed pods were replaced, but a node problem or excess storage use may recur.
        own = [OrchestratorFindingKind.OUT_OF_STORAGE]
        own += [OrchestratorFindingKind.NODE] * all(map(self._cluster.works, there))
        late = [it for it in left if self._cluster.is_late(self._cluster.since_ms(it) or 1 << 62)]
        again = [it for it in late if (why := self._pods.why(it)) and why.kind in own]
        return [it for it in left if it in there or it in again]

    def _newest(self, maker: KubernetesObject) -> KubernetesObject:
        """Return a workload's newest ReplicaSet or Job, or the workload itself if it has none."""
        parts = [it for it in self._cluster.parts[maker.title] if it.kind in ("ReplicaSet", "Job")]
        return max(parts, key=lambda it: (it.metadata.revision, it.made_ms), default=maker)


def _finding(
    maker: KubernetesObject, why: ObjectFault, at_ms: int, *, serves: bool, of_release: bool = False
) -> OrchestratorFinding:
    thing = why.thing if OBJECT_TITLE.fullmatch(why.thing) else maker.title
    return OrchestratorFinding(why.kind, thing, at_ms, why.detail, serves, of_release)


def _merged(findings: Iterable[OrchestratorFinding]) -> tuple[OrchestratorFinding, ...]:
    """Deduplicate findings, and sort causes before symptoms.

    Of the failures of pods, the oldest comes first, because it may have caused the others. Of the
    routing flaws, the newest comes first, because the workload has worked in spite of the others.
    """
    found: dict[tuple[OrchestratorFindingKind, str], OrchestratorFinding] = {}
    for it in sorted(
        findings, key=lambda it: it.since_ms * (-1 if it.meaning.blocks_requests else 1)
    ):
        found.setdefault((it.kind, it.thing), it)
    return tuple(sorted(found.values(), key=_rank)[:MAX_FINDINGS])


def _rank(it: OrchestratorFinding) -> tuple[bool, ...]:
    """Return a finding's sort key. Node problems come after the findings that may have caused them."""
    return (
        not it.meaning.keeps_from_work,
        it.is_guess,
        not it.meaning.blocks_requests,
        it.meaning.is_symptom,
        it.kind is OrchestratorFindingKind.NODE,
    )
