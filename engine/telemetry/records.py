"""What any system may tell of itself, one value a record: the common currency of all doors (pure).

A door turns its protocol into these and knows nothing else; what lies behind it, live windows and
recordings alike, knows no protocol. Names in here are what the sender claims: the manifest decides
at the window's entrance whether they mean anything.
"""

from enum import StrEnum

import msgspec

MAX_NAME = 200
"""Characters kept of a name of a service or span; a longer one is no name."""
MAX_SERIES = 1_000
"""Characters that a metric's name may have with its labels: a bucket of an HTTP client has 200."""
MAX_BODY = 4_096
"""Characters kept of a log line."""


class Kind(StrEnum):
    """How the values of a metric follow each other."""

    GAUGE = "gauge"
    """Each stands for itself."""
    COUNTER = "counter"
    """Counted since a start; begins again at 0 with its process."""
    DELTA = "delta"
    """Counted since the last one."""


class SpanKind(StrEnum):
    """What part a span has in a conversation, as OpenTelemetry tells them apart."""

    UNKNOWN = ""
    """Its source does not say."""
    INTERNAL = "internal"
    SERVER = "server"
    """Answers a call."""
    CLIENT = "client"
    """Makes a call and awaits the answer."""
    PRODUCER = "producer"
    """Leaves a message for others."""
    CONSUMER = "consumer"
    """Works on a message."""


class Point(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One value of one metric."""

    t: float
    """Unix seconds."""
    service: str
    metric: str
    value: float
    """Finite."""
    kind: Kind = Kind.GAUGE
    source: str = ""
    """Tells replicas of a service apart that count the same metric; empty where nothing does."""


class LogRecord(msgspec.Struct, frozen=True, gc=False):
    """One log line."""

    t: float
    service: str
    severity: str
    """debug, info, warning, error or critical."""
    body: str
    trace_id: str = ""
    stack: str = ""
    """The stack trace that came in the same record, for people to read. No decision uses it."""


class Span(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """One piece of work within a trace."""

    t: float
    """When it began."""
    service: str
    name: str
    trace_id: str
    span_id: str
    parent_id: str
    """Empty at the root."""
    duration_ms: float
    error: bool
    detail: str = ""
    """What the span says of its error."""
    kind: SpanKind = SpanKind.UNKNOWN
    peer: str = ""
    """Where a caller found whom it called: ``host:port``."""
    peer_names: tuple[str, ...] = ()
    """What else a caller says of whom it called, the surest first."""
    failed: bool | None = None
    """Whether the call went wrong by its own protocol, where 404 is an answer; None: see ``error``."""
    reached: str = ""
    """Where whoever answers was called: ``host:port``, as far as it says so itself."""

    @property
    def end_s(self) -> float:
        """When it ended: the first moment at which anybody can know of it."""
        return self.t + self.duration_ms / 1_000


class Alert(msgspec.Struct, frozen=True, gc=False):
    """A page that went off, or was resolved, in another system."""

    t: float
    service: str
    name: str
    firing: bool
    fingerprint: str
    """The same for all messages about one alert."""


Record = Point | LogRecord | Span | Alert


class Batch(msgspec.Struct, frozen=True):
    """What one message of a door held."""

    records: tuple[Record, ...]
    rejected: int = 0
    """Records that could not be used."""
    why: str = ""
    """Of the first of these."""
    weight: int = 0
    """What it took to read it, in usual records; 0 where that does not matter."""
    strangers: tuple[Record, ...] = ()
    """Of the rejected, those whose only fault is a name that no service has."""
    unclear: tuple[str, ...] = ()
    """Log lines that say nothing of how bad they are, the first ones."""
    warning: str = ""
    """What the user should know about records that were kept."""
