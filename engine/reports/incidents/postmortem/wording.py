"""Describes failures, evidence and actions for readers who were not involved. No I/O."""

from collections.abc import Iterable

from engine.agents.diagnosis.citations import cited_id
from engine.consensus.state_machine.incident_history import incident_in
from engine.consensus.state_machine.state import IncidentStatus
from engine.core.types import (
    Anomaly,
    CitationKind,
    FaultKind,
    HypothesisEvidence,
    Repair,
    SignalKind,
)
from engine.observe.changes.model import SHORT_ID_CHARS
from engine.observe.changes.verdicts.blame import cited_change
from engine.observe.checks.registry import CHECKS
from engine.outputs.summary import model as account
from engine.outputs.summary.actions import completed_actions as completed_actions
from engine.outputs.summary.formatting import broke, capitalize_first
from engine.outputs.summary.phrases import describe_action, describe_anomaly
from engine.outputs.summary.phrases import join_with_and as join_with_and
from engine.reports.incidents.postmortem.model import RootCauseAnalysis
from engine.stream.state import UNVERIFIED_STATUS

STATUS_NAMES: dict[str, str] = {
    IncidentStatus.CLAIMED: "Triggered (unconfirmed)",
    IncidentStatus.AWAITING_APPROVAL: "Triggered (approval required)",
    IncidentStatus.ESCALATED: "Escalated",
    IncidentStatus.OBSERVED: "Escalated (observe-only policy)",
    IncidentStatus.TAKEN_OVER: "Acknowledged (taken over by an operator)",
    IncidentStatus.RECOVERED: "Resolved",
    IncidentStatus.SUBSIDED: "Resolved (without an automatic fix)",
    IncidentStatus.UNFOUNDED: "Resolved (false alarm)",
    IncidentStatus.ENDED: "Resolved (closed by an operator)",
    IncidentStatus.UNAIDED: "Resolved (by itself or manually)",
    UNVERIFIED_STATUS: "Closed, recovery not verified",
}
"""Display names of the stored incident statuses. All others are steps of a triggered incident."""


def describe_status(status: str) -> str:
    """Return the display name of a stored incident status, such as ``Escalated``."""
    return STATUS_NAMES.get(status, f"Triggered ({status})")


def describe_failure(service: str, kind: FaultKind, cause_id: str = "") -> str:
    """Describe a service's failure in words, as in ``payments crashed``.

    The ID of a more specific cause found in the service's log can be given too.
    """
    return broke(account.SuspectedCause(service, kind, cause_id=cause_id), over=True)


def describe_past_action(action: Repair) -> str:
    """Describe an action in the past tense, as in ``restarted payments``."""
    return describe_action(action)


def describe_observed_anomaly(anomaly: Anomaly) -> str:
    """Describe an anomaly without using internal signal names."""
    return describe_anomaly(anomaly)


_REASONS = {
    SignalKind.ERRORS: "requests {asked} failed",
    SignalKind.LATENCY: "requests {asked} were slow",
    SignalKind.TRAFFIC: "the request rate {asked} changed",
    SignalKind.LIVENESS: "{service} was down or not responding",
    SignalKind.RELEASE: "a change to {service} had been deployed",
    SignalKind.LOGS: "{service} logged a related line",
    SignalKind.ALERT: "an alert about {service} fired",
    SignalKind.QUEUE: "the queue of {service} was longer than usual",
    SignalKind.RESTARTS: "the orchestrator had restarted {service}",
    SignalKind.EVENTS: "the orchestrator reported a problem with {service}",
    SignalKind.CPU: "the CPU usage of {service} was unusual",
}


def why(cause: RootCauseAnalysis, names: Iterable[str] = ()) -> str:
    """Describe the cause, with its status, as in ``payments crashed (confirmed)``.

    ``cause`` must have a suspect. ``names`` keep their spelling, as does the suspect's service.
    """
    assert cause.suspect is not None, "the analysis must have a suspect"
    text = capitalize_first(cause.suspect.text, (cause.suspect.service, *names))
    if cause.is_confirmed:
        # Only the first sentence is confirmed. Any further one may be an inference.
        first, stop, rest = text.partition(". ")
        return f"{first} (confirmed){stop}{rest}"
    doubt = "" if cause.is_sure else "; the evidence is weak"
    return f"{text} (suspected{doubt})"


def describe_reason(evidence: HypothesisEvidence) -> str:
    """Describe one piece of evidence for or against a suspect, such as a failed call or a log template."""
    earlier = incident_in(evidence)
    if earlier:
        return f"similar to {earlier}, which had this cause"
    signal = evidence.signal
    if change := cited_change(evidence):
        return f"the failure followed change {change.hex()[:SHORT_ID_CHARS]} of {signal.service}"
    if check := CHECKS.get(cited_id(evidence, CitationKind.CHECK)):
        return f"the check {check.id} found the problem in {signal.service}"
    route = f"from {signal.caller} to {signal.service}" if signal.caller else f"to {signal.service}"
    if signal.kind is SignalKind.TRAFFIC and not signal.caller:
        # This also fires without request metrics, because a process's metrics stop when it exits.
        return f"the metrics of {signal.service} changed or stopped"
    otherwise = "{service} used more {kind} than usual"
    words = _REASONS.get(signal.kind, otherwise).format(
        asked=route, service=signal.service, kind=signal.kind
    )
    return f"{words}: “{evidence.template}”" if evidence.template else words
