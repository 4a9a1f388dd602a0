"""Detects that steady traffic has stopped. No I/O."""

from collections import deque
from heapq import nlargest

import msgspec

from engine.observe.checks.traffic.clients import verified_count

MIN_SILENCE_MS = 30_000
MIN_STEADY_MS = 300_000
"""Traffic must have flowed for this long. A short burst says nothing about the next minute."""
RATE_WINDOW_MINUTES = 10
GAP_FACTOR = 4
"""Silence must last this many times the longest earlier gap, which covers buffered logs."""
GAP_MEMORY_HOURS = 25
"""A gap that happens every night is remembered until the next night."""
MAX_USUAL_GAP_MS = 150_000
MIN_MISSING_REQUESTS = 40
MAX_SILENCE_MS = 3_600_000
"""After this time, the earlier traffic no longer shows what to expect."""
MAX_SAMPLED_CLIENTS = 32
MIN_CLIENTS = 5
"""Fewer clients, such as a load test or a batch job, may simply have finished."""


class Silence(msgspec.Struct, frozen=True):
    """An unexpected gap in a log."""

    silent_ms: int
    requests_per_minute: int
    """The rate before the gap."""
    clients: int
    """The verified clients in the minutes before the gap, counted up to ``MIN_CLIENTS``."""


class SilenceDetector:
    """Detects a stop in traffic by learning the usual gaps between the users' requests in one access log."""

    def __init__(self) -> None:
        self._steady_since_ms = self._last_ms = 0
        self._minutes: deque[tuple[int, int, set[int]]] = deque(maxlen=RATE_WINDOW_MINUTES)
        """The number, requests and some clients of each recent minute with requests."""
        self._gaps_ms: dict[int, int] = {}
        """The longest gap that ended in each hour."""

    def add(self, now_ms: int, requests: int, clients: set[int]) -> None:
        """Record that ``requests`` arrived from ``clients``."""
        hour, minute = now_ms // 3_600_000, now_ms // 60_000
        gap_ms = now_ms - self._last_ms
        if gap_ms > MAX_USUAL_GAP_MS:
            self._steady_since_ms = now_ms
            self._minutes.clear()
        if self._last_ms and gap_ms > self._gaps_ms.get(hour, 0):
            kept = {at: it for at, it in self._gaps_ms.items() if at > hour - GAP_MEMORY_HOURS}
            self._gaps_ms = kept | {hour: gap_ms}
        self._last_ms = now_ms
        before, seen = 0, set[int]()
        if self._minutes and self._minutes[-1][0] == minute:
            _, before, seen = self._minutes.pop()
        # Claimed clients have negative numbers, so they do not displace verified ones.
        seen = set(nlargest(MAX_SAMPLED_CLIENTS, seen | clients))
        self._minutes.append((minute, before + requests, seen))

    def interrupt(self) -> None:
        """Forget the current traffic, because the log could not be read for a while."""
        self._steady_since_ms = self._last_ms = 0
        self._minutes.clear()

    def silence(self, now_ms: int) -> Silence | None:
        """Return the current pause in requests if it is much longer than earlier traffic makes likely, or None."""
        silent_ms = now_ms - self._last_ms
        if (
            not MIN_SILENCE_MS <= silent_ms <= MAX_SILENCE_MS
            or self._last_ms - self._steady_since_ms < MIN_STEADY_MS
        ):
            return None
        hour = self._last_ms // 3_600_000
        # The gaps of the last two hours, and of the same time yesterday.
        usual_ms = max(self._gaps_ms.get(hour - it, 0) for it in (0, 1, 23, 24))
        # The slowest full minute, so that traffic that is fading out is expected to be low.
        per_minute = min((count for _, count, _ in list(self._minutes)[1:-1]), default=0)
        if (
            silent_ms < GAP_FACTOR * usual_ms
            or per_minute * silent_ms < MIN_MISSING_REQUESTS * 60_000
        ):
            return None
        return Silence(silent_ms, per_minute, min(verified_count(self._clients()), MIN_CLIENTS))

    @property
    def recent_clients(self) -> int:
        """The distinct clients in the last three minutes with requests, up to ``MIN_CLIENTS``."""
        return min(len(self._clients()), MIN_CLIENTS)

    def _clients(self) -> set[int]:
        return set[int]().union(*(seen for _, _, seen in list(self._minutes)[-3:]))
