"""The interface between an agent's window of recent telemetry and its anomaly detector. No I/O."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple, Protocol

from engine.core.types import SignalKind
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan


class ActiveAnomaly(NamedTuple):
    """An ongoing deviation of a service from its baseline."""

    service: str
    kind: SignalKind
    metric: str
    """The metric that deviates, or empty if the anomaly is in requests or logs."""
    likelihood: float
    """Probability that the anomaly is a real fault, not chance or normal occasional behaviour."""
    since_s: float
    """Estimated start time of the anomaly."""


class AnomalySource(Protocol):
    """An anomaly detector for an agent's sliding window of recent telemetry.

    The window passes it each record, unless the detector already subscribes to the window's history.
    """

    def take(self, record: MetricPoint | LogRecord | TraceSpan, times: int = 1) -> None:
        """Feed one telemetry record to the anomaly detector. For a log line, ``times`` is the number of repeats."""
        ...

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        """Replace the monitored services, and the (caller, callee) pairs of the calls between them."""
        ...

    def active_anomalies(self, now_s: float) -> Sequence[ActiveAnomaly]:
        """Return the active anomalies, most likely first."""
        ...
