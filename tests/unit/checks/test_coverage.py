"""What was not read is never listed as checked."""

import os
import subprocess
from functools import partial

import pytest

from engine.core.clock import SystemClock
from engine.observe.checks.collector import CheckContext, Collector, CollectorResult, ServiceTarget
from engine.observe.checks.datastores.settings import DatastoreConfig
from engine.observe.checks.host.read.dns import MAX_SERVICES, DnsCollector
from engine.observe.checks.mapping.coverage import site_gaps, unmapped_servers
from engine.observe.checks.model import CollectorStatus
from engine.observe.checks.printing import InspectionStatus, coverage_of, overall_status
from engine.observe.checks.runner import MAX_COLLECTORS, CheckScheduler
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.traffic.collectors import TrafficCollector
from engine.observe.checks.traffic.coverage import unlogged_sites
from engine.observe.checks.traffic.formats import parse_common
from engine.observe.checks.traffic.read.files import AccessLogFiles, file_at
from engine.observe.checks.traffic.read.processes import web_server_of
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.unmatched_settings import SettingsCollector
from engine.observe.topology.builder import MAX_SITES
from engine.observe.topology.proxy.model import ProxyConfig
from engine.observe.topology.proxy.read import config_of_processes
from engine.observe.topology.readings import Network
from tests.programs import installed
from tests.unit.topology.test_builder import build, local, reading, site
from tests.unit.topology.test_proxy_config import MAIN, read
from tests.unit.topology.test_real_proxies import wait_until
from tests.unit.topology.test_real_routes import observed, running, values

__all__ = ["values"]


class Fixed(Collector):
    checks = ("a",)

    def __init__(self, name, **result):
        self.name, self.result = name, CollectorResult(**result)

    def collect(self, context):
        return self.result


async def report_of(collectors):
    return await CheckScheduler(lambda _: collectors, tuple, SystemClock(), str).run_once()


def nginx_map(root, *servers):
    blocks = (
        f"server {{ {it} location / {{ proxy_pass http://b:{at}; }} }}"
        for at, it in enumerate(servers, 1)
    )
    config = read(root, {MAIN: f"http {{ {''.join(blocks)} }}"})
    return build(reading("nginx", 80, proxy=config)).system_map


async def test_a_collector_is_complete_partial_or_empty():
    gap = CollectorStatus(name="one part", checks=("a",), error="denied")
    report = await report_of(
        [Fixed("all"), Fixed("some", unavailable=(gap,)), TrafficCollector(TrafficConfig())]
    )
    assert list(map(list, coverage_of(report))) == [["all"], ["some"], ["access logs"]]


async def test_an_omitted_object_does_not_keep_other_incidents_open():
    gap = CollectorStatus(name="one site", checks=("a",), error="unread", is_omission=True)
    report = await report_of([Fixed("probes"), Fixed("map", unavailable=(gap,))])
    assert (report.has_cleared("a", "shop"), coverage_of(report).complete) == (True, [])


@pytest.mark.parametrize("create", [Fixed, partial(Fixed, unknown_field=1)])
async def test_collectors_that_were_not_created_are_unknown(create):
    report = await report_of(create(str(it)) for it in range(MAX_COLLECTORS + 1))
    assert overall_status(report) is InspectionStatus.UNKNOWN


def test_every_kind_of_name_makes_a_site(tmp_path):
    names = ["*.a.test", "b.*", "~^c", "wiki", "my_app.test", "192.0.2.1"]
    found = nginx_map(tmp_path, "", "listen 192.0.2.1;", *(f"server_name {it};" for it in names))
    assert {it.name for it in found.sites} == {*names, "nginx:80", "192.0.2.1:80"}
    assert not found.omissions


@pytest.mark.parametrize(
    "servers",
    [
        ["location /a {"],
        ["include /absent;"],
        ["server_name a.test;", "server_name a.test; listen 192.0.2.1;"],
        [f"server_name s{it};" for it in range(MAX_SITES + 1)],
    ],
)
def test_a_site_that_may_be_missing_is_a_gap(tmp_path, servers):
    [gap] = site_gaps(nginx_map(tmp_path, *servers).omissions)
    assert gap.checks == ("site.down",)


@pytest.mark.parametrize(("port", "is_gap"), [(443, True), (8080, False)])
def test_a_repeated_name_is_no_gap_behind_a_cache(port, is_gap):
    front = reading("nginx", 80, proxy=ProxyConfig(hosts=(site("a.test", local(6081)),)))
    other = reading(
        "apache", port, proxy=ProxyConfig(hosts=(site("a.test", local(9000), port=port),))
    )
    assert bool(build(front, reading("cache", 6081), other).system_map.omissions) == is_gap


def test_a_web_server_without_a_parser_is_a_gap():
    light = reading("light", 8080, proxy=ProxyConfig(unsupported_program="lighttpd"))
    readings = [light, reading("edge", 443), reading("probed", 80), reading("worker", 9000)]
    found = unmapped_servers(readings, build(*readings).system_map, ["probed"], Network())
    assert [it.subject for it in found] == ["light", "edge"]


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_the_configuration_of_a_proxy_in_a_chroot_is_read(tmp_path, values):
    text = "global\nmaxconn 9\nchroot DIR/sites\nlisten a\nmode http\nbind 127.0.0.1:PORT\nserver a FIRST"
    with running(("haproxy -f DIR/main", text, ""), tmp_path, values) as server:
        wait_until(lambda: observed(values["PORT"], "a", "/"))
        [host] = config_of_processes([server.pid]).hosts
    assert str(host.locations[0].upstreams[0]) == values["FIRST"]


@pytest.mark.parametrize(("options", "server"), [("-f -p 80", ""), ("-f /none.conf", "httpd")])
def test_the_httpd_of_busybox_is_not_apache(tmp_path, options, server):
    (program := tmp_path / "httpd").symlink_to(installed("sh"))
    argv = [program, "-c", "echo; read line", *options.split()]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert web_server_of([process.pid]) == server
        assert bool(config_of_processes([process.pid]).problems) == bool(server)


def test_a_site_without_a_log_is_a_gap(tmp_path):
    found = nginx_map(tmp_path, "server_name a; access_log /a;", "server_name b; access_log off;")
    assert [it.name for it in unlogged_sites("nginx", found.sites, found.sites, ())] == [
        "access log of b"
    ]


def test_a_log_whose_format_has_changed_is_unread(tmp_path):
    line = '192.0.2.1 - - [01/Jan/2026:00:00:00 +0000] "GET / HTTP/1.1" 200 1\n'
    path, log, states = tmp_path / "log", AccessLogFiles(), []
    log.declare(parse_common)
    for text in (line, "other\n" * 30, line):
        with path.open("a") as file:
            file.write(text)
        log.follow([file_at(str(path))])
        log.read(100)
        states.append(log.has_unknown_format)
    log.close()
    assert states == [False, True, False]


def test_settings_that_match_nothing_are_reported():
    config = ChecksConfig(
        datastore={"bd": DatastoreConfig(enabled=False)}, expendable=("/srv/absent/cache",)
    )
    found = (
        SettingsCollector(config, [__file__, "/absent/*"])
        .collect(CheckContext(now_ms=0))
        .unavailable
    )
    assert [it.name.split()[1] for it in found] == [
        "checks.datastore",
        "changes.files",
        "checks.expendable",
    ]


def test_the_services_beyond_the_limit_of_the_dns_check_are_reported(monkeypatch):
    monkeypatch.setattr("engine.observe.checks.host.read.dns.called_hosts", lambda _: {})
    services = (ServiceTarget(name=f"s{it}", pids=(os.getpid(),)) for it in range(MAX_SERVICES + 3))
    result = DnsCollector().collect(CheckContext(now_ms=1, services=tuple(services), once=True))
    [gap] = result.unavailable
    assert (gap.name, gap.is_omission) == (f"DNS of s{MAX_SERVICES} and 2 more", True)
    assert not result.empty_reason
