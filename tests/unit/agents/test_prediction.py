"""Prediction forecasts resource exhaustion, only on clear trends, and recovery without action."""

from engine.agents.planning.vote.prediction import expects_recovery
from engine.agents.symptoms.forecasts import LimitForecast, forecasts
from engine.core.types import ServiceName, SignalId, SignalKind
from engine.observe.telemetry.sliding_window import SlidingWindow
from tests.shop_stream import CATALOG, SHOP, ServiceImpairment, SimulatedShop


def leaking(seconds: int, files_a_second: int = 5) -> tuple[SimulatedShop, SlidingWindow]:
    """Simulate a minute at about 30 of 256 open files, then a catalog release that leaks files."""
    stream, window = SimulatedShop(seed=3), SlidingWindow(SHOP)
    stream.live(60, window)
    stream.release("catalog", "1.3.0", ServiceImpairment(leaked_files=files_a_second))
    stream.live(seconds, window)
    return stream, window


def test_a_leak_is_forecast_with_the_time_remaining() -> None:
    stream, window = leaking(30)

    (forecast,) = forecasts(window, stream.now_ms)

    left_ms = 1_000 * (256 - stream.files[CATALOG]) / 5
    assert forecast.signal == SignalId(ServiceName("catalog"), SignalKind.FILES)
    assert abs(forecast.crosses_at_ms - stream.now_ms - left_ms) < 0.25 * left_ms
    assert forecast.earliest_ms <= forecast.crosses_at_ms <= forecast.latest_ms
    assert abs(stream.now_ms - forecast.began_ms - 30_000) < 6_000
    assert forecast.anomaly.expected_permille < 200 < forecast.anomaly.observed_permille


def test_a_leak_is_forecast_long_before_anything_fails() -> None:
    stream, window = leaking(0)
    seconds = 0
    while not forecasts(window, stream.now_ms):
        stream.live(1, window)
        seconds += 1

    assert stream.files[CATALOG] < 256 * 0.65
    assert seconds < 32


def test_a_forecast_ends_with_its_leak_and_the_next_leak_gets_a_new_forecast() -> None:
    stream, window = leaking(30)
    for _ in range(2):
        stream.restart("catalog")
        stream.live(3, window)
        assert forecasts(window, stream.now_ms) == ()

        stream.harm["catalog"] = ServiceImpairment(leaked_files=5)
        stream.live(30, window)
        assert forecasts(window, stream.now_ms)


def test_makes_no_forecast_from_a_stale_window() -> None:
    stream, window = leaking(30)

    assert forecasts(window, stream.now_ms)
    assert forecasts(window, stream.now_ms + 10_000) == ()


def test_makes_no_forecast_on_a_healthy_machine_or_when_open_files_fluctuate() -> None:
    stream, window = SimulatedShop(seed=3), SlidingWindow(SHOP)
    reported: list[LimitForecast] = []
    for second in range(240):
        # Peak traffic opens and closes connections, so the count varies by 50 files.
        stream.harm["gateway"] = ServiceImpairment(leaked_files=5 if second % 40 < 10 else 0)
        if second % 40 == 20:
            stream.restart("gateway")
        stream.live(1, window)
        reported += forecasts(window, stream.now_ms)

    assert reported == []


def test_a_crashed_service_is_not_expected_to_recover_by_itself() -> None:
    stream, window = SimulatedShop(), SlidingWindow(SHOP)
    stream.live(30, window)
    stream.kill("payments")
    stream.live(5, window)

    assert expects_recovery(window, SHOP, ServiceName("payments"), stream.now_ms) is False


def test_a_service_that_has_stopped_failing_is_expected_to_recover() -> None:
    stream, window = SimulatedShop(fail_share=0.0), SlidingWindow(SHOP)
    stream.live(30, window)
    stream.harm["payments"] = ServiceImpairment(error_share=0.6)
    stream.live(10, window)
    assert expects_recovery(window, SHOP, ServiceName("payments"), stream.now_ms) is False

    stream.harm["payments"] = ServiceImpairment()
    stream.live(6, window)
    assert expects_recovery(window, SHOP, ServiceName("payments"), stream.now_ms) is True


def test_recovery_is_unknown_without_a_failure_or_with_a_stale_window() -> None:
    stream, window = SimulatedShop(fail_share=0.0), SlidingWindow(SHOP)
    stream.live(30, window)

    assert expects_recovery(window, SHOP, ServiceName("payments"), stream.now_ms) is None
    assert expects_recovery(window, SHOP, ServiceName("nobody"), stream.now_ms) is None
    assert expects_recovery(window, SHOP, ServiceName("payments"), stream.now_ms + 9_000) is None
