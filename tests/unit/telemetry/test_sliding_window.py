"""A window keeps observations for two minutes and tracks how fresh they are."""

import msgspec

from engine.core.types import (
    InstanceId,
    ServiceName,
)
from engine.observe.fleet.manifest import FleetStatus, ServiceStatus
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.prometheus import TextReader
from engine.observe.telemetry.records import MetricPoint
from engine.observe.telemetry.samples import (
    LINK_METRICS,
    SERVICE_METRICS,
    USERS,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    ServiceMetricsObservation,
    StatusObservation,
)
from engine.observe.telemetry.scrapes import links_in, service_in, status_in
from engine.observe.telemetry.series import RETENTION_MS, LinkSeries
from engine.observe.telemetry.sliding_window import (
    MAX_ANSWERS,
    MAX_LOG_ROWS,
    MAX_MISSES,
    STALE_MS,
    SlidingWindow,
)
from tests.shop_stream import SHOP, START_MS, SimulatedShop

LINK = ("orders", ServiceName("payments"))


def link(second: float, requests: int, errors: int = 0) -> LinkObservation:
    return LinkObservation(START_MS + int(1_000 * second), *LINK, requests=requests, errors=errors)


def test_counts_only_what_lies_wholly_inside() -> None:
    series = LinkSeries()
    for second in range(5):
        series.add(link(second, 10 * second, second))

    counts = series.counts(START_MS + 1_500, START_MS + 4_000)

    assert (counts.requests, counts.errors, counts.span_ms) == (20, 2, 2_000)


def test_a_reset_counter_neither_drops_nor_bursts() -> None:
    series = LinkSeries()
    for second, requests in enumerate((100, 110, 4, 14)):
        series.add(link(second, requests))

    assert series.counts(START_MS, START_MS + 9_000).requests == 10 + 4 + 10
    assert series.resets == 1


def test_a_reading_out_of_order_is_refused_and_counted() -> None:
    window = SlidingWindow(SHOP)
    window.add(link(5, 10))
    window.add(link(4, 20))

    assert window.late_dropped == 1


def test_a_gap_is_one_longer_step() -> None:
    series = LinkSeries()
    for second in (0, 1, 4):
        series.add(link(second, 10 * second))

    steps = series.steps(START_MS, START_MS + 9_000)

    assert [step.end_ms - step.begin_ms for step in steps] == [1_000, 3_000]


def test_readings_older_than_the_span_are_forgotten() -> None:
    series = LinkSeries()
    for second in range(300):
        series.add(link(second, second))

    assert series.first_ms is not None
    assert series.first_ms >= START_MS + 299_000 - RETENTION_MS


def test_a_minute_of_failure_does_not_become_the_baseline() -> None:
    series = LinkSeries()
    requests = errors = 0
    for second in range(180):
        requests += 10
        errors += 10 * (second >= 120)
        series.add(link(second, requests, errors))

    assert series.baseline.error_share < 0.05


def test_the_baseline_follows_a_lasting_change() -> None:
    series = LinkSeries()
    for second in range(1_800):
        series.add(link(second, 10 * second, second))

    assert 0.05 < series.baseline.error_share < 0.11


def test_what_the_manifest_does_not_name_is_dropped_and_counted() -> None:
    window = SlidingWindow(SHOP)

    window.add(LinkObservation(START_MS, "orders", "payments; rm -rf /", requests=1))
    window.add(LinkObservation(START_MS, "payments", "orders", requests=1))
    window.add(HealthObservation(START_MS, "evil", HealthCheckResult.REFUSED))
    window.add(LogObservation(START_MS, "evil", "error", "x", 1))

    assert window.unknown_dropped == 4
    assert window.size == 0


def test_is_stale_without_links_or_without_status() -> None:
    stream, window = SimulatedShop(), SlidingWindow(SHOP)
    assert window.is_stale(stream.now_ms)
    stream.live(3, window)

    assert not window.is_stale(stream.now_ms)
    assert window.is_stale(stream.now_ms + STALE_MS + 1)
    window.add(link((stream.now_ms - START_MS) / 1_000 + 5, 1_000))
    assert window.is_stale(stream.now_ms + 5_000), "links alone do not make it fresh"


def test_after_a_reset_the_window_accepts_older_timestamps() -> None:
    window, stream = SlidingWindow(SHOP), SimulatedShop(seed=1)
    stream.live(5, window)
    stream.now_ms -= 3_600_000
    stream.live(1, window)
    late = window.late_dropped

    window.reset(SlidingWindow(SHOP))
    stream.live(1, window)

    assert (late > 0, window.late_dropped) == (True, 0)
    assert not window.is_stale(stream.now_ms)


def test_knows_for_how_long_a_service_has_been_gone() -> None:
    stream, window = SimulatedShop(), SlidingWindow(SHOP)
    stream.live(3, window)
    stream.kill("redis")
    stream.live(3, window)

    count, for_ms = window.dead_for("redis", stream.now_ms)

    assert count == 3
    assert 1_900 <= for_ms <= 2_100
    assert window.dead_for("payments", stream.now_ms)[0] == 0


def test_a_process_replaced_between_two_polls_counts_as_having_been_down() -> None:
    window = SlidingWindow(SHOP)
    for second, started_ms in enumerate([1, 1, 9_000]):
        process_instance = InstanceId(second, started_ms, "1.0.0")
        status = FleetStatus(
            (ServiceStatus(ServiceName("cart"), alive=True, process_instance=process_instance),)
        )
        window.add(StatusObservation(START_MS + 1_000 * second, status))

    now_ms = START_MS + 2_500
    assert window.dead_for("cart", now_ms) == (0, 0)
    assert window.dead_for("cart", now_ms, back_ms=1_000) == (2, 502)
    assert window.dead_for("cart", now_ms, back_ms=400) == (0, 0)


def test_a_fleet_with_only_health_checks_is_monitored_from_the_first_check() -> None:
    own, rehearsal = SlidingWindow(SHOP, cadence=UNDECLARED), SlidingWindow(SHOP)
    for window in (own, rehearsal):
        for second in range(3):
            window.add(
                HealthObservation(START_MS + 1_000 * second, "cart", HealthCheckResult.HEALTHY)
            )

    assert own.watched_ms(START_MS + 10_000) == 10_000
    assert rehearsal.watched_ms(START_MS + 10_000) == 0


def test_never_grows_beyond_its_rings() -> None:
    window = SlidingWindow(SHOP)
    services, links = len(SHOP.service), len(SHOP.call)
    limit = links * (RETENTION_MS // 900) + services * (2 * MAX_ANSWERS + MAX_LOG_ROWS) + MAX_MISSES
    stream = SimulatedShop(per_second=5)
    stream.live(200, window)
    for number in range(5_000):
        window.add(LogObservation(stream.now_ms, "orders", "error", f"template {number}", 1))
        window.add(MissedScrape(stream.now_ms, "links"))

    assert window.size <= limit


def test_requests_outside_the_slo_bucket_count_as_late() -> None:
    page = b"""
link_requests_total{caller="orders",callee="payments"} 10
link_errors_total{caller="orders",callee="payments"} 2
link_latency_seconds_bucket{caller="orders",callee="payments",le="0.5"} 3
link_latency_seconds_bucket{caller="orders",callee="payments",le="1.0"} 7
link_latency_seconds_bucket{caller="orders",callee="payments",le="2.5"} 9
link_latency_seconds_bucket{caller="orders",callee="payments",le="+Inf"} 10
link_latency_seconds_sum{caller="orders",callee="payments"} 5.25
link_connections_total{caller="cart",callee="redis"} 4
link_connect_failures_total{caller="cart",callee="redis"} 1
"""
    seen = links_in(TextReader(LINK_METRICS).read(page), START_MS, 1_000)

    assert seen == [
        LinkObservation(START_MS, *LINK, requests=10, errors=2, late=3, busy_ms=5_250),
        LinkObservation(START_MS, "cart", "redis", connections=4, connect_failures=1),
    ]


def test_a_page_without_its_last_bucket_reports_no_late_requests() -> None:
    page = b'link_latency_seconds_bucket{caller="a",callee="b",le="1.0"} 7\n'

    (seen,) = links_in(TextReader(LINK_METRICS).read(page), START_MS, 1_000)

    assert seen.late == 0


def test_a_services_own_page_is_read_under_its_own_name() -> None:
    page = b"""
service_info{service="gateway",release="1.2.3"} 1
service_requests_total{route="/a"} 3
service_requests_total{route="/b"} 4
service_errors_total{route="/a"} 1
service_latency_seconds_sum 0.35
process_start_time_seconds 1.7e+09
"""
    seen = service_in(TextReader(SERVICE_METRICS).read(page), START_MS, "orders")

    assert seen is not None
    assert (seen.service, seen.requests, seen.errors) == ("orders", 7, 1)
    assert (seen.release, seen.started_ms) == ("1.2.3", 1_700_000_000_000)
    assert seen.busy_ms == 350


def test_a_service_reports_its_request_duration() -> None:
    window = SlidingWindow(SHOP)
    for second, served, busy_ms in ((0, 100, 5_000), (1, 120, 5_400), (2, 140, 5_800)):
        at_ms = START_MS + 1_000 * second
        window.add(ServiceMetricsObservation(at_ms, "orders", served, 0, "1", START_MS, busy_ms))

    assert window.busy_ms("orders", START_MS) == 20.0
    assert window.busy_ms("payments", START_MS) is None


def test_an_invalid_status_is_ignored() -> None:
    assert status_in(b"") is None
    assert status_in(b"\xff{") is None
    assert status_in(b"[" * 100_000) is None
    assert status_in(b'{"services":[]}') == FleetStatus(())


def test_a_status_of_unknown_services_is_dropped_and_counted() -> None:
    window = SlidingWindow(SHOP)
    stream = SimulatedShop()
    status = FleetStatus(
        tuple(
            type(s)(ServiceName("x" + s.name), s.alive, s.process_instance)
            for s in stream.status.values()
        )
    )
    window.add(StatusObservation(START_MS, status))

    assert window.unknown_dropped == len(stream.status)
    assert window.status("xorders") is None


def running(name: str) -> ServiceStatus:
    return ServiceStatus(
        ServiceName(name), alive=True, process_instance=InstanceId(1, START_MS, "1")
    )


def test_a_fleet_change_keeps_the_data_of_the_remaining_services() -> None:
    window = SlidingWindow(SHOP)
    statuses = tuple(running(spec.name) for spec in SHOP.service)
    window.add(StatusObservation(START_MS, FleetStatus(statuses)))
    window.add(link(0, 10))
    mailer = msgspec.structs.replace(SHOP.service[0], name=ServiceName("mailer"))
    gone = SHOP.service[-1].name
    services = (*SHOP.service[:-1], mailer)
    calls = tuple(call for call in SHOP.call if gone not in (call.caller, call.callee))

    window.follow(msgspec.structs.replace(SHOP, service=services, call=calls))

    assert window.links[LINK].last_ms == START_MS
    assert window.status("payments") is not None
    assert window.status(gone) is None
    assert window.answers("mailer", 0, START_MS) == []


def test_services_that_come_and_go_leave_nothing_in_the_window() -> None:
    window = SlidingWindow(SHOP)
    for number in range(3):
        name = ServiceName(f"preview-{number}")
        spec = msgspec.structs.replace(SHOP.service[0], name=name)
        window.follow(msgspec.structs.replace(SHOP, service=(*SHOP.service, spec)))
        window.add(StatusObservation(START_MS + number, FleetStatus((running(name),))))
        window.add(HealthObservation(START_MS + number, name, HealthCheckResult.HEALTHY))
        window.add(LogObservation(START_MS + number, name, "error", "failed", 1))
        window.history.add(MetricPoint(START_MS / 1_000, name, "queue_length", 1.0))

    held = repr([vars(it) for it in (window, window.history, window.check_failures)])

    assert [f"preview-{it}" in held for it in range(3)] == [False, False, True]


def test_a_service_that_only_its_orchestrator_names_is_a_newcomer_until_it_is_gone() -> None:
    window = SlidingWindow(SHOP)
    alive = running("mailer")

    window.add(StatusObservation(START_MS, FleetStatus((alive,))))
    window.add(StatusObservation(START_MS + 1_000, FleetStatus((alive,))))
    assert [(it.status.name, it.since_ms) for it in window.newcomers] == [("mailer", START_MS)]

    gone = msgspec.structs.replace(alive, alive=False)
    window.add(StatusObservation(START_MS + 2_000, FleetStatus((gone,))))
    assert window.newcomers == []


def test_a_log_is_quoted_with_its_exception_and_not_the_lines_before_it() -> None:
    window = SlidingWindow(SHOP)
    lines = {
        "File <text>, line <number>, in query": 9,
        "Traceback (most recent call last):": 7,
        "GET / failed": 5,
        "shop.errors.NoPrice: none": 5,
        "slow": 8,  # Too frequent to be the header of the five traces.
    }
    for line, count in lines.items():
        window.add(LogObservation(START_MS, ServiceName("orders"), "error", line, count))

    templates = [it.template for it in window.logs("orders", START_MS, START_MS)]

    assert templates == [
        "slow",
        "shop.errors.NoPrice: none",
        "GET / failed",
        "Traceback (most recent call last):",
    ]


def test_user_facing_results_survive_a_fleet_change() -> None:
    window = SlidingWindow(SHOP, cadence=UNDECLARED)
    window.add(LinkObservation(1_000, USERS, "gateway", requests=1))
    window.add(LinkObservation(2_000, USERS, "gateway", requests=2, errors=1))

    window.follow(msgspec.structs.replace(SHOP, service=SHOP.service[:2], call=()))

    assert window.links[USERS, ServiceName("gateway")].newest is not None
