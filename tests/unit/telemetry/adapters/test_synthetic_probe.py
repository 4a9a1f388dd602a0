"""Each agent probes the site as a user would, and the results count as external calls."""

import aiohttp
from aiohttp import web
from aiohttp.test_utils import TestServer

from engine.core.clock import SystemClock
from engine.observe.telemetry.adapters.health_probe import probe
from engine.observe.telemetry.adapters.prometheus_api import PrometheusConfig
from engine.observe.telemetry.adapters.prometheus_settings import ProbeSource
from engine.observe.telemetry.adapters.synthetic_probe import REQUESTS_PER_QUERY, SyntheticProbe
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.probe_schedule import RequestOutcome
from engine.observe.telemetry.samples import USERS, LinkObservation, Observation
from engine.observe.telemetry.source_register import SourceRegister

NOW_MS = 1 << 60


async def probe_results(
    source_kind: str, answers: list[tuple[int, str]], *, begins: int = 0
) -> tuple[list[LinkObservation], str]:
    """Return the observations for a URL or query with these responses, and its final reason for silence.

    After the given number of responses, a new process takes over with the state that the previous one saved.
    """
    left, seen = iter(answers), list[Observation]()

    async def answer(_request: web.Request) -> web.Response:
        status, text = next(left)
        return web.Response(status=status, text=text)

    app, register = web.Application(), SourceRegister()
    app.router.add_route("*", "/{tail:.*}", answer)
    async with TestServer(app) as server, aiohttp.ClientSession() as session:
        url = str(server.make_url("/"))
        probe_source = (
            ProbeSource(query="q", server=PrometheusConfig(url, ()))
            if source_kind == "query"
            else ProbeSource(url)
        )
        target = ("front", 1_000)
        before = HealthyOnceUrls()
        for index in range(len(answers)):
            if index in (0, begins):
                seen.clear()
                probe = SyntheticProbe(
                    *(probe_source, target, seen.append, SystemClock(), 0, register, before)
                )
            await probe.ask(session)
    (state,) = register.states(NOW_MS)
    return [it for it in seen if isinstance(it, LinkObservation)], state.why


async def test_a_probe_counts_from_its_first_successful_response() -> None:
    seen, _ = await probe_results("page", [(404, ""), (200, "hello"), (503, ""), (302, "")])

    assert {(it.caller, it.callee) for it in seen} == {(USERS, "front")}
    assert [(it.requests, it.errors) for it in seen] == [(1, 0), (2, 1), (3, 1)]


async def test_a_probe_that_never_passed_is_reported_and_opens_no_incident() -> None:
    seen, why = await probe_results("page", [(404, "")])

    assert seen == []
    assert "never succeeded since monitoring began" in why
    assert "status 404" in why


async def test_a_process_started_during_an_outage_knows_that_the_probe_passed_before() -> None:
    seen, why = await probe_results("page", [(200, "hello"), (503, ""), (503, "")], begins=1)

    assert [(it.requests, it.errors) for it in seen] == [(0, 0), (1, 1), (2, 2)]
    assert "never" not in why


async def test_a_query_gives_the_share_of_requests_that_fail() -> None:
    rows = ['{"value":[1,"0.25"]}', '{"value":[1,"NaN"]}', '{"value":[1,"7"]}', ""]
    answers = [(200, f'{{"status":"success","data":{{"result":[{row}]}}}}') for row in rows]
    answers.append((400, '{"status":"error","error":"parse error: unexpected <eof>"}'))

    seen, why = await probe_results("query", answers)

    counts = [(it.requests, it.errors) for it in seen]
    assert counts == [
        (REQUESTS_PER_QUERY, REQUESTS_PER_QUERY // 4),
        (2 * REQUESTS_PER_QUERY, REQUESTS_PER_QUERY // 4),
    ]
    assert why == "q: parse error: unexpected <eof>"


async def test_no_redirect_is_followed_or_counted_before_the_map_has_arrived() -> None:
    requested, seen = list[str](), list[Observation]()

    async def answer(request: web.Request) -> web.Response:
        requested.append(request.path)
        return web.Response(status=302 if request.path == "/" else 200, headers={"Location": "/a"})

    app = web.Application()
    app.router.add_get("/{tail:.*}", answer)
    async with TestServer(app) as server, aiohttp.ClientSession() as session:
        url = str(server.make_url("/"))
        (check,) = SyntheticProbe(
            ProbeSource(url), ("front", 1_000), seen.append, SystemClock(), 0, SourceRegister()
        ).questions()
        for sites, paths in ((None, ["/"]), ((), ["/", "/", "/a"])):
            response = await probe(session, url, sites=sites)
            check.on_result((RequestOutcome(response.answer, 1),), response)
            assert (requested, bool(seen)) == (paths, sites is not None)
