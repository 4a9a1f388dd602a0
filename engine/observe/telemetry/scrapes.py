"""Conversion of scraped metrics and status responses to observations. No I/O."""

import msgspec

from engine.observe.fleet.manifest import FleetStatus
from engine.observe.telemetry.prometheus import ScrapedPage
from engine.observe.telemetry.samples import (
    LINK_ANSWERED_BYTES,
    LINK_CONNECT_FAILURES,
    LINK_CONNECTIONS,
    LINK_ERRORS,
    LINK_LATENCY_BUCKET,
    LINK_LATENCY_SUM,
    LINK_REQUEST_BYTES,
    LINK_REQUESTS,
    PROCESS_START,
    SERVICE_ERRORS,
    SERVICE_INFO,
    SERVICE_LATENCY_SUM,
    SERVICE_REQUESTS,
    LinkObservation,
    ServiceMetricsObservation,
)

MAX_COUNT = 1 << 53
"""Largest integer that a float represents exactly. Larger counter values are ignored."""
MAX_RELEASE_CHARACTERS = 40

_status_decoder = msgspec.json.Decoder(FleetStatus)


def status_in(body: bytes) -> FleetStatus | None:
    """Parse the orchestrator's response as a fleet status, or return None if it is invalid."""
    try:
        return _status_decoder.decode(body)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None


class _LinkTotals:
    """The counters of the calls between two services, accumulated while a scrape is parsed."""

    def __init__(self) -> None:
        self.values: dict[str, int] = {}
        self.finished = 0
        self.in_time = 0


def links_in(page: ScrapedPage, at_ms: int, latency_ms: int) -> list[LinkObservation]:
    """Return the call counters of each caller-callee pair in a proxy's scraped metrics ``page``.

    Calls over ``latency_ms`` count as slow. If no histogram bucket ends exactly there, the next
    larger one is used, so fewer calls count as slow.
    """
    found: dict[tuple[str, str], _LinkTotals] = {}
    buckets: dict[tuple[str, str], float] = {}
    for row in page.rows:
        caller, callee = row.labels.get("caller"), row.labels.get("callee")
        if not caller or not callee or not 0 <= row.value <= MAX_COUNT:
            continue
        link = (caller, callee)
        counted = found.setdefault(link, _LinkTotals())
        if row.name == LINK_LATENCY_BUCKET:
            _take_bucket(counted, buckets, link, row.labels.get("le", ""), row.value, latency_ms)
        elif row.name == LINK_LATENCY_SUM:
            counted.values[row.name] = round(row.value * 1_000)
        else:
            counted.values[row.name] = int(row.value)
    return [
        _link_observation(at_ms, link, counted, link in buckets) for link, counted in found.items()
    ]


def _take_bucket(
    counted: _LinkTotals,
    buckets: dict[tuple[str, str], float],
    link: tuple[str, str],
    limit: str,
    value: float,
    latency_ms: int,
) -> None:
    if limit == "+Inf":
        counted.finished = int(value)
        return
    try:
        ends_ms = float(limit) * 1_000
    except ValueError:
        return
    if latency_ms <= ends_ms < buckets.get(link, float("inf")):
        buckets[link] = ends_ms
        counted.in_time = int(value)


def _link_observation(
    at_ms: int, link: tuple[str, str], counted: _LinkTotals, timed: bool
) -> LinkObservation:
    values = counted.values
    return LinkObservation(
        at_ms=at_ms,
        caller=link[0],
        callee=link[1],
        requests=values.get(LINK_REQUESTS, 0),
        errors=values.get(LINK_ERRORS, 0),
        late=max(0, counted.finished - counted.in_time) if timed else 0,
        busy_ms=values.get(LINK_LATENCY_SUM, 0),
        connections=values.get(LINK_CONNECTIONS, 0),
        connect_failures=values.get(LINK_CONNECT_FAILURES, 0),
        request_bytes=values.get(LINK_REQUEST_BYTES, 0),
        answered_bytes=values.get(LINK_ANSWERED_BYTES, 0),
    )


def service_in(page: ScrapedPage, at_ms: int, service: str) -> ServiceMetricsObservation | None:
    """Return the request counts and release in a service's scraped metrics ``page``.

    Return None if it has no known metric. The metrics are attributed to ``service``, whatever their
    labels claim. Counters with extra labels (route, status code) are summed.
    """
    sums = {SERVICE_REQUESTS: 0, SERVICE_ERRORS: 0}
    busy_s, release, started_ms, known = 0.0, "", 0, False
    for row in page.rows:
        if not 0 <= row.value <= MAX_COUNT:
            continue
        if row.name in sums:
            sums[row.name] += int(row.value)
        elif row.name == SERVICE_LATENCY_SUM:
            busy_s += row.value
        elif row.name == SERVICE_INFO and row.value == 1:
            release = row.labels.get("release", "")[:MAX_RELEASE_CHARACTERS]
        elif row.name == PROCESS_START:
            started_ms = round(row.value * 1_000)
        known = True
    if not known:
        return None
    counts = sums[SERVICE_REQUESTS], sums[SERVICE_ERRORS]
    return ServiceMetricsObservation(
        at_ms, service, *counts, release, started_ms, round(1_000 * busy_s)
    )
