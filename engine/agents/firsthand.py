"""Does an agent see by itself what is wrong, or was it only told by the relay (pure).

All agents get the relay's copies alike, so whoever forges one is believed by all. What an agent found by
its own questions, queries and log files, what its orchestrator says, and what was sent with its own token,
nobody else can make up for it. Only on that does the swarm act alone.
"""

from collections.abc import Collection, Iterator

from engine.agents import detection
from engine.agents.beyond_repair import NEWS_MS
from engine.agents.lasting_trouble import lasting
from engine.telemetry.sliding_window import SlidingWindow
from engine.vocabulary import Anomaly, ServiceName, SignalKind

__all__ = ["RELAYED_ONLY", "firsthand", "is_relayed_only"]

RELAYED_ONLY = "relayed telemetry only"
"""Why people are asked about what no agent sees by itself."""
LATELY_MS = 60_000
LOUD = ("error", "critical")


def firsthand(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Whether this agent itself sees something wrong with ``service``.

    A question that is not answered well, an exit, calls that fail or are late by its own queries or
    port, a new loud line in a log that it follows, an alert or a level that it fetched.
    """
    if not all(window.alive_since(service, now_ms - LATELY_MS, now_ms)):
        return True
    if any(it.signal.service == service and not copied for it, copied in _seen(window, now_ms)):
        return True
    everyday = {it.template for it in window.logs(service, 0, now_ms - NEWS_MS)}
    return any(
        line.level in LOUD and not line.relayed and line.template not in everyday
        for line in window.logs(service, now_ms - LATELY_MS, now_ms)
    )


def is_relayed_only(window: SlidingWindow, services: Collection[ServiceName], now_ms: int) -> bool:
    """Whether something is wrong with ``services``, and this agent knows it through the relay alone."""
    found = _seen(window, now_ms)
    told = any(it.signal.service in services and copied for it, copied in found)
    return told and not any(firsthand(window, service, now_ms) for service in services)


def _seen(window: SlidingWindow, now_ms: int) -> Iterator[tuple[Anomaly, bool]]:
    """What is off its habit, and whether that rests on what the relay brought."""
    for anomaly in detection.sudden(window, window.manifest, now_ms):
        yield anomaly, _is_relayed(window, anomaly, now_ms)
    for anomaly in lasting(window, window.manifest, now_ms):
        # Spans and metrics of one service speak of others too: any copy may have made this up.
        lines = window.logs(anomaly.signal.service, now_ms - LATELY_MS, now_ms)
        copied_lines = any(it.relayed for it in lines if it.level in LOUD)
        yield anomaly, window.provenance.has_copies(now_ms) or copied_lines


def _is_relayed(window: SlidingWindow, anomaly: Anomaly, now_ms: int) -> bool:
    """Whether ``anomaly`` rests on what the relay brought."""
    signal = anomaly.signal
    if signal.kind is SignalKind.ALERT:
        return all(alert.relayed for alert in window.alerts(signal.service))
    if signal.kind is SignalKind.LOGS:
        lines = window.logs(signal.service, now_ms - LATELY_MS, now_ms)
        return all(line.relayed for line in lines if line.cause)
    if signal.kind is SignalKind.QUEUE and window.provenance.has_copies(now_ms):
        return True  # A queue's length is a plain metric, and the window keeps no origin for those.
    return window.provenance.covers(signal, now_ms)
