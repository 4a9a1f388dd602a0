"""The users' recent requests, derived from the running totals in check reports. No I/O."""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from engine.observe.checks.model import RequestTotals

MAX_STEPS = 4_096
"""Intervals that are kept: two minutes of reports on 32 busy upstreams."""
MAX_TOTALS = 256
"""Maximum number of totals that are read from one report."""


class RequestStep(NamedTuple):
    """The requests that one access log counted for one upstream between two reports."""

    from_ms: int
    at_ms: int
    service: str
    """The proxy or web server that writes the log."""
    upstream: str
    is_entry: bool
    requests: int
    failed: int
    internal_errors: int
    slow: int
    duration_ms: int = 0
    """Total time of the requests, or 0 if the log format has no durations."""

    @property
    def target(self) -> str:
        """The service that answered the requests, as far as the log shows."""
        return self.upstream or self.service


class RequestCounts:
    """The request counts of all access logs, for each interval in which there were requests."""

    def __init__(self) -> None:
        self._steps: deque[RequestStep] = deque(maxlen=MAX_STEPS)
        self._totals: dict[str, tuple[int, dict[tuple[str, str], RequestTotals]]] = {}
        """By node, the time of the newest report and its totals."""

    def add(self, node: str, totals: Sequence[RequestTotals], at_ms: int) -> list[RequestStep]:
        """Record the totals in a report of ``node``, and return the requests since its previous one."""
        previous = self._totals.get(node)
        if previous is not None and not totals:
            return []  # The collector may resume with the totals that it had.
        current = {(it.service, it.upstream): it for it in totals[:MAX_TOTALS]}
        self._totals[node] = (at_ms, current)
        if previous is None or not previous[1]:
            return []  # The age of the requests in the first totals is unknown.
        steps = [_step(previous[1].get(key), it, previous[0], at_ms) for key, it in current.items()]
        steps = [it for it in steps if it.requests]
        self._steps.extend(steps)
        return steps

    def since(self, from_ms: int) -> Iterator[RequestStep]:
        """Yield the intervals that ended after ``from_ms``, newest first."""
        for step in reversed(self._steps):
            if step.at_ms <= from_ms:
                return
            yield step

    def counted_services(self, since_ms: int) -> set[str]:
        """Return the proxies and upstreams whose totals were reported after ``since_ms``."""
        recent = (of_node for at_ms, of_node in self._totals.values() if at_ms > since_ms)
        return {name for of_node in recent for key in of_node for name in key if name}

    def is_entry(self, service: str) -> bool:
        """Check whether users call ``service`` directly and its access log is read."""
        totals = (it for _, of_node in self._totals.values() for it in of_node.values())
        return any(it.service == service and it.is_entry for it in totals)


def _step(
    before: RequestTotals | None, now: RequestTotals, from_ms: int, at_ms: int
) -> RequestStep:
    if before is None or now.requests < before.requests:  # The totals have started again at 0.
        before = RequestTotals(service=now.service)
    requests = max(0, now.requests - before.requests)
    failed, internal_errors, slow = (
        min(requests, max(0, new - old))
        for new, old in (
            (now.failed, before.failed),
            (now.internal_errors, before.internal_errors),
            (now.slow, before.slow),
        )
    )
    return RequestStep(
        from_ms,
        at_ms,
        now.service,
        now.upstream,
        now.is_entry,
        requests,
        failed,
        internal_errors,
        slow,
        max(0, now.duration_ms - before.duration_ms),
    )
