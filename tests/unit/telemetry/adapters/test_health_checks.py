"""Each agent runs the health checks of the user's services. A check counts once it has passed once."""

import aiohttp
from aiohttp import web
from aiohttp.test_utils import TestServer

from engine.core.clock import SystemClock
from engine.telemetry.adapters.health_checks import HealthChecker
from engine.telemetry.samples import HealthCheckResult, HealthObservation, MissedScrape, Observation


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
        await questions.ask_all(session)
        assert seen == [], "nothing was ever well: the settings may be wrong"
        assert len(doubts) == 1, "or it is down since before it was asked; a wrong address is not"

        for code in (204, 500):
            status["/orders"] = code
            await questions.ask_all(session)
    async with aiohttp.ClientSession() as session:
        await questions.ask_all(session)

    told = [(it.service, it.answer) for it in seen]
    assert told == [
        ("orders", HealthCheckResult.WELL),
        ("orders", HealthCheckResult.UNWELL),
        ("orders", HealthCheckResult.REFUSED),
    ]
