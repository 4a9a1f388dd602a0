"""Read-only queries and the new tables, over real WebSockets on loopback."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, suppress
from typing import get_args

import msgspec
import pytest

from engine.core.net.access import AccessScope, Grant, sign
from engine.stream.briefs import FixStep, IncidentBrief
from engine.stream.hub import Hub
from engine.stream.link import ConnectionTarget, StreamSubscription, connected
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import (
    QUERY_KINDS,
    ChecksQuery,
    Diagnostics,
    HistoryQuery,
    IncidentHistory,
    KubernetesQuery,
    LogEntry,
    LogPage,
    LogQuery,
    PromqlQuery,
    Query,
    QueryFailed,
    RequestsQuery,
    ServiceDetails,
    ServiceQuery,
    SessionsQuery,
    SnapshotQuery,
)
from engine.stream.state import NO_DATA, GapRow, Health, HostRow, ScreenState, TrendRow
from engine.stream.wire import (
    BINARY,
    JSON,
    MAX_ANSWER_BYTES,
    MAX_PENDING_QUERIES,
    CommandReply,
    QueryAnswer,
    QueryRequest,
    SignedCommand,
    StartStream,
    decode_from_server,
    encode_message,
)
from tests.incident_states import all_states
from tests.unit.stream.recording_client import TOKEN, RecordingClient
from tests.until import until


class Answers:
    """A query source whose history is slow, and whose log has as many bytes as the limit asks for."""

    def __init__(self):
        self.release = asyncio.Event()
        self.waiting = 0

    async def service(self, query):
        if query.service == "defect":
            raise KeyError("secret detail")
        if query.service != "api":
            raise QueryFailed(f"{query.service}: no such service")
        return ServiceDetails("api", no_actions_reason="frozen")

    async def log(self, query):
        return LogPage((LogEntry(1, "info", "x" * query.limit),))

    async def history(self, query):
        self.waiting += 1
        try:
            await self.release.wait()
        finally:
            self.waiting -= 1
        return IncidentHistory(mttr_ms=query.days)


async def _refuse(command: SignedCommand) -> CommandReply:
    return CommandReply(command.id, False)


@asynccontextmanager
async def _linked(answers, form=BINARY, token=TOKEN) -> AsyncGenerator[tuple[Hub, RecordingClient]]:
    async with Hub(token=TOKEN, epoch=1, on_command=_refuse, queries=answers).serving() as hub:
        hub.publish(ScreenState(at_ms=1))
        target = ConnectionTarget(hub.address, token)
        async with RecordingClient(lambda: target, StreamSubscription(form=form)) as client:
            await until(lambda: client.state is not None)
            yield hub, client


@pytest.mark.parametrize("form", [BINARY, JSON])
async def test_trends_hosts_gaps_and_briefs_reach_the_client(form):
    incident = next(it.incident for it in all_states() if it.incident is not None)
    brief = IncidentBrief("api is down", fix=(FixStep("Restart api", "docker restart api", "a"),))
    first = ScreenState(
        at_ms=2,
        incident=msgspec.structs.replace(incident, brief=brief),
        trends={"api": TrendRow("api", 10, 5, (1, NO_DATA), (0, NO_DATA), (7, NO_DATA), False)},
        hosts={"engine": HostRow("engine", Health.OK, 1, 2, NO_DATA, "/", "")},
        gaps={"log": GapRow("log", "api", "no log", "set it")},
    )
    trend = TrendRow("api", 15, 5, (NO_DATA, 3), (NO_DATA, 9), (NO_DATA, 8), False)
    second = msgspec.structs.replace(first, at_ms=3, trends={"api": trend}, gaps={})
    async with _linked(None, form) as (hub, client):
        for state in (first, second):
            hub.publish(state)
            await until(lambda state=state: client.state == state)


@pytest.mark.parametrize("form", [BINARY, JSON])
async def test_a_slow_query_delays_neither_other_queries_nor_states(form):
    answers = Answers()
    async with _linked(answers, form) as (hub, client):
        slow = asyncio.create_task(client.link.queries.history(HistoryQuery(7)))
        details = await client.link.queries.service(ServiceQuery("api"))
        hub.publish(ScreenState(at_ms=5, notices=("new",)))
        await until(lambda: client.state.notices)
        assert details.no_actions_reason == "frozen"
        assert not slow.done()
        answers.release.set()
        assert (await slow).mttr_ms == 7


@pytest.mark.parametrize(
    ("method", "query", "reason"),
    [
        ("service", ServiceQuery("db"), "db: no such service"),
        ("service", ServiceQuery("defect"), "^the query failed; the engine's log has the details$"),
        ("service", ServiceQuery("x" * 3000), "the limit is 2048"),
        ("log", LogQuery("api", limit=MAX_ANSWER_BYTES), "ask for less"),
    ],
)
async def test_a_failed_query_gives_the_reason_and_keeps_the_connection(method, query, reason):
    async with _linked(Answers()) as (_, client):
        with pytest.raises(QueryFailed, match=reason):
            await getattr(client.link.queries, method)(query)
        assert (await client.link.queries.service(ServiceQuery("api"))).service == "api"
        assert not client.reasons


async def test_a_client_refuses_an_engine_that_is_too_old(monkeypatch):
    monkeypatch.setattr("engine.stream.hub.QUERY_KINDS", ("service", "log"))
    async with Hub(token=TOKEN, epoch=1, on_command=_refuse).serving() as hub:
        hub.publish(ScreenState(at_ms=1))
        async with RecordingClient(lambda: ConnectionTarget(hub.address, TOKEN)) as client:
            await until(lambda: client.reasons)

    assert client.state is None
    assert "too old for this client" in client.reasons[0]
    assert client.reasons[0].endswith("admin upgrade")


async def test_a_server_without_data_answers_a_query_with_an_error():
    async with _linked(None) as (_, client):
        with pytest.raises(QueryFailed, match="no data for queries"):
            await client.link.queries.service(ServiceQuery("api"))
        assert not client.reasons


async def test_more_queries_than_the_limit_wait_for_their_turn():
    answers = Answers()
    async with _linked(answers) as (_, client):
        days = range(3 * MAX_PENDING_QUERIES)
        results = asyncio.gather(*(client.link.queries.history(HistoryQuery(n)) for n in days))
        await until(lambda: answers.waiting == MAX_PENDING_QUERIES)
        answers.release.set()
        assert [it.mttr_ms for it in await results] == list(days)


async def test_a_lost_connection_fails_the_query_and_cancels_its_work():
    answers = Answers()
    async with _linked(answers) as (hub, client):
        slow = asyncio.create_task(client.link.queries.history(HistoryQuery()))
        await until(lambda: answers.waiting)
        hub.screens[0].peer.transport.abort()
        with pytest.raises(QueryFailed, match="was lost"):
            await slow
        await until(lambda: not answers.waiting)


async def test_the_engine_rejects_unknown_queries_and_too_many():
    async with (
        _linked(Answers()) as (hub, _),
        connected(ConnectionTarget(hub.address, TOKEN), JSON) as connection,
    ):

        async def error_of(*queries: bytes) -> str:
            for query in queries:
                request = QueryRequest(1, msgspec.Raw(query))
                await connection.send(encode_message(request), text=True)
            while not isinstance(it := decode_from_server(await connection.recv()), QueryAnswer):
                pass
            return it.error

        await connection.send(encode_message(StartStream()), text=True)
        assert "invalid query" in await error_of(b'{"query":"drop"}')
        slow = [b'{"query":"history"}'] * (MAX_PENDING_QUERIES + 1)
        assert "too many queries" in await error_of(*slow)


class OneIncident(Answers):
    async def history(self, query):
        return IncidentHistory((PastIncident("shop/db#1", "", "open", 1, cause_id="disk-full"),))


async def test_past_incidents_have_the_cause_id_under_both_keys():
    async with (
        _linked(OneIncident()) as (hub, _),
        connected(ConnectionTarget(hub.address, TOKEN), JSON) as connection,
    ):
        for message in (StartStream(), QueryRequest(1, msgspec.Raw(b'{"query":"history"}'))):
            await connection.send(encode_message(message), text=True)
        while not isinstance(answer := decode_from_server(await connection.recv()), QueryAnswer):
            pass

    (row,) = msgspec.json.decode(answer.result)["incidents"]
    assert row["cause_id"] == "disk-full"
    assert "told" not in row


class DiagnosticAnswers(Answers):
    changes = change = incident = Answers.service

    async def diagnose(self, _query):
        return Diagnostics(("read",))


@pytest.mark.parametrize("scope", [AccessScope.VIEWER, AccessScope.OPERATOR])
async def test_a_viewer_gets_stored_data_but_cannot_read_the_monitored_system(scope):
    stored = [ChecksQuery(), SnapshotQuery(incident="shop/api#1")]
    live = [PromqlQuery("up"), KubernetesQuery("pods"), SnapshotQuery(), ChecksQuery(run_now=True)]
    live += [SessionsQuery(), RequestsQuery(from_ms=1, to_ms=2)]
    answered = []
    async with _linked(DiagnosticAnswers(), token=sign(TOKEN, Grant(scope))) as (_, client):
        for query in (*stored, *live):
            with suppress(QueryFailed):
                await client.link.queries.diagnose(query)
                answered.append(query)

    assert answered == (stored if scope is AccessScope.VIEWER else [*stored, *live])


def test_the_engine_announces_every_kind_of_query():
    assert {it.__struct_config__.tag for it in get_args(Query)} == set(QUERY_KINDS)
