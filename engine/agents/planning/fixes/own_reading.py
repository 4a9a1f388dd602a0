"""Checks a plan for a cloud resource against the agent's own reading of that resource. No I/O."""

from engine.core.lifecycle import ActionHold
from engine.core.types import RemediationPlan, Repair, RestartReplica, RestartService, RevertChange
from engine.observe.telemetry.samples import TargetObservation
from engine.observe.telemetry.sliding_window import SlidingWindow

PEERS_MS = 10_000
"""The time that a proposer leaves the other agents for their readings, because a vote is short."""


def unconfirmed_target(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> str:
    """Return why the agent's own readings do not support ``plan``, or an empty string."""
    reasons = [
        _objection(it, window.targets.request(it.service, now_ms), window)
        for it in _in_cloud(plan, window)
    ]
    return next(filter(None, reasons), "")


def awaits_readings(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether this agent or its peers may still be reading the plan's targets."""
    readings = [window.targets.request(it.service, now_ms) for it in _in_cloud(plan, window)]
    return any(it is None or now_ms - it.at_ms < PEERS_MS for it in readings) or bool(
        unconfirmed_target(plan, window, now_ms)
    )


def vote_delay_ms(plan: RemediationPlan, window: SlidingWindow) -> int:
    """Return how much longer than usual a vote may take. Nobody has read the target of a requested plan."""
    return 2 * PEERS_MS if _in_cloud(plan, window) else 0


def _in_cloud(plan: RemediationPlan, window: SlidingWindow) -> list[Repair]:
    changing = (
        it for it in plan.actions if isinstance(it, RevertChange | RestartReplica | RestartService)
    )
    return [it for it in changing if it.service in window.checks.delayed]


def _objection(action: Repair, own: TargetObservation | None, window: SlidingWindow) -> str:
    if own is None or own.error:
        return f"it has not read the target itself. {own.error if own else ''}".rstrip(". ")
    if own.is_held:
        return ActionHold.DEPLOYMENT.value
    if isinstance(action, RestartReplica) and not (
        action.replica.name in own.replicas and own.replicas[1:]
    ):
        return "its own reading does not show this replica beside another one"
    if isinstance(action, RevertChange):
        change = window.changes.by_id.get(action.change)
        same = [it for it in window.changes.of(action.service) if change and it.name == change.name]
        if not same or own.versions.get(same[-1].name) != same[-1].new_version:
            return "its own reading does not show the change"
    return ""
