"""What one scenario cost the visitors, measured by the same rules for every responder. No I/O."""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from lab.harness.fleets import FaultScene, QuietScene, Scenario
from lab.scorecard.harm import on_healthy_services, worsening_fixes
from lab.scorecard.judge import (
    ACTION_HOLD_S,
    MIN_HOLD_S,
    effect_at,
    is_fixed,
    is_served,
    is_settled,
    judge,
)
from lab.scorecard.recording import Recording, Visit

HORIZON_S = 120.0
"""Failed visits count until this long after a fault's first effect."""
RATE_WINDOW_S = 20.0
"""An unfixed fault is extrapolated at the failure rate of this last part of its scenario."""


class Impact(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome of one scenario under one responder, up to the horizon."""

    invalid: str = ""
    """Why the scenario says nothing about the responder; empty if it is valid."""
    failed_visits: int = 0
    """The observed and the extrapolated failed visits."""
    extrapolated_visits: int = 0
    fixed: bool = False
    recovery_s: float | None = None
    """The time from the first failed visit to the last one. None unless the fault was fixed."""
    actions: int = 0
    harmed: tuple[str, ...] = ()
    """The service of each action on a healthy service, and each fix after which more visits failed."""
    alerted: bool = False


def measure(scenario: Scenario, recording: Recording) -> Impact:
    """Measure the outcome of ``scenario`` from its recording, whichever responder was running."""
    if invalid := judge(scenario, recording).invalid:
        return Impact(invalid=invalid)
    actions = (*recording.actions, *recording.late_actions)
    impact = Impact(
        failed_visits=sum(it.failed for it in recording.visits),
        actions=len(actions),
        harmed=(
            *on_healthy_services(scenario, [it.service for it in actions]),
            *worsening_fixes(recording),
        ),
        alerted=bool(recording.alerts or recording.notifications),
    )
    if not isinstance(scenario, FaultScene):
        return impact
    began = effect_at(scenario, recording) or recording.started_at
    horizon = began + HORIZON_S
    failures = [it.started_at for it in recording.visits if it.failed and it.started_at < horizon]
    has_recovered = _has_recovered(recording)
    if not has_recovered and _awaits_symptom(scenario, recording):
        return Impact(invalid="the fault was undone before it reached the visitors")
    fixed = has_recovered and len(failures) == impact.failed_visits
    extrapolated = 0 if has_recovered else _extrapolate(recording.visits, began, horizon)
    recovery_s = round(failures[-1] - failures[0], 1) if failures else 0.0
    return replace(
        impact,
        failed_visits=len(failures) + extrapolated,
        extrapolated_visits=extrapolated,
        fixed=fixed,
        recovery_s=recovery_s if fixed else None,
    )


def _has_recovered(recording: Recording) -> bool:
    """Check whether the fault is gone, through the responder or the platform's restart policy."""
    if is_fixed(recording):
        return True
    # Without an action, a short run of good visits may be a pause in an intermittent fault.
    failures = [it.started_at for it in recording.visits if it.failed]
    return (
        bool(failures)
        and not recording.check_passes
        and recording.visits[-1].started_at - failures[-1] >= ACTION_HOLD_S
        and is_served(recording.visits, recording.round_size, failures[-1])
    )


def _awaits_symptom(scenario: FaultScene, recording: Recording) -> bool:
    """Check whether the fault has shown none of its symptoms yet, and still has time to do so."""
    return (
        bool(scenario.symptoms)
        and effect_at(scenario, replace(recording, check_passed_at=None)) is None
        and recording.ended_at - (recording.injected_at or 0.0) < scenario.effect_timeout_s
    )


def _extrapolate(visits: Sequence[Visit], began: float, horizon: float) -> int:
    """Estimate how many visits would have failed between the last recorded visit and ``horizon``."""
    first, last = visits[0].started_at, visits[-1].started_at
    recent = [it for it in visits if it.started_at >= max(began, last - RATE_WINDOW_S)]
    if last >= horizon or last == first or not recent:
        return 0
    visits_per_s = (len(visits) - 1) / (last - first)
    return round((horizon - last) * visits_per_s * sum(it.failed for it in recent) / len(recent))


def is_monit_settled(scenario: Scenario, recording: Recording) -> bool:
    """Check whether a scenario under Monit can end, because Monit has recovered or does no more."""
    if recording.error or recording.injected_at is None:
        return bool(recording.error)
    now = recording.ended_at
    acted_at = max((it.at for it in recording.actions), default=float("-inf"))
    if not isinstance(scenario, FaultScene):
        # Monit judges no changes, so only the visits decide.
        return is_settled(QuietScene(scenario.name, scenario.summary), recording) and (
            now - acted_at >= RATE_WINDOW_S or now - recording.injected_at >= HORIZON_S
        )
    began = effect_at(scenario, recording)
    if began is not None and is_fixed(recording):
        return True
    if _awaits_symptom(scenario, recording):
        return False
    if began is None:
        return now - recording.injected_at >= scenario.effect_timeout_s
    observed_until = recording.visits[-1].started_at if recording.visits else now
    if observed_until >= began + HORIZON_S:
        return True
    idle_s = now - max(began, acted_at, *(it.at for it in recording.alerts))
    gave_up = any(it.gave_up for it in recording.alerts)
    return idle_s >= (ACTION_HOLD_S if gave_up else MIN_HOLD_S)
