"""The observations that agents make of services, and the metrics that they are read from.

A link is the traffic from one service to another. A proxy's Prometheus endpoint has these metrics
for each link, labelled with ``caller`` and ``callee``:

- ``link_requests_total``: completed or failed requests.
- ``link_errors_total``: requests that got a 5xx or were refused, reset or timed out.
- ``link_latency_seconds_bucket``: cumulative histogram, with an ``le`` equal to the SLO's latency
  in seconds (1.0), and +Inf.
- ``link_latency_seconds_sum``: total seconds spent in requests (optional).
- ``link_connections_total``: connections opened (TCP links).
- ``link_connect_failures_total``: connections that were refused, reset or timed out.
- ``link_asked_bytes_total``: bytes sent to the callee (optional).
- ``link_answered_bytes_total``: bytes received from the callee (optional).

Connections are counted on every link, but indicate health only on links without request counts.

Each service's own endpoint has ``service_requests_total``, ``service_errors_total``,
``service_latency_seconds_sum``, ``service_info{release}`` and ``process_start_time_seconds``. Other
metrics are ignored.
"""

from enum import StrEnum

import msgspec

from engine.core.types import SignalKind
from engine.observe.changes.model import ChangeReport
from engine.observe.checks.model import CheckReport
from engine.observe.fleet.manifest import FleetStatus

LINK_REQUESTS = "link_requests_total"
LINK_ERRORS = "link_errors_total"
LINK_LATENCY_BUCKET = "link_latency_seconds_bucket"
LINK_LATENCY_SUM = "link_latency_seconds_sum"
LINK_CONNECTIONS = "link_connections_total"
LINK_CONNECT_FAILURES = "link_connect_failures_total"
LINK_REQUEST_BYTES = "link_asked_bytes_total"
LINK_ANSWERED_BYTES = "link_answered_bytes_total"
LINK_METRICS = frozenset(
    {
        LINK_REQUESTS,
        LINK_ERRORS,
        LINK_LATENCY_BUCKET,
        LINK_LATENCY_SUM,
        LINK_CONNECTIONS,
        LINK_CONNECT_FAILURES,
        LINK_REQUEST_BYTES,
        LINK_ANSWERED_BYTES,
    }
)

SERVICE_REQUESTS = "service_requests_total"
SERVICE_ERRORS = "service_errors_total"
SERVICE_INFO = "service_info"
PROCESS_START = "process_start_time_seconds"
SERVICE_LATENCY_SUM = "service_latency_seconds_sum"
SERVICE_METRICS = frozenset(
    {SERVICE_REQUESTS, SERVICE_ERRORS, SERVICE_LATENCY_SUM, SERVICE_INFO, PROCESS_START}
)


USERS = "users"
"""The caller name under which the agents' probe requests are counted."""


class HealthCheckResult(StrEnum):
    """The result of a health check."""

    HEALTHY = "well"
    """The check succeeded."""
    UNWELL = "unwell"
    """The service responded, but with an error status, a report that it is down, or a TLS failure."""
    REFUSED = "refused"
    """The connection was refused."""
    SILENT = "silent"
    """The check timed out."""


class LinkObservation(msgspec.Struct, frozen=True, gc=False):
    """Running totals of the requests, errors and connections from one service to another."""

    at_ms: int
    caller: str
    callee: str
    requests: int = 0
    errors: int = 0
    late: int = 0
    """Number of requests slower than the SLO allows."""
    busy_ms: int = 0
    """Total time spent in requests, or 0 if the proxy does not report it."""
    connections: int = 0
    connect_failures: int = 0
    request_bytes: int = msgspec.field(name="asked_bytes", default=0)
    answered_bytes: int = 0
    lag_ms: int = 0
    """Age of the data at ``at_ms``. Telemetry that is sent in batches arrives late."""
    reason: str = ""
    """Why the probe's latest request failed, as defined in ``engine.observe.telemetry.probe_failures``."""


class ServiceMetricsObservation(msgspec.Struct, frozen=True, gc=False):
    """The counters and release that a service reports about itself."""

    at_ms: int
    service: str
    requests: int
    errors: int
    release: str
    started_ms: int
    busy_ms: int = 0
    """Total time spent in requests as measured by the service, or 0 if it is not reported."""


class HealthObservation(msgspec.Struct, frozen=True, gc=False):
    """The result of one health check of a service."""

    at_ms: int
    service: str
    answer: HealthCheckResult
    took_ms: int = 0
    """Response time, or 0 if unknown."""
    reason: str = ""
    """Why the check failed, as defined in ``engine.observe.telemetry.probe_failures``."""


class StatusObservation(msgspec.Struct, frozen=True):
    """The status of all services, as reported by their orchestrator."""

    at_ms: int
    status: FleetStatus


class ChecksObservation(msgspec.Struct, frozen=True):
    """The results of the direct checks on one machine. It replaces that machine's previous report."""

    at_ms: int
    report: CheckReport


class ChangesObservation(msgspec.Struct, frozen=True):
    """The recent changes on one machine. It replaces that machine's previous report."""

    at_ms: int
    report: ChangeReport


class LogObservation(msgspec.Struct, frozen=True, gc=False):
    """How many lines of one log template a service has logged since the last poll."""

    at_ms: int
    service: str
    level: str
    template: str
    count: int
    cause: str = ""
    """ID of the known cause that these lines report, or empty."""
    relayed: bool = False
    """Whether the line came through the relay."""


class AlertObservation(msgspec.Struct, frozen=True, gc=False):
    """A firing or resolved alert about a service, from an external system."""

    at_ms: int
    service: str
    fingerprint: str
    """Identifier shared by all notifications about the same alert."""
    firing: bool
    relayed: bool = False
    """Whether the alert came through the relay."""
    received_ms: int = msgspec.field(name="heard_ms", default=0)
    """When the notification arrived, or 0 if only the time of the state change (``at_ms``) is known."""
    name: str = ""
    """The alert rule's name."""
    labels: tuple[str, ...] = ()
    """A digest of each label with its value, by which an ``[[action]]`` selects alerts."""
    delay_ms: int = 0
    """How long after a recovery the alert may still fire, if its source is known to be late."""


class UsageObservation(msgspec.Struct, frozen=True, gc=False):
    """A service's usage of a limited resource."""

    at_ms: int
    service: str
    kind: SignalKind
    share: float
    """Usage as a share of the limit."""
    relayed: bool = False
    """Whether the sample came through the relay."""


class RelayMarker(msgspec.Struct, frozen=True, gc=False):
    """Marks the call counts between two services as relying on telemetry that the engine relayed.

    With an empty caller and callee, it means that some metrics or spans of any service were relayed.
    """

    at_ms: int
    caller: str
    callee: str


class MissedScrape(msgspec.Struct, frozen=True, gc=False):
    """A scrape or check that returned no data, recorded so that the gap is explicit."""

    at_ms: int
    source: str
    """The source that failed, such as ``links``, ``status``, ``metrics`` or ``health``."""


class TargetObservation(msgspec.Struct, frozen=True):
    """An agent's own reading of a cloud resource that a fix would change."""

    at_ms: int
    service: str
    versions: dict[str, str] = {}
    """The current version of each restorable part, by its name in the change log."""
    replicas: tuple[str, ...] = ()
    is_held: bool = False
    """Whether a deployment is in progress."""
    error: str = ""


Observation = (
    LinkObservation
    | ServiceMetricsObservation
    | HealthObservation
    | StatusObservation
    | LogObservation
    | AlertObservation
    | UsageObservation
    | MissedScrape
    | RelayMarker
    | ChecksObservation
    | ChangesObservation
    | TargetObservation
)


def health_source_name(service: str) -> str:
    """Return the name under which a service's health check is reported if it has never succeeded."""
    return f"health of {service}"


def probe_source_name(service: str) -> str:
    """Return the name under which a service's synthetic probe is reported if it has never succeeded."""
    return f"promise of {service}"
