"""Circuit breaker with exponential backoff and jitter. No I/O.

Waits grow exponentially with full jitter (Brooker, "Exponential Backoff And Jitter", AWS
Architecture Blog, 2015), so that clients do not all retry together. After ``FAILURE_THRESHOLD`` consecutive
failures the circuit opens: work is held back, and one trial request at a time checks whether the
service has recovered.
"""

from enum import StrEnum

FIRST_WAIT_S = 0.2
MAX_WAIT_S = 20.0
FAILURE_THRESHOLD = 5
"""Number of consecutive failures that open the circuit."""


class CircuitState(StrEnum):
    """The state of a circuit breaker."""

    CLOSED = "closed"
    """Requests are allowed."""
    OPEN = "open"
    """No requests are sent."""
    PROBING = "probing"
    """Half-open: the result of one trial request decides the next state."""


class CircuitBreaker:
    """Tracks the failures of one remote service and decides when to call it again."""

    def __init__(self) -> None:
        self.consecutive_failures = 0
        self.failures = 0
        """Total number of failures."""
        self.opened = 0
        """Number of times that the circuit has opened."""
        self.why = ""
        """The error message of the last failure."""
        self._not_before_s = 0.0
        self._probing = False

    def state(self, now_s: float) -> CircuitState:
        """Return the state at ``now_s`` (monotonic seconds)."""
        if self.consecutive_failures < FAILURE_THRESHOLD:
            return CircuitState.CLOSED
        if self._probing:
            return CircuitState.PROBING
        return CircuitState.OPEN if now_s < self._not_before_s else CircuitState.PROBING

    def may_ask(self, now_s: float) -> bool:
        """Check whether the circuit breaker allows a request now.

        If the circuit is open, only one trial request at a time is allowed, after the backoff has passed.
        """
        if now_s < self._not_before_s or self._probing:
            return False
        self._probing = self.consecutive_failures >= FAILURE_THRESHOLD
        return True

    def wait_s(self, now_s: float) -> float:
        """Return the seconds until the next request may be sent."""
        return max(0.0, self._not_before_s - now_s)

    def answered(self) -> None:
        """Record a successful request."""
        self.consecutive_failures = 0
        self._probing = False
        self._not_before_s = 0.0

    def failed(self, now_s: float, jitter: float, why: str) -> None:
        """Record a failed request and back off. ``jitter`` is uniformly distributed between 0 and 1."""
        self.failures += 1
        self.consecutive_failures += 1
        self.opened += self.consecutive_failures == FAILURE_THRESHOLD
        self._probing = False
        self.why = why[:200]
        backoff_s = min(MAX_WAIT_S, FIRST_WAIT_S * 2 ** min(self.consecutive_failures - 1, 16))
        self._not_before_s = now_s + backoff_s * jitter
