"""Detection raises an alarm within seconds of an impact, and at no other time."""

import pytest

from engine.agents.planning.detect.detection import (
    WARM_UP_MS,
    anomalies,
    has_recovered,
    has_worsened,
    incident_subject,
)
from engine.core.types import Anomaly, ServiceName, SignalId, SignalKind
from engine.observe.telemetry.samples import AlertObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import SHOP, ServiceImpairment, SimulatedShop


def watched(
    seed: int, per_second: float = 15.0, seconds: int = 40
) -> tuple[SimulatedShop, SlidingWindow]:
    stream, window = SimulatedShop(seed=seed, per_second=per_second), SlidingWindow(SHOP)
    stream.live(seconds, window)
    return stream, window


def alarm(window: SlidingWindow, now_ms: int) -> str | None:
    return incident_subject(anomalies(window, SHOP, now_ms), SHOP)


def seconds_to_alarm(stream: SimulatedShop, window: SlidingWindow, cap: int = 15) -> int:
    for second in range(1, cap + 1):
        stream.live(1, window)
        if alarm(window, stream.now_ms):
            return second
    return 99


@pytest.mark.parametrize("seed", range(4))
def test_raises_no_alarm_on_a_healthy_noisy_machine(seed: int) -> None:
    """The noise is isolated slow or failed requests, lost scrapes and occasional machine stalls."""
    stream, window = SimulatedShop(seed=seed), SlidingWindow(SHOP)
    alarms = []
    for second in range(240):
        stream.live(1, window, lost=0.02)
        if second % 50 == 49:
            stream.stall(1_500)
        alarms += [alarm(window, stream.now_ms)]

    assert not any(alarms)


def test_reports_no_anomalies_during_warm_up() -> None:
    stream, window = (
        SimulatedShop(harm={"payments": ServiceImpairment(error_share=1.0)}),
        SlidingWindow(SHOP),
    )
    stream.live(WARM_UP_MS // 1_000 - 1, window)

    assert anomalies(window, SHOP, stream.now_ms) == ()
    stream.live(4, window)
    assert alarm(window, stream.now_ms), "a fleet that was never well is not well"


def test_reports_no_anomalies_from_a_stale_window() -> None:
    stream, window = watched(1)
    stream.kill("payments")
    stream.live(4, window)

    assert anomalies(window, SHOP, stream.now_ms)
    assert anomalies(window, SHOP, stream.now_ms + 10_000) == ()


def test_an_external_alert_raises_an_alarm_during_warm_up_or_with_stale_telemetry() -> None:
    stream, window = SimulatedShop(seed=1), SlidingWindow(SHOP)
    stream.live(1, window)

    window.add(AlertObservation(stream.now_ms, "payments", "page", firing=True))
    assert alarm(window, stream.now_ms) == "payments", "an agent that has just begun"
    blind_ms = stream.now_ms + 60_000
    assert window.is_stale(blind_ms)
    assert alarm(window, blind_ms) == "payments", "an agent whose own questions are not answered"
    window.add(AlertObservation(blind_ms, "payments", "page", firing=False))
    assert alarm(window, blind_ms) is None


@pytest.mark.parametrize("service", [spec.name for spec in SHOP.service])
def test_sees_a_killed_process_within_three_seconds(service: str) -> None:
    stream, window = watched(2)
    stream.kill(service)

    assert seconds_to_alarm(stream, window) <= 3


def test_sees_a_total_failure_of_one_link_within_three_seconds() -> None:
    delays = []
    for seed in range(10):
        stream, window = watched(seed, per_second=10.0)
        stream.harm["cart"] = ServiceImpairment(error_share=1.0)
        delays.append(seconds_to_alarm(stream, window))

    assert sorted(delays)[5] <= 3
    assert max(delays) <= 6


def test_sees_a_third_of_one_services_answers_failing() -> None:
    delays = []
    for seed in range(10):
        stream, window = watched(seed, per_second=25.0)
        stream.release("payments", "1.1.0", ServiceImpairment(error_share=0.34))
        delays.append(seconds_to_alarm(stream, window))

    assert sorted(delays)[5] <= 3
    assert max(delays) <= 6


def test_detects_sustained_latency() -> None:
    stream, window = watched(3)
    stream.harm["payments"] = ServiceImpairment(delay_ms=1_200)

    assert seconds_to_alarm(stream, window) <= 6


def test_sees_a_process_that_hangs() -> None:
    stream, window = watched(3)
    stream.harm["inventory"] = ServiceImpairment(hung=True)

    assert seconds_to_alarm(stream, window) <= 4


def test_one_failed_status_scrape_does_not_count_as_a_crash() -> None:
    stream, window = watched(4)
    stream.kill("catalog")
    stream.live(1, window)
    stream.restart("catalog")
    stream.live(1, window)

    assert alarm(window, stream.now_ms) is None


def test_the_incident_subject_is_the_slo_when_customers_are_affected() -> None:
    external = Anomaly(
        SignalId(ServiceName("gateway"), SignalKind.ERRORS, "customers"), 300, 5, 40, 960
    )
    inside = Anomaly(
        SignalId(ServiceName("payments"), SignalKind.ERRORS, "orders"), 900, 5, 40, 999
    )

    assert incident_subject((inside, external), SHOP) == "checkout"
    assert incident_subject((inside,), SHOP) == "payments"
    assert incident_subject((), SHOP) is None


def test_recovery_needs_enough_healthy_data_from_after_the_action() -> None:
    stream, window = watched(5)
    stream.kill("payments")
    stream.live(6, window)
    stream.restart("payments")
    acted_ms = stream.now_ms

    assert not has_recovered(window, SHOP, acted_ms, stream.now_ms)
    stream.live(2, window)
    assert not has_recovered(window, SHOP, acted_ms, stream.now_ms), "two seconds prove nothing"
    stream.live(5, window)
    assert has_recovered(window, SHOP, acted_ms, stream.now_ms)
    assert not has_recovered(window, SHOP, acted_ms, stream.now_ms + 10_000), "stale"


def test_has_not_recovered_while_a_service_is_down_or_requests_fail() -> None:
    stream, window = watched(6)
    stream.kill("payments")
    since_ms = stream.now_ms
    stream.live(8, window)
    assert not has_recovered(window, SHOP, since_ms, stream.now_ms)

    stream.restart("payments")
    stream.harm["payments"] = ServiceImpairment(error_share=0.5)
    since_ms = stream.now_ms
    stream.live(8, window)
    assert not has_recovered(window, SHOP, since_ms, stream.now_ms)


def test_has_not_recovered_without_traffic() -> None:
    stream, window = watched(7)
    stream.per_second = 0.0
    since_ms = stream.now_ms
    stream.live(8, window)

    assert not has_recovered(window, SHOP, since_ms, stream.now_ms)


def test_is_worse_when_more_fails_than_before_the_action() -> None:
    stream, window = watched(8)
    stream.harm["payments"] = ServiceImpairment(error_share=0.3)
    stream.live(12, window)
    before_ms = stream.now_ms
    stream.harm["gateway"] = ServiceImpairment(error_share=0.9)
    stream.live(6, window)

    assert has_worsened(window, SHOP, before_ms, before_ms, stream.now_ms)


def test_is_not_worse_when_it_is_as_bad_or_better() -> None:
    stream, window = watched(9)
    stream.harm["payments"] = ServiceImpairment(error_share=0.5)
    stream.live(12, window)
    before_ms = stream.now_ms
    for _ in range(8):
        stream.live(1, window)
        assert not has_worsened(window, SHOP, before_ms, before_ms, stream.now_ms)
    stream.harm["payments"] = ServiceImpairment()
    for _ in range(8):
        stream.live(1, window)
        assert not has_worsened(window, SHOP, before_ms, before_ms, stream.now_ms)


def test_is_worse_when_a_service_went_down_after_the_action() -> None:
    stream, window = watched(10)
    before_ms = stream.now_ms
    stream.kill("redis")
    stream.live(6, window)

    assert has_worsened(window, SHOP, before_ms, before_ms, stream.now_ms)


def test_a_latency_alarm_needs_more_than_two_slow_scrapes() -> None:
    """Regression test: a machine stall made isolated slow requests look like a trend."""
    stream, window = watched(11)
    for _ in range(2):
        stream.stall(1_500)
        stream.live(1, window)

    assert alarm(window, stream.now_ms) is None


def test_recovers_after_a_datastore_outage_regardless_of_the_number_of_connection_attempts() -> (
    None
):
    stream, window = SimulatedShop(seed=5), SlidingWindow(SHOP)
    stream.live(60, window)
    stream.kill("postgres")
    stream.live(40, window)
    stream.restart("postgres")
    since_ms = stream.now_ms

    stream.live(30, window)

    assert has_recovered(window, SHOP, since_ms, stream.now_ms)
    assert anomalies(window, SHOP, stream.now_ms) == ()


def test_one_more_failure_does_not_reopen_a_resolved_incident() -> None:
    stream, window = watched(2)
    stream.harm["payments"] = ServiceImpairment(error_share=1.0)
    stream.live(4, window)
    del stream.harm["payments"]
    stream.live(6, window)
    over_ms = stream.now_ms
    stream.harm["payments"] = ServiceImpairment(error_share=1.0)
    stream.live(1, window)

    def alarm_since(over_ms: int) -> str | None:
        return incident_subject(anomalies(window, SHOP, stream.now_ms, over_ms), SHOP)

    assert alarm_since(0) is not None
    assert alarm_since(over_ms) is None
    stream.live(3, window)
    assert alarm_since(over_ms) is not None, "what goes on is news"
