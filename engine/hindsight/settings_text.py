"""The settings with which a fleet of this past can be watched from now on (pure)."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.fleet_in_settings import internal_name, toml
from engine.hindsight.asked import Plan
from engine.hindsight.comparing import Compared
from engine.hindsight.proposing import keeps_data
from engine.hindsight.tellings import Telling
from engine.orchestrators.found import counted, kind_of
from engine.telemetry.context import Change

__all__ = ["Limit", "Watched", "kept_permille", "limit_of", "noisy", "restarted", "settings_text"]

PROMISES = (999, 995, 990, 980, 950, 900)
"""Per mille of requests that may be promised."""

NOISY = 3
"""Calls in vain by one metric, from which on it is left out."""
WORTH_A_LIMIT = 0.5
"""Who never used more of it is far from running out."""
AFTER_S = 900.0
"""A start is harmless when nobody is called for so long."""
_USED_UP = {
    "memory": {"memory", "mem", "heap"},
    "disk": {"disk", "filesystem", "volume", "storage"},
    "files": {"files", "fds", "descriptors"},
    "pool": {"pool", "connections"},
    "quota": {"quota"},
}
"""Words for what has a limit, by how the engine calls it."""
_SHARE = {"ratio", "percent", "pct", "percentage", "utilization", "utilisation", "share"}

_HEAD = """\
# Your services, as their metrics name them. Edit it as you like: docs/operations.md
name = "hindsight"
earns_trust = true      # step by step, service by service: main.py trust

[automation]            # it says what it would do, and does nothing; else: ask, auto
low = "observe"
medium = "observe"
high = "observe"
"""


def kept_permille(requests: float, failed: float) -> int:
    """The strictest promise that was kept over the whole past; 0 where none was, or nobody counts requests."""
    if not requests:
        return 0
    return next((it for it in PROMISES if failed <= requests * (1 - it / 1_000)), 0)


def noisy(found: Sequence[Compared]) -> dict[str, int]:
    """Metrics that called people again and again, and nobody else ever; how often.

    Where no alert, page or start is known at all, nothing tells noise from trouble that nobody saw.
    """
    if not any(it.told or it.done for it in found):
        return {}
    calls = [it for it in found if it.noticed.is_call]
    counts = Counter(it.noticed.signal for it in calls)
    heard = {it.noticed.signal for it in calls if it.told or it.done}
    return {it: times for it, times in counts.items() if times >= NOISY and it not in heard}


def restarted(
    starts: Iterable[Change], found: Sequence[Compared], told: Sequence[Telling]
) -> dict[str, int]:
    """Services without data that were started anew, and nobody was or would have been called soon after; how often."""
    times, harmed = Counter[str](), set[str]()
    for start in starts:
        if start.service and not keeps_data(start.service):
            times[start.service] += 1
            troubles = [
                *(
                    it.noticed.since_s
                    for it in found
                    if it.noticed.is_call and start.service in it.noticed.services
                ),
                *(it.from_s for it in told if it.service == start.service),
            ]
            if any(0 <= it - start.at_s < AFTER_S for it in troubles):
                harmed.add(start.service)
    return {it: count for it, count in times.items() if it not in harmed}


def limit_of(metric: str, most: float) -> tuple[str, float] | None:
    """The kind of what may be used up, and its limit, where ``metric`` is a share that was at ``most`` so high."""
    words = set(re.split(r"[^a-z]+", metric.lower()))
    kind = next((it for it, named in _USED_UP.items() if words & named), "")
    if not kind or not words & _SHARE or not 0 < most <= 100:
        return None
    limit = 1.0 if most <= 1 else 100.0
    return (kind, limit) if most >= WORTH_A_LIMIT * limit else None


class Limit(NamedTuple):
    """What must not be used up."""

    service: str
    metric: str
    kind: str
    limit: float


class Watched(NamedTuple):
    """What a fleet is known by."""

    url: str
    token_file: str
    services: tuple[str, ...]
    calls: tuple[tuple[str, str], ...]
    """Caller and callee."""
    kept_permille: int = 0
    """Of requests that were answered well in its past; 0 where nobody counts them."""
    noisy: Mapping[str, int] = {}
    """Metrics that are not asked for, by how often they called in vain."""
    restarted: Mapping[str, int] = {}
    """Services that were started anew without harm, by how often."""
    limits: Sequence[Limit] = ()
    tenant: str = ""


def settings_text(fleet: Watched, plan: Plan) -> str:
    """A whole file: the same metrics as were judged, and each service with whom it calls."""
    promise = f"[objective]             # as kept in this past\navailability_permille = {fleet.kept_permille}\n"
    parts = [_HEAD, *([promise] if fleet.kept_permille else [])]
    return "\n".join([*parts, *_metrics(fleet, plan), *_limits(fleet.limits), *_services(fleet)])


def _metrics(fleet: Watched, plan: Plan) -> Iterator[str]:
    yield f"[[prometheus]]\nurl = {toml(fleet.url)}"
    if fleet.token_file:
        yield f"token_file = {toml(fleet.token_file)}"
    if fleet.tenant:
        yield f"tenant = {toml(fleet.tenant)}"
    yield "query = ["
    for it in plan.queries:
        row = {
            "metric": it.metric, "promql": it.of_service, "service_label": plan.label, "kind": "gauge",
        }  # fmt: skip
        times = next((count for name, count in fleet.noisy.items() if _is_of(name, it.metric)), 0)
        if times:
            yield f"  # called {times} times when no alert, page or start was near:"
        yield f"  {'# ' if times else ''}{toml(row)},"
    yield "]\n"


def _is_of(signal: str, metric: str) -> bool:
    return signal == metric or signal.startswith(f"{metric}.to.")


def _limits(limits: Iterable[Limit]) -> Iterator[str]:
    for it in limits:
        yield f"[[limit]]\nservice = {toml(it.service)}\nmetric = {toml(it.metric)}"
        yield f"kind = {toml(it.kind)}\nlimit = {it.limit:g}\n"


def _services(fleet: Watched) -> Iterator[str]:
    # Payments and payments are one service, by whichever name telemetry calls it.
    for name in {internal_name(it): it for it in fleet.services}.values():
        yield f"[[service]]\nname = {toml(name)}"
        kind = kind_of(name)[0]
        if kind != "http":
            yield f"kind = {toml(kind)}"
        if keeps_data(name):
            yield "stateful = true"
        times = fleet.restarted.get(name, 0)
        if times:
            why = (
                f"started anew {counted(times, 'time')} in this past, and nobody was called for it"
            )
            yield f'may = {{ restart-service = "ask" }} # {why}'
        callees = [callee for caller, callee in fleet.calls if caller == name]
        if callees:
            yield f"calls = {toml(callees)}"
        yield ""
