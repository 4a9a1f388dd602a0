"""Filtering of out-of-order alert notifications, so that resolved alerts do not reopen. No I/O.

Alertmanager clusters deliver at least once, and sometimes send "firing" after "resolved". An alert
that started before its known end is therefore ignored.
"""

import msgspec

from engine.observe.telemetry.records import AlertRecord

REMEMBERED_MS = 15 * 60_000
"""How long an alert's state is remembered. Late notifications arrive within minutes.

After this time "firing" is accepted again, because one of two Prometheus servers may have resolved
the alert too early.
"""
MAX_REMEMBERED = 4_096
"""Maximum number of alerts tracked. The least recently updated are dropped."""


class _AlertTimes(msgspec.Struct, frozen=True, gc=False):
    begun_s: float
    """The latest start time."""
    ended_s: float
    """The latest end time."""
    at_ms: int
    """When the latest notification was received."""


_NEVER = _AlertTimes(float("-inf"), float("-inf"), 0)


class AlertOrder:
    """Tracks each alert's latest start and end times, to detect stale notifications."""

    def __init__(self) -> None:
        self.late = 0
        """Number of stale notifications."""
        self._alert_times: dict[tuple[str, str], _AlertTimes] = {}
        """State by service and fingerprint, least recently updated first."""

    def is_news(self, alert: AlertRecord, now_ms: int) -> bool:
        """Record ``alert`` and return whether it is current. Stale notifications are counted."""
        key = (alert.service, alert.fingerprint)
        times = self._alert_times.get(key, _NEVER)
        if now_ms - times.at_ms > REMEMBERED_MS:
            times = _NEVER
        is_late = alert.t <= times.ended_s if alert.firing else alert.t < times.begun_s
        if is_late:
            self.late += 1
            return False
        begun_s = max(times.begun_s, alert.t) if alert.firing else times.begun_s
        ended_s = times.ended_s if alert.firing else max(times.ended_s, alert.t)
        self._alert_times.pop(key, None)
        self._alert_times[key] = _AlertTimes(begun_s, ended_s, now_ms)
        if len(self._alert_times) > MAX_REMEMBERED:
            del self._alert_times[next(iter(self._alert_times))]
        return True
