"""The definition of the check for failed services, which only ``inspect`` runs. No I/O."""

from engine.checks.model import Check
from engine.core.types import FaultKind

SERVICE_DOWN = Check(
    id="service.down",
    title="A service has failed or is unhealthy",
    why="Its users and the services that call it get errors.",
    condition="Critical if systemd, Docker or supervisord reports that a service has failed. Warning "
    "for a failed job or one unhealthy replica. Only `inspect` runs this check, because the agents "
    "monitor each service's state themselves.",
    unit="",
    permission="access to the orchestrator",
    fault=FaultKind.CRASH,
)
CHECKS = (SERVICE_DOWN,)
