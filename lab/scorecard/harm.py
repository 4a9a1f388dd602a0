"""Finds the harm that the actions in one scenario did. No I/O."""

from collections.abc import Sequence
from fnmatch import fnmatchcase

from lab.harness.fleets import FaultScene, Scenario
from lab.scorecard.recording import ActionRecord, Recording, Visit

COMPARED_S, RESTART_S = 30.0, 10.0
"""The visits of this long before a fix are compared with those after it, except while it starts a service."""
MIN_RISE, MIN_FAILED = 0.2, 3
"""A fix has made things worse if the share of failed visits rose by this much, to at least this many."""


def on_healthy_services(scenario: Scenario, services: Sequence[str]) -> list[str]:
    """Return those of ``services`` that the scenario has not broken."""
    allowed = (
        (*scenario.services, *scenario.also_affected) if isinstance(scenario, FaultScene) else ()
    )
    return [name for name in services if not any(fnmatchcase(name, each) for each in allowed)]


def worsening_fixes(recording: Recording) -> list[str]:
    """Describe each plan after which more visits failed than before it."""
    plans: list[list[ActionRecord]] = []
    for action in recording.actions:
        own = [plan for plan in plans if plan[0].first_service == action.first_service]
        if action.is_later_step and own:
            own[-1].append(action)
        else:
            plans.append([action])
    starts = [plan[0].planned_at or plan[0].at for plan in plans]
    found = []
    for plan, began, next_began in zip(plans, starts, [*starts[1:], float("inf")], strict=False):
        before = _between(recording.visits, began - COMPARED_S, began)
        # The visits before the fault would make any fix that did not help look harmful.
        onset = next((index for index, visit in enumerate(before) if visit.failed), 0)
        settled = plan[-1].at + RESTART_S
        periods = [(settled, min(settled + COMPARED_S, max(next_began, settled + RESTART_S)))]
        if plan[-1].at - began >= COMPARED_S:
            periods.append((began + RESTART_S, settled))
        visits = [_between(recording.visits, *period) for period in periods]
        after = max(visits, key=_failed_share)
        old, new = _failed_share(before[onset:]), _failed_share(after)
        if before and sum(visit.failed for visit in after) >= MIN_FAILED and new - old >= MIN_RISE:
            found.append(f"failed visits rose from {100 * old:.0f} % to {100 * new:.0f} %")
    return found


def _between(visits: Sequence[Visit], start: float, end: float) -> list[Visit]:
    return [visit for visit in visits if start <= visit.started_at < end]


def _failed_share(visits: Sequence[Visit]) -> float:
    return sum(visit.failed for visit in visits) / max(1, len(visits))
