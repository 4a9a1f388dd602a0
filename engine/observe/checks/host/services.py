"""The definition of the check for failed services, which ``inspect`` and exporters feed. No I/O."""

from engine.core.types import FaultKind
from engine.observe.checks.model import Check

SERVICE_DOWN = Check(
    id="service.down",
    title="A service has failed or is unhealthy",
    why="The service does not do its work, so any users and callers get errors.",
    condition="The finding is critical if systemd, Docker or supervisord reports that a service has "
    "failed. The finding is a warning if a job has failed or one replica of a service is "
    "unhealthy. For these orchestrators only the `inspect` command runs this check, because the "
    "agents monitor each service's state themselves. With `[[prometheus]]`, the finding is also "
    "critical if kube-state-metrics has shown no ready replica for 1 minute, or a data store's "
    "exporter has lost its connection for 20 s. Crash loops and missing replicas cause a warning.",
    unit="",
    permission="access to the orchestrator",
    fault=FaultKind.CRASH,
)
CHECKS = (SERVICE_DOWN,)
