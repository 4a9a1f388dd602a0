"""Explains what is currently blocking a fix. No I/O.

A user who is waiting for a plan needs to see both its progress and what is holding it up.
"""

from engine.consensus.state_machine import Council, IncidentStatus
from engine.consensus.state_machine.state import Attempt, Incident
from engine.core.types import OutcomeKind, Paused, Policy, Step
from engine.incidents.views.commands import proposal_to_show
from engine.incidents.views.later_text import clock_in_words

UNDER_WAY = frozenset({IncidentStatus.CERTIFIED, IncidentStatus.UNDOING})
"""The statuses in which the incident is waiting for the actuator."""
_LAPSED = {
    Step.APPROVE: "nobody approved its plan in time",
    Step.CERTIFY: "its last plan lapsed before enough agents had signed it",
    Step.ACT: "its last plan lapsed before it was carried out",
}


def held_back(incident: Incident, council: Council) -> str:
    """Return why the swarm is not making progress on ``incident``, or "" if nothing blocks it."""
    if not incident.status.is_automatic:
        return _lapsed(incident, council)
    service = council.worked_on(incident)
    if service is not None:
        order = council.planned[service].order
        until = f" until {clock_in_words(order.until_ms)} UTC" if isinstance(order, Paused) else ""
        return f"people work on {service}{until}: main.py resume {service} ends that"
    if council.frozen:
        return "all automation is frozen: main.py thaw lets it go on"
    if incident.status is IncidentStatus.AWAITING_APPROVAL:
        return why_it_asks(incident, council)
    if incident.status in UNDER_WAY and incident.attempt.why_not:
        return incident.attempt.why_not
    return _lapsed(incident, council)


def not_done_because(attempt: Attempt) -> str:
    """Return why the actuator did not execute an attempt's plan, or "" if all steps were done."""
    steps = len(attempt.certificate.plan.actions) if attempt.certificate is not None else 0
    done = sum(it is OutcomeKind.DONE for it in attempt.outcomes.values())
    return "" if steps and done == steps and not attempt.undo_orders else attempt.why_not


def why_it_asks(incident: Incident, council: Council) -> str:
    """Return why a plan that enough agents accept still needs an operator's approval."""
    asked = proposal_to_show(incident, council)
    if asked is not None and council.law.mode(asked.plan) is Policy.AUTO:
        return "it has never helped here, so an operator says yes first"
    return "policy wants an operator's yes"


def _lapsed(incident: Incident, council: Council) -> str:
    """Return why the previous plan timed out, as long as there is no new plan. Otherwise return ""."""
    if incident.status is IncidentStatus.HANDED_OVER:
        last = incident.attempt
    elif len(incident.attempts) > 1 and not incident.attempt.proposals:
        last = incident.attempts[-2]
    else:
        return ""
    step = next((it for it in _LAPSED if council.says_enough(last.elapsed.get(it, ()))), None)
    if step is None:
        return ""
    return f"{_LAPSED[step]}{f': {last.why_not}' if last.why_not else ''}"
