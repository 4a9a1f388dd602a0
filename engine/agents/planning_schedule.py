"""The schedule of an agent's planner, which rests while the telemetry shows nothing new. No I/O."""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from engine.core.idle_schedule import IdleSchedule
from engine.telemetry.samples import (
    ChangesObservation,
    ChecksObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    Observation,
    StatusObservation,
    UsageObservation,
)

if TYPE_CHECKING:
    from engine.consensus.cluster.fleet_manifest import ServiceStatus

ATTENTION_MS = 30_000
"""How long no step is skipped after a sign of trouble. Many rules wait for a symptom to last."""


class PlanningSchedule(IdleSchedule):
    """Makes a planner step due for every observation that can change a decision within seconds."""

    def __init__(self) -> None:
        super().__init__()
        self._statuses: dict[str, ServiceStatus] = {}

    def forget_statuses(self) -> None:
        """Drop the remembered statuses, because some may be of services that have left the fleet."""
        self._statuses.clear()

    def see(self, seen: Observation, now_ms: int) -> None:
        """Update the schedule for the observation ``seen``, which arrived at the monotonic ``now_ms``."""
        match seen:
            case UsageObservation() | HealthObservation(answer=HealthCheckResult.WELL):
                pass
            case StatusObservation():
                statuses = {str(it.name): replace(it, uses=()) for it in seen.status.services}
                if not all(self._statuses.get(name) == it for name, it in statuses.items()):
                    self._statuses |= statuses
                    self.wake(now_ms, ATTENTION_MS)
            case ChecksObservation():
                report = seen.report
                if report.findings or report.traffic or any(it.failing_ms for it in report.paths):
                    self.wake(now_ms)
            case ChangesObservation():
                self.wake(now_ms)
            case LogObservation(cause="") | LinkObservation(errors=0, late=0, connect_failures=0):
                self.wake(now_ms)
            case _:
                self.wake(now_ms, ATTENTION_MS)
