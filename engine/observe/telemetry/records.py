"""Protocol-independent record types for metrics, logs, spans and alerts. No I/O.

Each adapter converts its protocol to these types, and all later processing uses only these types. A
record's service name is whatever the sender claimed. It is checked against the list of monitored
services later.
"""

from collections.abc import Mapping
from enum import StrEnum
from hashlib import blake2b
from itertools import islice

import msgspec

MAX_ALERT_LABELS = 64
"""A Kubernetes alert has about twenty labels."""
MAX_NAME = 200
"""Maximum length of a service or span name."""
MAX_SERIES = 1_000
"""Maximum length of a metric name with its labels. An HTTP client's histogram bucket has about 200."""
MAX_BODY = 4_096
"""Maximum number of characters kept of a log line."""


class MetricKind(StrEnum):
    """The type of a metric: gauge, cumulative counter or delta counter."""

    GAUGE = "gauge"
    """Each value is an independent measurement."""
    COUNTER = "counter"
    """A cumulative count, which resets to 0 when its process restarts."""
    DELTA = "delta"
    """The count since the previous sample."""


class SpanKind(StrEnum):
    """The role of a span, as defined by OpenTelemetry."""

    UNKNOWN = ""
    """The source did not specify a kind."""
    INTERNAL = "internal"
    SERVER = "server"
    """Handles an incoming call."""
    CLIENT = "client"
    """Makes a call and waits for the response."""
    PRODUCER = "producer"
    """Sends a message for asynchronous processing."""
    CONSUMER = "consumer"
    """Processes a message."""


class MetricPoint(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One sample of one metric."""

    t: float
    """Unix seconds."""
    service: str
    metric: str
    value: float
    """The sample's value, which is always finite."""
    kind: MetricKind = MetricKind.GAUGE
    source: str = ""
    """Distinguishes the replicas that report the same metric. Empty if unknown."""


class LogRecord(msgspec.Struct, frozen=True, gc=False):
    """One log line."""

    t: float
    service: str
    severity: str
    """One of debug, info, warning, error and critical."""
    body: str
    trace_id: str = ""
    stack: str = ""
    """The stack trace that came in the same record, for people to read. No decision uses it."""


class TraceSpan(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One operation within a trace."""

    t: float
    """Start time in Unix seconds."""
    service: str
    name: str
    trace_id: str
    span_id: str
    parent_id: str
    """The parent span's ID. Empty for a root span."""
    duration_ms: float
    error: bool
    detail: str = ""
    """The span's error message."""
    kind: SpanKind = SpanKind.UNKNOWN
    peer: str = ""
    """For a client span, the called address as ``host:port``."""
    peer_names: tuple[str, ...] = ()
    """For a client span, other names of the callee, most reliable first."""
    failed: bool | None = None
    """Whether the protocol status is a failure (404 is not). If None, ``error`` applies."""
    reached: str = ""
    """For a server span, its own address as ``host:port``, if reported."""

    @property
    def end_s(self) -> float:
        """End time in Unix seconds, which is the earliest time that the span can be received."""
        return self.t + self.duration_ms / 1_000


class AlertRecord(msgspec.Struct, frozen=True, gc=False):
    """A firing or resolved alert from an external system."""

    t: float
    service: str
    name: str
    firing: bool
    fingerprint: str
    """Identifier shared by all notifications about the same alert."""
    labels: tuple[str, ...] = ()
    """A digest of each label with its value (``label_digests``). The texts are not kept."""
    delay_ms: int = 0
    """How long after a recovery the alert may still fire, if its source is known to be late."""


def label_digests(labels: Mapping[str, str]) -> tuple[str, ...]:
    """Return a short digest of each label with its value, for at most ``MAX_ALERT_LABELS`` labels."""
    pairs = islice(labels.items(), MAX_ALERT_LABELS)
    return tuple(blake2b(msgspec.json.encode(it), digest_size=8).hexdigest() for it in pairs)


Record = MetricPoint | LogRecord | TraceSpan | AlertRecord


class Batch(msgspec.Struct, frozen=True):
    """The telemetry records parsed from one ingest request or poll, with a count of rejected ones."""

    records: tuple[Record, ...]
    rejected: int = 0
    """Number of records that were rejected."""
    why: str = ""
    """The reason for the first rejection."""
    weight: int = 0
    """Parsing cost as an equivalent number of typical records, or 0 if it is not tracked."""
    unknown_service_records: tuple[Record, ...] = msgspec.field(name="strangers", default=())
    """The records that were rejected only because their service is unknown."""
    unclear: tuple[str, ...] = ()
    """The first few log lines that had no recognizable level."""
    warning: str = ""
    """What the user should know about records that were kept."""
