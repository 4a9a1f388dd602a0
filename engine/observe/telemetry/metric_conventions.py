"""How each technology appears in metrics: its request counters, prefixes and names. No I/O."""

import re
from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from functools import cache
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint

BACKEND_LABELS = ("exported_service", "service")
"""The labels that name the backend if a proxy calls it ``service``, as scrape targets also do."""
SQL_POOL_METRICS = (
    r"hikaricp_connections(?:_active)?|go_sql_open_connections"
    r"|db_client_connections?_(?:usage|count)"
)
"""The metrics of connection pools that serve any SQL database."""
DEFAULT_RANK = 50


class Viewpoint(IntEnum):
    """Where requests are counted. A service's request rate comes from the lowest value that it has."""

    SERVER = 0
    MESH = 1
    INGRESS = 2
    CLIENT = 3


class RequestFamily(NamedTuple):
    """A request counter, and the timer of the same requests."""

    viewpoint: Viewpoint
    counter: str
    timer: str = ""
    """The name of a histogram or summary, without ``_sum`` or ``_count``."""
    unit_s: float = 1.0
    """Seconds per unit of the timer."""
    matchers: tuple[str, ...] = ()
    """The label matchers that select this viewpoint, of the form ``label="A"`` or ``label=~"A|B"``."""
    subject: tuple[str, ...] = ()
    """The labels that name the service. Empty if the service reports the metric itself."""
    peer: tuple[str, ...] = ()
    is_native: bool = False
    """Whether the metric is a native histogram, which has no ``_sum`` and ``_count`` series."""

    def selects(self, row: Mapping[str, str]) -> bool:
        """Check whether a label set of the counter belongs to this family."""
        pairs = (it.partition("=") for it in self.matchers)
        return all(re.fullmatch(value.strip('~"'), row.get(key, "")) for key, _, value in pairs)

    @property
    def reports_error_type(self) -> bool:
        """Whether OpenTelemetry defines the metric, and so adds ``error.type`` only to failures."""
        return _OPENTELEMETRY.match(self.counter.replace(".", "_")) is not None


_OPENTELEMETRY = re.compile(
    r"(?:http|rpc|db)_(?:client|server)_(?:request_|call_|operation_)?duration"
)


class MetricConventions(NamedTuple):
    """What the metrics of one technology look like. Each field of type ``str`` is a regular expression."""

    rank: int = DEFAULT_RANK
    """Where several technologies fit, the one with the lowest rank counts."""
    families: tuple[RequestFamily, ...] = ()
    failures: Mapping[str, str] = {}
    """Its own labels for a request's result, each with the values that mean a failure."""
    own_metrics: str = ""
    """The start of the metrics that it or its exporter reports, and that no application does."""
    library_prefix: str = ""
    """The start of the prefix with which its metrics can look like those of an HTTP library."""
    infrastructure: str = ""
    """A part of the names of those of its jobs and pods that are no services."""
    namespace: str = ""
    """A part of the name of the namespace in which it runs apart from the services."""
    generic_names: str = ""
    """The names of its jobs that scrape many services."""
    sidecars: str = ""
    """The names of its containers that run beside a service's own."""
    qualified_backends: str = ""
    """Matches the start of those names of a proxy's backends that begin with a namespace."""
    container_labels: tuple[str, ...] = ()
    """The labels in which cAdvisor reports the service of a platform's container, best first."""
    image_metrics: tuple[str, ...] = ()
    """A platform's metrics with the image of each container."""
    placement_metrics: tuple[str, ...] = ()
    """A platform's metrics with the node of each pod. An exporter must list them as anchors."""
    restart_metrics: tuple[str, ...] = ()
    """A platform's counters of the restarts of containers."""
    replica_metrics: tuple[str, ...] = ()
    """A platform's metrics with the desired number of replicas."""
    node_ready_metrics: Mapping[str, str] = {}
    """A platform's metrics, each with the matchers of the series that is 0 while a node is not ready."""
    shared_paths: str = ""
    """The mount points to which all services of a platform write."""
    store_words: str = ""
    """The words by which the name of a job, a pod or a volume shows this kind of data store."""
    client_metrics: str = ""
    """The metrics of client libraries that show that a service may use this kind of data store."""
    db_systems: tuple[str, ...] = ()
    """The values of ``db.system`` that mean a service whose kind is this integration's name."""


METRICS = ExtensionPoint[MetricConventions]("metrics")


@cache
def conventions() -> Mapping[str, MetricConventions]:
    """Return the conventions by the names of their integrations, lowest rank first."""
    return dict(sorted(METRICS.all.items(), key=lambda it: it[1].rank))


def all_of(field: Callable[[MetricConventions], Iterable[str]]) -> tuple[str, ...]:
    """Return the names in this field of all technologies' conventions."""
    return tuple(name for it in conventions().values() for name in field(it))


def any_of(field: Callable[[MetricConventions], str], general: str = "(?!)") -> re.Pattern[str]:
    """Return a pattern that matches ``general``, or this field of any technology's conventions."""
    return re.compile("|".join((general, *filter(None, map(field, conventions().values())))))
