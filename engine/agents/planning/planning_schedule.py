"""The schedule of an agent's planner, which rests while the telemetry shows nothing new. No I/O."""

from typing import TYPE_CHECKING

from msgspec.structs import replace

from engine.agents.symptoms.probe_evidence import CHRONIC_MS
from engine.core.idle_schedule import IDLE_INTERVAL_MS, IdleSchedule
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.observe.telemetry.logs import PROBLEM_LEVELS
from engine.observe.telemetry.samples import (
    USERS,
    ChangesObservation,
    ChecksObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    StatusObservation,
    UsageObservation,
)

if TYPE_CHECKING:
    from engine.observe.fleet.manifest import ServiceStatus

ATTENTION_MS = 30_000
"""How long no step is skipped after a sign of trouble. Many rules wait for a symptom to last."""
RESTING_INTERVAL_MS = 4_000
"""Interval between steps once nothing notable has been observed for ``ATTENTION_MS``."""
MAX_TRACKED = 4_096
OVERLOAD_WAIT_MS = 20
"""A step that waited less than this for a CPU has met only ordinary contention."""
PAUSE_FACTOR, MAX_PAUSE_MS = 10, 750


def overload_pause_ms(waited_ms: float) -> float:
    """Return how long to pause after a step that waited ``waited_ms`` for a CPU.

    Without the pause, the planners on an overloaded machine delay consensus and the services' recovery.
    """
    return min(PAUSE_FACTOR * waited_ms, MAX_PAUSE_MS) if waited_ms >= OVERLOAD_WAIT_MS else 0


class PlanningSchedule(IdleSchedule):
    """Makes a planner step due for every observation that can change a decision within seconds.

    A sign of trouble makes the schedule busy. A notable observation causes one step, and then one
    each second. Routine telemetry, such as the log line of a successful probe, waits for the next step.
    """

    def __init__(self) -> None:
        super().__init__()
        self._statuses: dict[str, ServiceStatus] = {}
        self._reports: dict[str, object] = {}
        """What each machine's last report showed, without the numbers that always change."""
        self._failures: dict[str, tuple[int, int]] = {}
        """When each failing source first and last failed."""
        self._watchful_until_ms = 0
        self.has_news = False
        """Whether something notable was observed since the last step."""

    def forget_statuses(self) -> None:
        """Drop the remembered statuses, because some may be of services that have left the fleet."""
        self._statuses.clear()

    def wake(self, now_ms: int, for_ms: int = 0) -> None:
        """Make a step due in the next iteration, and in every iteration during ``for_ms``."""
        super().wake(now_ms, for_ms)
        self.has_news = True
        self._watchful_until_ms = max(self._watchful_until_ms, now_ms + for_ms + ATTENTION_MS)

    def interval_ms(self, now_ms: int) -> int:
        """Return how long steps may be skipped if nothing happens."""
        return IDLE_INTERVAL_MS if now_ms < self._watchful_until_ms else RESTING_INTERVAL_MS

    def take_turn(self, now_ms: int) -> bool:
        """Return whether a step is due now. If it is, record it as done."""
        self.has_news = False
        return super().take_turn(now_ms)

    def see(self, seen: Observation, now_ms: int) -> None:
        """Update the schedule for the observation ``seen``, which arrived at the monotonic ``now_ms``."""
        match seen:  # The most frequent kind comes first.
            case LinkObservation(errors=0, late=0, connect_failures=0):
                if seen.caller != USERS or seen.requests > 1:  # Otherwise it is this agent's probe.
                    self.wake(now_ms)
            case UsageObservation():
                pass
            case StatusObservation():
                self._see_status(seen, now_ms)
            case ChecksObservation():
                self._see_report(seen.report, now_ms)
            case LogObservation(cause=""):
                if seen.level in PROBLEM_LEVELS:
                    self.wake(now_ms)
            case HealthObservation(answer=HealthCheckResult.HEALTHY):
                self._see_success(f"health {seen.service}", now_ms)
            case HealthObservation():
                self._see_failure(f"health {seen.service}", now_ms)
            case MissedScrape():
                self._see_failure(f"source {seen.source}", now_ms)
            case ChangesObservation():
                # A report keeps its time while it is only repeated.
                self._see_state(f"changes {seen.report.node}", seen.report.at_ms, now_ms)
            case _:
                self.wake(now_ms, ATTENTION_MS)

    def _see_status(self, seen: StatusObservation, now_ms: int) -> None:
        for reported in seen.status.services:
            status = replace(reported, uses=()) if reported.uses else reported
            if self._statuses.get(status.name) != status:
                self._statuses[status.name] = status
                self.wake(now_ms, ATTENTION_MS)

    def _see_report(self, report: CheckReport, now_ms: int) -> None:
        state = (
            {(it.identity, it.severity) for it in report.findings if it.severity},
            sum(it.failed + it.slow for it in report.traffic),
            report.walked_ms,
        )
        is_critical = any(
            it.severity is FindingSeverity.CRITICAL and report.at_ms - it.since_ms < CHRONIC_MS
            for it in report.findings
        )
        self._see_state(f"checks {report.node}", state, now_ms)
        if is_critical or any(it.failing_ms for it in report.paths):
            self.wake(now_ms)

    def _see_state(self, source: str, state: object, now_ms: int) -> None:
        if self._reports.get(source) != state:
            if len(self._reports) >= MAX_TRACKED:
                self._reports.clear()
            self._reports[source] = state
            self.wake(now_ms)

    def _see_success(self, source: str, now_ms: int) -> None:
        if self._failures.pop(source, None) is not None:
            self.wake(now_ms)

    def _see_failure(self, source: str, now_ms: int) -> None:
        first_ms, last_ms = self._failures.get(source, (now_ms, now_ms))
        if now_ms - last_ms > CHRONIC_MS:
            first_ms = now_ms
        if len(self._failures) >= MAX_TRACKED:
            self._failures.clear()
        self._failures[source] = first_ms, now_ms
        if now_ms - first_ms < CHRONIC_MS:
            self.wake(now_ms, ATTENTION_MS)
