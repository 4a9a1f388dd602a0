"""The firing and resolved external alerts of each service. No I/O.

A "resolved" notification may never arrive, so an alert also expires if it is not repeated within
the sender's repeat interval. That interval comes from the settings, and grows if a longer one is
observed.
"""

from collections.abc import Iterable

import msgspec

from engine.observe.telemetry.samples import AlertObservation

DEFAULT_REPEAT_INTERVAL_MS = 4 * 3_600_000
"""Alertmanager's default repeat interval for firing alerts."""
LATE_MS = 600_000
"""Grace period for a repeat, because Alertmanager only repeats at a group's next interval."""
MAX_REPEAT_INTERVAL_MS = 120 * 3_600_000
"""Maximum repeat interval. After this Alertmanager forgets a notification and resends it anyway."""
MAX_ENDED = 256
MAX_ALERTS = 32
"""Maximum number of alerts that can be firing for one service."""

Key = tuple[str, str]
"""A (service, fingerprint) pair."""


class FiringAlerts:
    """Tracks the external alerts of a fleet's services."""

    def __init__(self, services: Iterable[str]) -> None:
        self.last_ms = DEFAULT_REPEAT_INTERVAL_MS
        """The repeat interval. An alert that is not repeated within it expires."""
        self._firing: dict[str, dict[str, AlertObservation]] = {name: {} for name in services}
        """The firing alerts, by service and fingerprint."""
        self._last_seen_ms: dict[Key, int] = {}
        """When each alert was last reported as firing."""
        self._ended: dict[Key, tuple[int, int]] = {}
        """Start time and last report time of each ended alert, oldest first."""
        self.expired_ms: dict[str, int] = {}
        """When an alert of each service last ended without a "resolved" notification."""

    def follow(self, services: Iterable[str]) -> None:
        """Track ``services`` from now on, and drop the alerts of other services."""
        self._firing = {name: self._firing.get(name) or {} for name in services}
        self.expired_ms = {name: at for name, at in self.expired_ms.items() if name in self._firing}

    def has_room_for(self, seen: AlertObservation) -> bool:
        """Check whether an alert can be stored: its service is known and has not reached its limit of alerts."""
        firing = self._firing.get(seen.service)
        return firing is not None and not (seen.firing and len(firing) >= MAX_ALERTS)

    def add(self, seen: AlertObservation) -> bool:
        """Record an alert notification. Return False if it is older than the known state."""
        firing, key = self._firing[seen.service], (seen.service, seen.fingerprint)
        known = firing.get(seen.fingerprint)
        if known is not None and seen.at_ms < known.at_ms:
            return False
        if not seen.firing:
            self._end(key)
            return True
        since_ms, last_seen_ms = self._ended.pop(key, (0, 0))
        if known is not None:
            since_ms, last_seen_ms = known.at_ms, self._last_seen_ms[key]
        self._last_seen_ms[key] = seen.received_ms or seen.at_ms
        if since_ms == seen.at_ms:
            # The same alert is still firing, so this gap is the sender's repeat interval.
            self.last_ms = max(
                self.last_ms, min(self._last_seen_ms[key] - last_seen_ms, MAX_REPEAT_INTERVAL_MS)
            )
        firing[seen.fingerprint] = _as_known(known, seen)
        return True

    def _end(self, key: Key) -> None:
        service, fingerprint = key
        known = self._firing.get(service, {}).pop(fingerprint, None)
        last_seen_ms = self._last_seen_ms.pop(key, 0)
        self._ended[key] = (known.at_ms if known is not None else 0, last_seen_ms)
        if len(self._ended) > MAX_ENDED:
            del self._ended[next(iter(self._ended))]

    def forget(self, now_ms: int) -> None:
        """Expire the alerts that were not repeated within the repeat interval."""
        for key, at_ms in list(self._last_seen_ms.items()):
            if now_ms - at_ms > self.last_ms + LATE_MS:
                self._end(key)
                self.expired_ms[key[0]] = now_ms

    def about(self, service: str) -> list[AlertObservation]:
        """Return the firing alerts of ``service``, each as first reported, oldest first."""
        return sorted(self._firing.get(service, {}).values(), key=lambda seen: seen.at_ms)

    def ended(self, service: str) -> list[str]:
        """Return the fingerprints of the ended alerts of ``service``, oldest first."""
        return [fingerprint for name, fingerprint in self._ended if name == service]


def _as_known(known: AlertObservation | None, seen: AlertObservation) -> AlertObservation:
    """Merge a repeated alert notification into the first notification of the same alert.

    The result is marked as relayed by the engine only if no notification reached this agent directly.
    """
    if known is None:
        return seen
    return msgspec.structs.replace(known, relayed=known.relayed and seen.relayed)
