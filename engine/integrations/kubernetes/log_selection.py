"""Selection of the pod whose log is the most informative. No I/O."""

from collections.abc import Sequence

from engine.integrations.kubernetes.diagnosis.state import ContainerStatus, Pod
from engine.integrations.kubernetes.startup import has_failed_container

MAX_STREAMS = 5
"""Maximum number of containers that one ``kubectl logs`` follows, including init containers."""


def choose_log_pod(pods: Sequence[Pod]) -> str:
    """Return the pod whose log to follow, or an empty string if none has started.

    A failing pod is preferred, and the choice among healthy pods is stable. If the pod has too many
    containers, one container name is appended.
    """
    begun = [it for it in pods if started_containers(it)]
    if not begun:
        return ""
    pod = min(begun, key=lambda it: (it.serves, not has_failed_container(it), it.metadata.name))
    containers = _containers(pod)
    if len(containers) <= MAX_STREAMS:
        return pod.metadata.name
    least_healthy = min(
        filter(_has_begun, reversed(containers)), key=lambda it: (it.ready, -it.restart_count)
    )
    return f"{pod.metadata.name} {least_healthy.name}"


def started_containers(pod: Pod) -> list[ContainerStatus]:
    """Return the containers of ``pod`` that have a log, including init containers."""
    return [it for it in _containers(pod) if _has_begun(it)]


def _containers(pod: Pod) -> list[ContainerStatus]:
    return [*pod.status.init_container_statuses, *pod.status.container_statuses]


def _has_begun(container: ContainerStatus) -> bool:
    now, before = container.state, container.last_state
    return bool(now.running or now.terminated or before.terminated)
