"""The results of reading a Prometheus server, other than its time series. No I/O."""

from typing import NamedTuple

from engine.observe.checks.model import CheckFinding

REQUESTS, ERRORS, LATENCY = "requests", "errors", "request_duration_seconds"
"""The names of a service's request rate, failure rate and mean latency, whichever library reports them."""
CLIENT_REQUESTS, CLIENT_ERRORS = "client_requests", "client_errors"
CLIENT_LATENCY = "client_duration_seconds"
"""The same for a service's calls. The name of a series continues with ``.to.CALLEE``."""
INGRESS_REQUESTS, INGRESS_ERRORS = "ingress_requests", "ingress_errors"
"""A service's requests and failures as its proxy counts them, which continues while the service is down."""
UP, MEMORY, CPU, CONNECTIONS = "up", "memory_bytes", "cpu_cores", "connections"


class LeftOut(NamedTuple):
    """Data on a Prometheus server that is not used, with the reason."""

    what: str
    reason: str

    def __str__(self) -> str:
        """Return the data and the reason as one sentence."""
        return f"{self.what}: {self.reason}."


class PastFinding(NamedTuple):
    """A check's finding from exporter metrics, and the period in which it kept one severity."""

    finding: CheckFinding
    """The finding at the start of the period. ``preexisting`` is set if the data begins with it."""
    from_s: float
    to_s: float
    """The time of the last sample that showed the finding."""
