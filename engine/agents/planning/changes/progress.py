"""Compares the progress of a worker and its queues before and after a deployment. No I/O."""

from engine.agents.symptoms.change_suspects import SAME_RELEASE_MS
from engine.observe.changes.model import ChangeReadings
from engine.observe.checks.datastores.queues import BUSY_CONSUMER
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import Availability, WorkHealth, WorkKind

LAST_WORK_MS = 30_000
"""Work that had paused for longer before a deployment did not stop because of it."""
FIRST_JOBS_MS = 15_000
"""A new process takes some jobs from its queue even if it finishes none."""


class ProgressWatch:
    """Follows the work that was going well when a service was changed."""

    def __init__(self, window: SlidingWindow, readings: ChangeReadings) -> None:
        """Note which work was moving, and which queues were empty."""
        self._window, since_ms = window, readings.started_ms - LAST_WORK_MS
        self._working = {
            (it.service, it.name)
            for it in window.checks.work_of(readings.service, readings.started_ms)
            if it.state is not Availability.DOWN
            if it.succeeded_ms >= since_ms or it.backlog == 0
        }

    def has_stopped(self, readings: ChangeReadings, now_ms: int) -> bool:
        """Check whether the checks report a stall that began with the deployment."""
        is_busy = any(
            it.service == readings.service
            for it in self._window.checks.current(now_ms)
            if it.check.id == BUSY_CONSUMER.id
        )
        changed = {
            it.service
            for it in self._window.changes.suspicions.values()
            if abs(it.started_ms - readings.started_ms) <= SAME_RELEASE_MS
        }
        # An unchanged consumer would still take the jobs.
        return not is_busy and any(
            it.state is Availability.DOWN and changed.issuperset(it.consumers)
            for it in self._stalled(readings, now_ms)
        )

    def is_awaited(self, readings: ChangeReadings, now_ms: int) -> bool:
        """Check whether work has not resumed. A worker whose queues are empty is only idle."""
        rows = self._window.checks.work_of(readings.service, now_ms)
        is_idle = {it.backlog for it in rows if it.kind is WorkKind.QUEUE} == {0}
        return not is_idle and any(it.backlog != 0 for it in self._stalled(readings, now_ms))

    def _stalled(self, readings: ChangeReadings, now_ms: int) -> list[WorkHealth]:
        return [
            it
            for it in self._window.checks.work_of(readings.service, now_ms)
            if (it.service, it.name) in self._working
            and it.succeeded_ms <= readings.settled_ms + FIRST_JOBS_MS
        ]
