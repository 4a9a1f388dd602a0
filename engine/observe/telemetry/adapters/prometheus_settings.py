"""Settings of the Prometheus source."""

from typing import Annotated

import msgspec

from engine.observe.checks.synthetic.expectation import BodyExpectation
from engine.observe.telemetry.records import MetricKind

COUNTER_SUFFIXES = ("_total", "_count", "_sum", "_bucket")
"""Metric name suffixes that indicate a counter, by Prometheus convention."""
TENANT_PATTERN = r"\A[!-~]{0,1024}\Z"
"""Printable ASCII without spaces, so that a tenant fits in a header."""
USERNAME_PATTERN = r"\A[^:\x00-\x1f\x7f]{0,256}\Z"
"""Basic authentication separates the user from the password with a colon."""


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
    query: tuple[Query, ...] = ()
    """Your own queries to send to the server."""
    step_s: float = 15.0
    """The polling interval, in seconds."""
    token_file: str = ""
    """Path of a 0600 file with the bearer token, if the server requires one."""
    tenant: Annotated[str, msgspec.Meta(pattern=TENANT_PATTERN)] = ""
    """The value of the X-Scope-OrgID header, which Mimir and Cortex require."""
    username: Annotated[str, msgspec.Meta(pattern=USERNAME_PATTERN)] = ""
    """The user for basic authentication. ``token_file`` then holds the password."""
    discover: bool | None = None
    """Whether to find and read request metrics and exporters. If omitted, true unless there is a ``query``."""
    service_label: Annotated[str, msgspec.Meta(pattern=r"\A(?:[A-Za-z_][A-Za-z0-9_]*)?\Z")] = ""
    """The label that names the service in discovered metrics. If omitted, each series' labels decide."""
    ignore: tuple[str, ...] = ()
    """The discovered metrics to drop, such as ``queue_depth``, with ``*`` wildcards."""
    delay_s: Annotated[float, msgspec.Meta(ge=0, le=300)] | None = None
    """How long new samples take to become visible, in seconds. If omitted, 30 for VictoriaMetrics and otherwise 0."""

    def __post_init__(self) -> None:
        """Reject a user without a password."""
        if self.username and not self.token_file:
            raise ValueError(
                f"username: {self.username!r} has no password. Set token_file to a file that contains it"
            )

    @property
    def discovers(self) -> bool:
        """Whether request metrics and exporters are found and read without queries in the settings."""
        return not self.query if self.discover is None else self.discover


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
