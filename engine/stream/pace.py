"""Each client's update rate, and the handling of slow clients. No I/O; the time is passed in."""

from collections import deque
from enum import Enum

from engine.stream.wire import RATE_CLASSES

DEMOTE_S = 2.0
"""Stall duration after which a client is moved to a lower update rate."""
EVICT_S = 10.0
"""Stall duration after which a client is disconnected. It may reconnect."""
PROMOTE_S = 30.0
"""Time without problems after which a client moves one step back towards its requested rate."""
ACK_S = 3.0
"""Time without an acknowledgement after which a client counts as slow, even if writes succeed."""
MAX_DEMOTIONS_PER_MINUTE = 3


class PaceDecision(Enum):
    """What to do with a UI client: keep, lower or raise its update rate, or disconnect it."""

    KEEP = "keep"
    DEMOTED = "demoted"
    PROMOTED = "promoted"
    EVICT = "evict"


def rate_class_for(hz: int) -> int:
    """Return the highest supported update rate that does not exceed ``hz``, or else the lowest one."""
    return next((rate for rate in RATE_CLASSES if rate <= hz), RATE_CLASSES[-1])


class ClientPace:
    """One UI client's update rate, and the record of when it was too slow to keep up."""

    __slots__ = ("_calm_since", "_demotions", "_stalled_since", "acked", "hz", "wanted")

    def __init__(self, hz: int, now_s: float) -> None:
        self.wanted = self.hz = rate_class_for(hz)
        self.acked = now_s
        """Time of the client's last acknowledgement."""
        self._stalled_since: float | None = None
        self._calm_since = now_s
        self._demotions: deque[float] | None = None

    def stalled(self, now_s: float) -> PaceDecision:
        """Record that the client's write buffer is still not empty.

        Returns whether to keep its update rate, lower it or disconnect the client.
        """
        if self._stalled_since is None:
            self._stalled_since = self._calm_since = now_s
            return PaceDecision.KEEP
        if now_s - self._stalled_since > EVICT_S:
            return PaceDecision.EVICT
        if now_s - self._calm_since > DEMOTE_S:
            return self._demote(now_s)
        return PaceDecision.KEEP

    def drained(self, now_s: float) -> PaceDecision:
        """Record that the client's write buffer is empty.

        Returns whether to keep, lower or raise its update rate.
        """
        self._stalled_since = None
        if now_s - self.acked > ACK_S and now_s - self._calm_since > ACK_S:
            # Only demote. If kernel buffers are hiding a stall, the client is evicted once they
            # fill up.
            return self._lower(now_s)
        if self.hz != self.wanted and now_s - self._calm_since > PROMOTE_S:
            self._calm_since = now_s
            self.hz = RATE_CLASSES[RATE_CLASSES.index(self.hz) - 1]
            return PaceDecision.PROMOTED
        return PaceDecision.KEEP

    def reset(self, now_s: float) -> None:
        """Reset the client's stall timers after the server itself was suspended.

        Otherwise the pause would make the client look slow.
        """
        self.acked = self._calm_since = now_s
        if self._stalled_since is not None:
            self._stalled_since = now_s

    def _demote(self, now_s: float) -> PaceDecision:
        if self._demotions is None:
            self._demotions = deque(maxlen=MAX_DEMOTIONS_PER_MINUTE + 1)
        self._demotions.append(now_s)
        if len(self._demotions) > MAX_DEMOTIONS_PER_MINUTE and now_s - self._demotions[0] < 60:
            return PaceDecision.EVICT
        return self._lower(now_s)

    def _lower(self, now_s: float) -> PaceDecision:
        self._calm_since = now_s
        if self.hz == RATE_CLASSES[-1]:
            return PaceDecision.KEEP
        self.hz = RATE_CLASSES[RATE_CLASSES.index(self.hz) + 1]
        return PaceDecision.DEMOTED


class TokenBucket:
    """Rate limiter that allows a burst of ``burst`` events and then ``rate`` events per second."""

    __slots__ = ("_burst", "_level", "_rate", "_seen_s")

    def __init__(self, rate: float, burst: float, now_s: float) -> None:
        self._rate, self._burst = rate, burst
        self._level, self._seen_s = burst, now_s

    def take(self, now_s: float) -> bool:
        """Take one token if available, and return whether the event is allowed."""
        self._level = min(self._burst, self._level + (now_s - self._seen_s) * self._rate)
        self._seen_s = now_s
        if self._level < 1:
            return False
        self._level -= 1
        return True
