"""A web server in front of a real stream server, which publishes an example fleet in an outage."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from msgspec.structs import replace

from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web.exchange import Session
from engine.outputs.web.hosting import engine_web_server
from engine.outputs.web.server import PageServer
from engine.outputs.web.sessions import LOGIN_TTL_MS, login_store
from engine.stream import queries
from engine.stream import state as rows
from engine.stream.briefs import FixStep, IncidentBrief, IncidentNote
from engine.stream.findings import FindingObject, ShownFinding
from engine.stream.hub import Hub, open_hub
from engine.stream.past_incidents import PastIncident
from engine.stream.wire import CommandReply, SignedCommand
from tests.until import until

NOW_MS = 1_790_000_000_000
DAY_MS = 86_400_000
KEY = "shop#1"
BRIEF = IncidentBrief(
    "Checkout fails: a session blocks the table orders",
    "Waiting for approval",
    2,
    "38% of requests have failed for 2 min",
    "api",
    "Confirmed: session 318 of postgresql has held a lock for 2 min",
    ("14 sessions wait for session 318", "api logs: canceling statement due to lock timeout"),
    ("api: release 41 was deployed 4 min earlier by ana",),
    (FixStep("End session 318 of postgresql", "SELECT pg_terminate_backend(318)", "db-1"),),
    "Medium risk. It cannot be undone.",
    ("The session's open transaction is rolled back",),
    "Approve or reject the fix",
    votes="5 of 5 agents agree",
    notes=(IncidentNote(NOW_MS - 20_000, "ana", "that is my migration"),),
)
INCIDENT = rows.IncidentRow(
    *(KEY, "api errors", "awaiting approval", 3, 1, NOW_MS - 130_000, 0, (), "end session 318"),
    *("ab" * 32, "medium", (), NOW_MS + 600_000, True, 5, 0, 4, ""),
    suspect="postgresql",
    blamed_changes=("c1",),
    brief=BRIEF,
)
CHANGE = rows.ChangeRow(
    "c1", "api", "release", NOW_MS - 380_000, "api: release 41", "ana", "unhealthy", 0
)
PAST = PastIncident(
    "shop#0", "redis was full", "recovered", NOW_MS - DAY_MS, NOW_MS - DAY_MS + 95_000, "redis"
)


def trend(service: str, errors: int = 0) -> rows.TrendRow:
    noise = [it * it * 7 % 11 for it in range(60)]
    return rows.TrendRow(
        service,
        NOW_MS,
        15_000,
        tuple(1_200 + 20 * it for it in noise),
        tuple(errors + 3 * it if n > 50 and errors else 0 for n, it in enumerate(noise)),
        tuple(40 + it + (2 * errors if n > 50 else 0) for n, it in enumerate(noise)),
        is_probe=False,
    )


def outage(healthy_services: int = 3) -> rows.ScreenState:
    health = {"api": rows.Health.BROKEN, "postgresql": rows.Health.WARN}
    health |= {f"worker-{it}": rows.Health.OK for it in range(healthy_services)}
    events = ("opened", "assessed", "cause-confirmed", "proposed", *["told"] * 4, "asks")
    return rows.ScreenState(
        NOW_MS,
        incident=INCIDENT,
        services={it: rows.ServiceRow(it, health[it], "41", 7, 21, 0, 45) for it in health},
        links={"api>postgresql": rows.LinkRow("api", "postgresql", 40, 0.38, 900)},
        timeline=tuple(
            rows.TimelineEntry(
                NOW_MS - 130_000 + 900 * n, n, it, "agent", f"event {n} of the outage"
            )
            for n, it in enumerate(events)
        ),
        warnings={
            "w": rows.WarningRow(
                "w", "disk", "mount", "/var", "/var is 86% full", "df -h", "", "", 0
            )
        },
        changes={CHANGE.id: CHANGE},
        trends={it: trend(it, 370 if it == "api" else 0) for it in health},
        hosts={"engine": rows.HostRow("db-1", rows.Health.WARN, 31, rows.NO_DATA, 86, "/var", "")},
        gaps={"g": rows.GapRow("g", "api", "The traces of api are not read", "Set up [ingest]")},
    )


class ExampleEngine:
    """The engine's side of the stream: a state that tests change, and a ``QuerySource``."""

    def __init__(self, paths: DataPaths) -> None:
        self.paths = paths
        self.state = outage()
        self.lines = [
            queries.LogEntry(NOW_MS + it, "ERROR" if it % 9 == 0 else "INFO", f"GET /cart/{it}")
            for it in range(60)
        ]
        self.diagnosed: list[queries.DiagnosticQuery] = []
        self.diagnostics: queries.Diagnostics | queries.QueryFailed = queries.Diagnostics()
        self.commands: list[SignedCommand] = []
        self.hub: Hub | None = None
        self._running = AsyncExitStack()
        self._starts = 0

    async def start(self) -> None:
        self._starts += 1
        for directory in (self.paths.engine, self.paths.secrets):
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.hub = hub = await self._running.enter_async_context(
            open_hub(self.paths, epoch=self._starts, on_command=self._accept, queries=self)
        )
        self._running.callback(asyncio.create_task(self._publish(hub)).cancel)

    async def stop(self) -> None:
        await self._running.aclose()

    async def _publish(self, hub: Hub) -> None:
        while True:
            self.state = replace(self.state, at_ms=self.state.at_ms + 100)
            hub.publish(self.state)
            await asyncio.sleep(0.1)

    async def _accept(self, command: SignedCommand) -> CommandReply:
        self.commands.append(command)
        return CommandReply(command.id, True)

    async def service(self, query: queries.ServiceQuery) -> queries.ServiceDetails:
        finding = ShownFinding("f", "traffic", FindingObject("route", "/pay"), "POST /pay fails")
        return queries.ServiceDetails(
            query.service,
            (
                queries.RouteTraffic("POST /pay", 8, 0.97, 2_400),
                queries.RouteTraffic("GET /", 0.2, 0),
            ),
            (
                queries.ReplicaDetails("api-1", "ok"),
                queries.ReplicaDetails("api-2", "broken", "exited"),
            ),
            (finding,),
            kind="postgres" if query.service == "postgresql" else "http",
        )

    async def log(self, query: queries.LogQuery) -> queries.LogPage:
        found = [it for it in self.lines if query.contains in it.text]
        return queries.LogPage(tuple(found[-query.limit :]))

    async def diagnose(self, query: queries.DiagnosticQuery) -> queries.Diagnostics:
        self.diagnosed.append(query)
        if isinstance(self.diagnostics, queries.QueryFailed):
            raise self.diagnostics
        return self.diagnostics

    async def changes(self, query: queries.ChangesQuery) -> queries.ChangeList:
        return queries.ChangeList((CHANGE,) if query.service == CHANGE.service else ())

    async def change(self, query: queries.ChangeQuery) -> queries.ChangeDetails:
        return queries.ChangeDetails(CHANGE)

    async def history(self, query: queries.HistoryQuery) -> queries.IncidentHistory:
        days = [queries.HistoryDay(NOW_MS - it * DAY_MS, 0, None, 1) for it in range(query.days)]
        days[1] = queries.HistoryDay(NOW_MS - DAY_MS, 1, 95_000, 0.9989)
        return queries.IncidentHistory((PAST,), tuple(reversed(days)), 95_000, 0.9999996)

    async def incident(self, query: queries.IncidentQuery) -> queries.IncidentDetails:
        if query.incident != PAST.number:
            raise queries.QueryFailed("the ledger has no such incident")
        return queries.IncidentDetails(PAST, IncidentBrief("Redis was full", "Resolved"))


@asynccontextmanager
async def running_engine(paths: DataPaths) -> AsyncGenerator[ExampleEngine]:
    engine = ExampleEngine(paths)
    await engine.start()
    try:
        yield engine
    finally:
        await engine.stop()


@asynccontextmanager
async def serving(server: PageServer) -> AsyncGenerator[str]:
    """Run ``server``, and yield its base URL."""
    task = asyncio.create_task(server.run())
    try:
        await until(lambda: server.port)
        yield f"http://localhost:{server.port}/"
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


@asynccontextmanager
async def web_interface(directory: Path) -> AsyncGenerator[tuple[ExampleEngine, str]]:
    """Yield an example engine and the base URL of its web interface."""
    paths = DataPaths(directory)
    server = engine_web_server(paths, NotifyConfig(listen="127.0.0.1:0"), SystemClock())
    async with running_engine(paths) as engine, serving(server) as url:
        yield engine, url


def login_token(paths: DataPaths, ttl_ms: int = LOGIN_TTL_MS) -> str:
    now_ms = SystemClock().unix_ms()
    return login_store(paths).add(Session(expires_ms=now_ms + ttl_ms), now_ms)
