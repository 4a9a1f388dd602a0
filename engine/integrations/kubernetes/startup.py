"""Startup timeouts of pods, and detection of failed starts. No I/O."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from engine.core.lifecycle import MIN_START_MS, START_TIME_FACTOR, UNKNOWN_START_MS
from engine.integrations.kubernetes.diagnosis.state import ContainerStatus, Pod, Spec, unix_ms

NORMAL_WAIT_REASONS = frozenset({"", "ContainerCreating", "PodInitializing"})
"""Waiting reasons that are normal for a container that is starting."""
CORDONED = "unschedulable"
"""The word in a scheduler message that indicates cordoned nodes."""


def has_failed_container(pod: Pod) -> bool:
    """Check whether one of a pod's containers has exited or cannot be started."""
    status = pod.status
    ended = (it for it in status.container_statuses if it.state.terminated or it.restart_count)
    # An init container is expected to exit, so only a non-zero exit code counts.
    failed = (
        it
        for it in status.init_container_statuses
        if it.state.terminated and it.state.terminated.exit_code
    )
    return any(ended) or any(failed) or any(map(_is_stuck, _containers(pod)))


def _is_stuck(container: ContainerStatus) -> bool:
    waiting = container.state.waiting
    return waiting is not None and waiting.reason not in NORMAL_WAIT_REASONS


def _containers(pod: Pod) -> Iterator[ContainerStatus]:
    yield from pod.status.init_container_statuses
    yield from pod.status.container_statuses


def measured_startup_ms(pods: Sequence[Pod]) -> int:
    """Return the shortest time from creation to readiness among ``pods``, or 0 if none is ready."""
    found = []
    for pod in pods:
        ready = pod.condition("Ready")
        if ready is not None and pod.serves and not has_failed_container(pod):
            made_ms = unix_ms(pod.metadata.creation_timestamp)
            found.append(max(1, unix_ms(ready.last_transition_time or "") - made_ms))
    return min(found, default=0)


def startup_timeout_ms(spec: Spec, pods: Sequence[Pod], usual_ms: int) -> int:
    """Return how long ``pods`` may take to start, counted from their creation.

    ``usual_ms`` is how long they took before. If any pod is ready, the limit is the workload's
    progress deadline. Otherwise the service is down, so the limit is tighter: running pods get a
    multiple of ``usual_ms``, and pods that are not running yet get at least the default startup
    timeout.
    """
    deadline_ms = spec.progress_deadline_seconds * 1_000
    if any(it.serves for it in pods):
        return deadline_ms
    if any(map(_is_unschedulable, pods)):
        return min(MIN_START_MS, deadline_ms)
    running = [it for it in pods if it.alive]
    if not running:
        return min(deadline_ms, max(UNKNOWN_START_MS, step_ms(spec, usual_ms)))
    waited_ms = max(
        unix_ms(it.state.running.started_at) - unix_ms(pod.metadata.creation_timestamp)
        for pod in running
        for it in pod.status.container_statuses
        if it.state.running
    )
    return min(deadline_ms, waited_ms + step_ms(spec, usual_ms))


def step_ms(spec: Spec, usual_ms: int) -> int:
    """Return how long a running pod may take to become ready, in milliseconds.

    ``usual_ms`` is how long the workload's pods took before, or 0 if that is unknown.
    """
    known_ms = max(MIN_START_MS, START_TIME_FACTOR * usual_ms) if usual_ms else UNKNOWN_START_MS
    return max(known_ms, configured_startup_ms(spec))


def configured_startup_ms(spec: Spec) -> int:
    """Return the longest startup time that the probes of a pod's containers allow."""
    return max(map(_container_startup_ms, spec.template.get("spec", {}).get("containers") or [{}]))


def _is_unschedulable(pod: Pod) -> bool:
    """Check whether a pod fits no node for a reason other than cordoning."""
    placed = pod.condition("PodScheduled")
    if placed is None or placed.status != "False":
        return False
    return placed.reason == "Unschedulable" and CORDONED not in (placed.message or "")


def _container_startup_ms(container: Mapping[str, Any]) -> int:
    startup, *others = (
        container.get(f"{it}Probe") or {} for it in ("startup", "readiness", "liveness")
    )
    tries = startup.get("periodSeconds", 10) * startup.get("failureThreshold", 3) if startup else 0
    first, *later = (it.get("initialDelaySeconds", 0) for it in (startup, *others))
    return int(tries + first + max(later)) * 1_000
