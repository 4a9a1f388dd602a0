"""The reading of a mixed fleet's history from a real Prometheus and a real VictoriaMetrics."""

import asyncio
import json
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from engine.config.loader import manifest_of, prepare, settings_of
from engine.core.paths import DataPaths
from engine.observe.checks.collector import CheckContext
from engine.observe.checks.model import FindingSeverity
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.prometheus_api import PrometheusConnection, open_session
from engine.observe.telemetry.adapters.prometheus_discovered import DiscoveredMetrics
from engine.observe.telemetry.adapters.prometheus_settings import PrometheusConfig
from engine.observe.telemetry.samples import ChecksObservation
from engine.observe.telemetry.service_names import ServiceNames
from engine.reports.backtest import prometheus_client
from engine.reports.backtest.query_plan import TimeChunk
from engine.reports.backtest.response_cache import PrometheusResponseCache
from engine.reports.backtest.responses import build_sample_grid
from engine.server.actuator.executors import open_executor
from engine.server.checks.exporter_checks import ExporterCollector, exporter_collectors
from engine.server.telemetry.live_telemetry import LiveTelemetrySources
from tests.fleet import mixed_history as shop
from tests.programs import require
from tests.until import until

pytestmark = pytest.mark.fleet
FROM_S = (int(time.time()) // 3_600 - 8) * 3_600
SERVICES = ("docs", "front", "mail", "orders", "postgres", "redis", "search")


class FixedClock(NamedTuple):
    minute: int

    def unix_ms(self) -> int:
        return 1_000 * (FROM_S + 60 * self.minute)

    def monotonic_ns(self) -> int:
        return 1_000_000 * self.unix_ms()


def fetch(url: str, data: bytes | None = None) -> bytes:
    with urllib.request.urlopen(url, data, timeout=30) as response:
        return response.read()


def wait_until(is_done: Callable[[], object]) -> None:
    for _ in range(600):
        try:
            if is_done():
                return
        except urllib.error.HTTPError as error:
            error.close()
        except OSError:
            pass
        time.sleep(0.1)
    pytest.fail("the server did not become ready")


def lines(*, is_dotted: bool, per_s: int) -> str:
    found = sorted(shop.samples(FROM_S, is_dotted=is_dotted), key=lambda it: it[0])
    return "".join(
        f"{name}{{{','.join(f'{key}={json.dumps(it)}' for key, it in labels.items())}}} {value} {per_s * at_s}\n"
        for name, labels, at_s, value in found
    )


def prometheus_command(directory: Path, address: str) -> list[str]:
    (directory / "history").write_text(f"{lines(is_dotted=False, per_s=1)}# EOF\n")
    (directory / "prometheus.yml").write_text("")
    backfill = ["promtool", "tsdb", "create-blocks-from", "openmetrics", "history", "data"]
    subprocess.run(backfill, cwd=directory, check=True, capture_output=True)
    return [
        "prometheus",
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=data",
        f"--web.listen-address={address}",
    ]


@pytest.fixture(scope="module", params=["prometheus", "victoria-metrics"])
def server(request, tmp_path_factory) -> Iterator[PrometheusConfig]:
    is_prometheus = request.param == "prometheus"
    require(request.param, *["promtool"] * is_prometheus)
    directory = tmp_path_factory.mktemp("server")
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    url, command = (
        f"http://{address}",
        [request.param, "-storageDataPath=data", f"-httpListenAddr={address}"],
    )
    if is_prometheus:
        command = prometheus_command(directory, address)
    with subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: fetch(f"{url}/api/v1/query?query=1"))
            if not is_prometheus:
                fetch(
                    f"{url}/api/v1/import/prometheus", lines(is_dotted=True, per_s=1_000).encode()
                )
                last = f"{url}/api/v1/query?query=up&nocache=1&time={FROM_S + 60 * shop.MINUTES}"
                wait_until(lambda: fetch(f"{url}/internal/force_flush") or b"redis" in fetch(last))
            yield PrometheusConfig(url, step_s=60)
        finally:
            process.terminate()


@pytest.fixture(scope="module")
def history(server, tmp_path_factory):
    kept = PrometheusResponseCache(tmp_path_factory.mktemp("cache"), server.url)
    span = kept.begin("", TimeChunk(FROM_S, FROM_S + 60 * shop.MINUTES))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(prometheus_client, "MIN_PAUSE_S", 0.0)
        past = asyncio.run(
            prometheus_client.download_history(server, span, "", kept, lambda *_: None)
        )
    return past, kept


def values_at(history, minute: int) -> dict[tuple[str, str], float]:
    past, kept = history
    plan, at_s = past.plan, FROM_S + 60 * minute
    chunk = next(it for it in plan.stretches if it.from_s <= at_s <= it.to_s)
    answers = [(it, one) for it in plan.queries for one in kept.series(it, chunk, plan.step_s)]
    grid = build_sample_grid(answers, plan.label, chunk, plan.step_s)
    return dict(zip(grid.signals, dict(grid.columns())[at_s], strict=True))


def test_all_families_name_their_services_and_calls(history):
    past, _ = history

    assert past.unanswered == ()
    assert past.services == SERVICES
    assert past.entries == ("docs", "front")
    assert set(past.calls) == {
        *(("front", "orders"), ("orders", "search"), ("orders", "mail"), ("orders", "postgres"))
    }
    assert any("not production" in it.reason for it in past.left_out)


def test_each_service_has_its_requests_errors_and_latency_once(history):
    values = values_at(history, shop.BAD_RELEASE.start + 10)

    for service in ("docs", "front", "mail", "orders", "search"):
        assert values[service, "requests"] == pytest.approx(20, rel=0.01)
        assert values[service, "errors"] == pytest.approx(8 * (service == "orders"), rel=0.01)
        assert values[service, "request_duration_seconds"] == pytest.approx(0.05)
    assert values["front", "client_errors.to.orders"] == pytest.approx(8, rel=0.01)
    assert values["front", "ingress_requests"] == pytest.approx(20, rel=0.01)
    assert values["search", "memory_bytes"] == pytest.approx(0.4 * shop.GIB)
    assert values["postgres", "connections"] == 20


@pytest.mark.parametrize(
    ("check", "service", "period"),
    [
        ("disk.full", "postgres", shop.DISK_FULL),
        ("memory.limit", "search", range(shop.OOM_KILLS.start - 15, shop.OOM_KILLS.start)),
        ("memory.oom_kill", "search", shop.OOM_KILLS),
        ("service.down", "search", shop.OOM_KILLS),
        ("datastore.connections", "postgres", shop.NO_CONNECTIONS),
        ("redis.memory", "redis", shop.REDIS_FULL),
        ("probe.failed", "front", shop.EXPIRED),
        ("certificate.expired", "front", shop.EXPIRED),
    ],
)
def test_exporters_show_each_fault_only_while_it_lasts(history, check, service, period):
    found = [it for it in history[0].findings if it.finding.check == check]

    assert {it.finding.service for it in found} == {service}
    assert 0 <= (min(it.from_s for it in found) - FROM_S) / 60 - period.start <= 2
    assert -1 <= (max(it.to_s for it in found) - FROM_S) / 60 - period.stop <= 10


def test_a_release_and_its_rollback_come_from_image_tags(history):
    found = [(it.service, it.ref, (it.at_s - FROM_S) / 60) for it in history[0].releases]

    assert found == [
        ("orders", "1.5.0", shop.BAD_RELEASE.start),
        ("orders", "1.4.0", shop.BAD_RELEASE.stop),
    ]


async def test_live_polling_reads_the_same_rates_and_releases(server):
    intake, releases = Intake(), []
    clock, names = FixedClock(shop.BAD_RELEASE.start + 1), ServiceNames(SERVICES)
    names.set_namespace("search", "shop")
    poller = DiscoveredMetrics(
        server, intake, clock, names, None, lambda it, _: releases.append(it)
    )

    async with open_session(server) as session:
        await poller.poll(PrometheusConnection(server.url, session))

    values = {(it.service, it.metric): it.value for it in intake.take()}
    assert values["search", "requests"] == pytest.approx(20, rel=0.01)
    assert values["search", "errors"] == 0
    assert values["orders", 'http_server_request_duration_seconds_count{code="5xx"}'] > 0
    assert releases == [("orders", "1.4.0", "1.5.0")]


def test_the_live_collector_reports_a_full_disk_and_then_missing_data(server):
    collector = ExporterCollector(server, ServiceNames(SERVICES))

    during, after = (
        collector.collect(CheckContext(now_ms=FixedClock(it).unix_ms()))
        for it in (shop.DISK_FULL.start + 5, shop.MINUTES + 10)
    )

    critical = [it for it in during.findings if it.severity is FindingSeverity.CRITICAL]
    assert [(it.check, it.service) for it in critical] == [("disk.full", "postgres")]
    assert during.unavailable == ()
    assert "node_exporter" in {it.name for it in after.unavailable}


def instance(server: PrometheusConfig, directory: Path) -> DataPaths:
    """Return a data directory whose settings have only the services and the server."""
    file, paths = directory / "shop.toml", DataPaths(directory / "data")
    services = "".join(f'[[service]]\nname = "{it}"\n' for it in SERVICES)
    file.write_text(f'[[prometheus]]\nurl = "{server.url}"\nstep_s = 60\n{services}')
    paths.actuator.mkdir(parents=True)
    prepare(file, paths)
    return paths


def test_a_change_of_the_fleet_does_not_end_a_probes_outage(server, tmp_path):
    paths = instance(server, tmp_path)

    def critical_checks(*minutes: int) -> set[str]:
        (new,) = exporter_collectors(manifest_of(paths), settings_of(paths), checks_machine=False)
        *_, last = (new.collect(CheckContext(now_ms=FixedClock(it).unix_ms())) for it in minutes)
        return {it.check for it in last.findings if it.severity is FindingSeverity.CRITICAL}

    start = shop.EXPIRED.start
    assert "probe.failed" in critical_checks(start - 2, start + 4, start + 6)
    assert "probe.failed" in critical_checks(start + 7)


async def test_the_settings_alone_bring_findings_and_rates_to_an_agent(server, tmp_path):
    paths, clock = instance(server, tmp_path), FixedClock(shop.DISK_FULL.start + 5)
    seen, points = [], []
    sources = LiveTelemetrySources(
        *(settings_of(paths), paths, 0, "agent", seen.append, clock),
        manifest=manifest_of(paths),
        remember=points.append,
    )

    def critical() -> set[tuple[str, str]]:
        reports = (it.report for it in seen if isinstance(it, ChecksObservation))
        found = (it for report in reports for it in report.findings)
        return {(it.check, it.service) for it in found if it.severity is FindingSeverity.CRITICAL}

    async with open_executor(paths, clock):
        running = asyncio.create_task(sources.run())
        await until(lambda: critical() and points, 60)
        running.cancel()
        await asyncio.wait([running])

    assert critical() == {("disk.full", "postgres")}
    rates = {it.service: it.value for it in points if it.metric == "requests"}
    assert rates["orders"] == pytest.approx(20, rel=0.01)
