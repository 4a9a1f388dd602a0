"""Read-only queries with which a UI client fetches what is too large for the state. No I/O.

A live engine answers them over the stream. In a replay, the recording answers them.
"""

from typing import Protocol, runtime_checkable

import msgspec

from engine.stream.briefs import IncidentBrief
from engine.stream.findings import ShownFinding
from engine.stream.past_incidents import PastIncident
from engine.stream.state import ChangeRow, TimelineEntry, TrendRow


class StreamQuery(msgspec.Struct, frozen=True, tag_field="query"):
    """Base class of the queries."""


class ServiceQuery(StreamQuery, frozen=True, tag="service"):
    """Asks for a service's ``ServiceDetails``."""

    service: str


class LogQuery(StreamQuery, frozen=True, tag="log"):
    """Asks for a ``LogPage`` with a service's newest log lines."""

    service: str
    after: int = 0
    """The ``cursor`` of the previous page, or 0 for the newest lines."""
    contains: str = ""
    """Plain text that each line must contain, in any case. It is applied before ``limit``."""
    limit: int = 200


class ChangesQuery(StreamQuery, frozen=True, tag="changes"):
    """Asks for a ``ChangeList``, of one service or of all."""

    service: str = ""
    limit: int = 200


class ChangeQuery(StreamQuery, frozen=True, tag="change"):
    """Asks for a change's ``ChangeDetails``."""

    id: str


class HistoryQuery(StreamQuery, frozen=True, tag="history"):
    """Asks for the ``IncidentHistory`` of the last ``days`` days."""

    days: int = 30


class IncidentQuery(StreamQuery, frozen=True, tag="incident"):
    """Asks for the ``IncidentDetails`` of an open or closed incident, by its key or number."""

    incident: str


class StatusQuery(StreamQuery, frozen=True, tag="status"):
    """Asks for ``Diagnostics`` with what the orchestrator and the kernel report about a service."""

    service: str


class ChecksQuery(StreamQuery, frozen=True, tag="checks"):
    """Asks for ``Diagnostics`` with the findings of the direct checks, and which checks ran."""

    service: str = ""
    run_now: bool = False
    """Whether to run the checks of the engine's machine first, which takes a few seconds."""


class PeriodQuery(StreamQuery, frozen=True, kw_only=True):
    """Base class of the queries that compare a period's telemetry with the time before it."""

    service: str = ""
    from_ms: int
    to_ms: int


class LogPatternsQuery(PeriodQuery, frozen=True, kw_only=True, tag="log-patterns"):
    """Asks for ``Diagnostics`` with the log templates of a period, new errors first."""

    contains: str = ""
    log_lines: bool = True
    """If false, the answer has only the number of lines at each level."""


class MetricsQuery(PeriodQuery, frozen=True, kw_only=True, tag="metrics"):
    """Asks for ``Diagnostics`` with the stored metrics of a period, most changed first."""

    metric: str = ""
    """Text that a metric's name must contain."""


class TracesQuery(PeriodQuery, frozen=True, kw_only=True, tag="traces"):
    """Asks for ``Diagnostics`` with the traced operations of a period, failing and slow ones first."""

    log_lines: bool = True
    """If false, the spans' error messages are left out."""


class RequestsQuery(PeriodQuery, frozen=True, kw_only=True, tag="requests"):
    """Asks for ``Diagnostics`` with single requests from the access logs."""

    status: str = "any"
    """``any``, ``failed``, ``slow``, a class such as ``5xx``, or a status such as ``502``."""
    around_ms: int = 0
    """The time around which requests are listed. With 0, that of the first failed or slow one."""
    limit: int = 40


class SessionsQuery(StreamQuery, frozen=True, tag="sessions"):
    """Asks for ``Diagnostics`` with the sessions of one SQL database or of all, as the checks read them."""

    service: str = ""


class WalkQuery(StreamQuery, frozen=True, tag="walk"):
    """Asks for ``Diagnostics`` with the tested hops of a site or a service, or of all that fail."""

    target: str = ""
    log_lines: bool = True
    """If false, the quoted log lines are left out."""


class HopQuery(StreamQuery, frozen=True, tag="hop"):
    """Asks for ``Diagnostics`` with the ``walks`` of one monitored service, on whichever node it runs."""

    address: str = ""
    """The ``IP:PORT`` on which the service listens."""
    service: str = ""
    """The service, if there is no address."""
    is_failing: bool = False
    """Whether a request that depends on the service has just failed."""
    is_timeout: bool = False


class InventoryQuery(StreamQuery, frozen=True, tag="inventory"):
    """Asks for ``Diagnostics`` with a service's release, variables, files and packages, without secrets."""

    service: str
    rescans: bool = False
    """Whether to list nothing, but to record the service's newest changes first."""


class SnapshotQuery(StreamQuery, frozen=True, tag="snapshot"):
    """Asks for ``Diagnostics`` with the processes and stacks in a snapshot of evidence."""

    service: str = ""
    incident: str = ""
    """The key of the incident whose saved snapshots are wanted. If empty, a new one is taken."""
    log_lines: bool = True
    """If false, the stacks that were read from a log are left out."""


class KubernetesQuery(StreamQuery, frozen=True, tag="kubernetes"):
    """Asks for ``Diagnostics`` with Kubernetes objects or events of a monitored namespace."""

    kind: str
    name: str = ""
    namespace: str = ""
    log_lines: bool = True
    """If false, the termination messages of containers are left out."""


class PromqlQuery(StreamQuery, frozen=True, tag="promql"):
    """Asks for ``Diagnostics`` with the result of a query to a configured Prometheus server."""

    promql: str
    minutes: int = 15
    server: int = 1
    """The position of the server among the ``[[prometheus]]`` sections of the settings."""


class Diagnostics(msgspec.Struct, frozen=True):
    """The answer to a diagnostic query as lines of text, which quote monitored systems."""

    lines: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    """One sentence for each thing that could not be read or was left out."""
    walks: str = ""
    """For a ``HopQuery``, a JSON array of walks, which is empty if the service is not monitored."""


class RouteTraffic(msgspec.Struct, frozen=True):
    """The recent traffic of one route."""

    route: str
    rate: float
    errors: float
    """Fraction of requests that fail, from 0 to 1."""
    p95_ms: float | None = None
    """None if the access log has no durations."""


class ReplicaDetails(msgspec.Struct, frozen=True):
    """One container, pod or process of a service."""

    name: str
    health: str
    """A value of ``Health``."""
    note: str = ""


class OfferedAction(msgspec.Struct, frozen=True):
    """An action that an operator may request for a service now."""

    text: str
    command: str
    host: str
    risk: str
    plan: bytes
    """The encoded ``RemediationPlan``, which the operator signs in a ``PlanRequested``."""
    warnings: tuple[str, ...] = ()


class ServiceDetails(msgspec.Struct, frozen=True):
    """What the service view displays in addition to the service's rows in the state."""

    service: str
    routes: tuple[RouteTraffic, ...] = ()
    replicas: tuple[ReplicaDetails, ...] = ()
    findings: tuple[ShownFinding, ...] = ()
    actions: tuple[OfferedAction, ...] = ()
    no_actions_reason: str = ""
    note: str = ""
    """What is missing from these details and why, such as that a replay has no routes."""
    kind: str = ""
    """The service's ``kind`` in the settings. Empty in a replay."""

    @property
    def may_have_sessions(self) -> bool:
        """Whether the service can be a SQL database, which a ``SessionsQuery`` needs."""
        return self.kind not in ("http", "redis")


class LogEntry(msgspec.Struct, frozen=True):
    """One redacted log line. Its text is untrusted."""

    at_ms: int
    level: str
    text: str


class LogPage(msgspec.Struct, frozen=True):
    """Log lines of one service, oldest first."""

    lines: tuple[LogEntry, ...] = ()
    cursor: int = 0
    skipped: int = 0
    """The number of lines since the previous page that did not fit or are no longer kept."""
    empty_reason: str = ""
    """Why there are no lines, such as that the service's log is not read."""


class ChangeList(msgspec.Struct, frozen=True):
    """Entries of the change log, newest first."""

    changes: tuple[ChangeRow, ...] = ()


class ChangeDetails(msgspec.Struct, frozen=True):
    """A change with its diff and the measurements behind its verdict."""

    change: ChangeRow
    verdict_lines: tuple[str, ...] = ()
    diff: tuple[str, ...] = ()
    """The lines of the diff, with secrets masked."""
    digest: str = ""
    """The change's full id in hexadecimal, which a ``RevertRequested`` names."""
    no_undo_reason: str = ""
    """Why the change cannot be undone. Empty if it can."""


class HistoryDay(msgspec.Struct, frozen=True):
    """The reliability figures of one day. A figure that was not measured is None."""

    start_ms: int
    incidents: int = 0
    mttr_ms: int | None = None
    availability: float | None = None
    """From 0 to 1."""


class IncidentHistory(msgspec.Struct, frozen=True):
    """Past incidents, newest first, and the figures of each day, oldest first."""

    incidents: tuple[PastIncident, ...] = ()
    days: tuple[HistoryDay, ...] = ()
    mttr_ms: int | None = None
    availability: float | None = None
    method: str = ""
    """One sentence on how availability was measured."""
    recorded_since_ms: int = 0
    """When the ledger began, if the figures cover only the time since then. Otherwise 0."""


class IncidentDetails(msgspec.Struct, frozen=True):
    """Everything that the incident view displays about one incident."""

    incident: PastIncident
    brief: IncidentBrief
    timeline: tuple[TimelineEntry, ...] = ()
    trend: TrendRow | None = None


DiagnosticQuery = (
    StatusQuery
    | ChecksQuery
    | LogPatternsQuery
    | MetricsQuery
    | TracesQuery
    | SnapshotQuery
    | KubernetesQuery
    | PromqlQuery
    | RequestsQuery
    | SessionsQuery
    | WalkQuery
    | HopQuery
    | InventoryQuery
)
Query = (
    ServiceQuery
    | LogQuery
    | ChangesQuery
    | ChangeQuery
    | HistoryQuery
    | IncidentQuery
    | DiagnosticQuery
)
QUERY_KINDS = (
    *("service", "log", "changes", "change", "history", "incident"),
    *("status", "checks", "log-patterns", "metrics", "traces", "snapshot", "kubernetes", "promql"),
    *("requests", "sessions", "walk", "hop", "inventory"),
)


def reads_monitored_system(query: Query) -> bool:
    """Check whether ``query`` returns what the engine or the actuator reads live with its credentials."""
    match query:
        case HopQuery() | InventoryQuery():
            return True
        case ChecksQuery():
            return query.run_now
        case SnapshotQuery():
            return not query.incident
        case _:
            return isinstance(
                query, KubernetesQuery | PromqlQuery | RequestsQuery | SessionsQuery | WalkQuery
            )


class QueryFailed(Exception):
    """A query has no answer. The message says why, in words for the user."""


class QuerySource(Protocol):
    """Answers queries. Each method raises ``QueryFailed`` if it has no answer."""

    async def service(self, query: ServiceQuery) -> ServiceDetails:
        """Return a service's routes, replicas, findings and permitted actions."""
        ...

    async def log(self, query: LogQuery) -> LogPage:
        """Return a service's newest log lines."""
        ...

    async def changes(self, query: ChangesQuery) -> ChangeList:
        """Return the newest entries of the change log."""
        ...

    async def change(self, query: ChangeQuery) -> ChangeDetails:
        """Return a change with its diff."""
        ...

    async def history(self, query: HistoryQuery) -> IncidentHistory:
        """Return past incidents, with the mean time to recovery and the availability."""
        ...

    async def incident(self, query: IncidentQuery) -> IncidentDetails:
        """Return an open or closed incident."""
        ...


@runtime_checkable
class DiagnosticSource(QuerySource, Protocol):
    """A ``QuerySource`` that also answers the queries of an investigation."""

    async def diagnose(self, query: DiagnosticQuery) -> Diagnostics:
        """Return the answer to a diagnostic query."""
        ...


async def answer_query(source: QuerySource, query: Query) -> msgspec.Struct:
    """Return the answer of ``source`` to a query of any kind.

    Raises:
        QueryFailed: The source has no answer.
    """
    match query:
        case ServiceQuery():
            return await source.service(query)
        case LogQuery():
            return await source.log(query)
        case ChangesQuery():
            return await source.changes(query)
        case ChangeQuery():
            return await source.change(query)
        case HistoryQuery():
            return await source.history(query)
        case IncidentQuery():
            return await source.incident(query)
        case _:
            return await answer_diagnostic(source, query)


async def answer_diagnostic(source: QuerySource, query: DiagnosticQuery) -> Diagnostics:
    """Return the answer of ``source`` to a diagnostic query.

    Raises:
        QueryFailed: The source has no answer.
    """
    if not isinstance(source, DiagnosticSource):
        raise QueryFailed("this source has no diagnostic data")
    return await source.diagnose(query)
