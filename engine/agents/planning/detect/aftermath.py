"""Keeps the evidence of a dependency's fault from opening an incident after that fault has ended. No I/O.

A test of the dependency passes at once, whereas access logs and error logs remember the failures for longer.
"""

from engine.agents.planning.detect import detection
from engine.agents.symptoms.external_faults import affects_caller, logged_faults
from engine.agents.symptoms.finding_anomalies import (
    MIN_BAD_REQUESTS,
    OUTLASTS_MS,
    TRAFFIC_MEMORY_MS,
    bad_requests_since,
)
from engine.agents.symptoms.mute_targets import findings_behind
from engine.core.types import Anomaly, ServiceName, SignalId, SignalKind
from engine.observe.telemetry.sliding_window import SlidingWindow

_LINGERING_KINDS = frozenset({SignalKind.ERRORS, SignalKind.LATENCY, SignalKind.LOGS})


class AftermathFilter:
    """Remembers when the fault of an external dependency last stopped affecting each service."""

    def __init__(self, window: SlidingWindow) -> None:
        self._window = window
        self._faults: set[tuple[ServiceName, str]] = set()
        """Each affected caller with its dependency, at the previous step."""
        self._ended_ms: dict[tuple[ServiceName, str], int] = {}

    def lasting(self, anomalies: list[Anomaly], now_ms: int) -> list[Anomaly]:
        """Return the anomalies that do not rest only on a fault that has ended. Call this at each step."""
        faults = self._current_faults(now_ms)
        ended = self._ended_ms | dict.fromkeys(self._faults, now_ms)
        self._faults = faults
        self._ended_ms = {
            key: it
            for key, it in ended.items()
            if key not in faults and 0 <= now_ms - it < TRAFFIC_MEMORY_MS
        }
        return [it for it in anomalies if not self._is_left_over(it.signal, now_ms)]

    def _current_faults(self, now_ms: int) -> set[tuple[ServiceName, str]]:
        window = self._window
        faults = {
            (it.service, it.recorded.object.name)
            for it in window.checks.current(now_ms)
            if it.is_of_dependency and it.is_critical and affects_caller(it, window, now_ms)
        }
        for spec in window.manifest.service:
            logged = logged_faults(window, spec.name, now_ms)
            faults |= {(spec.name, name) for name, it in logged.items() if it.is_outage}
        return faults

    def _is_left_over(self, signal: SignalId, now_ms: int) -> bool:
        window, manifest = self._window, self._window.manifest
        ends_ms = [
            it
            for (service, _), it in self._ended_ms.items()
            if signal.service in (service, *manifest.callers_of(service))
        ]
        if not ends_ms or signal.kind not in _LINGERING_KINDS:
            return False
        over_ms = max(ends_ms) + OUTLASTS_MS  # Requests that were waiting may still fail.
        if now_ms <= over_ms:
            return True
        findings = findings_behind(window, signal, now_ms)
        if findings and not any(it.is_site_outage or it.is_silence for it in findings):
            return bad_requests_since(window, signal.service, over_ms)[0] < MIN_BAD_REQUESTS
        is_settled = now_ms - over_ms >= detection.SUSTAINED_ANOMALY_MS
        detect = detection.anomalies if is_settled else detection.fast_anomalies
        return all(it.signal != signal for it in detect(window, manifest, now_ms, over_ms))
