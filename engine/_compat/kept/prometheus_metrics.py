"""The earlier selection of one request metric and one service label for a Prometheus server. No I/O."""

from collections import Counter
from collections.abc import Iterable, Mapping

from engine.config.discovery.prometheus_metrics import Metrics
from engine.telemetry.calls.metric_dialects import DIALECTS, CallMetricPart, read
from engine.telemetry.service_names import ServiceNames

__all__ = ["Metrics", "choose_service_label", "request_metrics"]

LABELS = (
    "service", "service_name", "app", "application", "job", "deployment", "container", "workload",
    "exported_service", "exported_job", "destination_service_name",
)  # fmt: skip
"""Labels that may contain a service name, most reliable first."""
MAX_METRICS = 4


def request_metrics(names: Iterable[str]) -> tuple[str, ...]:
    """Select one request counter, and the matching latency metrics, from a server's metric names."""
    known = [(series, name) for name in names if (series := read(name)) is not None]
    calls = [
        (list(DIALECTS).index(series.name), name)
        for series, name in known
        if series.part is CallMetricPart.CALLS
    ]
    if not calls:
        return ()
    place, first = min(calls)
    chosen = list(DIALECTS)[place]
    times = [
        name
        for series, name in known
        if series.part is CallMetricPart.TIME and series.name == chosen
    ]
    return (first, *times)[:MAX_METRICS]


def choose_service_label(
    url: str,
    names: tuple[str, ...],
    series: Iterable[Mapping[str, str]],
    services: Iterable[str],
    aliases: Iterable[tuple[str, Iterable[str]]] = (),
) -> Metrics:
    """Return the metrics to query, with the label that matches the most services or aliases."""
    known = ServiceNames(services, aliases)
    found: dict[str, set[str]] = {label: set() for label in LABELS}
    for labels in series:
        for label in LABELS:
            service = known.match(labels.get(label, ""))
            if service is not None:
                found[label].add(service)
    counts = Counter({label: len(names) for label, names in found.items() if names})
    if not counts:
        return Metrics(url)
    label = counts.most_common(1)[0][0]
    return Metrics(url, names, label, frozenset(found[label]))
