"""Health checks with a real client, which sends requests when the scheduler decides."""

import asyncio

import aiohttp
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from engine.core.clock import SystemClock
from engine.observe.telemetry.adapters.health_probe import (
    CheckResponse,
    CheckRunner,
    UrlCheck,
    run_health_check,
    urls_under_investigation,
)
from engine.observe.telemetry.probe_schedule import RequestOutcome, RotationSlot
from engine.observe.telemetry.samples import HealthCheckResult


async def test_one_request_to_a_url_serves_all_its_consumers() -> None:
    requested_paths, result_queue = list[str](), asyncio.Queue[tuple[str, HealthCheckResult, int]]()

    async def answer(request: web.Request) -> web.Response:
        requested_paths.append(request.path)
        return web.Response(status=302)

    def question(name: str, url: str) -> UrlCheck:
        def on_result(results: tuple[RequestOutcome, ...], response: CheckResponse) -> None:
            result_queue.put_nowait((name, results[-1].answer, response.status))

        return UrlCheck(url, {name}, on_result)

    app = web.Application()
    app.router.add_get("/", answer)
    async with TestServer(app) as server:
        url = str(server.make_url("/"))
        port = f"tcp://127.0.0.1:{server.port}"
        questions = [question("port", port), question("users", url), question("front", url)]
        task = asyncio.create_task(CheckRunner(questions, RotationSlot(), SystemClock()).run())
        async with asyncio.timeout(20):
            results = [await result_queue.get() for _ in questions]
        task.cancel()

    healthy = HealthCheckResult.HEALTHY
    assert results == [("port", healthy, 0), ("users", healthy, 302), ("front", healthy, 302)]
    assert requested_paths == ["/"]


def test_the_user_facing_probe_does_not_displace_checks_of_unhealthy_services() -> None:
    def question(url: str, service: str, slo: str = "") -> UrlCheck:
        return UrlCheck(url, {service}, lambda *_: None, slo=slo)

    at = {"/": [question("/", "front", "kept")], "/app": [question("/app", "app")]}

    assert urls_under_investigation(at, {"store"}) == []
    assert urls_under_investigation(at, {"store", "kept"}) == ["/"]
    assert urls_under_investigation(at, {"app", "kept"}) == ["/app"]
    assert urls_under_investigation(at, {"front", "app", "kept"}) == ["/", "/app"]


async def test_a_url_is_requested_with_its_configured_host_name() -> None:
    async def answer(request: web.Request) -> web.Response:
        return web.Response(status=200 if request.host == "shop.invalid" else 400)

    app = web.Application()
    app.router.add_get("/", answer)
    async with TestServer(app) as server, aiohttp.ClientSession() as session:
        url = str(server.make_url("/"))

        assert (await run_health_check(session, url)).status == 400
        assert (
            await run_health_check(session, url, "shop.invalid")
        ).answer is HealthCheckResult.HEALTHY


GREETINGS = {
    # Errors from MySQL, Redis, memcached and Postfix, then servers that have capacity or send no
    # greeting.
    b"\x17\x00\x00\x00\xff\x10\x04Too many connections": HealthCheckResult.UNWELL,
    b"-ERR max number of clients reached\r\n": HealthCheckResult.UNWELL,
    b"ERROR Too many open connections\r\n": HealthCheckResult.UNWELL,
    b"SFATAL\0C53300\0Msorry, too many clients already\0\0": HealthCheckResult.UNWELL,
    b"J\x00\x00\x00\x0a8.0.36\x00\x08\x00\x00\x00": HealthCheckResult.HEALTHY,
    b"220 mail.shop.example ESMTP\r\n": HealthCheckResult.HEALTHY,
    b"": HealthCheckResult.HEALTHY,
}


@pytest.mark.parametrize("greeting", GREETINGS)
async def test_a_port_that_greets_with_too_many_connections_is_unhealthy(
    greeting: bytes,
) -> None:
    async def greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting)
        await writer.drain()
        writer.close()

    async with await asyncio.start_server(greet, "127.0.0.1") as server:
        port = server.sockets[0].getsockname()[1]
        async with aiohttp.ClientSession() as session:
            response = await run_health_check(session, f"tcp://127.0.0.1:{port}")

    assert response.answer is GREETINGS[greeting]
