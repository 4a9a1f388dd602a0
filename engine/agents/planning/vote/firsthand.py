"""Checks whether an agent has direct evidence of a problem or only relayed telemetry. No I/O.

All agents get the same copies from the relay, so one forged copy would convince them all. Direct
evidence cannot be forged that way. It comes from the agent's own probes, queries and log files,
from its orchestrator, or with its own token. The swarm acts without approval only on direct
evidence.
"""

from collections.abc import Collection, Iterator

from engine.agents.planning.detect import detection
from engine.agents.symptoms.logged_causes import NEW_LINE_MS
from engine.agents.symptoms.sustained_anomalies import find_sustained_anomalies
from engine.core.types import Anomaly, ServiceName, SignalKind
from engine.observe.telemetry.sliding_window import SlidingWindow

RELAYED_ONLY = "the only evidence is relayed telemetry, which the agents cannot verify"
"""The reason for requiring approval when no agent has direct evidence."""
RECENT_MS = 60_000
ERROR_LEVELS = ("error", "critical")


def has_direct_evidence(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether this agent directly observes a problem with ``service``.

    That can be a failed health check, an exit, failed or slow calls in telemetry that it fetched or
    received directly, a new error in a log that it follows, or an alert or metric that it fetched.
    """
    if not all(window.alive_since(service, now_ms - RECENT_MS, now_ms)):
        return True
    if any(
        it.signal.service == service and not copied
        for it, copied in _anomalies_with_origin(window, now_ms)
    ):
        return True
    everyday = {it.template for it in window.logs(service, 0, now_ms - NEW_LINE_MS)}
    return any(
        line.level in ERROR_LEVELS and not line.relayed and line.template not in everyday
        for line in window.logs(service, now_ms - RECENT_MS, now_ms)
    )


def is_relayed_only(window: SlidingWindow, services: Collection[ServiceName], now_ms: int) -> bool:
    """Check whether this agent knows of a problem in ``services`` only from relayed telemetry.

    Relayed telemetry is the copy that all agents receive from one shared relay.
    """
    found = _anomalies_with_origin(window, now_ms)
    is_relayed = any(it.signal.service in services and copied for it, copied in found)
    return is_relayed and not any(
        has_direct_evidence(window, service, now_ms) for service in services
    )


def _anomalies_with_origin(window: SlidingWindow, now_ms: int) -> Iterator[tuple[Anomaly, bool]]:
    """Yield each anomaly, and whether it rests on telemetry from the relay shared by all agents."""
    for anomaly in detection.fast_anomalies(window, window.manifest, now_ms):
        yield anomaly, _is_relayed(window, anomaly, now_ms)
    for anomaly in find_sustained_anomalies(window, window.manifest, now_ms):
        # One service's spans and metrics also describe others, so any relayed data could cause
        # this.
        lines = window.logs(anomaly.signal.service, now_ms - RECENT_MS, now_ms)
        copied_lines = any(it.relayed for it in lines if it.level in ERROR_LEVELS)
        yield anomaly, window.provenance.has_copies(now_ms) or copied_lines


def _is_relayed(window: SlidingWindow, anomaly: Anomaly, now_ms: int) -> bool:
    """Check whether ``anomaly`` rests on telemetry from the relay shared by all agents."""
    signal = anomaly.signal
    if signal.kind is SignalKind.ALERT:
        return all(alert.relayed for alert in window.alerts(signal.service))
    if signal.kind is SignalKind.LOGS:
        lines = window.logs(signal.service, now_ms - RECENT_MS, now_ms)
        return all(line.relayed for line in lines if line.cause)
    if signal.kind is SignalKind.QUEUE and window.provenance.has_copies(now_ms):
        return True  # A queue's length is a plain metric, and the window keeps no origin for those.
    return window.provenance.covers(signal, now_ms)
