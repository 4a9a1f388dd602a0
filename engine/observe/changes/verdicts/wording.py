"""Sentences for people about a change's verdict. No I/O."""

from collections.abc import Iterable, Mapping

from engine.core.quantities import format_duration, format_size, pluralize
from engine.core.types import ChangeVerdict, Figure
from engine.observe.changes.verdicts.ids import RESTARTS_BEFORE_MS, Metric, Reason

REASONS: Mapping[str, str] = {
    Reason.NO_REGRESSION: "The service works as well as before the change.",
    Reason.NO_MORE_ERRORS: "The error rate has not risen significantly. Latency was not compared.",
    Reason.ALARM: "An alarm of the service has fired, or its caller has failed, since the change.",
    Reason.NEARBY_FAILURE: "The failure fits the change, but did not clearly begin with it.",
    Reason.NOT_STARTED: "The service has not come up since the change.",
    Reason.PODS_FAIL: "The pods that have the change do not start, or keep failing.",
    Reason.CRASHES: "The service has crashed repeatedly since the change.",
    Reason.ERRORS: "More requests have failed since the change.",
    Reason.REJECTED: "A route that worked before the change now answers with HTTP 4xx.",
    Reason.LATENCY: "Requests have been much slower since the change.",
    Reason.FAILED_CHECKS: "Health checks or probes have failed since the change.",
    Reason.NEW_EXCEPTIONS: "The service has repeatedly logged new errors since the change.",
    Reason.MEMORY_GROWTH: "The service's memory has grown steadily since the change.",
    Reason.FILE_GROWTH: "The service's open files have grown steadily since the change.",
    Reason.TASK_GROWTH: "The service's processes and threads have grown steadily since the change.",
    Reason.POSSIBLE_LEAK: "The service may have a leak. Its usage has not levelled off since the change.",
    Reason.LATENCY_NOT_MEASURED: "The error rate has not risen, but latency was not compared. That "
    "needs the durations of requests, as in an access log (docs/how-to/checks.md#access-logs).",
    Reason.NEW_FINDING: "A direct check has found a problem that began with the change.",
    Reason.WORK_STOPPED: "The service's background work has stopped or failed since the change.",
    Reason.TOO_LITTLE_TRAFFIC: "There has been too little traffic to judge the change.",
    Reason.NOT_LOADED: "The service has not loaded the change yet. Reload or restart the service.",
    Reason.FAILED_BEFORE: "The service fails, but its failures began before the change.",
    Reason.OTHER_CAUSE: "The service has had failures that the change does not explain.",
    Reason.SUPERSEDED: "Another change followed before this change could be judged.",
    Reason.UNCLEAR: "Some readings are worse than before, but not enough to rule out chance.",
    Reason.NO_READINGS: "The service was not measured at the time of the change.",
    Reason.HOST_CHANGE: "A change of the host is recorded, but no service is judged by it.",
}
UNREQUESTED = "The service keeps running without repeated new errors. No requests were measured."


def describe_verdict(
    verdict: ChangeVerdict | None,
    reason: str = "",
    figures: Iterable[Figure] = (),
    routes: Mapping[str, str] | None = None,
) -> list[str]:
    """Return a sentence with the verdict and its reason, and then one sentence for each figure.

    ``routes`` maps a figure's ``about`` to the route's name. The deciding figure comes first.
    """
    if verdict is None:
        return ["No verdict yet. The agents are comparing the service before and after the change."]
    first = f"{verdict.value.capitalize()}. {REASONS.get(reason, '')}".strip()
    figures = tuple(figures)
    metrics = {it.metric for it in figures}
    if (
        verdict is ChangeVerdict.HEALTHY
        and metrics
        and metrics.isdisjoint((Metric.REQUESTS, Metric.ERRORS))
    ):
        first = f"Healthy. {UNREQUESTED}"
    return [first, *(describe_figure(it, routes or {}) for it in figures)]


def describe_figure(figure: Figure, routes: Mapping[str, str]) -> str:
    """Return one comparison as a sentence, such as "Requests: 400 before, 213 after."."""
    label, before, after = _columns(figure)
    if figure.metric == Metric.RESTARTS:
        return f"{label}: {before} in the {format_duration(RESTARTS_BEFORE_MS)} before the change, {after} since."
    if figure.about:
        label += f" of {routes.get(figure.about, 'one route')}"
    noun = {
        Metric.ERRORS: "request",
        Metric.REJECTED: "request",
        Metric.LATENCY: "request",
        Metric.FAILED_CHECKS: "check",
    }
    unit = next((name for metric, name in noun.items() if metric == figure.metric), "")
    basis = f" ({pluralize(figure.samples, unit)})" if unit and figure.samples else ""
    return f"{label}: {before} before, {after} after{basis}."


def _columns(figure: Figure) -> tuple[str, str, str]:
    """Return the label of a figure, and its two values with their unit."""
    label, show = {
        Metric.REQUESTS.value: ("Requests", _number),
        Metric.ERRORS.value: ("Error rate", _percent),
        Metric.REJECTED.value: ("Share of 4xx responses", _percent),
        Metric.LATENCY.value: ("Mean latency", _milliseconds),
        Metric.FAILED_CHECKS.value: ("Failed health checks and probes", _percent),
        Metric.RESTARTS.value: ("Restarts", _number),
        Metric.DOWNTIME.value: ("Downtime", format_duration),
        Metric.NEW_EXCEPTIONS.value: ("Log lines with new kinds of exception", _number),
        Metric.ERROR_LINES.value: ("Error lines in the log within a minute", _number),
        Metric.MEMORY.value: ("Memory", _kibibytes),
        Metric.MEMORY_GROWTH.value: ("Memory growth per minute", _kibibytes),
        Metric.FILES.value: ("Open files", _number),
        Metric.FILE_GROWTH.value: ("Growth of open files per minute", _number),
        Metric.TASKS.value: ("Processes and threads", _number),
        Metric.TASK_GROWTH.value: ("Growth of processes and threads per minute", _number),
        Metric.FINDINGS.value: ("Critical findings", _number),
    }.get(figure.metric, (figure.metric, _number))
    return label, show(figure.before), show(figure.after)


def _number(value: int) -> str:
    return f"{value:,}"


def _percent(permille: int) -> str:
    return f"{permille / 10:g} %"


def _milliseconds(value: int) -> str:
    return f"{value:,} ms"


def _kibibytes(value: int) -> str:
    return format_size(max(0, value) << 10)
