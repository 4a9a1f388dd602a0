"""The fixed set of reasons why a probe or a health check can fail. No I/O.

A reason is never text from a response. It is therefore safe to put in the ledger and in
notifications, and a node cannot use it to send arbitrary text.
"""

from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from engine.observe.checks.synthetic import expectation
from engine.observe.telemetry.samples import (
    USERS,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    Observation,
)

TIMEOUT = "timeout"
REFUSED = "connection refused"
UNREACHABLE = "host unreachable"
CLOSED = "connection closed without a response"
NAME_NOT_RESOLVED = "host name not resolved"
INVALID_RESPONSE = "invalid HTTP response"
REPORTS_DOWN = "the response reports that the service is down"
NO_CONNECTIONS = "all connections are in use"
REDIRECT_LOOP = "too many redirects"
CERTIFICATE_EXPIRED = "TLS certificate expired"
CERTIFICATE_NOT_YET_VALID = "TLS certificate not yet valid"
CERTIFICATE_WRONG_NAME = "TLS certificate issued for another host name"
CERTIFICATE_UNTRUSTED = "TLS certificate not trusted"
TLS_HANDSHAKE = "TLS handshake failed"

PROBE, HEALTH_CHECK = "probe", "health check"
CURRENT_MS = 90_000
"""How long a failure counts without a newer result. The engine itself checks once a minute."""
RECOVERED_AFTER_MS = 20_000
"""A check that passes for less time between two failures may only be intermittent."""
RECENT_RESULTS = 4
"""A reason that occurs twice among this many results of a check is not chance."""


def status_reason(status: int) -> str:
    """Return the reason for an HTTP error status."""
    return f"HTTP status {status}"


TLS_CAUSES = {
    CERTIFICATE_EXPIRED: "certificate-expired",
    CERTIFICATE_NOT_YET_VALID: "certificate-out-of-time",
    CERTIFICATE_WRONG_NAME: "tls-rejected",
    CERTIFICATE_UNTRUSTED: "tls-rejected",
    TLS_HANDSHAKE: "tls-rejected",
}
"""The known cause for each TLS failure. The fault lies with the service that terminates TLS."""
NOT_FIXED_BY_RESTART = frozenset(
    {*TLS_CAUSES, NAME_NOT_RESOLVED, REDIRECT_LOOP, *map(status_reason, range(400, 500))}
    - {status_reason(408)}
)
"""Failures that a restart cannot fix.

A 4xx status means a wrong path, missing credentials or a rate limit. Only 408 is a timeout.
"""
_REASONS = NOT_FIXED_BY_RESTART.union(
    (TIMEOUT, REFUSED, UNREACHABLE, CLOSED, INVALID_RESPONSE, REPORTS_DOWN, NO_CONNECTIONS),
    expectation.REASONS,
    map(status_reason, range(400, 1_000)),
)


class CheckFailure(NamedTuple):
    """The latest failure of the probe or of one health check."""

    check: str
    """``PROBE`` or ``HEALTH_CHECK``."""
    service: str
    reason: str
    at_ms: int = 0

    @property
    def text(self) -> str:
        """The failure as it appears in evidence, such as ``health check: HTTP status 503``."""
        return f"{self.check}: {self.reason}"


def reason_in(text: str) -> str:
    """Return the reason in a ``CheckFailure.text``, or an empty string for any other text."""
    check, _, reason = text.partition(": ")
    return reason if check in (PROBE, HEALTH_CHECK) and reason in _REASONS else ""


class _Results:
    """The failure reasons of the latest results of one probe or health check. A success is ""."""

    def __init__(self) -> None:
        self.reasons: deque[str] = deque(maxlen=RECENT_RESULTS)
        self.at_ms = self.since_ms = 0
        self.other_ms = -1
        self.recovered_ms = 0

    def add(self, reason: str, at_ms: int) -> None:
        if not self.reasons:
            self.since_ms = at_ms
        elif reason != self.reasons[-1]:
            self.since_ms, self.other_ms = at_ms, self.at_ms
        if not reason and at_ms - self.since_ms >= RECOVERED_AFTER_MS:
            self.recovered_ms = at_ms
        self.reasons.append(reason)
        self.at_ms = at_ms


class CheckFailures:
    """Tracks which probes and health checks are currently failing, and why.

    It holds at most two entries per service: one for the probe and one for the health check.
    """

    def __init__(self) -> None:
        self._latest: dict[tuple[str, str], CheckFailure] = {}
        self._results: dict[tuple[str, str], _Results] = {}

    def note(self, seen: Observation) -> None:
        """Record the result in ``seen``, if it is that of a probe or a health check."""
        if isinstance(seen, HealthObservation):
            key = HEALTH_CHECK, seen.service
            reason = "" if seen.answer is HealthCheckResult.HEALTHY else seen.reason
        elif isinstance(seen, LinkObservation) and seen.caller == USERS:
            key, reason = (PROBE, seen.callee), seen.reason
        else:
            return
        self._results.setdefault(key, _Results()).add(reason, seen.at_ms)
        if reason in _REASONS:
            self._latest[key] = CheckFailure(*key, reason, seen.at_ms)
        else:
            self._latest.pop(key, None)

    def forget(self, service: str) -> None:
        """Drop the results of a service that has left the fleet."""
        for key in ((HEALTH_CHECK, service), (PROBE, service)):
            self._latest.pop(key, None)
            self._results.pop(key, None)

    def is_repeated(self, failure: CheckFailure) -> bool:
        """Check whether a probe or health check failed for this reason in two of its last four results."""
        return self._results[failure.check, failure.service].reasons.count(failure.reason) > 1

    def since_ms(self, failure: CheckFailure) -> int:
        """Return the time since which the check in ``failure`` has kept failing for the same reason."""
        return self._results[failure.check, failure.service].since_ms

    def other_result_ms(self, failure: CheckFailure) -> int:
        """Return when the check last passed or failed for another reason, or -1 if it never did."""
        return self._results[failure.check, failure.service].other_ms

    def recovered_ms(self, failure: CheckFailure) -> int:
        """Return when the check last had passed for ``RECOVERED_AFTER_MS`` in a row, or 0 if it never has."""
        return self._results[failure.check, failure.service].recovered_ms

    def current(self, now_ms: int = 0, service: str | None = None) -> Iterator[CheckFailure]:
        """Yield the failures of probes and health checks that are still current, health checks first.

        If ``service`` is given, only its failures are yielded. Without ``now_ms``, a failure counts
        until the next result, however old it is.
        """
        for _, failure in sorted(self._latest.items()):
            if service in (None, failure.service) and now_ms - failure.at_ms <= CURRENT_MS:
                yield failure
