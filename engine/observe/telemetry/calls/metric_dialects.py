"""Table of the known request metrics, and a parser for their series names. No I/O.

Each entry in ``DIALECTS`` adds support for one metric. Names are compared with dots replaced by
underscores and without Prometheus suffixes. Both ``http.server.request.duration`` and
``http_server_request_duration_seconds_count`` match ``http_server_request_duration``.
"""

import re
from enum import IntEnum, StrEnum
from typing import NamedTuple

from engine.observe.telemetry.calls.playout import CALLEE_METRICS, CALLER_METRICS

MS = 1.0
S = 1_000.0


class ReportingSide(IntEnum):
    """The side of a call that reports a metric. Lower values are more reliable."""

    CALLER = CALLER_METRICS
    CALLEE = CALLEE_METRICS


class Dialect(NamedTuple):
    """The properties of one known request metric."""

    side: ReportingSide
    to_ms: float = S
    """Milliseconds per unit of the metric, used if its name has no unit suffix."""


DIALECTS = {
    # OpenTelemetry semantic conventions: the stable names, then those used until 2023.
    "http_client_request_duration": Dialect(ReportingSide.CALLER),
    "http_server_request_duration": Dialect(ReportingSide.CALLEE),
    "http_client_duration": Dialect(ReportingSide.CALLER, MS),
    "http_server_duration": Dialect(ReportingSide.CALLEE, MS),
    "rpc_client_call_duration": Dialect(ReportingSide.CALLER),
    "rpc_server_call_duration": Dialect(ReportingSide.CALLEE),
    "rpc_client_duration": Dialect(ReportingSide.CALLER, MS),
    "rpc_server_duration": Dialect(ReportingSide.CALLEE, MS),
    # Istio's proxies name both sides.
    "istio_requests": Dialect(ReportingSide.CALLER),
    "istio_request_duration": Dialect(ReportingSide.CALLER, MS),
    # Micrometer: Spring Boot, Quarkus, Micronaut.
    "http_client_requests": Dialect(ReportingSide.CALLER, MS),
    "http_server_requests": Dialect(ReportingSide.CALLEE, MS),
    # go-grpc-middleware and its Java and Python equivalents.
    "grpc_client_handled": Dialect(ReportingSide.CALLER),
    "grpc_server_handled": Dialect(ReportingSide.CALLEE),
    "grpc_server_handling": Dialect(ReportingSide.CALLEE),
    # prometheus-flask-exporter, starlette-exporter, django-prometheus, prometheus-net.
    "flask_http_request": Dialect(ReportingSide.CALLEE),
    "flask_http_request_duration": Dialect(ReportingSide.CALLEE),
    "starlette_requests": Dialect(ReportingSide.CALLEE),
    "starlette_request_duration": Dialect(ReportingSide.CALLEE),
    "django_http_responses_total_by_status": Dialect(ReportingSide.CALLEE),
    "http_requests_received": Dialect(ReportingSide.CALLEE),
    # Conventional names: Go, express-prom-bundle, FastAPI's instrumentator, Prometheus examples.
    "http_requests": Dialect(ReportingSide.CALLEE),
    "http_request": Dialect(ReportingSide.CALLEE),
    "http_request_duration": Dialect(ReportingSide.CALLEE),
}
"""Known request metrics. If a service reports several for one side, the earliest entry is used."""
_PRIORITIES = {name: index for index, name in enumerate(DIALECTS)}

SOURCES = ("source_canonical_service", "source_workload", "source_app", "source_service")
DESTINATIONS = (
    "destination_canonical_service",
    "destination_service_name",
    "destination_workload",
    "destination_app",
    "destination_service",
)
HOSTS = ("server_address", "net_peer_name", "http_host", "client_name", "target_host", "host")
PORTS = ("server_port", "net_peer_port")
PEERS = ("service_peer_name", "peer_service", "rpc_service", "grpc_service")
REPLICAS = ("service_instance_id", "instance", "pod", "pod_name", "k8s_pod_name")
"""Labels that distinguish the replicas of a service."""


class CallMetricPart(StrEnum):
    """What one series of a request metric measures: calls, total time or a histogram bucket."""

    CALLS = "calls"
    TIME = "time"
    BUCKET = "bucket"


class CallSeries(NamedTuple):
    """A parsed series of a known request metric."""

    name: str
    """The metric's key in ``DIALECTS``."""
    part: CallMetricPart
    side: ReportingSide
    priority: int
    to_ms: float
    labels: dict[str, str]


_PARTS = {
    "_bucket": CallMetricPart.BUCKET,
    "_sum": CallMetricPart.TIME,
    "_count": CallMetricPart.CALLS,
    "_total": CallMetricPart.CALLS,
}
_UNITS = {"_seconds": S, "_milliseconds": MS, "_ms": MS}
_LABEL = re.compile(r'([^=,{}"]+)="([^"]*)"')


def read(series: str) -> CallSeries | None:
    """Parse ``name{label="value",…}``, or return None if it is not a known request metric."""
    name, _, inner = series.partition("{")
    name = name.replace(".", "_").lower()
    part, to_ms = CallMetricPart.CALLS, None
    for suffix, meaning in _PARTS.items():
        if name.endswith(suffix):
            name, part = name.removesuffix(suffix), meaning
            break
    for suffix, unit in _UNITS.items():
        if name.endswith(suffix):
            name, to_ms = name.removesuffix(suffix), unit
    dialect = DIALECTS.get(name)
    if dialect is None:
        return None
    labels = {key.replace(".", "_").lower(): value for key, value in _LABEL.findall(inner)}
    side = ReportingSide.CALLEE if labels.get("reporter") == "destination" else dialect.side
    to_ms = dialect.to_ms if to_ms is None else to_ms
    return CallSeries(name, part, side, _PRIORITIES[name], to_ms, labels)


def first_label(labels: dict[str, str], keys: tuple[str, ...]) -> str:
    """Return the value of the first of ``keys`` that is neither empty nor "unknown"."""
    return next((labels[key] for key in keys if labels.get(key, "") not in {"", "unknown"}), "")
