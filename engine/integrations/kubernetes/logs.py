"""The ``kubectl`` commands that follow pod logs. No I/O."""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from engine.integrations.kubernetes.binding import Kubernetes


def follow(
    binding: Kubernetes, speaks: Callable[[], str] | None = None
) -> tuple[str, Callable[[int], Sequence[str]]]:
    """Return the name of a workload's log, and a function that builds the command to follow that log.

    An optional callback returns the name of the pod to follow. Without the callback, ``kubectl``
    chooses a pod.
    """
    kind, name = binding.kind.lower(), binding.deployment

    def argv(since_s: int) -> Sequence[str]:
        if speaks is None and binding.kind == "Rollout":
            # kubectl cannot choose a pod of a custom kind.
            return kubectl_logs("POD", binding.namespace, binding.context, "pod")(since_s)
        if speaks is None:
            return kubectl_logs(name, binding.namespace, binding.context, kind)(since_s)
        pod, _, container = speaks().partition(" ")
        if not pod:
            return ()
        return kubectl_logs(pod, binding.namespace, binding.context, "pod", container)(since_s)

    return f"of {kind} {name}", argv


def kubectl_logs(
    deployment: str,
    namespace: str = "",
    context: str = "",
    kind: str = "deployment",
    container: str = "",
) -> Callable[[int], Sequence[str]]:
    """Return a function that builds the ``kubectl logs`` command for a start time."""
    where = [f"--namespace={namespace}"] if namespace else []
    where += [f"--context={context}"] if context else []

    def argv(since_s: int) -> Sequence[str]:
        begin = ["--tail=0"]
        if since_s:
            begin = [f"--since-time={rfc3339(since_s)}"]
        which = f"--container={container}" if container else "--all-containers=true"
        arguments = ("logs", f"{kind}/{deployment}", which, "--follow")
        return ("kubectl", *where, *arguments, *begin)

    return argv


def rfc3339(second: int) -> str:
    """Format a Unix time as the Kubernetes API expects it."""
    return datetime.fromtimestamp(second, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
