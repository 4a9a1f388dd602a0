"""How far the containers of a pod have come (pure)."""

from engine.integrations.kubernetes.diagnosis.state import ContainerStatus, Pod, unix_ms

WAITS = "an init container goes on"
NOT_MADE = ("ContainerCreating", "PodInitializing")
NO_IMAGE = (
    *("ImagePullBackOff", "ErrImagePull", "InvalidImageName", "ErrImageNeverPull"),
    *("ImageInspectError", "RegistryUnavailable", "SignatureValidationFailed", "PullImageError"),
)
"""Why containers wait that have no image."""
CANNOT_RUN = ("StartError", "ContainerCannotRun")
NO_PROGRAM = (126, 127, 128)
"""Exit codes of shells and runtimes that could not run the command."""
UNWATCHED = ("ContainerStatusUnknown", "Unknown")
"""How containers ended that their node lost, by a restart of it for instance."""


def has_begun(status: ContainerStatus) -> bool:
    """Whether a container runs, or waits for something that its pod's volumes and network come before."""
    waiting = status.state.waiting
    return bool(status.state.running or (waiting and waiting.reason not in NOT_MADE))


def is_back(status: ContainerStatus) -> bool:
    """Whether it has ended once in all, and works again."""
    return status.ready and status.restart_count == 1


def left_since_ms(pod: Pod) -> int:
    """Since when all but some containers of a Job are done, which may only help these; 0 where none is, or failed."""
    ends = [it.state.terminated for it in pod.status.container_statuses if it.state.terminated]
    if len(ends) == len(pod.status.container_statuses) or any(it.exit_code for it in ends):
        return 0
    return max((unix_ms(it.finished_at or "") for it in ends), default=0)


def is_gated(pod: Pod) -> bool:
    """Whether somebody else has to say first that it may get requests, as a load balancer does."""
    ready = pod.condition("Ready")
    return ready is not None and ready.reason == "ReadinessGatesNotReady"
