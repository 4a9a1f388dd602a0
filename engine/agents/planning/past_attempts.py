"""Analysis of an incident's repair attempts: what was tried, what failed, what is active. No I/O."""

from collections import Counter
from collections.abc import Collection, Iterator
from itertools import pairwise

from engine.agents.symptoms.forecasts import has_leak_finding, has_postponed_leak
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.cluster.action_catalogue import tag_of
from engine.consensus.cluster.generic_actions import is_exhausted_restart
from engine.consensus.state_machine import Attempt, IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.service_changes import find_change
from engine.core.types import (
    FaultKind,
    GuardedAction,
    InstanceId,
    OutcomeKind,
    PlanRequested,
    Repair,
    RestartService,
    RevertChange,
    RollBack,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
)
from engine.observe.telemetry.sliding_window import SlidingWindow

MAX_TRIES = 2
"""Tries for an action that could not be executed. For example, a port may have been busy at first."""
ACTION_MARGIN_MS = 1_000
"""A request this close to the action may have reached the old or the new process."""
LOG_QUIET_MS = 10_000
"""A success this soon after a failure in an access log is no recovery: one route may still fail."""


def exhausted_actions(
    incident: IncidentLifecycleState, window: SlidingWindow
) -> frozenset[tuple[ServiceName, str]]:
    """Return the actions of earlier attempts that should not be tried again.

    An executed action is exhausted while the process instance that it produced is alive, because
    repeating it would change nothing. Once that instance is gone, the action may be repeated. An
    action that could not be executed is retried once and is then exhausted, because a missing
    setting would still be missing. The same holds for a restart after which no process stayed up.
    """
    former = [it for it in incident.attempts[:-1] if not _was_successful_request(it)]
    done = {
        (action.service, tag_of(action))
        for attempt in former
        for action, left in _done(attempt)
        if left is None or not _is_gone(action.service, left, window)
    }
    failed = Counter(
        (action.service, tag_of(action)) for attempt in former for action in _not_done(attempt)
    )
    # A restart that has postponed a leak until now can postpone it again.
    done -= {
        (action.service, tag_of(action))
        for attempt in former
        for action, _ in _done(attempt)
        if isinstance(action, RestartService) and _leaks_again(action.service, window)
    }
    return frozenset(done | {it for it, times in failed.items() if times >= MAX_TRIES})


def _leaks_again(service: ServiceName, window: SlidingWindow) -> bool:
    """Check whether the newest findings show that a postponed leak has become urgent again."""
    now_ms = max((it.seen_ms for it in window.checks.uncleared(0)), default=0)
    is_postponed = has_postponed_leak(window, (service,), now_ms)
    return is_postponed and has_leak_finding(window, service, now_ms)


def rejected_actions(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> frozenset[tuple[ServiceName, str]]:
    """Return the actions whose plans an operator has rejected, except an undo that was requested since."""
    rejected = state_machine.follow_up_of(incident.key).rejected
    proposals = (
        (it for attempt in incident.attempts for it in attempt.proposals.values())
        if rejected
        else ()
    )
    return frozenset(
        (action.service, tag_of(action))
        for it in proposals
        if it.digest in rejected
        and _requested_at(it.plan.actions[0], state_machine) <= rejected[it.digest]
        for action in it.plan.actions
    )


def _requested_at(action: Repair, state_machine: IncidentStateMachine) -> int:
    change = find_change(state_machine, action.change) if isinstance(action, RevertChange) else None
    return change.revert_requested_at if change is not None else 0


def _was_successful_request(attempt: Attempt) -> bool:
    """Check whether the service was healthy after an operator's action, so a later failure is new."""
    live = attempt.live
    return (
        live is not None and isinstance(live.approval, PlanRequested) and len(attempt.recovered) > 1
    )


def was_tried(action: Repair, incident: IncidentLifecycleState) -> bool:
    """Check whether exactly this action may have run in an earlier attempt, or was refused twice."""
    outcomes = [
        attempt.outcomes.get(step)
        for attempt in incident.attempts[:-1]
        if attempt.certificate is not None
        for step, it in enumerate(attempt.certificate.plan.actions)
        if it == action
    ]
    refusals = outcomes.count(OutcomeKind.NOT_DONE)
    return refusals >= MAX_TRIES or OutcomeKind.DONE in outcomes or OutcomeKind.UNKNOWN in outcomes


def has_removed_cause(incident: IncidentLifecycleState) -> bool:
    """Check whether the current attempt has executed and verified a guarded action."""
    return any(isinstance(action, GuardedAction) for action, _ in _done(incident.attempt))


def did_not_hold(attempt: Attempt, window: SlidingWindow, acted_ms: int = 0) -> bool:
    """Check whether a process that this repair attempt started has gone down again.

    Status reports up to ``acted_ms`` are ignored, because the process was still starting.
    """
    return any(
        left is not None
        and window.has_status_after(action.service, acted_ms)
        and _is_gone(action.service, left, window)
        for action, left in _done(attempt)
    )


def restarted_services(incident: IncidentLifecycleState) -> frozenset[ServiceName]:
    """Return the services that were restarted or rolled back in this incident."""
    done = (action for attempt in incident.attempts for action, _ in _done(attempt))
    return frozenset(
        it.service
        for it in done
        if isinstance(it, (RestartService, RollBack, RevertChange)) or is_exhausted_restart(it)
    )


def revert_after_ms(attempt: Attempt) -> int:
    """Return how long a repair attempt's parameter changes last before they revert; 0 if permanent."""
    return max((1_000 * it.lapses_s for it in _adjustments(attempt)), default=0)


def load_shedding_ms(attempt: Attempt) -> int:
    """Return for how long an attempt sheds load, or 0 if it does not.

    Requests fail on purpose during that time and do not show whether the fix works.
    """
    shed = [it for it in _adjustments(attempt) if it.parameter is RuntimeParameterKind.ADMITTED]
    return max((1_000 * it.lapses_s for it in shed), default=0)


def is_shedding_load(attempt: Attempt, window: SlidingWindow) -> bool:
    """Check whether the latest status shows that the attempt's load shedding is still active."""
    for action in _adjustments(attempt):
        status = window.status(action.service)
        parameter = (
            status.find_parameter(action.parameter, action.about) if status is not None else None
        )
        if (
            action.parameter is RuntimeParameterKind.ADMITTED
            and parameter is not None
            and parameter.now == action.new
        ):
            return True
    return False


def recovered_before_action(
    window: SlidingWindow, services: Collection[ServiceName], acted_ms: int, since_ms: int = 0
) -> bool:
    """Check whether ``services`` were seen to recover before the action at ``acted_ms``.

    If so, the action was not what ended the failure. Each kind of evidence that showed a failure
    must show its end, because a health check may pass while requests fail. Failures before
    ``since_ms`` are ignored.
    """
    affected = {*services, *(it for name in services for it in window.manifest.callers_of(name))}
    results = [window.health_ms(it) for it in services]
    for link, series in window.links.items():
        if link[1] in services or (link[1] in affected and window.is_probe_link(link)):
            steps = [it for it in series.steps(0, 1 << 62) if it.counts.requests]
            bad = [
                it.end_ms
                for it in steps
                if it.counts.errors or 2 * it.counts.late > it.counts.requests
            ]
            results.append((bad, [it.end_ms for it in steps]))
    failing = [
        (failures_ms, successes_ms)
        for bad, successes_ms in results
        if (failures_ms := [it for it in bad if it >= since_ms])
    ]
    logged = (
        it.at_ms + LOG_QUIET_MS
        for it in window.checks.requests.since(since_ms)
        if it.failed and it.target in affected and it.at_ms <= acted_ms
    )
    quiet_ms = max(logged, default=0)
    return bool(failing) and all(
        any(
            max(quiet_ms, _end_of_failures_ms(failures_ms)) < it < acted_ms - ACTION_MARGIN_MS
            for it in successes_ms
        )
        for failures_ms, successes_ms in failing
    )


def _end_of_failures_ms(failed_ms: Collection[int]) -> int:
    """Return from when a success shows a recovery, and not just a pause between two failures."""
    pauses = (later - earlier for earlier, later in pairwise(sorted(failed_ms)))
    return max(failed_ms) + min(LOG_QUIET_MS, 3 * max(pauses, default=0))


def _adjustments(attempt: Attempt) -> list[SetParameter]:
    actions = attempt.live.plan.actions if attempt.live is not None else ()
    return [it for it in actions if isinstance(it, SetParameter)]


def _done(attempt: Attempt) -> Iterator[tuple[Repair, InstanceId | None]]:
    """Yield each executed action with the process instance that it produced, if known."""
    for step, action in _steps_with_outcome(OutcomeKind.DONE, attempt):
        yield action, attempt.process_instances.get(step)


def _not_done(attempt: Attempt) -> Iterator[Repair]:
    for outcome in (OutcomeKind.NOT_DONE, OutcomeKind.UNKNOWN):
        yield from (action for _, action in _steps_with_outcome(outcome, attempt))


def _steps_with_outcome(outcome: OutcomeKind, attempt: Attempt) -> Iterator[tuple[int, Repair]]:
    """Yield the steps of an attempt that have the given outcome."""
    actions = attempt.certificate.plan.actions if attempt.certificate is not None else ()
    return (
        (it, action) for it, action in enumerate(actions) if attempt.outcomes.get(it) is outcome
    )


def _is_gone(service: ServiceName, process_instance: InstanceId, window: SlidingWindow) -> bool:
    """Check whether the orchestrator reports that the given process instance has ended.

    Return False if that is unknown.
    """
    status = window.status(service)
    if status is None or status.process_instance is None or is_stopped(window, service):
        return False
    replaced = status.process_instance.started_ms > process_instance.started_ms
    return replaced or (status.process_instance == process_instance and not status.alive)


def is_forecast_leak(incident: IncidentLifecycleState) -> bool:
    """Check whether the incident's cause is a leak, which is expected to return after each restart."""
    diagnosis = incident.last_conclusive_diagnosis
    return diagnosis is not None and diagnosis.hypotheses[0].kind is FaultKind.LEAK
