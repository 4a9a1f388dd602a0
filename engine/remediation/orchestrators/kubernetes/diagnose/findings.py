"""Diagnosis of failing pods by workload, from events, objects and dependencies. No I/O."""

from collections.abc import Iterable, Mapping, Sequence

from engine.consensus.cluster.findings import (
    FINDING_EXPLANATIONS,
    MAX_FINDINGS,
    OrchestratorFinding,
    OrchestratorFindingKind,
)
from engine.remediation.orchestrators.kubernetes.diagnose.admission import AdmissionDiagnoser
from engine.remediation.orchestrators.kubernetes.diagnose.causes import CauseAnalyzer
from engine.remediation.orchestrators.kubernetes.diagnose.cluster import NamespaceSnapshot
from engine.remediation.orchestrators.kubernetes.diagnose.history import FindingHistory
from engine.remediation.orchestrators.kubernetes.diagnose.messages import OBJECT_TITLE, ObjectFault
from engine.remediation.orchestrators.kubernetes.diagnose.objects import (
    KubernetesObject,
    NamespaceObjects,
)
from engine.remediation.orchestrators.kubernetes.diagnose.pods import PodDiagnoser
from engine.remediation.orchestrators.kubernetes.diagnose.routes import RouteDiagnoser
from engine.remediation.orchestrators.kubernetes.state import Pod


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
    judge = _NamespaceDiagnoser(cluster, history)
    told = {service: judge.explained(title) for title, service in services.items()}
    return {service: it for service, it in told.items() if it}


class _NamespaceDiagnoser:
    """Diagnoses each top-level workload in a snapshot of a namespace."""

    def __init__(self, cluster: NamespaceSnapshot, history: FindingHistory) -> None:
        self._cluster = cluster
        self._history = history
        self._pods = PodDiagnoser(cluster)
        self._refusals = AdmissionDiagnoser(cluster, self._pods)
        there = cluster.things.workloads
        makers = [it for it in there if cluster.maker(it.metadata, it.title) == it.title]
        self._routes = RouteDiagnoser(cluster, makers)
        self._told = {it.title: self._of(it) for it in makers}
        self._causes = CauseAnalyzer(cluster, self._routes, self._told)

    def explained(self, title: str) -> tuple[OrchestratorFinding, ...]:
        """Return a workload's findings, preceded by their root cause if one is found."""
        it = self._cluster.named.get(title)
        first = self._cluster.maker(it.metadata, title) if it else ""
        return self._causes.explained(first) if first in self._told else ()

    def _of(self, maker: KubernetesObject) -> tuple[OrchestratorFinding, ...]:
        """Return the problems of one workload, without tracing them to other workloads."""
        if maker.replicas == 0:
            names = (it.metadata.name for it in self._routes.leading[maker.title])
            since_ms = self._history.scaled_to_zero_ms.get(maker.title, 0)
            off = OrchestratorFinding(
                OrchestratorFindingKind.SWITCHED_OFF, maker.title, since_ms, serves=True
            )
            return (off,) if any(self._routes.callers[it] for it in names) else ()
        newest = self._newest(maker)
        pods = self._lasting(maker, newest.replicas)
        well = [it for it in pods if self._cluster.works(it)]
        new = [it for it in well if it.metadata.belongs_to(newest.metadata.uid)]
        told = [(why, self._cluster.since_ms(it)) for it in pods if (why := self._pods.why(it))]
        if newest.replicas is None or len(new) < newest.replicas:
            told += self._refusals.of(maker, newest)
            idle_ms = self._cluster.idle_since_ms
            if idle_ms and len(pods) < (newest.replicas or 1):
                told.append(
                    (ObjectFault(OrchestratorFindingKind.NOT_CARRIED_OUT, "Controllers"), idle_ms)
                )
        if well:
            ready_ms = max(map(self._cluster.since_ms, well))
            told += [(it, ready_ms) for it in self._routes.astray(maker, well)]
        found = []
        for why, at_ms in told:
            thing = why.thing if OBJECT_TITLE.fullmatch(why.thing) else maker.title
            serves = bool(well) and why.kind is not OrchestratorFindingKind.FINDS_NO_POD
            of_release = serves and not new and FINDING_EXPLANATIONS[why.kind].keeps_from_work
            found.append(
                OrchestratorFinding(why.kind, thing, at_ms, why.detail, serves, of_release)
            )
        return _merged(found)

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


def _merged(told: Iterable[OrchestratorFinding]) -> tuple[OrchestratorFinding, ...]:
    """Deduplicate findings, keeping the earliest time. Sort causes before symptoms, then by age."""
    found: dict[tuple[OrchestratorFindingKind, str], OrchestratorFinding] = {}
    for it in sorted(told, key=lambda it: it.since_ms):
        found.setdefault((it.kind, it.thing), it)
    return tuple(sorted(found.values(), key=_rank)[:MAX_FINDINGS])


def _rank(it: OrchestratorFinding) -> tuple[bool, bool, bool]:
    """Return a finding's sort key. Node problems come after the findings that may have caused them."""
    return (
        not it.meaning.keeps_from_work,
        it.meaning.is_symptom,
        it.kind is OrchestratorFindingKind.NODE,
    )
