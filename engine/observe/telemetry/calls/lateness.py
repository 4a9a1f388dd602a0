"""Adaptive waiting time for spans that arrive late. No I/O.

OpenTelemetry SDKs flush every 5 s by default: Python, Java and Go on a fixed schedule, and Node 5 s
after a batch's first span. The export and a collector's batching (0.2 s) add to that. A wait of 6 s
suits most fleets, and it grows for slower batches or a clock that is behind.
"""

from collections import deque

MIN_WAIT_MS = 6_000
MAX_WAIT_MS = 20_000
"""Maximum waiting time. Spans that arrive later do not extend the wait."""
SLACK_MS = 500
INTERVAL_MS = 15_000
INTERVALS_KEPT = 20
"""Number of intervals remembered. After five minutes without late spans the wait shrinks again."""
LATE_SHARE = 0.1
"""The wait grows only if more than this share of spans is late."""
PACE = 0.2
"""Maximum change of the wait per unit of elapsed time, so that counters slow down but never stop."""


class SpanWaitTime:
    """The time to wait for related spans, adapted to their observed delay."""

    def __init__(self) -> None:
        self._wait_ms = float(MIN_WAIT_MS)
        self._needed: deque[int] = deque([MIN_WAIT_MS], maxlen=INTERVALS_KEPT)
        self._received = self._late = self._worst_ms = 0
        self._checked_ms: int | None = None
        self._now_ms = 0

    @property
    def wait_ms(self) -> int:
        """Time after a span's end by which its parent and children should have arrived."""
        return round(self._wait_ms)

    def record(self, late_ms: int) -> None:
        """Record how many milliseconds after its end a span arrived, to adapt the wait for late spans."""
        self._received += 1
        if MIN_WAIT_MS < late_ms <= MAX_WAIT_MS - SLACK_MS:
            self._late += 1
            self._worst_ms = max(self._worst_ms, late_ms)

    def pass_to(self, now_ms: int) -> None:
        """Advance the clock to ``now_ms``, and adapt the wait for late spans to their recent delays."""
        if self._checked_ms is None:
            self._checked_ms = self._now_ms = now_ms
        if now_ms - self._checked_ms >= INTERVAL_MS:
            is_usual = self._late > LATE_SHARE * self._received
            self._needed.append(self._worst_ms + SLACK_MS if is_usual else MIN_WAIT_MS)
            self._received = self._late = self._worst_ms = 0
            self._checked_ms = now_ms
        max_step_ms = PACE * max(0, now_ms - self._now_ms)
        self._wait_ms += max(-max_step_ms, min(max_step_ms, max(self._needed) - self._wait_ms))
        self._now_ms = now_ms
