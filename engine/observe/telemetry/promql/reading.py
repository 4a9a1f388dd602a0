"""The reading of a Prometheus server: its services, their queries, and what is left out.

Live monitoring, ``connect`` and the backtest all start from ``read_server``. The requests go
through a ``PrometheusApi``, so this module does no I/O of its own.
"""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence

from engine.observe.telemetry.metric_conventions import (
    RequestFamily,
    Viewpoint,
    all_of,
    conventions,
)
from engine.observe.telemetry.promql import families, labels, model, releases
from engine.observe.telemetry.promql.answers import Labels, PrometheusApi
from engine.observe.telemetry.promql.exporters.base import (
    INTEGRATION_EXPORTERS,
    ExporterChecks,
    FleetView,
)
from engine.observe.telemetry.promql.exporters.containers import (
    CPU_TIME,
    WORKING_SET,
    container_labels,
    real_containers,
)
from engine.observe.telemetry.promql.exporters.hosts import NodeChecks
from engine.observe.telemetry.promql.exporters.probes import TARGET, ProbeChecks, probe_target
from engine.observe.telemetry.promql.exporters.stores import STORE_EXPORTERS
from engine.observe.telemetry.promql.inventory import (
    Inventory,
    inspect_labels,
    measure_intervals,
    name_list,
)
from engine.observe.telemetry.promql.model import LeftOut
from engine.observe.telemetry.promql.naming import ServiceNamer, first_value, short_host
from engine.observe.telemetry.promql.series import (
    SeriesQuery,
    Subject,
    application_labels,
    family_calls,
    family_queries,
    family_services,
    other_metrics,
    other_query,
)
from engine.observe.telemetry.promql.syntax import WINDOW, window

MAX_FAMILIES = 24
MAX_INSPECTED_METRICS = 200
"""Maximum number of the applications' other metrics whose labels are inspected."""
MAX_OTHER_QUERIES = 20
DEFAULT_INTERVAL_S = 60.0
STARTS = ("process_start_time_seconds", "container_start_time_seconds")
STORES = tuple(STORE_EXPORTERS.all.values())
_OTHERS = tuple(it for kinds in INTEGRATION_EXPORTERS.all.values() for it in kinds)
EXPORTERS: tuple[type[ExporterChecks], ...] = (NodeChecks, *_OTHERS, *STORES, ProbeChecks)
_WORKLOAD_METRICS = tuple(name for it in EXPORTERS for name in it.workload_metrics)
_PLACEMENT_METRICS = all_of(lambda it: it.placement_metrics)
_STORE_CLIENTS = {
    kind: re.compile(it.client_metrics) for kind, it in conventions().items() if it.client_metrics
}
_DETAIL_LABELS = (
    *labels.REPLICA, *labels.CONTAINER, *labels.CONTAINER_SERVICE, "name", *labels.WORKLOAD,
    *labels.NODE, *TARGET, *releases.LABELS, *(key for it in STORES for key in it.further_labels),
    "server", "addr", *(key for it in _OTHERS for key in it.further_labels),
)  # fmt: skip


def diagnostic_metrics(names: frozenset[str]) -> list[str]:
    """Return the metrics that can show a failure of a service or a machine, those with few series first."""
    found = families.find_families(names)
    anchors = (name for kind in EXPORTERS for name in kind.anchors)
    ranked = ("up", *(it.counter for it in found), *anchors, *other_metrics(names, found))
    return [it for it in dict.fromkeys(ranked) if it in names]


async def read_server(
    api: PrometheusApi,
    inventory: Inventory,
    namer: ServiceNamer,
    times_s: Sequence[int],
    lookback_s: int = 3_600,
) -> ServerReading:
    """Inspect the series that a server had shortly before each of ``times_s``, and plan the queries.

    Raises:
        Malformed: The server cannot be used.
    """
    names = inventory.names
    found = families.find_families(names)
    counters = [*dict.fromkeys(it.counter for it in found[:MAX_FAMILIES])]
    anchors = [name for kind in EXPORTERS for name in kind.anchors]
    pools = [it for it in sorted(names) if _store_kinds(it)]
    further = (name for kind in EXPORTERS for name in kind.further_metrics)
    details = ("up", *anchors, *further, *STARTS, *releases.version_metrics(names))
    others = [*dict.fromkeys([*pools, *other_metrics(names, found)[:MAX_INSPECTED_METRICS]])]
    common = (*namer.service_labels, *labels.SCOPE)
    for metrics, keys, at_s in (
        (counters, (*labels.REPLICA, *families.LABELS), times_s),
        ([it for it in dict.fromkeys(details) if it in names], _DETAIL_LABELS, times_s),
        (others, labels.PEER, times_s[-1:]),
    ):
        await inspect_labels(api, inventory, metrics, (*common, *keys), at_s, lookback_s)
    sampled = [*counters, *(inventory.first(*it.anchors) for it in EXPORTERS), "up"]
    sampled += (inventory.first(*it.sampled_metrics) for it in EXPORTERS if it.sampled_metrics)
    await measure_intervals(api, inventory, filter(inventory.rows.get, sampled), times_s[-1])
    return ServerReading(inventory, namer)


class ServerReading:
    """The services of a Prometheus server, and the queries that describe them."""

    def __init__(self, inventory: Inventory, namer: ServiceNamer) -> None:
        """Plan the queries for an inspected server. ``namer`` learns the server's services."""
        self.inventory, self.namer = inventory, namer
        self.left_out = list(inventory.left_out)
        found = families.find_families(inventory.names)
        self._omit(
            [it.counter for it in found[MAX_FAMILIES:]], "there are too many request metrics"
        )
        self.families = self._ranked(found[:MAX_FAMILIES])
        self._find_services()
        self.entries = tuple(sorted(self._services_of(Viewpoint.INGRESS)))
        self.fleet = FleetView(inventory, namer, self._residents(), self.entries)
        self.exporters = tuple(it for it in EXPORTERS if inventory.rows_of(it.anchors))
        self.calls = tuple(
            sorted({it for it in self._calls() if it[0] != it[1] and all(map(namer.is_monitored, it))})
        )  # fmt: skip
        self.queries = (*self._request_queries(), *self._state_queries())
        """The queries for requests, availability and resources."""
        self.other_queries = tuple(self._other_queries(found))
        """The queries for the applications' other metrics, most relevant first."""
        self.release_query = releases.release_query(inventory, namer)
        self._note_gaps()

    @property
    def services(self) -> tuple[str, ...]:
        """The monitored services that the server has data for."""
        return tuple(sorted(filter(self.namer.is_monitored, self.namer.services)))

    @property
    def label(self) -> str:
        """The label that names most services."""
        return next((it for it, _ in self.namer.label_counts.most_common(1)), "service")

    @property
    def sources(self) -> tuple[str, ...]:
        """The request metrics and the exporters that are read."""
        used = (it.source for it in self.queries if it.subject is not Subject.STORE)
        counters = (it for it in used if it not in (WORKING_SET, CPU_TIME))
        return tuple(dict.fromkeys((*counters, *(it.name for it in self.exporters))))

    def with_window(
        self, promql: str, sources: Sequence[str], step_s: float, slack: float = 0.0
    ) -> str:
        """Fill in a query's window: one step and one more sample, so that no increase is lost.

        ``slack`` widens the window by that many sample intervals, for samples that arrive late.
        """
        intervals_s = self.inventory.intervals_s
        known = [intervals_s[it] for it in sources if it in intervals_s] or intervals_s.values()
        interval_s = max(known, default=DEFAULT_INTERVAL_S)
        over = window(max(step_s, interval_s) + (1 + slack) * interval_s)
        return promql.replace(WINDOW, over).replace("{step}", f"{round(1_000 * step_s)}ms")

    def start_queries(self) -> Iterator[SeriesQuery]:
        """Yield the queries for the time at which each service last started."""
        inventory, (process, container) = self.inventory, STARTS
        rows = inventory.rows.get(process, ())
        if rows:
            by = inventory.syntax.listed(application_labels(inventory, self.namer, process))
            skipped = frozenset(self.namer.kinds)  # The process is the store's exporter.
            yield SeriesQuery("started", f"max by {by} ({process})", process, skipped=skipped)
        if inventory.rows.get(container):
            own = frozenset(map(self.namer.application, rows)).difference(self.namer.kinds)
            yield self._container_query("started", container, "max", "{}")._replace(skipped=own)

    def _omit(self, names: Sequence[str], reason: str, before: str = "") -> None:
        if names:
            self.left_out.append(LeftOut(f"{before}{name_list(sorted(set(names)))}", reason))

    def _ranked(self, found: Sequence[RequestFamily]) -> list[RequestFamily]:
        """Return the families that have series, and those that show failures first."""
        rows = self.inventory.rows
        alive = [it for it in found if any(map(it.selects, rows.get(it.counter, ())))]
        return sorted(
            alive,
            key=lambda it: (it.viewpoint, not self.inventory.present([it.counter], families.FAILURES)),
        )  # fmt: skip

    def _services_of(self, *viewpoints: Viewpoint) -> set[str]:
        return {
            service
            for it in self.families
            if it.viewpoint in viewpoints
            for service, _ in family_services(it, self.inventory, self.namer)
            if self.namer.is_monitored(service)
        }

    def _find_services(self) -> None:
        """Find the services: applications, data stores, the proxies' backends and their neighbours."""
        inventory, namer = self.inventory, self.namer
        own = [it.counter for it in self.families if not it.subject]
        self._targets = self._application_targets()
        namer.learn_applications(inventory.rows_of(dict.fromkeys(own)), self._targets)
        for kind in STORES:
            rows = inventory.rows.get(kind.anchors[0], [])
            # Only the other metrics of postgres_exporter have the server's address.
            servers = {
                it.get("instance"): it["server"]
                for it in inventory.rows_of(kind.anchors)
                if "server" in it
            }
            namer.learn_stores(
                kind.type, [{**it, "server": servers.get(it.get("instance"), "")} for it in rows]
            )
        for row in self._targets:
            namer.add(namer.application(row), row)
        containers = inventory.rows_of(_WORKLOAD_METRICS)
        for row in containers:
            # Without applications, any namespace may have the services.
            namespace = first_value(row, labels.NAMESPACE)
            if not own or not namespace or not namer.namespaces or namespace in namer.namespaces:
                namer.add(namer.workload(row), row if own else {})
        for family in (it for it in self.families if it.subject):
            for service, row in family_services(family, inventory, namer):
                namer.add(service, {})
                if family.viewpoint is Viewpoint.INGRESS:
                    namer.add_entry(service, row.get("host", ""))
        if not namer.services:
            for row in inventory.rows_of(other_metrics(inventory.rows, self.families)):
                namer.add(namer.application(row), row)

    def _application_targets(self) -> list[Labels]:
        """Return the label sets of ``up``, without those of exporters and proxies."""
        inventory = self.inventory
        foreign = [name for kind in EXPORTERS for name in kind.anchors]
        foreign += [it.counter for it in self.families if it.viewpoint is Viewpoint.INGRESS]
        addresses = {_scrape_target(it) for it in inventory.rows_of(foreign)}
        return [it for it in inventory.rows.get("up", ()) if _scrape_target(it) not in addresses]

    def _residents(self) -> dict[str, frozenset[str]]:
        """Return the services on each machine, from the addresses of targets and the nodes of pods."""
        inventory, namer = self.inventory, self.namer
        found = defaultdict[str, set[str]](set)
        own = [it.counter for it in self.families if not it.subject]
        for row in (*inventory.rows_of(own), *self._targets):
            found[short_host(row.get("instance", ""))].add(namer.application(row))
        for kind in STORES:
            for row in inventory.rows_of(kind.anchors):
                for key in ("instance", "server"):
                    found[short_host(row.get(key, ""))].add(namer.store(row, kind.type))
        for row in inventory.rows_of((WORKING_SET, *_PLACEMENT_METRICS)):
            is_local = row["__name__"] == WORKING_SET
            machine = first_value(row, (*labels.NODE, *(["instance"] if is_local else [])))
            found[short_host(machine)].add(namer.workload(row))
        return {
            name: frozenset(filter(namer.is_monitored, it)) for name, it in found.items() if name
        }

    def _calls(self) -> Iterator[tuple[str, str]]:
        inventory, namer = self.inventory, self.namer
        for family in self.families:
            if family.viewpoint is Viewpoint.CLIENT:
                yield from family_calls(family, inventory, namer)
        for name, rows in inventory.rows.items():
            if kinds := _store_kinds(name):
                yield from ((namer.application(it), namer.only_store(*kinds)) for it in rows)
        for kind in STORES:
            for row in inventory.rows.get(kind.session_metric, ()):
                users = (namer.target(row.get(it, "")) for it in kind.further_labels)
                user = next((it for it in users if it and it not in namer.kinds), "")
                yield user, namer.store(row, kind.type)

    def _request_queries(self) -> Iterator[SeriesQuery]:
        for family in self.families:
            better = (it for it in Viewpoint if it < family.viewpoint)
            covered = frozenset(self._services_of(*better))
            yield from family_queries(family, self.inventory, self.namer, covered)

    def _state_queries(self) -> Iterator[SeriesQuery]:
        inventory, namer = self.inventory, self.namer
        if any(namer.is_monitored(namer.application(it)) for it in self._targets):
            keys = [*namer.service_labels, *labels.SCOPE]
            keys += labels.REPLICA if any(map(namer.needs_replica, self._targets)) else ()
            by = inventory.syntax.listed(inventory.present(["up"], keys))
            promql = f"max by {by} (last_over_time(up{WINDOW}))"
            yield SeriesQuery(model.UP, promql, "up", skipped=frozenset(namer.kinds))
        for kind in STORES:
            if kind in self.exporters:
                checks = kind(self.fleet)
                base = SeriesQuery("", "", kind.anchors[0], Subject.STORE, keys=(kind.type,))
                found = {model.UP: checks.up(), model.CONNECTIONS: checks.connections()}
                yield from (
                    base._replace(metric=name, promql=it) for name, it in found.items() if it
                )
        if inventory.rows.get(WORKING_SET):
            yield self._container_query(
                model.MEMORY, WORKING_SET, "max", f"last_over_time({{}}{WINDOW})"
            )
        if inventory.rows.get(CPU_TIME):
            yield self._container_query(model.CPU, CPU_TIME, "sum", f"rate({{}}{WINDOW})")

    def _container_query(self, metric: str, name: str, combine: str, form: str) -> SeriesQuery:
        """Return the query for one of cAdvisor's metrics. A service gets the value of its largest pod."""
        inventory = self.inventory
        keys = [it for it in container_labels(inventory, [name]) if it not in labels.CONTAINER]
        by = inventory.syntax.listed((*inventory.present([name], labels.SCOPE), *keys))
        series = form.format(f"{name}{{{real_containers(inventory)}}}")
        return SeriesQuery(metric, f"{combine} by {by} ({series})", name, Subject.WORKLOAD)

    def _other_queries(self, found: Sequence[RequestFamily]) -> list[SeriesQuery]:
        inventory, namer = self.inventory, self.namer
        names = other_metrics(inventory.names, found)
        inspected, skipped = names[:MAX_INSPECTED_METRICS], frozenset(namer.kinds)
        own = [
            name
            for name in inspected
            if any(
                namer.is_monitored(it) and it not in skipped
                for it in map(namer.application, inventory.rows.get(name, ()))
            )
        ]
        self._omit(
            [it for it in inspected if it not in own],
            "no current series has a label that names one of the services",
        )
        queries = [it for name in own if (it := other_query(name, inventory, namer))]
        self._omit(
            [*(it.source for it in queries[MAX_OTHER_QUERIES:]), *names[MAX_INSPECTED_METRICS:]],
            f"only the {MAX_OTHER_QUERIES} other metrics that are most likely to show a failure are read",
        )
        return [it._replace(skipped=skipped) for it in queries[:MAX_OTHER_QUERIES]]

    def _note_gaps(self) -> None:
        """List the series that name no service, and the services for which something is unknown."""
        inventory, namer = self.inventory, self.namer
        unused, judged = defaultdict[str, list[str]](list), set[str]()
        for family in self.families:
            for service, row in family_services(family, inventory, namer):
                if not namer.is_monitored(service):
                    owner = service or first_value(row, (*family.subject, *labels.SERVICE))
                    unused[namer.reason_to_skip(service, row)].append(owner or family.counter)
                elif family.viewpoint is not Viewpoint.CLIENT and (
                    family.reports_error_type or first_value(row, families.FAILURES)
                ):
                    judged.add(service)
        for reason, owners in unused.items():
            self._omit(owners, reason, "Requests of ")
        counted = self._services_of(Viewpoint.SERVER, Viewpoint.MESH, Viewpoint.INGRESS)
        self._omit([*counted - judged], "the request metrics have no status label", "Errors of ")
        silent = [it for it in self.services if it not in counted and it not in namer.kinds]
        self._omit(silent, "no known request metric was found", "Requests and errors of ")
        pods = inventory.rows_of(_WORKLOAD_METRICS)
        pod_namespaces = {first_value(it, labels.NAMESPACE) for it in pods}
        used = {
            first_value(it, labels.NAMESPACE)
            for it in pods
            if namer.is_monitored(namer.workload(it))
        }
        objections = {first_value(it, labels.NAMESPACE): namer.objection(it) for it in pods}
        skipped = defaultdict[str, list[str]](list)
        for namespace in sorted(pod_namespaces - used - {""}):
            skipped[objections[namespace] or "none of them belongs to a monitored service"].append(
                namespace
            )
        for reason, found in skipped.items():
            self._omit(found, reason, f"Pods in the namespace{'s' * (len(found) > 1)} ")
        self._omit(
            [it.get("job", "") for it in inventory.rows.get("probe_success", ()) if not probe_target(it)],
            "the label instance names the prober, not the target",
            "Probes of the jobs ",
        )  # fmt: skip


def _store_kinds(metric: str) -> list[str]:
    """Return the kinds of data store of which a service that reports ``metric`` uses one."""
    return [kind for kind, it in _STORE_CLIENTS.items() if it.fullmatch(metric.replace(".", "_"))]


def _scrape_target(row: Labels) -> tuple[str, str]:
    return row.get("job", ""), row.get("instance", "")
