"""Selects and describes single requests from access logs. No I/O."""

from collections import Counter
from collections.abc import Mapping, Sequence

from engine.observe.checks.traffic.log_fields import ABANDONED
from engine.observe.checks.traffic.request_samples import LoggedRequest, RequestSample
from engine.reports.incidents.diagnostics.wording import clock_time
from engine.stream.queries import Diagnostics, RequestsQuery

MAX_SHOWN = 100
_LEFT_OUT = (
    "Requests of robots, of health checks and to ignored paths are not kept, nor are 4xx responses "
    "of unknown routes. Query strings, bodies and clients are never kept."
)


def describe_requests(
    found: Sequence[LoggedRequest], complete_since_ms: Mapping[str, int], query: RequestsQuery
) -> Diagnostics:
    """Return the requests around the query's time, or else around the first failed or slow one.

    ``complete_since_ms`` has an entry for each service whose access log was searched.
    """
    if not complete_since_ms:
        about = f" with requests to {query.service}" if query.service else ""
        return Diagnostics(
            missing=(f"No access log{about} is read on the machine that was asked.",)
        )
    missing = [
        f"Before {clock_time(since_ms)}, only some requests in the log of {service} are kept."
        for service, since_ms in complete_since_ms.items()
        if since_ms > query.from_ms
    ]
    ordered = sorted(found, key=lambda it: it.sample.at_ms)
    statuses = Counter(it.sample.status for it in ordered).most_common(8)
    lines = [
        f"Kept requests from {clock_time(query.from_ms)} to {clock_time(query.to_ms)}, by status: "
        + (", ".join(f"HTTP {status} {count} times" for status, count in statuses) or "none")
    ]
    matching = [it for it in ordered if _matches(it.sample, query.status)]
    if not matching:
        return Diagnostics(tuple(lines), ("No kept request matches.", *missing, _LEFT_OUT))
    if query.around_ms:
        marks = (it.sample.at_ms >= query.around_ms for it in matching)
    else:
        marks = (it.sample.is_failed or it.sample.is_slow for it in matching)
    middle = next((index for index, is_it in enumerate(marks) if is_it), len(matching))
    limit = max(1, min(query.limit, MAX_SHOWN))
    start = max(0, min(middle - limit // 3, len(matching) - limit))
    shown = matching[start : start + limit]
    lines.append("In the order of the log. Each time is up to about 1 s after the request ended:")
    lines += map(_line, shown)
    if len(shown) < len(matching):
        later = len(matching) - start - len(shown)
        missing.append(f"{start} earlier and {later} later requests are not shown. Set around.")
    return Diagnostics(tuple(lines), (*missing, _LEFT_OUT))


def _matches(sample: RequestSample, status: str) -> bool:
    if status == "failed":
        return sample.is_failed
    if status == "slow":
        return sample.is_slow
    return status in ("any", str(sample.status), f"{sample.status // 100}xx")


def _line(request: LoggedRequest) -> str:
    it = request.sample
    path = it.route.partition(" ")[2]
    parts = [
        f"{it.method} {path if path.startswith('/') else f'({it.route})'}",
        f"HTTP {it.status}" + " (the client gave up)" * (it.status == ABANDONED),
        f"{it.duration_ms} ms" + " (SLOW)" * it.is_slow if it.duration_ms >= 0 else "",
        " ".join(filter(None, ("upstream", request.upstream_service, it.upstream)))
        if request.upstream_service or it.upstream
        else "",
    ]
    return f"  {clock_time(it.at_ms)} {request.service}: {', '.join(filter(None, parts))}"
