"""The investigation tools over the stream of a running engine."""

import asyncio
import subprocess
import sys

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from engine.core.paths import DataPaths
from engine.observe.checks.collector import (
    CheckContext,
    CheckUnavailableError,
    CollectorResult,
    ServiceTarget,
)
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.observe.telemetry.log_examples import RecentExamples
from engine.reports.incidents.diagnostics.wording import clock_time
from engine.server.delivery.check_socket import serve_check_socket
from tests.unit.checks.test_runner import Scripted, finding, scheduler_of, until
from tests.unit.incidents.mcp_tools.live_shop import live_tools
from tests.unit.incidents.mcp_tools.recorded_shop import OPEN_MS, TEMPLATE, write_recording
from tests.unit.incidents.mcp_tools.test_recorded import text

SETTINGS = """
name = "shop"
[[service]]
name = "orders"
[[prometheus]]
url = "{url}"
query = [{{ metric = "up", promql = "up" }}]
"""


@pytest.fixture
def paths(tmp_path, monkeypatch) -> DataPaths:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return write_recording(tmp_path / "data")


async def test_a_running_engine_gives_real_examples_and_a_stopped_one_is_reported(paths):
    examples = RecentExamples()
    examples.add("payments", "error", TEMPLATE, "refused by db.internal", "", OPEN_MS)

    async with live_tools(paths, examples=examples) as tools:
        live = await text(tools, "log_patterns")
        address = paths.stream_address.read_text()
    paths.stream_address.write_text(address)  # A killed engine leaves its address behind.

    assert ": refused by db.internal" in live
    assert "stored data" not in live
    assert "Missing data: The engine cannot be reached" in await text(tools, "overview")


async def test_checks_run_on_request_and_one_that_cannot_run_is_not_healthy(paths):
    def denied() -> CollectorResult:
        raise CheckUnavailableError("access denied", "a monitoring account")

    disks = Scripted()
    full = finding(summary="The disk is full.")
    disks.action = lambda: CollectorResult((full,) if len(disks.contexts) > 1 else ())
    disks.interval_s, disks.deep_interval_s = 3_600, 0.01
    scheduler = scheduler_of(disks, Scripted("database", denied))
    async with live_tools(paths) as tools, serve_check_socket(paths.checks_socket, scheduler):
        running = asyncio.create_task(scheduler.run())
        await until(lambda: scheduler.report.collectors and scheduler.report.collectors[0].ran_ms)
        before, after = await text(tools, "checks"), await text(tools, "checks", run_now=True)
        running.cancel()

    assert "Missing data: No machine reports check results" in before
    assert "The disk is full." in after
    assert "Not checked, database (disk.space): access denied (needs a monitoring" in after


async def test_the_actuator_reads_processes_now_and_stores_nothing(paths):
    command = (sys.executable, "-c", "print(flush=True); input()")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as worker:  # noqa: ASYNC220
        worker.stdout.readline()
        async with live_tools(paths, [ServiceTarget(name="orders", pids=(worker.pid,))]) as tools:
            found = await text(tools, "processes", service="orders")
            refused = await tools.call("kubernetes", {"kind": "pods"})
        worker.kill()

    assert f"Processes of orders:\n  {worker.pid} " in found
    assert "no monitored service runs in Kubernetes" in refused.text
    assert not list(paths.actuator.rglob("*.json"))


async def test_promql_goes_only_to_the_configured_server_and_is_bounded(paths):
    requested = []

    async def respond(request: web.Request) -> web.Response:
        requested.append(request.path)
        if (await request.post())["query"] == "moved":
            return web.Response(status=307, headers={"Location": "/elsewhere"})
        return web.Response(body=b" " * (3 << 20))

    app = web.Application()
    app.router.add_post("/{path:.*}", respond)
    async with TestServer(app) as server, live_tools(paths) as tools:
        unset = await tools.call("promql", {"query": "up"})
        paths.settings.write_text(SETTINGS.format(url=server.make_url("/")))
        moved, large = [await tools.call("promql", {"query": it}) for it in ("moved", "large")]
        other = await tools.call("promql", {"query": "up", "server": 2})

    assert "no Prometheus server is configured" in unset.text
    assert moved.is_error
    assert "the response exceeds" in large.text
    assert "server must be from 1 to 1" in other.text
    assert requested == ["/api/v1/query_range"] * 2


def access_line(target: str, status: int = 200, seconds: float = 0.02) -> str:
    request = f'"GET {target} HTTP/1.1" {status} 2 "-" "Firefox/99"'
    return f"203.0.113.7 - alice [01/Mar/2026:14:00:00 +0000] {request} rt={seconds:.3f}\n"


async def test_the_first_failing_requests_outlast_a_flood_and_have_no_personal_data(
    paths, tmp_path
):
    log = tmp_path / "access.log"
    log.touch()
    collector = TrafficCollector(TrafficConfig(access_log=(AccessLogConfig("orders", str(log)),)))
    services = (ServiceTarget(name="orders"),)
    seconds = {
        -30: "",
        -20: access_line("/products/4711") * 200 + access_line("/cart"),
        -19: access_line("/search?q=private", seconds=9) + access_line("/products/4711", 404),
        -10: access_line("/products/4711", 502) * 1_500,
    }
    for second, lines in seconds.items():
        with log.open("a") as file:
            file.write(lines)
        collector.collect(CheckContext(now_ms=OPEN_MS + 1_000 * second, services=services))
    async with live_tools(paths, collectors=[collector]) as tools:
        onset = await text(tools, "requests", minutes=1, limit=6)
        newest = await text(tools, "requests", service="orders", around="now", limit=2)
        earlier = await text(tools, "requests", around=clock_time(OPEN_MS - 20_000), limit=2)
        rejected = await text(tools, "requests", minutes=1, status="4xx")
        other = await text(tools, "requests", service="payments")
        invalid = [await tools.call("requests", {it: "25:00"}) for it in ("status", "around")]
        no_database = await tools.call("sessions", {})
    collector.close()

    assert [it.partition("orders: ")[2] for it in onset.splitlines()[3:8]] == [
        "GET /products/:id, HTTP 200, 20 ms",
        "GET /cart, HTTP 200, 20 ms",
        "GET /search, HTTP 200, 9000 ms (SLOW)",
        "GET /products/:id, HTTP 404, 20 ms",
        "GET /products/:id, HTTP 502, 20 ms",
    ]
    assert "only some requests in the log of orders are kept" in onset
    assert not any(it in onset for it in ("203.0.113", "alice", "private", "4711", "Firefox"))
    assert newest.count("HTTP 502, ") == earlier.count("HTTP 200, ") == 2
    assert rejected.count("orders: GET") == 1
    assert "Missing data: No access log with requests to payments" in other
    assert all(it.is_error and "must be" in it.text for it in invalid)
    assert no_database.is_error
    assert "checks: none" in no_database.text
