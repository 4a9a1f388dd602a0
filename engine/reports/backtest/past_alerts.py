"""The real alerts, pages and service starts during a backtest's time range. No I/O."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.platform_history import STARTED
from engine.observe.telemetry.promql.labels import ENVIRONMENT, NAMESPACE, SERVICE
from engine.observe.telemetry.promql.naming import first_value
from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest.query_plan import OBJECTION
from engine.reports.backtest.responses import PrometheusSeries

IGNORED_SEVERITIES = frozenset({"info", "none", "debug"})
"""Severities of alerts that do not indicate a failure, such as a dead man's switch."""
MAX_FLAP_GAP_S = 600.0
"""An alert has ended after a gap longer than this. A shorter gap counts as flapping."""
MAX_ALERTS = 20_000
MAX_LEFT_OUT_NAMES = 30
"""Maximum number of alerts that are named for each reason to leave them out."""


class PastAlert(NamedTuple):
    """A real alert or page, with its start and end time."""

    name: str
    service: str
    """The affected service, or empty if the alert names no known service."""
    from_s: float
    to_s: float
    is_page: bool = False
    """True for a page from a user-supplied table, false for a Prometheus alert."""


class Firing(NamedTuple):
    """A Prometheus alert and the sample times at which it was firing, from one query response."""

    name: str
    service: str
    at_s: tuple[float, ...]


def parse_firings(
    found: Iterable[PrometheusSeries], names: ServiceNames, label: str
) -> list[Firing]:
    """Return the firing alerts in a query response, except those that ``left_out_alerts`` lists."""
    fired = []
    for series in found:
        labels = series.metric
        if _reason_to_leave_out(labels):
            continue
        service = _service(labels, names, label)
        times = tuple(at_s for at_s, _ in series.values)
        fired.append(Firing(labels.get("alertname", "an alert"), service, times))
    return fired


def _reason_to_leave_out(labels: Mapping[str, str]) -> str:
    if labels.get("alertname") == "Watchdog":
        return "this alert always fires, to show that alerting works"
    if why := labels.get(OBJECTION):
        scopes = filter(None, (first_value(labels, it) for it in (ENVIRONMENT, NAMESPACE)))
        return f"{why} ({', '.join(scopes)})"
    severity = labels.get("severity", "").lower()
    return f"the severity {severity} indicates no failure" * (severity in IGNORED_SEVERITIES)


def left_out_alerts(label_sets: Iterable[Mapping[str, str]]) -> list[str]:
    """Return one sentence for each reason why alerts are not compared, with the alerts' names."""
    names = defaultdict[str, set[str]](set)
    for labels in label_sets:
        if reason := _reason_to_leave_out(labels):
            names[reason].add(labels.get("alertname", "without a name"))
    sentences = []
    for reason, found in sorted(names.items()):
        more = len(found) - MAX_LEFT_OUT_NAMES
        shown = ", ".join(sorted(found)[:MAX_LEFT_OUT_NAMES]) + f" and {more} more" * (more > 0)
        sentences.append(f"The {'alerts' if len(found) > 1 else 'alert'} {shown}: {reason}.")
    return sentences


def _service(labels: Mapping[str, str], names: ServiceNames, label: str) -> str:
    by_service_label = (
        names.match(labels.get(key, "")) for key in (label, *SERVICE) if labels.get(key)
    )
    by_location = (
        names.match_location(labels[key]) for key in ("pod", "instance") if labels.get(key)
    )
    return next(filter(None, (*by_service_label, *by_location)), "")


def alerts_of(fired: Iterable[Firing], step_s: float) -> tuple[list[PastAlert], int]:
    """Merge the sample times at which alerts were firing into alerts with a start and an end.

    Return the newest ``MAX_ALERTS`` alerts, sorted by start time, and the number of older ones dropped.
    """
    times: dict[tuple[str, str], set[float]] = defaultdict(set)
    for it in fired:
        times[it.name, it.service].update(it.at_s)
    past_alerts = []
    for (name, service), at_s in times.items():
        for from_s, to_s in _contiguous_ranges(sorted(at_s), max(MAX_FLAP_GAP_S, 2 * step_s)):
            past_alerts.append(PastAlert(name, service, from_s, to_s))
    past_alerts.sort(key=lambda it: it.from_s)
    return past_alerts[-MAX_ALERTS:], max(0, len(past_alerts) - MAX_ALERTS)


def _contiguous_ranges(times: Sequence[float], apart_s: float) -> Iterable[tuple[float, float]]:
    """Yield the time ranges in ``times`` that have no gap longer than ``apart_s``."""
    from_s = last_s = times[0] if times else 0.0
    for at_s in times[1:]:
        if at_s - last_s > apart_s:
            yield from_s, last_s
            from_s = at_s
        last_s = at_s
    if times:
        yield from_s, last_s


def starts_of(found: Iterable[PrometheusSeries], label: str) -> list[ChangeEvent]:
    """Return an event for each service start that the given process start time metrics show.

    The metrics do not show who started the service.
    """
    starts = {
        (round(float(text)), series.metric.get(label, ""))
        for series in found
        for _, text in series.values
    }
    return [ChangeEvent(at_s, STARTED, "", service) for at_s, service in sorted(starts)]
