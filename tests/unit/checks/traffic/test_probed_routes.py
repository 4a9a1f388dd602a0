"""On a site without visitors, a probe that failed with them shows the recovery of its own route."""

import json

import pytest

from engine.observe.checks.collector import CheckContext, CollectorResult, ServiceTarget
from engine.observe.checks.synthetic.flows import USER_AGENT
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream
from engine.observe.checks.traffic_readings import UNPROBED_ROUTES
from tests.unit.checks.traffic.test_attribution import MAP
from tests.unit.checks.traffic.test_sites_and_times import NOW_S


class QuietSite:
    def __init__(self) -> None:
        self.stream, self.now_s = AccessLogStream("proxy", "logs"), NOW_S
        self.collector = TrafficCollector(TrafficConfig(), TrafficInputs([self.stream]))
        self.result = CollectorResult()
        self.run(100, {"/": 200, "/report": 200}, probe=200)

    def run(self, seconds: int, visits: dict[str, int], probe: int, host: str = "a.test") -> None:
        for _ in range(seconds):
            self.now_s += 1
            lines = [("a.test", path, status, "curl") for path, status in visits.items()]
            lines += [(host, "/", probe, USER_AGENT)] * (self.now_s % 2)
            for name, path, status, agent in lines:
                fields = {"host": name, "status": status, "method": "GET", "uri": path}
                client = {"agent": agent, "ip": f"198.51.100.{self.now_s % 20}"}
                self.stream.feed([json.dumps(fields | client).encode()])
            services = (ServiceTarget(name="proxy"),)
            self.result = self.collector.collect(
                CheckContext(now_ms=1_000 * self.now_s, services=services, system_map=MAP)
            )

    @property
    def unrecovered(self) -> list[str]:
        return [it.name for it in self.result.failed]


def test_a_probe_that_works_again_ends_the_failure_of_its_route() -> None:
    site = QuietSite()
    site.run(20, {"/": 502}, probe=502)
    site.run(60, {}, probe=502)
    assert site.unrecovered == ["GET /"]
    site.run(12, {}, probe=200)
    assert (site.unrecovered, site.result.findings) == ([], ())


def test_a_probe_that_never_failed_shows_no_recovery() -> None:
    site = QuietSite()
    site.run(20, {"/": 500}, probe=200)
    site.run(200, {}, probe=200)
    assert site.unrecovered == ["GET /"]


def test_the_probe_of_another_site_shows_no_recovery() -> None:
    site = QuietSite()
    site.run(20, {"/": 502}, probe=502)
    site.run(200, {}, probe=200, host="c.test")
    assert site.unrecovered == ["GET /"]


def test_a_probe_shows_no_recovery_of_another_route() -> None:
    site = QuietSite()
    site.run(20, {"/": 502, "/report": 502}, probe=502)
    site.run(200, {}, probe=200)
    assert site.unrecovered == ["GET /report", UNPROBED_ROUTES]


def test_one_failed_visit_is_reported_only_if_no_probe_covers_its_known_route() -> None:
    site = QuietSite()
    site.run(1, {"/": 502, "/wp-login.php": 502}, probe=502)
    assert site.unrecovered == []
    site.run(1, {"/report": 502}, probe=502)
    assert site.unrecovered == [UNPROBED_ROUTES]
    site.run(1, {"/report": 200}, probe=200)
    assert site.unrecovered == []


@pytest.mark.parametrize(
    ("visitor", "local_path", "counted"),
    [("198.51.100.7", "/", 10), ("198.51.100.7", "/api/orders", 20), ("127.0.0.1", "/", 20)],
    ids=["a probe", "a local caller", "behind a tunnel"],
)
def test_a_probe_is_no_visitor_in_a_log_without_user_agents(visitor, local_path, counted) -> None:
    stream = AccessLogStream("proxy", "logs")
    collector = TrafficCollector(TrafficConfig(), TrafficInputs([stream]))
    for second in range(10):
        for client, path in ((visitor, "/"), ("127.0.0.1", local_path)):
            line = f'{client} - - [15/Jan/2027:08:00:0{second} +0000] "GET {path} HTTP/1.1" 200 1'
            stream.feed([line.encode()])
        services = (ServiceTarget(name="proxy"),)
        result = collector.collect(
            CheckContext(now_ms=1_000 * (NOW_S + second), services=services, system_map=MAP)
        )
    assert sum(it.requests for it in result.traffic) == counted
