"""A request keeps its site, its client, its kind and its time."""

import time
from contextlib import closing

import pytest

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.declared_formats import declared_logs
from engine.observe.checks.traffic.findings import LogContext, log_findings
from engine.observe.checks.traffic.log_fields import Request
from engine.observe.checks.traffic.monitor import LogMonitor
from engine.observe.checks.traffic.read.discovery import MAX_LOGS_PER_SERVICE
from engine.observe.checks.traffic.settings import AccessLogConfig, TrafficConfig
from engine.observe.checks.traffic.upstreams import Upstream
from engine.observe.topology.proxy.model import AccessLog, ProxyConfig, VirtualHost
from tests.unit.checks.traffic.test_files import line

NOW_S = 1_800_000_000


def requests(start, end, status=200, target="/", **fields):
    return [
        Request(
            "GET",
            target,
            status,
            stamp=str(NOW_S + it),
            **{"client": f"198.51.100.{it % 20}"} | fields,
        )
        for it in range(start, end)
    ]


def replayed(logged, written_s=NOW_S):
    monitor = LogMonitor(TrafficConfig())
    monitor.replay(sorted(logged, key=lambda it: it.stamp), 1_000 * written_s)
    return monitor


def critical(monitor):
    log = LogContext(
        now_ms=1_000 * NOW_S, service="proxy", command="", resolve=lambda _: Upstream()
    )
    return [it for it in log_findings(monitor, log) if it.severity is FindingSeverity.CRITICAL]


def collected(*paths):
    config = TrafficConfig(tuple(AccessLogConfig("proxy", str(it)) for it in paths))
    with closing(TrafficCollector(config)) as collector:
        return collector.collect(
            CheckContext(now_ms=int(1_000 * paths[0].stat().st_mtime), once=True)
        )


def test_a_declared_format_gives_each_field_and_only_configured_sites():
    log = AccessLog(
        "logs/a", '$msec $host $upstream_addr "$http_user_agent" $status $remote_addr $request'
    )
    hosts = tuple(
        VirtualHost(names=(it, f"www.{it}"), access_logs=(log,)) for it in ("a.test", "b.test")
    )
    parse = declared_logs(ProxyConfig(hosts=hosts), {"": "/opt/logs/a"})[""].parse
    text = r'1.5 www.b.test 10.0.0.1:80, 10.0.0.2:80 "x\" 500 " 200 ::1 GET /a HTTP/2.0'
    found = parse(text)
    assert (found.site, found.upstream, found.status, found.client) == (
        "b.test",
        "10.0.0.2:80",
        200,
        "::1",
    )
    assert parse(text.replace("b.test", "invented.test")).site == ""


def test_a_small_site_is_named_and_its_route_keeps_the_name_that_settings_use():
    small = requests(-200, -60, site="b.test") + requests(-60, 0, 502, site="b.test")
    [found] = critical(replayed(small + 60 * requests(-200, 0, site="a.test")))
    assert found.summary.startswith("b.test: ")
    assert found.object.name == "GET /"


def test_clients_behind_an_unlisted_proxy_page_but_justify_no_action():
    tunnelled = requests(-200, -60) + requests(-60, 0, 502)
    for it in tunnelled:
        it.client, it.forwarded_for = "172.17.0.1", it.client
    [found] = critical(replayed(tunnelled + requests(-200, 0)))
    assert found.limit == 1


@pytest.mark.parametrize(
    ("query", "count"), [("wait=1m", 1), ("timeoutSeconds=25", 0), ("timeout=5", 1), ("page=25", 1)]
)
def test_a_request_is_not_slow_if_it_takes_the_wait_that_it_asked_for(query, count):
    quick = requests(-200, -60, target=f"/a?{query}", duration_ms=50)
    held = requests(-60, 0, target=f"/a?{query}", duration_ms=25_010)
    assert len(critical(replayed(quick + held))) == count


@pytest.mark.parametrize(("ended", "count"), [(0, 1), (-50, 0)])
def test_buffered_lines_count_at_their_own_times(ended, count):
    monitor = replayed(requests(-300, -100), NOW_S - 100)
    readings = monitor.add(1_000 * NOW_S, requests(-100, ended, 502) + requests(ended, 0))
    assert (len(critical(monitor)), readings[""].requests) == (count, 100)


def test_an_outage_that_fills_the_end_of_a_busy_log_is_not_normal(tmp_path):
    log, now_s = tmp_path / "log", time.time()
    log.write_text(
        "".join(
            60 * (line(500 if it > -150 else 200, now_s + it) + line(200, now_s + it))
            for it in range(-500, 0)
        )
    )
    assert [it.severity for it in collected(log).findings] == [FindingSeverity.CRITICAL]


def test_logs_that_are_not_understood_or_exceed_the_limit_are_listed(tmp_path):
    logs = [tmp_path / f"{it}.log" for it in range(MAX_LOGS_PER_SERVICE + 1)]
    for it in logs:
        it.write_text(line())
    logs[0].write_text(30 * "a visit\n")
    assert [it.name for it in collected(*logs).unavailable] == [
        f"access log {logs[it]}" for it in (0, -1)
    ]


@pytest.mark.parametrize("split", [25, 100, 200, 290])
def test_a_flush_that_is_read_in_two_parts_keeps_its_times(split):
    monitor = replayed(requests(-600, -300), NOW_S - 300)
    flushed = requests(-300, -180) + requests(-180, 0, 502)
    monitor.add(1_000 * (NOW_S - 1), flushed[:split])
    monitor.add(1_000 * NOW_S, flushed[split:])
    assert len(critical(monitor)) == 1


@pytest.mark.parametrize(
    ("successes", "once", "severity"),
    [
        (2, True, FindingSeverity.WARNING),
        (0, True, FindingSeverity.CRITICAL),
        (2, False, FindingSeverity.CRITICAL),
    ],
)
def test_an_inspection_only_warns_of_failures_that_successes_have_followed(
    successes, once, severity
):
    logged = requests(-300, -60) + requests(-60, -30, 500) + requests(-30, successes - 30)
    log = LogContext(
        now_ms=1_000 * NOW_S, service="proxy", command="", resolve=lambda _: Upstream(), once=once
    )
    findings = log_findings(replayed(logged, NOW_S - 31 + successes), log)
    assert [it.severity for it in findings if "errors" in it.check] == [severity]
