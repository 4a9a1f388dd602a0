"""The newest requests of an access log, and those around the start of failures. No I/O."""

from collections import deque
from itertools import islice

import msgspec

from engine.observe.checks.traffic.log_fields import ABANDONED, MIN_CLIENT_WAIT_MS, Request
from engine.observe.checks.traffic.routes import METHODS

MAX_NEWEST = 1_000
MAX_ONSETS = 10
AROUND_ONSET = 50
"""Number of requests that are kept on each side of an onset."""
QUIET_MS = 60_000
"""A failed or slow request is an onset if its route has had none with its status for this long."""
MIN_ONSET_GAP_MS = 30_000
"""When a whole site fails, the onsets of its other routes must not replace the first one."""
MAX_SYMPTOMS = 1_024


class RequestSample(msgspec.Struct, frozen=True, gc=False):
    """One request, without its path, its query string or anything about its client."""

    number: int
    """The position among the counted requests of its log."""
    at_ms: int
    """When the line was read, which is about a second after the request ended."""
    method: str
    route: str
    status: int
    duration_ms: int
    """Negative if the log has no durations."""
    upstream: str
    is_failed: bool
    is_slow: bool
    site: str = ""
    """The site, if the line itself shows it."""


class LoggedRequest(msgspec.Struct, frozen=True):
    """A request with the service that logged it, and the service behind its upstream if that is known."""

    service: str
    upstream_service: str
    sample: RequestSample
    site: str = ""


class RequestSamples:
    """A bounded selection of one log's requests, in memory."""

    def __init__(self) -> None:
        self._newest = deque[RequestSample](maxlen=MAX_NEWEST)
        self._onsets = deque[list[RequestSample]](maxlen=MAX_ONSETS)
        self._symptoms_ms: dict[tuple[str, int], int] = {}
        self._onset_ms = -MIN_ONSET_GAP_MS
        self._count = self._keep_until = 0

    def add(
        self, now_ms: int, request: Request, route: str, upstream: str, *, is_slow: bool = False
    ) -> None:
        """Record a request under its masked ``route``."""
        status, duration_ms = request.status, request.duration_ms
        is_failed = status > ABANDONED or (
            status == ABANDONED and not 0 <= duration_ms < MIN_CLIENT_WAIT_MS
        )
        method = request.method if request.method in METHODS else "OTHER"
        self._count += 1
        sample = RequestSample(
            self._count,
            now_ms,
            method,
            route,
            status,
            duration_ms,
            upstream,
            is_failed,
            is_slow,
            request.site,
        )
        if (is_failed or is_slow) and self._is_onset(sample):
            self._onsets.append([*islice(reversed(self._newest), AROUND_ONSET)])
            self._onset_ms, self._keep_until = now_ms, self._count + AROUND_ONSET
        if self._count <= self._keep_until:
            self._onsets[-1].append(sample)
        self._newest.append(sample)

    def _is_onset(self, sample: RequestSample) -> bool:
        last_ms = self._symptoms_ms.pop(symptom := (sample.route, sample.status), None)
        self._symptoms_ms[symptom] = sample.at_ms
        if len(self._symptoms_ms) > MAX_SYMPTOMS:
            del self._symptoms_ms[next(iter(self._symptoms_ms))]
        is_new = last_ms is None or sample.at_ms - last_ms >= QUIET_MS
        return is_new and not 0 <= sample.at_ms - self._onset_ms < MIN_ONSET_GAP_MS

    @property
    def complete_since_ms(self) -> int:
        """The time before which only the requests around onsets are kept, or 0 if all are kept."""
        return self._newest[0].at_ms if self._count > MAX_NEWEST else 0

    def between(self, from_ms: int, to_ms: int) -> list[RequestSample]:
        """Return the kept requests of a period, in the order of the log."""
        kept = {it.number: it for part in (*self._onsets, self._newest) for it in part}
        return [it for _, it in sorted(kept.items()) if from_ms <= it.at_ms <= to_ms]
