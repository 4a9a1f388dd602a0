"""Types for evidence that a service is, or is not, the root cause. No I/O."""

from enum import StrEnum
from math import log
from typing import NamedTuple

MAX_WEIGHT_PER_KIND = 8.0
"""Maximum weight, in nats, of one type of evidence, however many signals show it."""
MIN_WEIGHT = 0.05
"""Evidence with a lower weight is not reported."""


class EvidenceKind(StrEnum):
    """The type of symptom that a piece of evidence is based on."""

    TIME = "time"
    """The service responds slowly, and its outgoing calls do not explain the delay."""
    TRANSIT = "way"
    """Calls to or from the service are delayed in transit."""
    FAILURES = "failures"
    LINES = "lines"
    """The service logs new messages, or more high-severity ones."""
    MISSING = "missing"
    """The service stopped making calls that it used to make."""
    RESOURCE = "resource"
    SILENT = "silent"
    """The service stopped sending telemetry."""
    CALLS = "calls"
    """Request counts show failed or slow calls to the service that no dependency explains."""
    GONE = "gone"
    """The process has exited or does not respond, according to the orchestrator or a health check."""
    EVENTS = "events"
    """The orchestrator reports why the service's instances do not work."""
    ALERT = "alert"
    """An external alert is firing for the service."""
    RUNNING_OUT = "running out"
    """The service is exhausting a limited resource."""
    CHANGE = "change"
    """The symptoms began when the service was changed."""


class CauseEvidence(NamedTuple):
    """One piece of evidence that a service is the root cause."""

    service: str
    evidence_kind: EvidenceKind
    weight: float
    """Natural-log odds, before the weight of the evidence type is applied."""
    signal: str
    """The metric, operation or log template that shows the symptom."""
    witness: str = ""
    """The service at the other end, if the symptom was measured on an edge."""
    template: int = 0
    """ID of the log template, for evidence from logs."""


def deviation_log_odds(deviation: float) -> float:
    """Convert a metric's deviation from its baseline to an evidence weight.

    The weight is a log-likelihood ratio that assumes heavy-tailed noise (Student's t, two degrees
    of freedom).
    """
    return log(1.0 + deviation * deviation / 2.0)
