"""What broke and what was done about it, in words for people who were not there (pure)."""

from engine.account import model as account
from engine.account.deeds import done_by as done_by
from engine.account.phrases import deed, sign
from engine.account.phrases import listed as listed
from engine.account.words import broke, sentence, span
from engine.council.memory import incident_in
from engine.council.state import Incident
from engine.postmortem.model import Cause
from engine.vocabulary import Anomaly, Evidence, FaultKind, Repair, SignalKind


def broke_in_words(service: str, kind: FaultKind, told: str = "") -> str:
    """``payments crashed``; ``told`` is what a log line says is wrong."""
    return broke(account.Cause(service, kind, told=told), over=True)


def deed_in_words(action: Repair) -> str:
    """What was done, as one tells it afterwards: ``restarted payments``."""
    return deed(action)


def deeds_in_words(incident: Incident) -> str:
    """All that the swarm carried out in an incident, in order; empty for nothing."""
    deeds = [deed(it) for attempt in incident.attempts for it in done_by(attempt)]
    return listed(list(dict.fromkeys(deeds)))


def sign_in_words(anomaly: Anomaly) -> str:
    """What an agent saw, for somebody who does not know our signals."""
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
    """``Payments crashed (98 % sure)``, or that nobody is sure; there has to be a suspect."""
    assert cause.suspect is not None, "of nobody there is nothing to say"
    text, percent = cause.suspect.text, f"{100 * cause.suspect.probability:.0f} %"
    if cause.is_sure:
        return f"{sentence(text)} ({percent} sure)"
    return f"The cause is not known; most suspected is that {text} ({percent})"


def reason_in_words(evidence: Evidence) -> str:
    """Why somebody was suspected, or was not: the call that failed, the log line's template."""
    earlier = incident_in(evidence)
    if earlier:
        return f"it was like {earlier}, where that was the cause"
    signal = evidence.signal
    asked = f"from {signal.caller} to {signal.service}" if signal.caller else f"to {signal.service}"
    if signal.kind is SignalKind.TRAFFIC and not signal.caller:
        # Also where nobody counts requests: the figures of a process stop when it ends.
        return f"the figures of {signal.service} changed or stopped"
    otherwise = "{service} used more {kind} than usual"
    words = _REASONS.get(signal.kind, otherwise).format(
        asked=asked, service=signal.service, kind=signal.kind
    )
    return f"{words}: “{evidence.template}”" if evidence.template else words


def span_in_words(ms: int) -> str:
    """``0.4 s``, ``41 s``, ``2 min 5 s``, ``3 h 10 min``, ``2 d 4 h``."""
    return span(ms)
