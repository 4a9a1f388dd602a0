"""Load shedding for ingestion: traces are rejected first, then metrics, then logs. No I/O.

Alerts are never rejected, because they are few and one may be the only sign of an incident.
"""

from collections.abc import Mapping

TRACES, METRICS, LOGS = "/v1/traces", "/v1/metrics", "/v1/logs"
MIN_FREE_SHARE: Mapping[str, float] = {TRACES: 0.5, METRICS: 0.25, LOGS: 0.0}
"""Share of capacity that must be free to accept each path. Other paths are always accepted."""


def has_room(path: str, left: float) -> bool:
    """Check whether to accept a telemetry request, given the fraction of capacity that is still free.

    The URL ``path`` shows whether the request holds traces, metrics, logs or alerts.
    """
    min_free_share = MIN_FREE_SHARE.get(path)
    return min_free_share is None or left > min_free_share


OVERLOAD_MESSAGE = "telemetry arrives faster than it can be processed"
"""The overload message for senders and the UI."""
LATE_S = 0.25
"""Scheduling delay above which the process or its machine counts as overloaded."""
DECREASE_FACTOR, INCREASE_FACTOR = 0.8, 1.02
MIN_RATE_SHARE = 0.05
"""Minimum ingestion rate, as a share of the rate allowed on an idle machine."""


class Budget:
    """Token bucket that limits the records ingested per second, with an allowance for bursts."""

    def __init__(self, per_second: float, burst: float) -> None:
        """Create a full bucket."""
        self._max_per_second = per_second
        self._per_second = per_second
        self._burst = burst
        self._left = burst
        self._at_s: float | None = None

    def allows(self, path: str, now_s: float) -> bool:
        """Refill the bucket and check whether a request to ``path`` should be parsed now."""
        if self._at_s is not None:
            earned = max(0.0, now_s - self._at_s) * self._per_second
            self._left = min(self._burst, self._left + earned)
        self._at_s = now_s
        return has_room(path, self._left / self._burst)

    def adapt(self, late_s: float) -> None:
        """Lower the ingestion rate limit if this process is overloaded, or else raise it slowly.

        ``late_s`` is the process's scheduling delay, which indicates overload.
        """
        wanted = self._per_second * (DECREASE_FACTOR if late_s > LATE_S else INCREASE_FACTOR)
        self._per_second = min(
            self._max_per_second, max(MIN_RATE_SHARE * self._max_per_second, wanted)
        )
        if late_s > LATE_S:
            # Drop the burst allowance too: an overloaded machine could not handle it.
            self._left = min(self._left, self._per_second)

    def spend(self, records: int) -> None:
        """Take one token per parsed record from the bucket, which may go negative by up to one burst."""
        self._left = max(-self._burst, self._left - records)
