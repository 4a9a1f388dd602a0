"""A metric with a configured limit gets a forecast, whichever endpoint receives its points."""

from pathlib import Path

from engine.agents.symptoms.forecasts import forecasts
from engine.config.loader import EngineSettings, MetricLimitConfig
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.core.types import ServiceName, SignalKind
from engine.observe.fleet.manifest import Manifest, ServiceSpec, Slo
from engine.observe.telemetry.cadence import UNDECLARED
from engine.observe.telemetry.observations_to_records import records_of
from engine.observe.telemetry.records import MetricKind, MetricPoint
from engine.observe.telemetry.samples import Observation, UsageObservation
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.server.telemetry.live_telemetry import LiveTelemetrySources

ORDERS = ServiceName("orders")
FLEET = Manifest("tiny", Slo("orders", 990, 1_000, 5_000), (ServiceSpec(ORDERS, "http", "1"),))
SETTINGS = EngineSettings(
    "fleet.toml", limit=(MetricLimitConfig("orders", "queue", SignalKind.QUEUE, 10_000.0),)
)
STEP_S = 1.0


def observed(directory: Path, points: list[MetricPoint]) -> list[Observation]:
    seen: list[Observation] = []
    sources = LiveTelemetrySources(
        SETTINGS, DataPaths(directory), 0, "agent", seen.append, SystemClock()
    )
    return sources.observations(points, 0)


def queue(step: int, value: float, kind: MetricKind = MetricKind.GAUGE) -> MetricPoint:
    return MetricPoint(STEP_S * step, "orders", "queue", value, kind)


def test_a_queue_that_fills_up_is_forecast(tmp_path: Path) -> None:
    values = [1_000.0 + 10 * (step % 3) for step in range(60)]
    values += [1_000.0 + 120 * step for step in range(50)]
    window = SlidingWindow(FLEET, cadence=UNDECLARED)
    for seen in observed(tmp_path, [queue(step, value) for step, value in enumerate(values)]):
        assert isinstance(seen, UsageObservation)
        window.add(seen)

    (forecast,) = forecasts(window, 109_000)

    left_ms = 1_000 * (10_000 - values[-1]) / 120
    assert (forecast.signal.service, forecast.signal.kind) == (ORDERS, SignalKind.QUEUE)
    assert abs(forecast.crosses_at_ms - 109_000 - left_ms) < 0.2 * left_ms


def test_only_gauges_that_the_settings_name_are_levels(tmp_path: Path) -> None:
    others = [
        queue(1, 5.0, MetricKind.COUNTER),
        MetricPoint(1.0, "orders", "other", 5.0),
        MetricPoint(1.0, "elsewhere", "queue", 5.0),
    ]

    assert observed(tmp_path, others) == []
    assert observed(tmp_path, [queue(1, 5.0)]) == [
        UsageObservation(1_000, "orders", SignalKind.QUEUE, 0.0005)
    ]


def test_a_level_of_an_unknown_service_is_dropped_and_a_known_one_is_recorded() -> None:
    window, level = SlidingWindow(FLEET), UsageObservation(1_000, "stranger", SignalKind.DISK, 0.5)
    window.add(level)

    assert window.unknown_dropped == 1
    assert records_of(level) == [MetricPoint(1.0, "stranger", "disk_used_share", 0.5)]


def test_a_limited_metric_is_known_with_whatever_labels_its_source_adds(tmp_path: Path) -> None:
    def scraped(at_s: float, instance: str, value: float) -> MetricPoint:
        return MetricPoint(at_s, "orders", f'queue{{instance="{instance}",job="shop"}}', value)

    points = [scraped(1, "a", 700), scraped(1, "b", 5_000), scraped(16, "a", 800)]
    points += [scraped(300, "a", 900)]

    shares = [it.share for it in observed(tmp_path, points) if isinstance(it, UsageObservation)]

    assert shares == [0.5, 0.5, 0.09], "the fullest counts, until it has ended"
