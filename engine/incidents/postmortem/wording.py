"""Describes failures, evidence and actions for readers who were not involved. No I/O."""

from engine.consensus.state_machine.incident_history import incident_in
from engine.consensus.state_machine.state import Incident
from engine.core.types import Anomaly, Evidence, FaultKind, Repair, SignalKind
from engine.incidents.postmortem.model import Cause
from engine.notify.summary import model as account
from engine.notify.summary.actions import done_by as done_by
from engine.notify.summary.formatting import broke, sentence, span
from engine.notify.summary.phrases import deed, sign
from engine.notify.summary.phrases import listed as listed


def broke_in_words(service: str, kind: FaultKind, told: str = "") -> str:
    """Describe a failure, as in ``payments crashed``. ``told`` is the ID of the cause found in the log."""
    return broke(account.Cause(service, kind, told=told), over=True)


def deed_in_words(action: Repair) -> str:
    """Describe an action in the past tense, as in ``restarted payments``."""
    return deed(action)


def deeds_in_words(incident: Incident) -> str:
    """List all actions that the swarm executed in an incident, in order. Return "" if there were none."""
    deeds = [deed(it) for attempt in incident.attempts for it in done_by(attempt)]
    return listed(list(dict.fromkeys(deeds)))


def sign_in_words(anomaly: Anomaly) -> str:
    """Describe an anomaly without using internal signal names."""
    return sign(anomaly)


_REASONS = {
    SignalKind.ERRORS: "requests {asked} failed",
    SignalKind.LATENCY: "requests {asked} were slow",
    SignalKind.TRAFFIC: "the number of requests {asked} changed",
    SignalKind.LIVENESS: "{service} was down or did not answer",
    SignalKind.RELEASE: "another release of {service} had gone live",
    SignalKind.LOGS: "the log of {service} spoke of it",
    SignalKind.ALERT: "an alert about {service} fired",
    SignalKind.QUEUE: "more waited for {service} than usual",
    SignalKind.RESTARTS: "its orchestrator had started {service} anew",
    SignalKind.EVENTS: "its orchestrator said so of {service}",
    SignalKind.PROCESSOR: "the processor time of {service} was unusual",
}


def why(cause: Cause) -> str:
    """Describe the cause, as in ``Payments crashed (98 % sure)``, or say that it is uncertain.

    ``cause`` must have a suspect.
    """
    assert cause.suspect is not None, "of nobody there is nothing to say"
    text, percent = cause.suspect.text, f"{100 * cause.suspect.probability:.0f} %"
    if cause.is_sure:
        return f"{sentence(text)} ({percent} sure)"
    return f"The cause is not known; most suspected is that {text} ({percent})"


def reason_in_words(evidence: Evidence) -> str:
    """Describe one piece of evidence for or against a suspect, such as a failed call or a log template."""
    earlier = incident_in(evidence)
    if earlier:
        return f"it was like {earlier}, where that was the cause"
    signal = evidence.signal
    asked = f"from {signal.caller} to {signal.service}" if signal.caller else f"to {signal.service}"
    if signal.kind is SignalKind.TRAFFIC and not signal.caller:
        # This also fires without request metrics, because a process's metrics stop when it exits.
        return f"the figures of {signal.service} changed or stopped"
    otherwise = "{service} used more {kind} than usual"
    words = _REASONS.get(signal.kind, otherwise).format(
        asked=asked, service=signal.service, kind=signal.kind
    )
    return f"{words}: “{evidence.template}”" if evidence.template else words


def span_in_words(ms: int) -> str:
    """Format a duration, as in ``0.4 s``, ``41 s``, ``2 min 5 s``, ``3 h 10 min`` or ``2 d 4 h``."""
    return span(ms)
