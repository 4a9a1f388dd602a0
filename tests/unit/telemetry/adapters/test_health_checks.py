"""Each agent runs the health checks of the user's services. A check counts once it has passed once."""

import asyncio
from itertools import count

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from engine.core.clock import SystemClock
from engine.observe.telemetry.adapters.health_checks import HealthChecker
from engine.observe.telemetry.healthy_once import HealthyOnceUrls
from engine.observe.telemetry.samples import (
    HealthCheckResult,
    HealthObservation,
    MissedScrape,
    Observation,
)
from engine.observe.telemetry.source_register import SourceRegister
from tests.single_reads import check_once
from tests.until import until


async def test_results_count_only_after_the_first_successful_check() -> None:
    status = {"/orders": 503, "/typo": 404}
    seen: list[HealthObservation] = []
    doubts: list[MissedScrape] = []

    def see(it: Observation) -> None:
        (seen if isinstance(it, HealthObservation) else doubts).append(it)

    async def answer(request: web.Request) -> web.Response:
        return web.Response(status=status[request.path])

    app = web.Application()
    app.router.add_get("/{name}", answer)
    async with TestServer(app) as server, aiohttp.ClientSession() as session:
        urls = {name: str(server.make_url(f"/{name}")) for name in ("orders", "typo")}
        questions = HealthChecker(urls, see, SystemClock())
        await check_once(questions, session)
        assert seen == [], "nothing was ever well: the settings may be wrong"
        assert len(doubts) == 1, "or it is down since before it was asked; a wrong address is not"

        for code in (204, 500):
            status["/orders"] = code
            await check_once(questions, session)
    async with aiohttp.ClientSession() as session:
        await check_once(questions, session)

    results = [(it.service, it.answer) for it in seen]
    assert results == [
        ("orders", HealthCheckResult.HEALTHY),
        ("orders", HealthCheckResult.UNWELL),
        ("orders", HealthCheckResult.REFUSED),
    ]


@pytest.mark.parametrize(
    ("cpu_wait_ms", "expected"), [(0, HealthObservation), (1_000, MissedScrape)]
)
async def test_at_a_fixed_interval_a_timeout_counts_unless_the_checker_waited_for_a_cpu(
    cpu_wait_ms: int, expected: type[Observation]
) -> None:
    seen: list[Observation] = []
    responds = asyncio.Event()

    async def answer(_: web.Request) -> web.Response:
        await responds.wait()
        return web.Response()

    app = web.Application()
    app.router.add_get("/", answer)
    async with TestServer(app) as server:
        url, healthy_before = str(server.make_url("/")), HealthyOnceUrls()
        healthy_before.add(url)
        checker = HealthChecker({"orders": url}, seen.append, SystemClock(), before=healthy_before)
        running = asyncio.create_task(checker.run_every(200, count(0, cpu_wait_ms).__next__))
        await until(lambda: len(seen) > 1)
        unanswered = seen[:2]
        responds.set()
        await until(lambda: getattr(seen[-1], "answer", None) is HealthCheckResult.HEALTHY)
        running.cancel()
        await asyncio.wait([running])

    assert [type(it) for it in unanswered] == [expected, expected]
    for it in unanswered:
        assert not isinstance(it, HealthObservation) or it.answer is HealthCheckResult.SILENT


@pytest.mark.parametrize(
    ("statuses", "is_warned"), [((200, 302), True), ((302, 302), False), ((200, 302, 200), False)]
)
async def test_a_health_check_that_begins_to_redirect_is_a_warning(statuses, is_warned) -> None:
    left, register, before = iter(statuses), SourceRegister(), HealthyOnceUrls()

    async def answer(_: web.Request) -> web.Response:
        return web.Response(status=next(left), headers={"Location": "/install"})

    app = web.Application()
    app.router.add_get("/up", answer)
    async with TestServer(app) as server, aiohttp.ClientSession() as session:
        urls = {"orders": str(server.make_url("/up"))}
        checker = HealthChecker(urls, id, SystemClock(), register=register, before=before)
        for _ in statuses:
            await check_once(checker, session)
    (state,) = register.states(SystemClock().unix_ms())
    assert ("has begun to redirect" in state.why) is is_warned
