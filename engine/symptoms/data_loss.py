"""Tells whether a plan restarts a store that holds unsaved data, or a worker that holds a job. No I/O."""

from engine.checks.datastores.held_jobs import LASTING_MS, job_at_risk
from engine.consensus.cluster.action_guards import stops_process
from engine.core.types import (
    RemediationPlan,
    RestartReplica,
    RestartService,
    RevertChange,
    RollBack,
)
from engine.telemetry.sliding_window import SlidingWindow


def unsaved_data(plan: RemediationPlan, window: SlidingWindow) -> list[str]:
    """Return a sentence for each running store that ``plan`` may restart and that has unsaved data."""
    restarted = dict.fromkeys(
        it.service
        for it in plan.actions
        if isinstance(it, RestartService | RestartReplica | RollBack | RevertChange)
    )
    # A process that has died has nothing left to lose.
    running = (it for it in restarted if (status := window.status(it)) is None or status.alive)
    return [window.checks.unsaved[it] for it in running if it in window.checks.unsaved]


def loses_unsaved_data(plan: RemediationPlan, window: SlidingWindow) -> bool:
    """Check whether ``plan`` may restart a running store that has unsaved data."""
    return bool(unsaved_data(plan, window))


def interrupted_jobs(plan: RemediationPlan, window: SlidingWindow) -> list[str]:
    """Return a clause for each running worker that ``plan`` may stop and that may hold a job."""
    stopped = dict.fromkeys(it.service for it in plan.actions if stops_process(it))
    running = (it for it in stopped if (status := window.status(it)) is None or status.alive)
    return [why for it in running if (why := job_at_risk(it, window.checks.last_work, LASTING_MS))]
