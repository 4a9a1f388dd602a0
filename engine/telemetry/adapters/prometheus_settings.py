"""Settings of the Prometheus source."""

from typing import Annotated

import msgspec

from engine.checks.synthetic.expectation import BodyExpectation
from engine.telemetry.records import MetricKind

COUNTER_SUFFIXES = ("_total", "_count", "_sum", "_bucket")
"""Metric name suffixes that indicate a counter, by Prometheus convention."""
TENANT_PATTERN = r"\A[!-~]{0,1024}\Z"
"""Printable ASCII without spaces, so that a tenant fits in a header."""


class Query(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One PromQL query to poll."""

    metric: str
    """The metric name under which the results are stored."""
    promql: str
    """The PromQL expression."""
    service_label: str = "service"
    """The result label that names the service."""
    kind: MetricKind | None = None
    """The metric type. If omitted, it is inferred from the name: ``_total`` means a counter."""

    @property
    def values_are(self) -> MetricKind:
        """The metric type, as configured or as inferred from the name."""
        if self.kind is not None:
            return self.kind
        return MetricKind.COUNTER if self.metric.endswith(COUNTER_SUFFIXES) else MetricKind.GAUGE


class PrometheusConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One Prometheus server and the queries to send to it."""

    url: str
    """The base URL of the Prometheus server."""
    query: tuple[Query, ...]
    """The queries to send to the server."""
    step_s: float = 15.0
    """The polling interval, in seconds."""
    token_file: str = ""
    """Path of a 0600 file with the bearer token, if the server requires one."""
    tenant: Annotated[str, msgspec.Meta(pattern=TENANT_PATTERN)] = ""
    """The value of the X-Scope-OrgID header, which Mimir and Cortex require."""


class ProbeSource(msgspec.Struct, frozen=True):
    """The target of the synthetic probe: a URL to request, or a Prometheus query for the error ratio."""

    url: str = ""
    query: str = ""
    server: PrometheusConfig | None = None
    host: str = ""
    """Host header to send, if the URL does not contain the site's name."""
    ca_file: str = ""
    verify_tls: bool = True
    expect: BodyExpectation | None = None
