"""Degraded states of a workload: too few replicas, a stalled rollout and repeated restarts. No I/O."""

from collections.abc import Iterator, Sequence

from engine.integrations.kubernetes.diagnosis.cluster import (
    POD_STARTUP_MS,
    NamespaceSnapshot,
)
from engine.integrations.kubernetes.diagnosis.history import FindingHistory
from engine.integrations.kubernetes.diagnosis.objects import KubernetesObject
from engine.integrations.kubernetes.diagnosis.quotes import valid_name
from engine.integrations.kubernetes.diagnosis.state import Pod, unix_ms
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind

MIN_RESTARTS = 3
"""A container that waits for a dependency at its first start often restarts once or twice."""
SHORT_RUN_MS = 3_600_000
"""A container that ran longer before its last exit does not restart repeatedly."""
_DEADLINE_EXCEEDED = "ProgressDeadlineExceeded"


def degraded_state(
    cluster: NamespaceSnapshot,
    history: FindingHistory,
    workload: KubernetesObject,
    causes: Sequence[OrchestratorFinding],
) -> OrchestratorFinding | None:
    """Return the most serious degraded state of a workload, or None.

    ``causes`` holds the workload's other findings, which may explain the state.
    """
    if "Job" in workload.kind:
        return None
    pods = cluster.pods[workload.title]
    states = (
        *_too_few(cluster, history, workload, causes),
        *_stalled(workload),
        *_restarts(cluster, pods),
    )
    for kind, since_ms, detail in states:
        return OrchestratorFinding(kind, workload.title, since_ms, detail, serves=True)
    return None


_State = tuple[OrchestratorFindingKind, int, str]


def _too_few(
    cluster: NamespaceSnapshot,
    history: FindingHistory,
    workload: KubernetesObject,
    causes: Sequence[OrchestratorFinding],
) -> Iterator[_State]:
    """Yield the state of a workload that has some working pods, but fewer than it should."""
    pods = cluster.pods[workload.title]
    wanted = workload.replicas or workload.status.get("desiredNumberScheduled")
    working = sum(map(cluster.works, pods))
    if not isinstance(wanted, int) or not 0 < working < wanted:
        return
    explained = [it.since_ms for it in causes if it.meaning.keeps_from_work]
    # A rolling update is short of pods for as long as it takes, but its pods keep changing.
    unchanged_ms = max(
        history.short_since_ms.get(workload.title, cluster.now_ms), *map(cluster.since_ms, pods)
    )
    since_ms = min(explained, default=unchanged_ms)
    if explained or cluster.now_ms - since_ms >= POD_STARTUP_MS:
        pending = sum(it.status.phase == "Pending" for it in pods)
        detail = f"{working} of {wanted} ready{f', {pending} Pending' if pending else ''}"
        yield OrchestratorFindingKind.TOO_FEW_REPLICAS, since_ms, detail


def _stalled(workload: KubernetesObject) -> Iterator[_State]:
    for it in workload.conditions:
        if it.type == "Progressing" and it.reason == _DEADLINE_EXCEEDED:
            since_ms = unix_ms(it.last_transition_time or "")
            yield OrchestratorFindingKind.STALLED, since_ms, _DEADLINE_EXCEEDED


def _restarts(cluster: NamespaceSnapshot, pods: Sequence[Pod]) -> Iterator[_State]:
    for pod in (it for it in pods if not it.metadata.deletion_timestamp):
        for it in (*pod.status.container_statuses, *pod.status.init_container_statuses):
            end = it.last_state.terminated
            is_done = it.state.terminated is not None and not it.state.terminated.exit_code
            if end is None or is_done or it.restart_count < MIN_RESTARTS:
                continue
            began_ms, ended_ms = unix_ms(end.started_at or ""), unix_ms(end.finished_at or "")
            if cluster.is_late(ended_ms) and ended_ms - began_ms <= SHORT_RUN_MS:
                detail = f"container {valid_name(it.name)}, restartCount {it.restart_count}"
                yield OrchestratorFindingKind.RESTARTS, began_ms, detail
