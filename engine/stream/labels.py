"""Display labels for incident statuses, event kinds and event authors. No I/O.

The values are stored, signed or streamed, so their spelling never changes. Translate them only where
they are shown to people. A value without a label is shown unchanged.
"""

from engine.core.types import PROBE_SOURCE
from engine.stream.state import UNVERIFIED_STATUS, TimelineEntry

PHASE_NO_CONTACT = "not heard"
"""The streamed phase of an agent that has sent no heartbeat."""
DRIFT_NOT_CHECKED = "not looked at"
"""The streamed drift of an unchecked environment. Older UI clients show any new value as drift."""

_STATUS_LABELS = {
    "claimed": "unconfirmed",
    "open": "triggered",
    "awaiting approval": "approval required",
    "decided": "fix agreed",
    "certified": "fix signed",
    "acted": "fix applied",
    "undoing": "undoing fix",
    "handed over": "escalated",
    "only observed": "observe only",
    "recovered": "resolved",
    UNVERIFIED_STATUS: "closed, not verified",
    "subsided": "resolved, no auto-fix",
    "unfounded": "false alarm",
    "ended by people": "closed manually",
    "ended by itself or by people": "resolved externally",
}
_CLOSING_LABELS = {
    "subsided": "without an automatic fix",
    "ended by people": "by an operator",
    UNVERIFIED_STATUS: UNVERIFIED_STATUS,
}
_EVENT_LABELS = {
    "opened": "detected",
    "corroborated": "confirmed",
    "open": "triggered",
    "cause-identified": "evidence",
    "cause-confirmed": "cause found",
    "assessed": "voted",
    "step-cleared": "cleared",
    "step-started": "running",
    "altered": "service-event",
    "change-declared": "change",
    "revert-requested": "revert",
    "incident-declared": "declared",
    "severity-assessed": "rated",
    "severity-set": "severity",
    "plan-requested": "request",
    "assessment-explained": "reason",
    "device-enrolled": "device",
    "client-authorized": "API client",
    "asks": "waiting",
    "refused": "rejected",
    "thawed": "unfrozen",
    "handed over": "escalated",
    "convicted": "quarantined",
    "told": "notified",
    "paused": "maintenance",
    "lapsed": "expired",
}


def status_label(status: str) -> str:
    """Return the lower-case label of an incident status: ``escalated`` for ``handed over``."""
    return _STATUS_LABELS.get(status, str(status))


def event_label(kind: str) -> str:
    """Return the label of a timeline event's kind or a ledger operation's tag."""
    return _EVENT_LABELS.get(kind, kind)


def event_text(entry: TimelineEntry) -> str:
    """Return the text of a timeline event for people. A ``closed`` event's text is a stored status."""
    if entry.kind != "closed":
        return entry.text
    return _CLOSING_LABELS.get(entry.text) or status_label(entry.text)


def phase_label(phase: str) -> str:
    """Return the label of an agent's consensus phase."""
    return "no contact" if phase == PHASE_NO_CONTACT else phase


def drift_label(drift: str) -> str:
    """Return the label of an environment's drift."""
    return "not checked" if drift == DRIFT_NOT_CHECKED else drift


def source_label(name: str) -> str:
    """Return the label of a telemetry source: ``ingest /v1/logs`` for ``door /v1/logs``."""
    if name == PROBE_SOURCE:
        return "the probe"
    kind, _, rest = name.partition(" ")
    return {"door": f"ingest {rest}", "place": f"node {rest}"}.get(kind, name)


def author_label(author: str) -> str:
    """Return the label of an event's author: ``agents`` for a decision of the whole swarm."""
    return "agents" if author == "council" else author


def closed_label(status: str) -> str:
    """Return the label of a status for a place that already says that the incident is closed."""
    return "not verified" if status == UNVERIFIED_STATUS else status_label(status)


def required_votes(threshold: int, quorum: int) -> str:
    """Return how many agents must accept a plan, and how many must then sign it if those are more."""
    return f"{threshold} needed" + (f", then {quorum} signatures" if quorum > threshold else "")
