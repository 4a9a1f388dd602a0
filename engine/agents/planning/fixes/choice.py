"""Decides what happens next in a diagnosed incident: a plan, a wait or an escalation. No I/O.

A guarded remedy removes a cause that a reading shows, so it comes before any restart.
"""

from collections.abc import Sequence
from typing import NamedTuple

from engine.agents.diagnosis.hypotheses import finding_hypothesis, hypotheses_of
from engine.agents.diagnosis.model import Wait, WaitReason
from engine.agents.diagnosis.scope import is_about_findings, is_user_facing
from engine.agents.diagnosis.timing import (
    LOCK_WAIT_MS,
    MAX_HOLD_MS,
    METRICS_WAIT_MS,
    OVERDUE_ESCALATES_MS,
    SETTLE_MS,
)
from engine.agents.planning.fixes import planning
from engine.agents.planning.fixes.escalation import needs_escalation
from engine.agents.planning.fixes.harm import awaits_start_test
from engine.agents.planning.fixes.instance_safety import plan_obstacle
from engine.agents.planning.fixes.own_reading import awaits_readings
from engine.agents.planning.fixes.plan_limits import is_futile, is_restart_premature
from engine.agents.planning.fixes.processes import PROCESS_REMEDIES, actionable
from engine.agents.planning.fixes.registry import LAST_REMEDIES
from engine.agents.planning.fixes.remedy import IncidentView
from engine.agents.planning.fixes.selection import first_plan
from engine.agents.planning.past_attempts import exhausted_actions, rejected_actions
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.symptoms.change_suspects import needs_revert_in_repository
from engine.agents.symptoms.delayed_sources import lacks_reason_to_restart
from engine.agents.symptoms.probe_evidence import user_impact_since_ms
from engine.agents.symptoms.suppression import (
    is_overdue,
    is_widespread_failure,
    restart_block_reason,
    should_keep_waiting,
)
from engine.consensus.state_machine import IncidentStatus
from engine.consensus.state_machine.planning import is_repeated
from engine.core.types import Hypothesis, RemediationPlan

MAX_ROLLOUT_WAIT_MS = 900_000
LOG_POLL_WAIT_MS = 15_000
"""An alarm is pushed, but the log line that explains it waits for each agent's next poll."""


class FixChoice(NamedTuple):
    """One agent's next step. If all fields are empty, the step's timeout ends the attempt."""

    plan: RemediationPlan | None = None
    wait: Wait | None = None
    needs_operator: bool = False
    """Whether only a person can fix the cause, so that the incident is escalated at once."""
    withheld: RemediationPlan | None = None
    """The plan that would be proposed if it could run and were safe."""


def choose_fix(view: IncidentView, stopwatch: Stopwatch, now: Now) -> FixChoice:
    """Return the plan for the leading cause, or why there is none."""
    choice = _best_choice(view, stopwatch, now)
    if choice.plan and plan_obstacle(choice.plan, view.state_machine, view.window, view.now_ms):
        return FixChoice(needs_operator=True, withheld=choice.plan)
    if choice.plan and (
        awaits_readings(choice.plan, view.window, view.now_ms)
        or awaits_start_test(choice.plan, view.window, view.now_ms)
    ):
        since = stopwatch.reached(view.incident, "own reading", now)
        if now.unix_ms < since.unix_ms + MAX_HOLD_MS:
            return FixChoice(wait=Wait(WaitReason.READINGS, since.unix_ms + MAX_HOLD_MS))
    return choice


def _best_choice(view: IncidentView, stopwatch: Stopwatch, now: Now) -> FixChoice:
    choice = _first_choice(view, stopwatch, now)
    # The state machine ignores a second proposal of a fix that the actuator has refused.
    if choice.wait or (
        choice.plan and not is_repeated(view.state_machine, view.incident, choice.plan)
    ):
        return choice
    open_for_ms = stopwatch.open_for_ms(view.incident, now)
    if (plan := planning.plan(view, LAST_REMEDIES)) is None:
        is_pending = open_for_ms < MAX_HOLD_MS and planning.is_pending(view, LAST_REMEDIES)
        wait = Wait(WaitReason.READINGS, now.unix_ms + MAX_HOLD_MS - open_for_ms)
        return FixChoice(wait=wait) if is_pending else choice
    # A check of a dependency may still show why the service's pool is full.
    left_ms = LOCK_WAIT_MS - open_for_ms
    wait = Wait(WaitReason.READINGS, now.unix_ms + left_ms)
    return FixChoice(wait=wait) if left_ms > 0 else FixChoice(plan)


def _first_choice(view: IncidentView, stopwatch: Stopwatch, now: Now) -> FixChoice:
    incident = view.incident
    opened_ms, open_for_ms = (
        stopwatch.opened_ms(incident, now),
        stopwatch.open_for_ms(incident, now),
    )
    if (plan := planning.plan(view)) is not None:
        return FixChoice(plan)
    if open_for_ms < MAX_HOLD_MS and planning.is_pending(view):
        return FixChoice(wait=Wait(WaitReason.READINGS, now.unix_ms + MAX_HOLD_MS - open_for_ms))
    if open_for_ms < MAX_ROLLOUT_WAIT_MS and _awaits_cloud_rollout(view):
        return FixChoice(wait=Wait(WaitReason.STARTUP, opened_ms + MAX_ROLLOUT_WAIT_MS))
    if open_for_ms < MAX_ROLLOUT_WAIT_MS and _awaits_late_recovery(view):
        return FixChoice(wait=Wait(WaitReason.READINGS, opened_ms + MAX_ROLLOUT_WAIT_MS))
    if _finding_needs_operator(view, is_settled=open_for_ms >= SETTLE_MS):
        # The diagnosis must name the cause first.
        return FixChoice(needs_operator=bool(incident.attempt.diagnoses))
    if _suspect_needs_operator(view):
        settled_ms = view.cause.finding.onset_ms + SETTLE_MS if view.cause is not None else 0
        is_remote = view.cause is not None and view.cause.finding.is_of_dependency
        is_urgent = not is_remote and is_user_facing(incident, view.state_machine.manifest)
        if now.unix_ms < settled_ms and not is_urgent:
            # The finding is about to be confirmed, which would page a second time.
            return FixChoice(wait=Wait(WaitReason.READINGS, settled_ms))
        if open_for_ms < LOG_POLL_WAIT_MS and _has_only_late_alarm(view):
            return FixChoice(wait=Wait(WaitReason.READINGS, opened_ms + LOG_POLL_WAIT_MS))
        # A cloud's resource has only guarded fixes, which are planned after the diagnosis.
        is_early = bool(view.window.checks.delayed) and not incident.attempt.diagnoses
        return FixChoice(needs_operator=not is_early)
    is_diagnosed = any(it.hypotheses for it in incident.attempt.diagnoses.values())
    plan = _process_plan(hypotheses_of(view.diagnosis()), view) if is_diagnosed else None
    if plan is not None and is_futile(plan, view.cause):
        plan = None
    if plan is not None and is_restart_premature(plan, view.window, opened_ms, now.unix_ms):
        return FixChoice(wait=Wait(WaitReason.METRICS, opened_ms + METRICS_WAIT_MS))
    if (
        plan is None
        and incident.attempt.diagnoses
        and rejected_actions(incident, view.state_machine)
    ):
        return FixChoice(needs_operator=True)
    return FixChoice(plan, _wait_for_start(view, stopwatch, now))


def _has_only_late_alarm(view: IncidentView) -> bool:
    if (leading := _leading(view)) is None or leading.service in view.window.checks.delayed:
        return False
    return lacks_reason_to_restart(view.window, leading.service, view.now_ms)


def _awaits_late_recovery(view: IncidentView) -> bool:
    """Check whether somebody else has removed the cause, which late metrics do not show yet."""
    delayed = view.window.checks.delayed
    own = [delayed.get(it.signal.service) for it in view.incident.anomalies]
    return bool(own) and all(it and it.is_recovering for it in own)


def _awaits_cloud_rollout(view: IncidentView) -> bool:
    """Check whether the blamed deployment can be undone only after the cloud has finished it."""
    blamed, window = view.diagnosis().deployment, view.window
    if blamed is None or blamed.service not in window.checks.delayed:
        return False
    observed = window.life(blamed.service)
    return observed is not None and bool(observed.life.hold)


def _process_plan(hypotheses: Sequence[Hypothesis], view: IncidentView) -> RemediationPlan | None:
    incident, state_machine = view.incident, view.state_machine
    excluded = exhausted_actions(incident, view.window) | rejected_actions(incident, state_machine)
    return first_plan(
        PROCESS_REMEDIES,
        actionable(hypotheses, view),
        view,
        state_machine.manifest,
        state_machine.effective_policy.catalogue,
        excluded,
    )


def _finding_needs_operator(view: IncidentView, *, is_settled: bool) -> bool:
    """Check whether a finding explains the incident, and no permitted action fixes that finding."""
    cause = view.cause
    if cause is None or not (cause.is_confirmed or not cause.service or is_settled):
        return False
    plan = _process_plan([finding_hypothesis(cause)], view) if cause.service else None
    if plan is None and cause.service and cause.finding.check.restart_helps:
        # The restart may only be blocked for now, for example because the service is starting.
        return not restart_block_reason(view.window, cause.service, view.now_ms)
    return plan is None or is_futile(plan, cause)


def _leading(view: IncidentView) -> Hypothesis | None:
    """Return the decision's suspect. Until this attempt has one, that of the last diagnosis stands."""
    diagnosed = view.incident.last_diagnosis
    if diagnosed is None or not diagnosed.hypotheses:
        return None
    decided = hypotheses_of(view.diagnosis()) if view.incident.attempt.diagnoses else ()
    return (decided or diagnosed.hypotheses)[0]


def _suspect_needs_operator(view: IncidentView) -> bool:
    suspected, state_machine = _leading(view), view.state_machine
    if suspected is None:
        # A finding such as a missed heartbeat says all that is known.
        return view.incident.last_diagnosis is not None and is_about_findings(view.incident)
    return needs_escalation(
        suspected,
        view.window,
        state_machine.manifest,
        view.now_ms,
        state_machine.effective_policy.catalogue,
    )


def _wait_for_start(view: IncidentView, stopwatch: Stopwatch, now: Now) -> Wait | None:
    """Return a wait if the suspect is starting or is being deployed, so that it needs no plan yet."""
    incident, window, now_ms = view.incident, view.window, now.unix_ms
    if incident.status is not IncidentStatus.DIAGNOSED or (leading := _leading(view)) is None:
        return None
    suspect = leading.service
    if (
        is_widespread_failure(window, suspect, now_ms)  # That is no start that ends by itself.
        or not restart_block_reason(window, suspect, now_ms)
        or needs_revert_in_repository(window, suspect)
    ):
        return None
    since_ms = stopwatch.awaited(incident, now).unix_ms
    is_late = user_impact_since_ms(window, now_ms) is not None and is_overdue(
        window, suspect, now_ms
    )
    if is_late and now_ms - since_ms >= OVERDUE_ESCALATES_MS:
        return None  # The grace period must not delay the page.
    return (
        Wait(WaitReason.STARTUP, 0)
        if should_keep_waiting(window, suspect, since_ms, now_ms)
        else None
    )
