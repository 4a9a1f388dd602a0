"""The state of a service, derived from its workload's revisions and pods. No I/O.

StatefulSets and DaemonSets are treated like Deployments, with ControllerRevisions in place of ReplicaSets.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from engine.core.io.bounded_json import gc_paused
from engine.core.lifecycle import OrchestratorPhase
from engine.core.types import ChangeInitiator as Who
from engine.integrations.kubernetes.argo_rollouts import ArgoRollout, as_deployment
from engine.integrations.kubernetes.diagnosis.state import (
    Deployment,
    Pod,
    ReplicaSet,
    Terminated,
    unix_ms,
)
from engine.integrations.kubernetes.log_selection import choose_log_pod
from engine.integrations.kubernetes.releases import release_of, templates_differ
from engine.integrations.kubernetes.startup import (
    has_failed_container,
    measured_startup_ms,
    startup_timeout_ms,
)
from engine.integrations.kubernetes.workloads import (
    KINDS,
    NonDeploymentObject,
    as_rollouts,
)
from engine.observe.fleet.manifest import ReleaseChange
from engine.observe.platforms.observed_state import ObservedState

TERMINAL_PHASES = frozenset({"Failed", "Succeeded"})
"""Phases of pods that have stopped running and get replaced."""


class WorkloadList(msgspec.Struct, frozen=True):
    """The workloads, revisions and pods that ``kubectl get`` lists for a namespace."""

    items: tuple[Deployment | ReplicaSet | Pod | NonDeploymentObject | ArgoRollout, ...]


class UnobservedChange(NamedTuple):
    """A workload whose latest generation no controller has observed."""

    seen: int
    """The latest observed generation. While it increases, a controller is working."""
    since_ms: int


class Rollout(msgspec.Struct, frozen=True):
    """A workload with its revisions and pods."""

    deployment: Deployment
    """The Deployment, or another kind of workload converted to that form."""
    sets: tuple[ReplicaSet, ...]
    """The ReplicaSets, ordered by revision with the newest last."""
    pods: tuple[Pod, ...]
    by_hand: bool = False
    """Whether pods are replaced only when they are deleted manually."""

    @property
    def live(self) -> ReplicaSet | None:
        """The revision that serves traffic, or None if there are no revisions.

        During a rollout, this is the latest older revision that has available pods, until the
        newest revision has all of its own.
        """
        if not self.sets:
            return None
        *older, newest = self.sets
        if newest.status.available_replicas >= self.deployment.spec.replicas:
            return newest
        return next((it for it in reversed(older) if it.status.available_replicas), newest)

    @property
    def is_in_progress(self) -> bool:
        """Whether a rollout to another revision is in progress."""
        return self.live is not None and (self.live is not self.sets[-1] or self.is_awaited)

    @property
    def is_awaited(self) -> bool:
        """Whether the latest template has no ReplicaSet yet. ``Recreate`` first stops all old pods."""
        spec = self.deployment.spec
        if spec.paused or not self.sets or not self.deployment.status.observed_generation:
            return False
        return templates_differ(self.sets[-1].spec.template, spec.template)

    @property
    def is_unheeded(self) -> bool:
        """Whether no controller has observed the latest generation yet."""
        it = self.deployment
        return it.status.observed_generation < it.metadata.generation

    @property
    def ready(self) -> int:
        """The number of ready pods of the newest revision."""
        newest = self.sets[-1].metadata.uid if self.sets else ""
        return sum(it.serves and it.metadata.belongs_to(newest) for it in self.pods)

    @property
    def is_complete(self) -> bool:
        """Whether the newest revision has the desired number of ready pods."""
        return self.ready >= self.deployment.spec.replicas

    @property
    def is_given_up(self) -> bool:
        """Whether the cluster reports that the rollout has failed, so waiting brings no more pods."""
        status = self.deployment.status
        refused, goes_on = status.condition("ReplicaFailure"), status.condition("Progressing")
        return (refused is not None and refused.status == "True") or (
            goes_on is not None and goes_on.status == "False"
        )

    def pods_of(self, release: ReplicaSet) -> tuple[Pod, ...]:
        """Return the pods that belong to ``release``."""
        return tuple(it for it in self.pods if it.metadata.belongs_to(release.metadata.uid))


@gc_paused()
def workloads_in(got: str) -> dict[tuple[str, str], Rollout]:
    """Return the long-running workloads in the output of ``kubectl get``, by kind and name."""
    items = msgspec.json.decode(got, type=WorkloadList).items
    pods = [it for it in items if isinstance(it, Pod) and not it.metadata.deletion_timestamp]
    sets = sorted(
        (it for it in items if isinstance(it, ReplicaSet)), key=lambda it: it.metadata.revision
    )
    sets_of, pods_of = _by_owner(sets), _by_owner(pods)
    found = {}
    for it in items:
        if isinstance(it, Deployment):
            own = tuple(sets_of.get(it.metadata.uid, ()))
            theirs = dict.fromkeys(one.metadata.uid for one in own)
            found["Deployment", it.metadata.name] = Rollout(
                it, own, tuple(pod for uid in theirs for pod in pods_of.get(uid, ()))
            )
        elif isinstance(it, ArgoRollout):
            workload, own = as_deployment(it, sets_of.get(it.metadata.uid, ()))
            its_pods = tuple(pod for one in own for pod in pods_of.get(one.metadata.uid, ()))
            found["Rollout", it.metadata.name] = Rollout(workload, own, its_pods, by_hand=True)
    counted = [it for it in items if isinstance(it, NonDeploymentObject)]
    for kind in KINDS if counted else ():
        for one in as_rollouts(kind, counted, pods):
            found[kind, one.workload.metadata.name] = Rollout(*one)
    return found


def _by_owner[Owned: (ReplicaSet, Pod)](things: Iterable[Owned]) -> Mapping[str, Sequence[Owned]]:
    """Group objects by the UID of their owner."""
    found: dict[str, list[Owned]] = {}
    for it in things:
        for uid in {owner.uid for owner in it.metadata.owner_references}:
            found.setdefault(uid, []).append(it)
    return found


def find_unobserved_changes(
    found: Mapping[tuple[str, str], Rollout], before: Mapping[str, UnobservedChange], now_ms: int
) -> dict[str, UnobservedChange]:
    """Return the workloads whose latest spec change no Kubernetes controller has picked up yet.

    The keys are titles such as ``Deployment orders``. ``before`` is the result of the previous poll.
    """
    now = {}
    for (kind, name), it in found.items():
        if it.is_unheeded:
            title, seen = f"{kind} {name}", it.deployment.status.observed_generation
            # A workload that was never observed has been waiting since its creation.
            made_ms = 0 if seen else unix_ms(it.deployment.metadata.creation_timestamp)
            known = before.get(title)
            if known is None or known.seen != seen:
                known = UnobservedChange(seen, made_ms or now_ms)
            now[title] = known
    return now


def state_from_kubernetes(rollout: Rollout, usual_ms: int = 0) -> ObservedState:
    """Return the state of the service that a Kubernetes workload runs.

    ``usual_ms`` is how long its pods last took to start, or 0 if that is unknown.
    """
    live, wanted = rollout.live, rollout.deployment.spec.replicas
    if live is None:
        phase = (
            OrchestratorPhase.STARTING
            if wanted and not rollout.is_given_up
            else OrchestratorPhase.NONE
        )
        return ObservedState(
            alive=False, exit="no pod was ever made", on_purpose=not wanted, phase=phase
        )
    all_of_it = rollout.pods_of(live)
    pods = [pod for pod in all_of_it if pod.status.phase not in TERMINAL_PHASES]
    containers = [it for pod in pods for it in pod.status.container_statuses]
    alive = [pod for pod in pods if pod.alive]
    ends = [it.last_state.terminated for it in containers if it.last_state.terminated]
    last = max(ends, key=lambda end: end.finished_at or "", default=None)
    restarts = max((it.restart_count for it in containers), default=0)
    # An evicted pod was not replaced on purpose. Any other new pod was, even if another pod had
    # exited before it was created.
    newest = max((it.metadata.creation_timestamp for it in pods), default="")
    ended = restarts and (last is None or not last.finished_at or last.finished_at >= newest)
    by_itself = ended or any(pod.status.phase == "Failed" for pod in all_of_it)
    made = min((it.metadata.creation_timestamp for it in pods), default="")
    return ObservedState(
        bool(alive),
        # Do not use the revision, which also increases if a change is reverted before any pod is
        # replaced.
        f"{live.metadata.uid} {made}" if pods else "",
        started_ms=_since_ms(alive) or unix_ms(made),
        release=release_of((live.spec if pods else rollout.deployment.spec).template),
        exit="" if alive else _exit(pods or all_of_it, last),
        on_purpose=not alive and not wanted,
        # Use the maximum, not the sum: two pods that each exited once are not a crash loop.
        restarts=restarts,
        last_exit=last.how if alive and last else "",
        past=tuple(
            ReleaseChange(release_of(it.spec.template), unix_ms(it.metadata.creation_timestamp))
            for it in rollout.sets[: rollout.sets.index(live)]
        ),
        phase=_phase(rollout, pods) if wanted else OrchestratorPhase.NONE,
        ended_ms=unix_ms(last.finished_at or "") if last else 0,
        replaced_by=Who.ORCHESTRATOR if by_itself else Who.PERSON,
        replicas=wanted,
        may_take_ms=startup_timeout_ms(
            rollout.deployment.spec, pods, usual_ms or measured_startup_ms(pods)
        ),
        speaks=choose_log_pod(rollout.pods),
        coming=_pending_release(rollout, live),
        stops_first=rollout.deployment.spec.stops_first,
    )


def _pending_release(rollout: Rollout, live: ReplicaSet) -> ReleaseChange | None:
    """Return a release that is being rolled out and has pods, but is not live yet."""
    newest = rollout.sets[-1]
    made = min((it.metadata.creation_timestamp for it in rollout.pods_of(newest)), default="")
    release = release_of(newest.spec.template)
    if not made or release == release_of(live.spec.template):
        return None
    return ReleaseChange(release, unix_ms(made))


def _phase(rollout: Rollout, pods: Sequence[Pod]) -> OrchestratorPhase:
    """Return the phase of a workload that has no ready pod: starting, retrying or none."""
    if any(pod.serves for pod in pods):
        return OrchestratorPhase.NONE
    if any(map(has_failed_container, pods)):
        return (
            OrchestratorPhase.NONE if any(pod.alive for pod in pods) else OrchestratorPhase.RETRYING
        )
    if not pods:
        return OrchestratorPhase.NONE if rollout.is_given_up else OrchestratorPhase.STARTING
    return OrchestratorPhase.STARTING


def _since_ms(pods: Iterable[Pod]) -> int:
    """Return the earliest start time of ``pods``, so that one crashing pod does not reset it."""
    starts = [
        max(unix_ms(it.state.running.started_at) for it in containers if it.state.running)
        for containers in (pod.status.container_statuses for pod in pods)
    ]
    return min(starts, default=0)


def _exit(pods: Sequence[Pod], last: Terminated | None) -> str:
    for it in (it for pod in pods for it in pod.status.container_statuses):
        if it.state.terminated:
            return it.state.terminated.how
        if it.state.waiting and it.state.waiting.reason:
            how = f"{last.how}, " if last else ""
            return f"{how}{it.state.waiting.reason}"
    reasons = [pod.status.reason for pod in pods if pod.status.reason]
    return next(iter(reasons), "its pods have not started" if pods else "there is no pod")
