"""The state of Kubernetes Jobs and CronJobs. No I/O.

Only the newest Job counts. A failure stays in effect until a later Job succeeds.
"""

from collections.abc import Mapping, Sequence

import msgspec

from engine.core.io.bounded_json import gc_paused
from engine.core.lifecycle import CLEAN_EXIT, NOT_RUN_YET, OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.integrations.kubernetes.binding import Kubernetes
from engine.integrations.kubernetes.diagnosis.state import (
    Condition,
    Metadata,
    Pod,
    Template,
    unix_ms,
)
from engine.integrations.kubernetes.log_selection import choose_log_pod
from engine.integrations.kubernetes.releases import release_of
from engine.integrations.kubernetes.startup import has_failed_container
from engine.observe.platforms.observed_state import ObservedState

JOB_KINDS = "cronjobs.batch,jobs.batch,pods"
_PER_JOB_LABELS = frozenset({"controller-uid", "job-name"})
"""The labels that Kubernetes adds to the pods of each Job, without their prefix."""


class JobSpec(msgspec.Struct, frozen=True):
    """``spec`` of a Job."""

    template: Template = {}


class JobStatus(msgspec.Struct, frozen=True, rename="camel"):
    """``status`` of a Job."""

    active: int = 0
    failed: int = 0
    """Number of failed pods. The Job retries with new pods."""
    start_time: str | None = ""
    completion_time: str | None = ""
    conditions: tuple[Condition, ...] = ()


class Job(msgspec.Struct, frozen=True, tag_field="kind", tag="Job"):
    """A Kubernetes Job."""

    metadata: Metadata
    spec: JobSpec = JobSpec()
    status: JobStatus = JobStatus()

    def condition(self, kind: str) -> Condition | None:
        """Return the Job's condition ``kind`` (``Complete`` or ``Failed``) if it is true, else None."""
        matching = (it for it in self.status.conditions if (it.type, it.status) == (kind, "True"))
        return next(matching, None)


class CronJob(msgspec.Struct, frozen=True, tag_field="kind", tag="CronJob"):
    """A Kubernetes CronJob, which creates a Job on a schedule."""

    metadata: Metadata


class _JobList(msgspec.Struct, frozen=True):
    items: tuple[Job | CronJob | Pod, ...]


@gc_paused()
def parse_job_states(printed: str, bindings: Mapping[str, Kubernetes]) -> dict[str, ObservedState]:
    """Return the state of each of ``bindings`` that appears in the output of ``kubectl get``.

    Raises:
        DecodeError: The output cannot be parsed.
    """
    items = msgspec.json.decode(printed, type=_JobList).items
    jobs = [it for it in items if isinstance(it, Job)]
    pods = [it for it in items if isinstance(it, Pod)]
    there = {(type(it).__name__, it.metadata.name): it for it in items if not isinstance(it, Pod)}
    found = {}
    for service, binding in bindings.items():
        bound = there.get((binding.kind, binding.deployment))
        if isinstance(bound, Job):
            found[service] = state_from_jobs([bound], pods)
        elif bound is not None:
            own = [it for it in jobs if it.metadata.belongs_to(bound.metadata.uid)]
            found[service] = state_from_jobs(own, pods)
    return found


def state_from_jobs(jobs: Sequence[Job], pods: Sequence[Pod]) -> ObservedState:
    """Return the state of a service from its successive ``jobs`` and their ``pods``."""
    if not jobs:
        return ObservedState(alive=False, exit=NOT_RUN_YET, phase=OrchestratorPhase.ENDED)
    newest = max(jobs, key=lambda it: it.metadata.creation_timestamp)
    status, uid = newest.status, newest.metadata.uid
    own = [it for it in pods if it.metadata.belongs_to(uid)]
    done, failed = newest.condition("Complete"), newest.condition("Failed")
    is_over = done is not None or failed is not None
    alive = not is_over and any(it.alive for it in own)
    ended = done or failed or Condition()
    return ObservedState(
        alive,
        uid,
        started_ms=unix_ms(status.start_time or newest.metadata.creation_timestamp),
        release=release_of(_without_job_labels(newest.spec.template)),
        exit="" if alive else CLEAN_EXIT if done else _exit_reason(own, failed),
        restarts=status.failed,
        phase=_phase(own, failed, done, alive=alive, tries=status.failed),
        ended_ms=unix_ms(status.completion_time or ended.last_transition_time or ""),
        # The cluster makes the retries within a Job. A new Job may come from a schedule or a
        # person.
        replaced_by=Who.ORCHESTRATOR if status.failed else Who.UNKNOWN,
        speaks=choose_log_pod(sorted(own, key=lambda it: it.metadata.creation_timestamp)[-1:]),
    )


def _without_job_labels(template: Template) -> Template:
    """Return a Job's template without the labels that differ from Job to Job."""
    metadata = dict(template.get("metadata") or {})
    labels = metadata.get("labels") or {}
    metadata["labels"] = {
        name: it for name, it in labels.items() if name.rpartition("/")[2] not in _PER_JOB_LABELS
    }
    return {**template, "metadata": metadata}


def _phase(
    pods: Sequence[Pod],
    failed: Condition | None,
    done: Condition | None,
    *,
    alive: bool,
    tries: int,
) -> OrchestratorPhase:
    if done is not None:
        return OrchestratorPhase.ENDED
    if failed is not None or alive:
        return OrchestratorPhase.NONE
    # A pod may be reported as succeeded before its Job is.
    broke = (it for it in pods if has_failed_container(it) and it.status.phase != "Succeeded")
    return OrchestratorPhase.RETRYING if tries or any(broke) else OrchestratorPhase.STARTING


def _exit_reason(pods: Sequence[Pod], failed: Condition | None) -> str:
    """Return how the Job's last pod exited, and why the Job gave up."""
    ends = sorted((end for it in pods for end in _ends(it)), key=lambda it: it[0])
    given_up = failed.reason or "" if failed is not None else ""
    return ", ".join(it for it in (ends[-1][1] if ends else "", given_up) if it) or "not started"


def _ends(pod: Pod) -> list[tuple[str, str]]:
    """Return the exit time and exit description of each terminated container of a pod."""
    states = (
        it.state.terminated or it.last_state.terminated for it in pod.status.container_statuses
    )
    return [(it.finished_at or "", it.how) for it in states if it is not None]
