"""What to ask Prometheus for (values)."""

from typing import Annotated

import msgspec

from engine.telemetry.records import Kind

COUNTED = ("_total", "_count", "_sum", "_bucket")
"""Endings of counters, by Prometheus' custom."""
TENANT_PATTERN = r"\A[!-~]{0,1024}\Z"
"""Printable ASCII without spaces, so that a tenant fits in a header."""


class Query(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What to ask for."""

    metric: str
    """What its values are called here."""
    promql: str
    service_label: str = "service"
    """Which label of the answer names the service."""
    kind: Kind | None = None
    """By the metric's name where it is left out: what is called a total is a counter."""

    @property
    def values_are(self) -> Kind:
        """How its values follow each other."""
        if self.kind is not None:
            return self.kind
        return Kind.COUNTER if self.metric.endswith(COUNTED) else Kind.GAUGE


class Server(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One Prometheus server."""

    url: str
    query: tuple[Query, ...]
    step_s: float = 15.0
    token_file: str = ""
    """A 0600 file with the bearer token, where the server wants one."""
    tenant: Annotated[str, msgspec.Meta(pattern=TENANT_PATTERN)] = ""
    """The value of the X-Scope-OrgID header, which Mimir and Cortex require."""


class Asked(msgspec.Struct, frozen=True):
    """What is asked: a page, or a Prometheus server."""

    url: str = ""
    query: str = ""
    server: Server | None = None
    host: str = ""
    """As which name the page is asked, where its address has none."""
    ca_file: str = ""
    verify_tls: bool = True
