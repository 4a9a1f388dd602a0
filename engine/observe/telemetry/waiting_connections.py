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
        self._interval_index = 0
        self._peak = 0
        self._newest = 0

    def record(self, at_ms: int, count: int) -> None:
        """Record that ``count`` connections were waiting at ``at_ms``."""
        interval_index = at_ms // INTERVAL_MS
        if interval_index != self._interval_index:
            if self._interval_index:
                self._parts.append(self._peak)
            self._interval_index, self._peak = interval_index, 0
        self._newest, self._peak = count, max(count, self._peak)

    @property
    def is_unusual(self) -> bool:
        """Whether clearly more connections are waiting than usual."""
        usual = median(self._parts) if len(self._parts) >= MIN_INTERVALS else 0
        return self._newest > UNUSUAL_FACTOR * usual
