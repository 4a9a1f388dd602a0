"""Generation of a settings file for monitoring the services found by a backtest. No I/O."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.config.services import internal_name, toml
from engine.core.installation import COMMAND
from engine.core.quantities import pluralize
from engine.observe.platforms.discovered import kind_of
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.promql.model import MEMORY, PastFinding
from engine.reports.backtest.comparison import ComparedIncident
from engine.reports.backtest.fleet_history import ROLLOUT_S
from engine.reports.backtest.past_alerts import PastAlert
from engine.reports.backtest.proposals import looks_stateful
from engine.reports.backtest.query_plan import QueryPlan

SLO_TARGETS_PERMILLE = (999, 995, 990, 980, 950, 900)
"""Candidate availability targets, in per mille of requests."""

NOISY_PAGE_COUNT = 3
"""Number of false alarms from which a metric is commented out in the settings."""
MIN_USAGE_FOR_LIMIT = 0.5
"""Fraction of a resource that must have been in use for a limit to be suggested."""
RESTART_OBSERVATION_S = 900.0
"""A restart counts as harmless if no page or alert follows within this time."""
_RESOURCE_KEYWORDS = {
    "memory": {"memory", "mem", "heap"},
    "disk": {"disk", "filesystem", "volume", "storage"},
    "files": {"files", "fds", "descriptors"},
    "pool": {"pool", "connections"},
    "quota": {"quota"},
}
"""Keywords in metric names for each kind of limited resource."""
_SHARE = {"ratio", "percent", "pct", "percentage", "utilization", "utilisation", "share"}

_HEAD = (
    "# Your services, as named in their metrics. You can edit this file: "
    "docs/how-to/operations.md\n"
    'name = "hindsight"\n'
    f"earns_trust = true      # allow fixes step by step for each service: {COMMAND} policy "
    "trust\n"
    "\n"
    "[automation]            # observe only reports each fix; the other modes are ask and "
    "auto\n"
    'low = "observe"\n'
    'medium = "observe"\n'
    'high = "observe"\n'
)


def achieved_slo_permille(requests: float, failed: float) -> int:
    """Return the strictest availability target that was met over the whole backtest.

    Return 0 if none was met or there are no request counts.
    """
    if not requests:
        return 0
    return next((it for it in SLO_TARGETS_PERMILLE if failed <= requests * (1 - it / 1_000)), 0)


def noisy_metrics(found: Sequence[ComparedIncident]) -> dict[str, int]:
    """Return the metrics that repeatedly caused only false alarms, with their page counts.

    The result is empty if no real alert, page or restart is known, because noise then cannot be
    distinguished from unnoticed failures.
    """
    if not any(it.alerts or it.done for it in found):
        return {}
    calls = [it for it in found if it.noticed.is_call]
    counts = Counter(it.noticed.signal for it in calls)
    confirmed_signals = {it.noticed.signal for it in calls if it.alerts or it.done}
    return {
        it: times
        for it, times in counts.items()
        if times >= NOISY_PAGE_COUNT and it not in confirmed_signals
    }


def harmless_restarts(
    starts: Iterable[ChangeEvent],
    found: Sequence[ComparedIncident],
    past_alerts: Sequence[PastAlert],
) -> dict[str, int]:
    """Return the restart count of each stateless service whose past restarts were all harmless.

    A restart is harmless if no alert or page for the service followed soon after, and no
    incident of the service went on after it, as in a crash loop.
    """
    times, harmed = Counter[str](), set[str]()
    for start in starts:
        if start.service and not looks_stateful(start.service):
            times[start.service] += 1
            failure_times_s = [
                *(
                    it.noticed.since_s
                    for it in found
                    if it.noticed.is_call and start.service in it.noticed.services
                ),
                *(it.from_s for it in past_alerts if it.service == start.service),
            ]
            is_in_incident = any(
                it.noticed.is_call
                and start.service in it.noticed.services
                and it.noticed.since_s <= start.at_s < it.noticed.until_s - ROLLOUT_S
                for it in found
            )
            if is_in_incident or any(
                0 <= it - start.at_s < RESTART_OBSERVATION_S for it in failure_times_s
            ):
                harmed.add(start.service)
    return {it: count for it, count in times.items() if it not in harmed}


def limit_of(metric: str, peak: float) -> tuple[str, float] | None:
    """Return the resource kind and the limit to suggest for a utilization metric, given its peak value.

    Return None if the metric is not a utilization ratio or its peak was too low.
    """
    words = set(re.split(r"[^a-z]+", metric.lower()))
    kind = next((it for it, named in _RESOURCE_KEYWORDS.items() if words & named), "")
    if not kind or not words & _SHARE or not 0 < peak <= 100:
        return None
    limit = 1.0 if peak <= 1 else 100.0
    return (kind, limit) if peak >= MIN_USAGE_FOR_LIMIT * limit else None


class SuggestedLimit(NamedTuple):
    """A resource limit to write into the generated settings."""

    service: str
    metric: str
    kind: str
    limit: float


def memory_limits(findings: Iterable[PastFinding]) -> list[SuggestedLimit]:
    """Return the latest memory limit of each service whose container came close to that limit."""
    found = (it.finding for it in sorted(findings, key=lambda it: it.from_s))
    latest = {it.service: it.limit for it in found if it.check == "memory.limit" and it.limit}
    return [SuggestedLimit(name, MEMORY, "memory", it) for name, it in latest.items() if name]


class SuggestedFleet(NamedTuple):
    """The facts about a fleet from which its settings file is generated."""

    url: str
    token_file: str
    services: tuple[str, ...]
    calls: tuple[tuple[str, str], ...]
    """Pairs of caller and callee."""
    kept_permille: int = 0
    """The availability target that the fleet met, in per mille, or 0 if requests are not counted."""
    noisy: Mapping[str, int] = {}
    """The metrics to comment out, with their numbers of false alarms."""
    restarted: Mapping[str, int] = {}
    """The services that were restarted without harm, with their restart counts."""
    limits: Sequence[SuggestedLimit] = ()
    tenant: str = ""
    username: str = ""
    label: str = ""
    """The label that the user has chosen to identify services, if any."""


def settings_text(fleet: SuggestedFleet, plan: QueryPlan) -> str:
    """Return a complete settings file with the backtest's metrics, services and call graph."""
    slo_section = (
        "[slo]                   # the availability achieved in the backtest\n"
        f"availability_permille = {fleet.kept_permille}\n"
    )
    parts = [_HEAD, *([slo_section] if fleet.kept_permille else [])]
    return "\n".join([*parts, *_metrics(fleet, plan), *_limits(fleet.limits), *_services(fleet)])


def _metrics(fleet: SuggestedFleet, plan: QueryPlan) -> Iterator[str]:
    yield f"[[prometheus]]\nurl = {toml(fleet.url)}"
    if fleet.token_file:
        yield f"token_file = {toml(fleet.token_file)}"
    if fleet.tenant:
        yield f"tenant = {toml(fleet.tenant)}"
    if fleet.username:
        yield f"username = {toml(fleet.username)}"
    if fleet.label:
        yield f"service_label = {toml(fleet.label)}"
    ignored = [
        f"  {toml(metric)}, # would have paged {times} times with no real alert, page or restart nearby\n"
        for metric in dict.fromkeys(it.metric for it in plan.queries)
        if (times := next((n for name, n in fleet.noisy.items() if _is_of(name, metric)), 0))
    ]
    yield f"ignore = [\n{''.join(ignored)}]\n" if ignored else ""


def _is_of(signal: str, metric: str) -> bool:
    return signal == metric or signal.startswith(f"{metric}.to.")


def _limits(limits: Iterable[SuggestedLimit]) -> Iterator[str]:
    for it in limits:
        yield f"[[limit]]\nservice = {toml(it.service)}\nmetric = {toml(it.metric)}"
        yield f"kind = {toml(it.kind)}\nlimit = {it.limit:.15g}\n"


def _services(fleet: SuggestedFleet) -> Iterator[str]:
    # Names such as "Payments" and "payments" are the same service.
    for name in {internal_name(it): it for it in fleet.services}.values():
        yield f"[[service]]\nname = {toml(name)}"
        kind = kind_of(name)[0]
        if kind != "http":
            yield f"kind = {toml(kind)}"
        if looks_stateful(name):
            yield "stateful = true"
        times = fleet.restarted.get(name, 0)
        if times:
            why = f"restarted {pluralize(times, 'time')} in the backtest without causing a page"
            yield f'may = {{ restart-service = "ask" }} # {why}'
        callees = [callee for caller, callee in fleet.calls if caller == name]
        if callees:
            yield f"calls = {toml(callees)}"
        yield ""
