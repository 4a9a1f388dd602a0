"""Opens the log of a workload's pod through the cluster's API."""

from collections.abc import Callable

from engine.integrations.kubernetes.binding import Kubernetes
from engine.observe.telemetry.log_commands import Argv, LogOpener


def _opener(binding: Kubernetes, _argv: Argv, chosen: Callable[[], str] | None) -> LogOpener | None:
    if chosen is None:
        return None
    # Import lazily: only the actuator needs an HTTP client for a cluster.
    from engine.integrations.kubernetes.watch import pod_logs

    return pod_logs.pod_log_opener(binding, chosen)


LOG_STREAM = _opener
