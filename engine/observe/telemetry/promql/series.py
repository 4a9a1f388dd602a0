"""The queries for the time series of services, and the naming of their results. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from engine.observe.telemetry.metric_conventions import RequestFamily, Viewpoint, any_of
from engine.observe.telemetry.promql import labels, model
from engine.observe.telemetry.promql.answers import Labels
from engine.observe.telemetry.promql.families import FamilyQueries
from engine.observe.telemetry.promql.inventory import Inventory
from engine.observe.telemetry.promql.naming import ServiceNamer, first_value
from engine.observe.telemetry.promql.syntax import WINDOW, selector

MAX_CALLEES = 20
"""Maximum number of callees per service and family. A crawler or a webhook sender has thousands."""
_DESTINATION_SCOPE = ("destination_workload_namespace", "destination_service_namespace")
_IGNORED_START = any_of(
    lambda it: it.own_metrics,
    r"ALERTS|scrape_|prometheus_|alertmanager_|promhttp_|net_conntrack_|go_|python_|nodejs_"
    r"|otelcol_|node_|container_|machine_|cadvisor_|probe_|blackbox_|etcd_|coredns_|grafana_"
    r"|thanos_|loki_|vm_|vmagent_|istio_|kong_|workqueue_|rest_client_|traces_|up$",
)
_IGNORED = re.compile(
    rf"^(?:{_IGNORED_START.pattern})"
    r"|(?:_bucket|_created|_info|_timestamp|_timestamp_seconds|_time_seconds|_max_fds|_boot_time"
    r"|_seconds_max)$"
)
"""Metrics of exporters and proxies, which are read separately, of runtimes and of the monitoring stack."""
_IMPORTANCE = tuple(
    re.compile(it)
    for it in (
        r"err|fail|timeout|reject|drop|refus|exception|retr[yi]",
        r"healthy|ready|success|availab",
        r"duration|latency|seconds_(?:sum|count)",
        r"queue|lag|backlog|pending|pool|connection|cpu|memory|heap|thread|usage|utilization|cache",
    )
)


class Subject(Enum):
    """How the labels of a query's results name a service."""

    APPLICATION = auto()
    BACKEND = auto()
    WORKLOAD = auto()
    STORE = auto()


class SeriesQuery(NamedTuple):
    """A query whose results become one metric of several services.

    If several queries give the same metric of one service, the first that has a value counts.
    """

    metric: str
    promql: str
    """The expression, with the placeholder ``WINDOW``."""
    source: str
    """The server's metric whose sample interval decides the window."""
    subject: Subject = Subject.APPLICATION
    is_rate: bool = False
    """Whether the values are per-second rates. Several series of one service are then added."""
    keys: tuple[str, ...] = ()
    """The labels that name a backend, or the kind of a data store."""
    peer_keys: tuple[str, ...] = ()
    skipped: frozenset[str] = frozenset()
    """The services that have the metric from a better source."""
    callees: frozenset[tuple[str, str]] = frozenset()
    """The known pairs of caller and callee. Other callees are kept only if they are services."""

    def subject_of(self, row: Labels, namer: ServiceNamer) -> tuple[str, str] | None:
        """Return the service and the callee of a result, or None if the result is not used."""
        match self.subject:
            case Subject.APPLICATION:
                service = namer.application(row)
            case Subject.BACKEND:
                service = namer.backend(row, self.keys)
            case Subject.WORKLOAD:
                service = namer.workload(row)
            case _:
                service = namer.store(row, self.keys[0])
        if not service or service in self.skipped or not namer.is_monitored(service):
            return None
        if not self.peer_keys:
            return service, ""
        peer = namer.peer(row, self.peer_keys)
        is_wanted = (service, peer) in self.callees or namer.is_monitored(peer)
        return (service, peer) if is_wanted and peer != service else None

    def combined(self, values: Sequence[float]) -> float:
        """Return one value for several series of one service."""
        if self.is_rate:
            return sum(values)
        return sum(values) / len(values) if self.metric.endswith("_seconds") else max(values)


def application_labels(inventory: Inventory, namer: ServiceNamer, name: str) -> list[str]:
    """Return the labels by which to group a metric that services report about themselves."""
    keys = [*namer.service_labels, *labels.SCOPE]
    if any(map(namer.needs_replica, inventory.rows.get(name, ()))):
        keys += labels.REPLICA
    return inventory.present([name], keys)


def family_services(
    family: RequestFamily, inventory: Inventory, namer: ServiceNamer
) -> Iterator[tuple[str, Labels]]:
    """Yield each label set of a family with its service, which is empty if there is none."""
    for row in filter(family.selects, inventory.rows.get(family.counter, ())):
        yield namer.backend(row, family.subject) if family.subject else namer.application(row), row


def family_queries(
    family: RequestFamily, inventory: Inventory, namer: ServiceNamer, covered: frozenset[str]
) -> Iterator[SeriesQuery]:
    """Yield the queries of one family. The services in ``covered`` count their own requests."""
    name, is_client = family.counter, family.viewpoint is Viewpoint.CLIENT
    scope = (*labels.SCOPE, *(() if is_client else _DESTINATION_SCOPE))
    keys = (
        inventory.present([name], (*family.subject, *scope))
        if family.subject
        else application_labels(inventory, namer, name)
    )
    peers = tuple(inventory.present([name], family.peer))
    queries = FamilyQueries(family, inventory, (*keys, *peers))
    subject = Subject.BACKEND if family.subject else Subject.APPLICATION
    base = SeriesQuery("", "", name, subject, True, family.subject, peers)
    names = (model.ERRORS, model.REQUESTS, model.LATENCY)
    if is_client:
        names = (model.CLIENT_ERRORS, model.CLIENT_REQUESTS, model.CLIENT_LATENCY)
        base = base._replace(callees=frozenset(family_calls(family, inventory, namer)))
    promql = (queries.errors(), queries.requests(), queries.latency())
    own = {it for it, _ in family_services(family, inventory, namer) if namer.is_monitored(it)}
    skipped = covered if family.subject and not is_client else frozenset[str]()
    found = [
        base._replace(metric=metric, promql=text, is_rate=metric != names[2], skipped=skipped)
        for metric, text in zip(names, promql, strict=True)
        if own - skipped
    ]
    if family.viewpoint is Viewpoint.INGRESS and own:
        names_at_proxy = (model.INGRESS_ERRORS, model.INGRESS_REQUESTS)
        found += [
            base._replace(metric=metric, promql=text)
            for metric, text in zip(names_at_proxy, promql, strict=False)
        ]
    return (it for it in found if it.promql)


def family_calls(
    family: RequestFamily, inventory: Inventory, namer: ServiceNamer
) -> Iterator[tuple[str, str]]:
    """Yield the callers and callees in a client's family, with a limited number for each caller."""
    callees: dict[str, set[str]] = {}
    for service, row in family_services(family, inventory, namer):
        if service:
            callees.setdefault(service, set()).add(namer.peer(row, family.peer))
    for service, found in callees.items():
        ranked = sorted(found - {service}, key=lambda it: (not namer.is_monitored(it), it))
        yield from ((service, it) for it in ranked[:MAX_CALLEES])


def other_metrics(names: Iterable[str], families: Sequence[RequestFamily]) -> list[str]:
    """Return the applications' own metrics besides their request families, most relevant first."""
    bases = tuple(filter(None, (it.timer for it in families)))
    counters = {it.counter for it in families}

    def rank(name: str) -> tuple[int, str]:
        found = (position for position, form in enumerate(_IMPORTANCE) if form.search(name.lower()))
        return next(found, len(_IMPORTANCE)), name

    free = (it for it in names if it not in counters and not it.startswith(bases))
    return sorted((it for it in free if not _IGNORED.search(it.replace(".", "_"))), key=rank)


def other_query(name: str, inventory: Inventory, namer: ServiceNamer) -> SeriesQuery | None:
    """Return the query for an application's metric: a counter's rate, a timer's mean or a gauge.

    Return None for the parts of a timer other than its sum.
    """
    base = name.removesuffix("_sum").removesuffix("_count")
    is_timer = {f"{base}_sum", f"{base}_count"} <= inventory.names
    if is_timer and not name.endswith("_sum"):
        return None
    keys, shown = application_labels(inventory, namer, name), base.replace(".", "_")
    if is_timer:
        if shown.endswith("_seconds") and not shown.endswith("_duration_seconds"):
            shown = f"{shown.removesuffix('_seconds')}_duration_seconds"
        # One slow dependency would disappear in the caller's mean.
        rows = inventory.rows.get(name, ())
        peers = [
            key
            for key in inventory.present([name], labels.PEER)
            if all(namer.is_monitored(namer.peer(it, [key])) for it in rows if first_value(it, [key]))
        ][:1]  # fmt: skip
        by = inventory.syntax.listed((*keys, *peers))
        took, count = (
            f"sum by {by} (rate({selector(base + it)}{WINDOW}))" for it in ("_sum", "_count")
        )
        return SeriesQuery(shown, f"{took} / {count}", name, peer_keys=tuple(peers))
    by, shown = inventory.syntax.listed(keys), name.replace(".", "_")
    if name.endswith("_total"):
        promql = f"sum by {by} (rate({selector(name)}{WINDOW}))"
        return SeriesQuery(shown.removesuffix("_total"), promql, name, is_rate=True)
    return SeriesQuery(shown, f"avg by {by} (last_over_time({selector(name)}{WINDOW}))", name)
