"""An in-memory ``QuerySource`` for the shop of ``tests.incident_states``, and a matching state."""

from msgspec.structs import replace

from engine.stream.briefs import FixStep, IncidentBrief
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import (
    ChangeDetails,
    ChangeList,
    ChangeQuery,
    ChangesQuery,
    DiagnosticQuery,
    Diagnostics,
    HistoryDay,
    HistoryQuery,
    IncidentDetails,
    IncidentHistory,
    IncidentQuery,
    LogEntry,
    LogPage,
    LogQuery,
    QueryFailed,
    ReplicaDetails,
    RouteTraffic,
    ServiceDetails,
    ServiceQuery,
    StreamQuery,
)
from engine.stream.state import NO_DATA, ChangeRow, ScreenState, TrendRow
from tests import incident_states

NOW_MS = incident_states.START_MS
DAY_MS = 86_400_000


def change(digit: str, service: str, age_ms: int, summary: str, verdict: str) -> ChangeRow:
    return ChangeRow(digit * 64, service, "config", NOW_MS - age_ms, summary, "anna", verdict, 0)


POOL = change("a", "payments", 240_000, "payments: pool_size 20 → 2 in app.toml", "unhealthy")
OLD = change("b", "cart", 3 * DAY_MS, "cart: release 1.0.0 deployed", "healthy")
PAST = (
    PastIncident(
        "shop/payments#2", "payments crashed", "recovered", NOW_MS - DAY_MS, NOW_MS - DAY_MS + 41_000,
        repair="restart payments", words=("segfault",), severity=1,
    ),
    PastIncident(
        "shop/cart#1", "cart is slow", "subsided", NOW_MS - 20 * DAY_MS, NOW_MS - 20 * DAY_MS + 300_000,
        severity=3,
    ),
)  # fmt: skip


def shop() -> ScreenState:
    """Return a state in which payments has failed since a change of its configuration."""
    trend = TrendRow(
        "payments",
        NOW_MS,
        15_000,
        (*[NO_DATA] * 6, *(270 + step % 7 * 6 for step in range(54))),
        (*[NO_DATA] * 6, *[0] * 39, *[380] * 15),
        (*[NO_DATA] * 6, *[12] * 39, *range(400, 1900, 100)),
        False,
    )
    state = incident_states.failing(incident_states.calm())
    return replace(state, at_ms=NOW_MS, changes={POOL.id: POOL}, trends={"payments": trend})


class ShopQueries:
    """Answers queries from lists that a test can change, and records every query."""

    def __init__(self) -> None:
        self.queries: list[StreamQuery] = []
        self.failure = ""
        self.diagnostics = Diagnostics(
            ("Processes of payments:", "  pid 41 gunicorn", "  pid 42 cron")
        )
        self.lines = [
            LogEntry(NOW_MS - 2_000, "info", "POST /charge 200"),
            LogEntry(NOW_MS - 1_000, "error", "timeout while waiting for a connection"),
        ]
        finding = ShownFinding(
            "f1", "pool", FindingObject("pool", "main"), "All 2 connections are in use.", "ss -tnp"
        )
        self.payments = ServiceDetails(
            "payments",
            routes=(RouteTraffic("POST /charge", 4.1, 0.42, 1800), RouteTraffic("GET /", 0.5, 0)),
            replicas=(ReplicaDetails("payments-1", "broken", "restarted 3 times"),),
            findings=(finding,),
            no_actions_reason="the policy permits no action",
            kind="http",
        )
        diff = ("--- app.toml", "+++ app.toml", "@@ -3 +3 @@", "-pool_size = 20", "+pool_size = 2")
        self.details = {
            POOL.id: ChangeDetails(POOL, ("Errors rose from 0% to 38%.",), diff, POOL.id),
            OLD.id: ChangeDetails(OLD, (), (), OLD.id, "The previous release is gone."),
        }

    def _record(self, query: StreamQuery) -> None:
        self.queries.append(query)
        if self.failure:
            raise QueryFailed(self.failure)

    async def service(self, query: ServiceQuery) -> ServiceDetails:
        self._record(query)
        return self.payments if query.service == "payments" else ServiceDetails(query.service)

    async def log(self, query: LogQuery) -> LogPage:
        self._record(query)
        if query.service != "payments":
            return LogPage(empty_reason="this log is not read")
        new = [it for it in self.lines[query.after :] if query.contains.lower() in it.text.lower()]
        return LogPage(tuple(new[-query.limit :]), len(self.lines), max(0, len(new) - query.limit))

    async def diagnose(self, query: DiagnosticQuery) -> Diagnostics:
        self._record(query)
        return self.diagnostics

    async def changes(self, query: ChangesQuery) -> ChangeList:
        self._record(query)
        return ChangeList(tuple(it.change for it in self.details.values()))

    async def change(self, query: ChangeQuery) -> ChangeDetails:
        self._record(query)
        if query.id not in self.details:
            raise QueryFailed("there is no such change")
        return self.details[query.id]

    async def history(self, query: HistoryQuery) -> IncidentHistory:
        self._record(query)
        starts = [(NOW_MS // DAY_MS - age) * DAY_MS for age in reversed(range(query.days))]
        found = tuple(it for it in PAST if it.opened_ms >= starts[0])
        took = {it.opened_ms // DAY_MS * DAY_MS: it.closed_ms - it.opened_ms for it in found}
        days = tuple(
            HistoryDay(at, int(at in took), took.get(at), 1 - took.get(at, 0) / DAY_MS)
            for at in starts
        )
        availability = 1 - sum(took.values()) / DAY_MS / query.days
        method = "Availability is the time without an incident that affected users."
        return IncidentHistory(found, days, sum(took.values()) // len(took), availability, method)

    async def incident(self, query: IncidentQuery) -> IncidentDetails:
        self._record(query)
        (row,) = (it for it in PAST if query.incident in (it.key, it.number))
        brief = IncidentBrief(row.title, cause=f"Cause of {row.number}", fix=(FixStep(row.done),))
        return IncidentDetails(row, brief)
