"""State transitions that end an attempt: close the incident, try again or escalate."""

from engine.consensus.cluster.genesis import PROBE
from engine.consensus.state_machine.incident_history import remember
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.consensus.state_machine.sources import is_shown, stands_by
from engine.consensus.state_machine.state import Attempt, Case, Incident, IncidentStatus, ProbeState
from engine.core.types import OutcomeKind, Probed, Recovered

MAX_CLOSED_INCIDENTS = 64
"""Number of closed incidents that the state machine keeps. Older ones are only in the ledger."""

UNDER_WAY = frozenset({IncidentStatus.DECIDED, IncidentStatus.CERTIFIED, IncidentStatus.UNDOING})
"""Statuses in which an action is running or about to run, so its outcome is still unknown."""


def recovered(docket: Docket, operation: Recovered) -> None:
    """Count an agent's report that its telemetry is back to the baseline."""
    incident, attempt = docket.current(operation.incident, operation.attempt)
    if docket.author in attempt.recovered:
        raise Ignored("this agent has spoken")
    if incident.status in UNDER_WAY:
        raise Ignored("an action is under way")
    if stands_by(docket, incident):
        raise Ignored("this agent has heard no good yet of what showed it the trouble")
    attempt.recovered.add(docket.author)
    try_to_close(docket, incident)


def try_to_close(docket: Docket, incident: Incident) -> None:
    """Close the incident if quorum − f agents report recovery and the SLO probe agrees."""
    needed = docket.genesis.quorum - docket.genesis.f
    if incident.status in UNDER_WAY or len(incident.attempt.recovered) < needed:
        return
    if not probe_agrees(docket) or is_shown(docket, incident):
        return
    something_was_done = any(
        outcome is not OutcomeKind.NOT_DONE
        for attempt in incident.attempts
        for outcome in attempt.outcomes.values()
    )
    end = IncidentStatus.RECOVERED if something_was_done else IncidentStatus.SUBSIDED
    if incident.status is IncidentStatus.OBSERVED:
        end = IncidentStatus.UNAIDED
    close(docket, incident, end)


def probe_agrees(docket: Docket) -> bool:
    """Check whether the SLO probe has been green for its hold time. True if there is no probe."""
    if not docket.genesis.probe:
        return True
    objective = docket.manifest.objective
    probe = docket.probes.get(objective.subject)
    return probe is not None and probe.green and probe.held_ms >= objective.hold_ms


def probed(docket: Docket, operation: Probed) -> None:
    """Record a probe result, and close any incident that was waiting only for it."""
    if operation.subject not in {it.subject for it in docket.manifest.promises}:
        raise Ignored("a subject that the manifest does not know")
    # Results from external monitors are stored separately and do not close incidents.
    own = docket.author == PROBE
    place = operation.subject if own else f"{operation.subject} {docket.author}"
    last = docket.probes.get(place)
    if last is not None and operation.counter <= last.counter:
        raise Ignored("older than what the probe said before")
    docket.probes[place] = ProbeState(operation.counter, operation.green, operation.held_ms)
    for incident in docket.open_incidents:
        try_to_close(docket, incident)


def next_attempt(docket: Docket, incident: Incident, why: str) -> None:
    """Start another attempt, or escalate the incident if the attempt limit is reached."""
    case = docket.cases.get(incident.key)
    tried = incident.attempt.number - (case.renewed if case is not None else 0)
    if tried >= docket.rules.limits.attempts:
        hand_over(docket, incident, why)
        return
    begin_attempt(docket, incident, why)


def begin_attempt(docket: Docket, incident: Incident, why: str) -> None:
    """Start the next attempt without checking the attempt limit."""
    incident.attempts.append(Attempt(incident.attempt.number + 1))
    incident.move(IncidentStatus.OPEN)
    docket.tell("attempt", incident.key, note=why)


def hand_over(docket: Docket, incident: Incident, why: str) -> None:
    """Escalate the incident to operators, because the swarm cannot or may not do more."""
    incident.move(IncidentStatus.HANDED_OVER)
    docket.tell("handed over", incident.key, note=why)


def only_observe(docket: Docket, incident: Incident) -> None:
    """Mark the incident as observe-only: the chosen plan is shown, but the policy forbids running it."""
    if docket.law.fold == 1:
        hand_over(docket, incident, "policy is observe")
        return
    incident.move(IncidentStatus.OBSERVED)
    docket.tell("observed", incident.key)


def close(docket: Docket, incident: Incident, status: IncidentStatus) -> None:
    """Close the incident, record its signature, and evict the oldest closed incidents."""
    incident.move(status)
    incident.closed_at = docket.sequence_number
    docket.closed += 1
    docket.warnings.pop(incident.key, None)
    case = docket.cases.get(incident.key, Case())
    eased = {attempt for attempt, who in case.eased.items() if docket.says_enough(who)}
    remember(incident, docket.sequence_number, docket.memory, docket.records, eased)
    kept = [key for key, other in docket.incidents.items() if other.status.is_closed]
    for key in kept[: max(0, len(kept) - MAX_CLOSED_INCIDENTS)]:
        del docket.incidents[key]
        docket.cases.pop(key, None)
    docket.tell("closed", incident.key, note=str(status))
