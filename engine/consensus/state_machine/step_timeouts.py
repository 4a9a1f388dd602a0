"""Step timeouts without a clock: a step times out when f+1 agents report that its time has elapsed."""

from engine.consensus.state_machine.closing import close, hand_over, next_attempt
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.consensus.state_machine.state import Incident, IncidentStatus
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import Elapsed, Step

AWAITED_IN: dict[Step, frozenset[IncidentStatus]] = {
    Step.CORROBORATE: frozenset({IncidentStatus.CLAIMED}),
    Step.DIAGNOSE: frozenset({IncidentStatus.OPEN}),
    Step.PROPOSE: frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED}),
    Step.PLAN: frozenset({IncidentStatus.OPEN, IncidentStatus.DIAGNOSED}),
    Step.ASSESS: frozenset({IncidentStatus.PROPOSED}),
    Step.APPROVE: frozenset({IncidentStatus.AWAITING_APPROVAL}),
    Step.CERTIFY: frozenset({IncidentStatus.DECIDED}),
    Step.ACT: frozenset({IncidentStatus.CERTIFIED}),
    Step.UNDO: frozenset({IncidentStatus.UNDOING}),
    Step.RECOVER: frozenset({IncidentStatus.ACTED}),
}
"""The incident statuses in which each step can time out.

A timeout report counts only in these, so that a delayed report about an earlier status cannot cut a
later step short.
"""


def elapsed(docket: Docket, operation: Elapsed) -> None:
    """Count an agent's timeout report. With f+1 reports, the step times out."""
    incident, attempt = docket.current(operation.incident, operation.attempt)
    voices = attempt.elapsed.get(operation.step, set())
    if docket.author in voices:
        raise Ignored("this agent has said so")
    if incident.status not in AWAITED_IN[operation.step]:
        raise Ignored(f"the incident is {incident.status}: this step is not awaited")
    if docket.worked_on(incident) is not None:
        raise Ignored("people work on it: it waits for them")
    attempt.elapsed[operation.step] = now = voices | {docket.author}
    if docket.says_enough(now) and not docket.says_enough(voices):
        docket.tell("elapsed", incident.key, note=str(operation.step))
        _time_is_up(docket, incident, operation.step)


def _time_is_up(docket: Docket, incident: Incident, step: Step) -> None:
    match step:
        case Step.CORROBORATE:
            close(docket, incident, IncidentStatus.UNFOUNDED)
        case Step.DIAGNOSE | Step.PROPOSE:
            pass  # Agents of other roles may now take over: see ``engine.consensus.state_machine.planning.require_duty``.
        case Step.PLAN:
            next_attempt(docket, incident, "nobody has a plan")
        case Step.ASSESS:
            try_to_decide(docket, incident)
        case Step.APPROVE:
            hand_over(docket, incident, "nobody approved in time")
        case Step.CERTIFY:
            next_attempt(docket, incident, "not certified in time")
        case Step.ACT:
            next_attempt(docket, incident, "not acted in time")
        case Step.UNDO:
            hand_over(docket, incident, "not undone in time")
        case Step.RECOVER:
            next_attempt(docket, incident, "not recovered in time")
