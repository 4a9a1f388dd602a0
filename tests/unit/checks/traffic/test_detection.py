"""Findings for simulated traffic, from log lines to the collector's result."""

import random
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from engine.observe.checks.acceptance import Acceptance
from engine.observe.checks.collector import CheckContext, CollectorResult, ServiceTarget
from engine.observe.checks.model import CheckFinding, FindingSeverity
from engine.observe.checks.traffic.baselines import Baseline
from engine.observe.checks.traffic.collectors import TrafficCollector, TrafficInputs
from engine.observe.checks.traffic.monitor import Series
from engine.observe.checks.traffic.settings import TrafficConfig
from engine.observe.checks.traffic.streams import AccessLogStream

PATHS = ("/", "/", "/issues/7", "/wiki", "/login")


class Visit(msgspec.Struct):
    path: str
    client: int
    server: str
    status: int = 200
    ms: int = 20
    flags: str = "----"


Fault = Callable[[Visit], object]


class Site:
    """HAProxy in front of two replicas of web, on a simulated clock."""

    def __init__(self, per_s: float = 2.5, clients: int = 50, seed: int = 1) -> None:
        self.per_s, self.clients, self.rng = per_s, clients, random.Random(seed)
        self.now_ms, self.sent, self.due = 1_800_000_000_000, 0, 0.0
        self.web_pids = (5_000_001,)
        self.stream = AccessLogStream("proxy", "docker logs proxy")
        self.collector = TrafficCollector(TrafficConfig(), TrafficInputs([self.stream], slo_ms=500))
        self.result = CollectorResult()
        self.accepted = frozenset[Acceptance]()

    def restart_monitor(self, state_dir: Path) -> Site:
        self.collector.close()
        self.stream = AccessLogStream("proxy", "docker logs proxy")
        inputs = TrafficInputs([self.stream], slo_ms=500)
        self.collector = TrafficCollector(TrafficConfig(), inputs, state_dir)
        return self

    def second(self, fault: Fault | None = None) -> list[CheckFinding]:
        """Simulate one second, and return the findings that would notify."""
        self.now_ms += 1_000
        self.due += self.per_s
        while self.sent < self.due:
            self.sent += 1
            server = f"web{self.sent % 2 + 1}"
            it = Visit(PATHS[self.sent % 5], self.rng.randrange(self.clients), server)
            if fault is not None:
                fault(it)
            line = (
                f"10.0.0.{it.client}:4000 [26/Dec/2026:15:06:40.144] in app/{it.server} "
                f'0/0/0/{it.ms}/{it.ms} {it.status} 9 - - {it.flags} 1/1/0/0/0 0/0 "GET {it.path} HTTP/1.1"'
            )
            self.stream.feed([line.encode()])
        services = (
            ServiceTarget(name="proxy", calls=("web",)),
            ServiceTarget(name="web", pids=self.web_pids),
        )
        context = CheckContext(now_ms=self.now_ms, services=services, accepted=self.accepted)
        self.result = self.collector.collect(context)
        return [it for it in self.result.findings if it.severity > FindingSeverity.INFO]

    def stays_quiet(self, seconds: int, fault: Fault | None = None) -> Site:
        for _ in range(seconds):
            assert self.second(fault) == []
        return self

    def finds(self, seconds: int, fault: Fault | None = None) -> CheckFinding:
        for _ in range(seconds):
            if found := self.second(fault):
                assert len(found) == 1
                return found[0]
        pytest.fail(f"no finding within {seconds} s")


def change(when: Callable[[Visit], bool] = lambda _: True, **fields: object) -> Fault:
    return lambda it: when(it) and [setattr(it, *field) for field in fields.items()]


BROKEN_PAGE = change(lambda it: it.path == "/issues/7", status=500)


def test_a_broken_route_is_found_in_ten_seconds_and_clears_after_recovery() -> None:
    site = Site().stays_quiet(180)
    found = site.finds(10, BROKEN_PAGE)
    assert (found.check, found.object.name) == ("traffic.route_errors", "GET /issues/:id")
    assert (found.service, found.value, found.severity) == ("web", 1_000, FindingSeverity.CRITICAL)
    assert found.limit >= 3
    assert "10.0.0." not in str(found)
    assert all(
        [it.identity for it in site.second(BROKEN_PAGE)] == [found.identity] for _ in range(300)
    )
    assert any(site.second() == [] for _ in range(10))
    site.stays_quiet(120)


def test_a_response_after_the_client_has_given_up_counts_as_failed() -> None:
    export = change(lambda it: it.path == "/wiki", ms=20_000)
    site = Site().stays_quiet(60, export)
    assert sum(it.failed for it in site.result.traffic) == 0  # The route is always slow.
    site.stays_quiet(2, change(ms=12_000))
    assert sum(it.failed for it in site.result.traffic) == 4


def test_one_failing_replica_is_named() -> None:
    hang = change(lambda it: it.server == "web2", status=504, ms=30_000, flags="sH--")
    found = Site().stays_quiet(60).finds(8, hang)
    assert (found.check, found.object.name) == ("traffic.upstream_errors", "app/web2")


def test_no_server_available_is_about_the_upstream() -> None:
    down = change(status=503, server="<NOSRV>", flags="SC--")
    site = Site().stays_quiet(60)
    found = site.finds(7, down)
    assert (found.check, found.service) == ("traffic.site_errors", "web")
    assert any(site.second() == [] for _ in range(5))


def test_a_restart_is_quiet_unless_the_service_stays_down() -> None:
    site, down = Site().stays_quiet(60), change(status=503, server="<NOSRV>", flags="SC--")
    site.web_pids = (5_000_002,)
    site.stays_quiet(20, down).stays_quiet(60)
    site.web_pids = (5_000_004,)
    site.stays_quiet(20, change(status=-1, ms=10_000, flags="CH--")).stays_quiet(60)
    site.web_pids = (5_000_003,)
    assert site.finds(33, down).check == "traffic.site_errors"


def test_clients_that_give_up_are_failures() -> None:
    found = Site().stays_quiet(60).finds(7, change(status=-1, ms=10_000, flags="CH--"))
    assert "gave up" in found.summary


@pytest.mark.parametrize(("per_s", "seconds"), [(0.2, 5_000), (3, 3_000), (60, 300)])
def test_sporadic_errors_and_closed_tabs_are_quiet(per_s: float, seconds: int) -> None:
    site = Site(per_s)
    error = change(lambda _: site.rng.random() < 0.01, status=500)
    closed = change(lambda _: site.rng.random() < 0.02, status=-1, ms=1_500, flags="CH--")
    site.stays_quiet(seconds, lambda it: error(it) or closed(it))


def test_a_burst_of_two_seconds_is_quiet() -> None:
    Site(100).stays_quiet(30).stays_quiet(2, change(status=502)).stays_quiet(30)


def test_a_burst_does_not_slow_down_later_detection() -> None:
    site = Site(5).stays_quiet(40).stays_quiet(4, change(status=502)).stays_quiet(70)
    assert "normally 0 %" in site.finds(7, BROKEN_PAGE).summary


def test_a_log_that_goes_silent_during_an_outage_is_no_recovery() -> None:
    site = Site().stays_quiet(60)
    site.finds(7, change(status=500))
    site.per_s = 0
    assert all(site.second() for _ in range(60))


def test_a_route_that_often_fails_is_compared_with_its_own_rate() -> None:
    site = Site(10)
    site.stays_quiet(
        900, change(lambda it: it.path == "/issues/7" and site.rng.random() < 0.3, status=500)
    )
    assert site.finds(15, BROKEN_PAGE).object.name == "GET /issues/:id"


def test_a_route_that_never_worked_is_only_a_warning() -> None:
    site = Site()
    severities = {it.severity for _ in range(300) for it in site.second(BROKEN_PAGE)}
    assert severities == {FindingSeverity.WARNING}


def test_one_client_cannot_open_an_incident_while_others_are_served() -> None:
    site = Site(20).stays_quiet(60)
    sporadic = change(lambda _: site.rng.random() < 0.01, status=500)
    one_client = change(lambda _: site.rng.random() < 0.5, status=500, client=99)
    site.stays_quiet(120, lambda it: one_client(it) or sporadic(it))
    assert {it.limit for it in site.result.findings if it.object.kind != "client"} == {1}


def test_client_errors_and_health_checks_are_not_counted() -> None:
    site = Site(5).stays_quiet(10, change(ms=600))
    site.stays_quiet(30, change(status=404)).stays_quiet(30, change(path="/healthz", status=503))
    site.stays_quiet(1, change(status=500))
    (totals,) = site.result.traffic
    assert (totals.upstream, totals.requests, totals.failed, totals.slow) == ("web", 55, 5, 50)


def test_lasting_slowness_is_found_and_a_short_one_is_not() -> None:
    slow = change(ms=2_700)
    found = Site().stays_quiet(120).stays_quiet(12, slow).stays_quiet(120).finds(25, slow)
    assert (found.check, found.service) == ("traffic.latency", "web")


def test_slowness_becomes_normal_only_when_a_person_accepts_it() -> None:
    slow, site = change(ms=2_700), Site().stays_quiet(120)
    assert "accept web" in site.finds(25, slow).details[0]
    site.accepted = frozenset({Acceptance("service:other", 1)})
    for _ in range(8 * 60):
        site.now_ms += 57_000
        found = [site.second(slow) for _ in range(3)][-1]
    assert [it.check for it in found] == ["traffic.latency"]
    site.accepted = frozenset({Acceptance("service:web", 2)})
    assert not [site.second(slow) for _ in range(60)][-1]


def test_a_restart_neither_makes_slowness_normal_nor_forgets_its_acceptance(tmp_path: Path) -> None:
    slow, site = change(ms=2_700), Site().restart_monitor(tmp_path).stays_quiet(120)
    site.finds(25, slow)
    assert site.restart_monitor(tmp_path).finds(60, slow).check == "traffic.latency"
    site.accepted = frozenset({Acceptance("service:web", 1)})
    assert not [site.second(slow) for _ in range(60)][-1]
    site.accepted = frozenset()
    site.restart_monitor(tmp_path).stays_quiet(60, slow)


@pytest.mark.parametrize(("usual_ms", "logged_ms"), [(20, 2_700), (2_700, 20)])
def test_a_log_that_is_read_again_leaves_its_baseline_alone(usual_ms: int, logged_ms: int) -> None:
    series = Series(0, 0, is_route=True)
    series.restore(Baseline(usual_ms, 10, until_ms=60_000))
    for at_ms in range(0, 60_000, 100):
        series.is_unusually_slow(logged_ms, at_ms)
    assert series.is_unusually_slow(2_700, 61_000) is (usual_ms == 20)


def test_a_single_run_reads_no_stored_durations(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.observe.checks.stored_value._read", pytest.fail)
    site = Site().restart_monitor(tmp_path)
    site.collector.collect(CheckContext(now_ms=site.now_ms, once=True))
    site.collector.close()
    assert not list(tmp_path.iterdir())


def test_a_route_that_is_always_slow_is_quiet() -> None:
    Site().stays_quiet(300, change(lambda it: it.path == "/wiki", ms=8_000))


def test_silence_after_steady_traffic_is_found() -> None:
    site = Site().stays_quiet(400)
    site.per_s = 0
    assert site.finds(31).check == "traffic.silence"
    site.per_s = 2
    site.stays_quiet(5)


def test_silence_after_one_client_or_at_night_is_quiet() -> None:
    load_test = Site(clients=1).stays_quiet(400)
    load_test.per_s = 0
    load_test.stays_quiet(120)
    evening = Site().stays_quiet(400)
    for _ in range(40):
        evening.per_s *= 0.8
        evening.stays_quiet(60)


def test_a_buffered_log_is_not_silent() -> None:
    site = Site()
    for _ in range(10):
        site.per_s = 100
        site.stays_quiet(1).per_s = 0
        site.stays_quiet(59)


def test_sampled_lines_are_counted() -> None:
    site = Site(12_000).stays_quiet(1)
    assert site.result.traffic[0].requests == 12_000
    assert [it.check for it in site.result.findings] == ["traffic.sampling"]


def test_statistics_compare_two_periods() -> None:
    site = Site().stays_quiet(59)
    start_ms, change_ms = site.now_ms - 60_000, site.now_ms + 1_000
    for _ in range(60):
        site.second(BROKEN_PAGE)
    before, after = (
        {it.name: summary for (_, it), summary in site.collector.statistics("web", *period).items()}
        for period in ((start_ms, change_ms), (change_ms, change_ms + 60_000))
    )
    assert (before["GET /issues/:id"].failed, after["GET /issues/:id"].failed) == (0, 30)
    assert (after["app/web1"].requests, after["GET /"].percentile_ms(0.9)) == (75, 25)


def test_one_client_on_a_route_that_nobody_else_uses_does_not_page() -> None:
    site = Site(10).stays_quiet(60, change(lambda it: it.path == "/wiki", client=99))
    attack = change(lambda it: it.path == "/wiki", status=500, client=99)
    assert {it.severity for _ in range(60) for it in site.second(attack)} == {
        FindingSeverity.WARNING
    }
    everybody = change(lambda it: it.path == "/wiki", status=500)
    assert FindingSeverity.CRITICAL in {
        it.severity for _ in range(10) for it in site.second(everybody)
    }


def test_failures_page_if_a_load_balancer_hides_all_clients() -> None:
    found = Site(clients=1).stays_quiet(60).finds(15, BROKEN_PAGE)
    assert found.severity is FindingSeverity.CRITICAL
