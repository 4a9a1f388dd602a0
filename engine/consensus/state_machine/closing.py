"""State transitions that end a repair attempt: close the incident, try again or escalate."""

from engine.consensus.cluster.genesis import PROBE
from engine.consensus.state_machine.fix_effect import fix_effect
from engine.consensus.state_machine.incident_history import record_closed_incident
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.probation import begin_probation
from engine.consensus.state_machine.sources import (
    author_has_failing_source,
    has_confirmed_failing_source,
)
from engine.consensus.state_machine.state import (
    Attempt,
    IncidentExtension,
    IncidentLifecycleState,
    IncidentStatus,
    ProbeState,
)
from engine.core.types import IncidentRecovered, OutcomeKind, SloProbeReported

MAX_CLOSED_INCIDENTS = 64
"""Number of closed incidents that the state machine keeps. Older ones are only in the ledger."""

AWAITS_RESOLUTION = "the service is healthy, and only an operator can resolve a declared incident"
"""Why a declared incident goes back to the operators after a recovery or an action."""

ACTION_IN_PROGRESS = frozenset(
    {IncidentStatus.DECIDED, IncidentStatus.CERTIFIED, IncidentStatus.UNDOING}
)
"""Statuses in which an action is running or about to run, so its outcome is still unknown."""


def apply_recovery_report(state_machine: MachineState, operation: IncidentRecovered) -> None:
    """Count an agent's report that its telemetry is back to the baseline."""
    incident, attempt = state_machine.current(operation.incident, operation.attempt)
    if state_machine.author in attempt.recovered:
        raise OperationIgnored("this agent has already reported this")
    if incident.status in ACTION_IN_PROGRESS:
        raise OperationIgnored("an action is in progress")
    if author_has_failing_source(state_machine, incident):
        raise OperationIgnored(
            "an alert or check that this agent reported as failing has not recovered yet"
        )
    attempt.recovered.add(state_machine.author)
    try_to_close(state_machine, incident)


def try_to_close(state_machine: MachineState, incident: IncidentLifecycleState) -> None:
    """Close the incident if enough agents report recovery and the SLO probe passes.

    The number needed is the quorum minus the number of faulty agents tolerated.
    """
    needed = state_machine.genesis.quorum - state_machine.genesis.f
    if incident.status in ACTION_IN_PROGRESS or len(incident.attempt.recovered) < needed:
        return
    if not probe_agrees(state_machine) or has_confirmed_failing_source(state_machine, incident):
        return
    if state_machine.declaration_of(incident.key) is not None:
        if not has_outcome_to_verify(state_machine, incident):
            return
        if not state_machine.closes_itself(incident.key):
            # The agents may confirm a later failure again, which starts a new attempt.
            incident.witnesses.clear()
            return_to_operators(state_machine, incident, AWAITS_RESOLUTION)
            return
    something_was_done = any(
        outcome is not OutcomeKind.NOT_DONE
        for attempt in incident.attempts
        for outcome in attempt.outcomes.values()
    )
    end = IncidentStatus.RECOVERED if something_was_done else IncidentStatus.SUBSIDED
    if incident.status is IncidentStatus.OBSERVED:
        end = IncidentStatus.UNAIDED
    close(state_machine, incident, end)


def has_outcome_to_verify(state: MachineState, incident: IncidentLifecycleState) -> bool:
    """Check whether an action has just run, or f+1 agents have seen a failure that may end."""
    if state.closes_itself(incident.key) and not incident.status.is_automatic:
        return True  # The action's effect is unverified, or the incident would have closed.
    return incident.status is IncidentStatus.ACTED or state.includes_honest_agent(
        incident.witnesses
    )


def close_if_nothing_changed(
    state: MachineState, incident: IncidentLifecycleState, why: str
) -> bool:
    """Close the incident of a manual action that did not run or was undone. Return whether it closed.

    The incident stays open if the agents have confirmed a failure.
    """
    if not state.closes_itself(incident.key) or state.includes_honest_agent(incident.witnesses):
        return False
    acted = [it for it in incident.attempts if it.may_have_acted]
    if not all(it.is_undone for it in acted):
        return False
    state.emit("request ended", incident.key, note=why)
    close(state, incident, IncidentStatus.RECOVERED if acted else IncidentStatus.SUBSIDED)
    return True


def return_to_operators(state: MachineState, incident: IncidentLifecycleState, why: str) -> None:
    """Escalate the incident, or give it back to the operator who had taken it over."""
    if close_if_nothing_changed(state, incident, why):
        return
    request = state.current_request(incident)
    before = request.returns_to if request is not None else None
    before = before or state.follow_up_of(incident.key).revised.get(incident.attempt.number)
    if IncidentStatus.TAKEN_OVER in (incident.status, before):
        incident.move(IncidentStatus.TAKEN_OVER)
        state.emit(str(incident.status), incident.key, note=why)
    else:
        escalate_incident(state, incident, why)


def probe_agrees(state_machine: MachineState) -> bool:
    """Check whether the SLO probe has passed for long enough to count as recovered.

    Return True if the fleet has no probe.
    """
    if not state_machine.genesis.probe:
        return True
    slo = state_machine.manifest.slo
    probe = state_machine.probes.get(slo.subject)
    return probe is not None and probe.green and probe.held_ms >= slo.hold_ms


def apply_probe_result(state_machine: MachineState, operation: SloProbeReported) -> None:
    """Record a probe result, and close any incident that was waiting only for it."""
    if operation.subject not in {it.subject for it in state_machine.manifest.slos}:
        raise OperationIgnored("no such SLO")
    # Results from external monitors are stored separately and do not close incidents.
    own = state_machine.author == PROBE
    probe_key = operation.subject if own else f"{operation.subject} {state_machine.author}"
    last = state_machine.probes.get(probe_key)
    if last is not None and operation.counter <= last.counter:
        raise OperationIgnored("the result is older than the probe's previous result")
    state_machine.probes[probe_key] = ProbeState(
        operation.counter, operation.green, operation.held_ms
    )
    for incident in state_machine.open_incidents:
        try_to_close(state_machine, incident)


def next_attempt(state_machine: MachineState, incident: IncidentLifecycleState, why: str) -> None:
    """Start another repair attempt, or escalate the incident if the attempt limit is reached.

    After a requested plan or a revised diagnosis, an incident that was with the operators goes back to them.
    """
    request = state_machine.current_request(incident)
    is_revised = incident.attempt.number in state_machine.follow_up_of(incident.key).revised
    if is_revised or (request is not None and not request.returns_to.is_automatic):
        return_to_operators(state_machine, incident, why)
        return
    case = state_machine.cases.get(incident.key)
    tried = incident.attempt.number - (case.renewed if case is not None else 0)
    tried -= state_machine.handling_of(incident.key).uncounted_attempts
    if tried >= state_machine.rules.limits.attempts:
        escalate_incident(state_machine, incident, why)
        return
    begin_attempt(state_machine, incident, why)


def begin_attempt(state_machine: MachineState, incident: IncidentLifecycleState, why: str) -> None:
    """Start the incident's next repair attempt without checking the attempt limit."""
    incident.attempts.append(Attempt(incident.attempt.number + 1))
    incident.move(IncidentStatus.OPEN)
    state_machine.emit("attempt", incident.key, note=why)


def escalate_incident(
    state_machine: MachineState, incident: IncidentLifecycleState, why: str
) -> None:
    """Escalate the incident to operators, because the swarm cannot or may not do more."""
    incident.move(IncidentStatus.ESCALATED)
    state_machine.emit("handed over", incident.key, note=why)


def mark_observe_only(state_machine: MachineState, incident: IncidentLifecycleState) -> None:
    """Mark the incident as observe-only: the chosen plan is shown, but the policy forbids running it."""
    if state_machine.effective_policy.format_version == 1:
        escalate_incident(state_machine, incident, "the policy is set to observe")
        return
    incident.move(IncidentStatus.OBSERVED)
    state_machine.emit("observed", incident.key)


def close(
    state_machine: MachineState, incident: IncidentLifecycleState, status: IncidentStatus
) -> None:
    """Close the incident with ``status`` and add a summary of it to the incident history.

    The oldest closed incidents are dropped from the state if there are too many.
    """
    incident.move(status)
    incident.closed_at = state_machine.sequence_number
    state_machine.closed += 1
    state_machine.warnings.pop(incident.key, None)
    state_machine.clearances.pop(incident.key, None)
    case = state_machine.cases.get(incident.key, IncidentExtension())
    eased = {
        attempt for attempt, who in case.eased.items() if state_machine.includes_honest_agent(who)
    }
    effects = None
    if state_machine.keeps("executions"):
        effects = {
            it.number: fix_effect(incident, it, state_machine).helped for it in incident.attempts
        }
        effects |= dict.fromkeys(_manual_attempts(state_machine, incident))
    record_closed_incident(
        incident,
        state_machine.sequence_number,
        state_machine.memory,
        state_machine.records,
        eased,
        effects,
        defers_successes=state_machine.keeps("probation"),
    )
    if state_machine.keeps("probation"):
        begin_probation(state_machine, incident, state_machine.memory[-1])
    kept = [key for key, other in state_machine.incidents.items() if other.status.is_closed]
    for key in kept[: max(0, len(kept) - MAX_CLOSED_INCIDENTS)]:
        del state_machine.incidents[key]
        state_machine.cases.pop(key, None)
        state_machine.causes.pop(key, None)
        state_machine.executions.pop(key, None)
        state_machine.handling.pop(key, None)
        state_machine.probation.pop(key, None)
        state_machine.follow_ups.pop(key, None)
    state_machine.emit("closed", incident.key, note=str(status))


def _manual_attempts(state: MachineState, incident: IncidentLifecycleState) -> list[int]:
    """Return the attempts that say nothing about trust: requested plans, and fixes that they cut short.

    So does the attempt that an undo has copied from a closed incident.
    """
    copied = [it.number for it in incident.attempts if incident.is_copied(it)]
    started = [it for it in state.handling_of(incident.key).requests if it.attempt]
    cut_short = [it.attempt - 1 for it in started if it.returns_to is IncidentStatus.ACTED]
    return [*(it.attempt for it in started), *cut_short, *copied]
