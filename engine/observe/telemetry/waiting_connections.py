"""Detection of an unusual number of connections waiting for a service's response. No I/O.

Some connections always wait, such as a worker polling for jobs or a browser's long poll. The
current count is therefore compared with a baseline.
"""

from collections import deque
from statistics import median

INTERVAL_MS = 10_000
MAX_INTERVALS = 90
"""Length of the baseline: 15 minutes. A condition that has lasted less than half of it is unusual."""
MIN_INTERVALS = 6
"""With fewer intervals the baseline is 0, so that starting during an outage does not hide it."""
UNUSUAL_FACTOR = 2
"""The count is unusual if it exceeds this multiple of the baseline."""


class WaitingConnections:
    """Tracks how many connections are waiting for one service's response."""

    def __init__(self) -> None:
        self._parts: deque[int] = deque(maxlen=MAX_INTERVALS)
        """The maximum count in each completed interval."""
        self._place = 0
        self._most = 0
        self._newest = 0

    def tell(self, at_ms: int, count: int) -> None:
        """Record that ``count`` connections were waiting at ``at_ms``."""
        place = at_ms // INTERVAL_MS
        if place != self._place:
            if self._place:
                self._parts.append(self._most)
            self._place, self._most = place, 0
        self._newest, self._most = count, max(count, self._most)

    @property
    def is_unusual(self) -> bool:
        """Whether clearly more connections are waiting than usual."""
        usual = median(self._parts) if len(self._parts) >= MIN_INTERVALS else 0
        return self._newest > UNUSUAL_FACTOR * usual
