"""Detector benchmarks: end-to-end points per second on one core, and each detector's cost."""

import gzip
import random
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from engine.core.stats.anomaly_score import AnomalyScorer
from engine.core.stats.time_to_limit import TimeToLimitForecaster
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import TelemetryRecording, read
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure
from lab.bench.live_detector import cost
from lab.bench.sent_telemetry import cores
from lab.evaluation.own_detector import OwnDetector
from lab.evaluation.replay import batches

MIN_POINTS_PER_SECOND = 20_000.0
MAX_SAMPLE_US = 50.0
MAX_DETECTOR_CORES = 0.15
"""Budget for one agent's detector. Five of them use half of the swarm's CPU budget."""
MAX_CORES = 1.5
"""CPU budget for 2,000 spans and 2,000 log lines per second, and 20,000 series every 15 s."""
SERVICES, METRICS, STEPS, STEP_S = 40, 25, 70, 60.0
SPANS_PER_STEP = LINES_PER_STEP = SERVICES * METRICS
"""The same number of spans and log lines as metric samples, so that all three have equal weight."""
LINES = (
    ("INFO", "GET /items/{0} finished in {1} ms"),
    ("INFO", "payment {0} accepted, {1} cents"),
    ("INFO", "cache refreshed: {1} entries"),
    ("DEBUG", "query took {1} us, rows={0}"),
    ("WARN", "slow answer from 10.0.0.{1}:8080 for request {0}"),
    ("ERROR", 'order {0} refused: "card expired"'),
)
"""Log line templates with their severity. ``LINE_SHARES`` has their relative frequencies."""
LINE_SHARES = (50, 20, 10, 18, 1.5, 0.5)
SINGLE_SERIES_SAMPLES = 4_000
"""Number of samples for timing the single-series detectors."""
START_S = 1_700_000_000.0


def bench(rounds: int, on_progress: Callable[[str], None]) -> list[Figure]:
    """Benchmark the anomaly detectors, and return their median CPU costs over several rounds.

    Progress messages go to the given callback.
    """
    sitting = BenchSession.of(on_progress)

    def one_round(number: int) -> tuple[float, float, float, float, float, float, float]:
        whole = _whole_path(seed=number)
        sitting.reference.run()
        lone = _each_us(AnomalyScorer().score)
        sitting.reference.run()
        runway, plain = _runway_us(), _each_us(_Average().step)
        sitting.reference.run()
        busy = cores(seed=number)
        sitting.reference.run()
        watching = cost(seed=number)
        sitting.reference.run()
        on_progress(
            f"[{number + 1}/{rounds}] {whole:,.0f} points/s, single series {lone:.1f} µs, "
            f"limit forecast {runway:.1f} µs, average {plain:.2f} µs, busy fleet "
            f"{busy:.2f} cores, one detector {watching.cores:.2f} cores"
        )
        longest_check_ms = watching.longest_check_ms
        return whole, lone, runway, plain, busy, watching.cores, longest_check_ms

    found = sitting.rounds(rounds, one_round)
    if not found:
        return []
    columns = (list(column) for column in zip(*found, strict=True))
    whole, lone, runway, plain, busy, watching, longest_checks_ms = columns
    rate = _median(whole)
    beside = {"moving average": round(_median(plain), 2)}
    figures = [
        Figure(
            "points per second on one core: parsed, stored and evaluated",
            round(rate),
            "/s",
            MIN_POINTS_PER_SECOND,
            "higher",
            rate >= MIN_POINTS_PER_SECOND,
            {"lowest": round(min(whole)), "highest": round(max(whole))},
        ),
        Figure(
            "cores for five agents that monitor 200 busy services",
            round(_median(busy), 2),
            "cores",
            MAX_CORES,
            "lower",
            _median(busy) <= MAX_CORES,
            {"lowest": round(min(busy), 2), "highest": round(max(busy), 2)},
        ),
        Figure(
            "cores for one agent's detector on these services",
            round(_median(watching), 3),
            "cores",
            MAX_DETECTOR_CORES,
            "lower",
            _median(watching) <= MAX_DETECTOR_CORES,
            {"longest look, ms": round(max(longest_checks_ms))},
        ),
        _cost("anomaly score of one sample of a single series", _median(lone), beside),
        _cost("limit forecast for one sample", _median(runway), beside),
    ]
    return [sitting.against(figure) for figure in figures]


def _cost(name: str, value_us: float, beside: dict[str, float]) -> Figure:
    holds = value_us <= MAX_SAMPLE_US
    return Figure(name, round(value_us, 1), "µs", MAX_SAMPLE_US, "lower", holds, beside)


def _median(values: list[float]) -> float:
    return sorted(values)[len(values) // 2]


class _Average:
    """A moving average, as a lower bound for the cost of a detector."""

    def __init__(self) -> None:
        self._level = 0.0

    def step(self, value: float) -> float:
        self._level += (value - self._level) / 20.0
        return value - self._level


def _runway_us() -> float:
    judge, clock = TimeToLimitForecaster(1e6, is_above=True), iter(range(SINGLE_SERIES_SAMPLES))
    return _each_us(lambda value: judge.step(float(next(clock)), value))


def _each_us(step: Callable[[float], object]) -> float:
    rng = random.Random(1)
    values = [100.0 + rng.gauss(0.0, 5.0) for _ in range(SINGLE_SERIES_SAMPLES)]
    began_ns = time.process_time_ns()
    for value in values:
        step(value)
    return (time.process_time_ns() - began_ns) / 1_000 / SINGLE_SERIES_SAMPLES


def _whole_path(seed: int) -> float:
    """Return how many telemetry records per CPU second can be decoded, stored and analyzed."""
    with tempfile.TemporaryDirectory() as scratch:
        recording = _recorded(Path(scratch), random.Random(seed))
        history = History(recording.services, recording.calls, recording.changes)
        watch = OwnDetector(recording)
        watch.read_along(history)
        count = 0
        began_ns = time.process_time_ns()
        for now_s, points in batches(recording.points()):
            for point in points:
                history.add(point)
            watch.advance(now_s, points)
            count += len(points)
        return count * 1e9 / (time.process_time_ns() - began_ns)


def _recorded(directory: Path, rng: random.Random) -> TelemetryRecording:
    """Write and load a synthetic recording with random metrics, spans and log lines."""
    services = [f"service-{number}" for number in range(SERVICES)]
    end_s = START_S + STEPS * STEP_S
    header = {
        "id": "bench",
        "step_s": STEP_S,
        "start": START_S,
        "end": end_s,
        "services": services,
        "calls": [],
    }
    (directory / "recording.json").write_bytes(msgspec.json.encode(header))
    with gzip.open(directory / "metrics.csv.gz", "wt", compresslevel=1) as out:
        out.write("t,service,metric,value\n")
        for step in range(STEPS):
            at_s = START_S + step * STEP_S
            for service in services:
                for metric in range(METRICS):
                    out.write(f"{at_s},{service},metric-{metric},{rng.gauss(100.0, 5.0):.5g}\n")
    with gzip.open(directory / "spans.jsonl.gz", "wb", compresslevel=1) as out_spans:
        for number in range(STEPS * SPANS_PER_STEP):
            span = {
                "t": START_S + number * STEP_S / SPANS_PER_STEP,
                "service": services[number % SERVICES],
                "name": f"operation-{number % 7}",
                "trace_id": f"{number // 5:x}",
                "span_id": f"{number:x}",
                "parent_id": f"{number - 1:x}" if number % 5 else None,
                "duration_ms": round(rng.lognormvariate(3.0, 0.3), 3),
                "error": False,
            }
            out_spans.write(msgspec.json.encode(span) + b"\n")
    with gzip.open(directory / "logs.jsonl.gz", "wb", compresslevel=1) as out_lines:
        for number in range(STEPS * LINES_PER_STEP):
            ((severity, text),) = rng.choices(LINES, LINE_SHARES)
            line = {
                "t": START_S + number * STEP_S / LINES_PER_STEP,
                "service": services[number % SERVICES],
                "severity": severity,
                "body": text.format(f"{rng.getrandbits(48):x}", rng.randrange(250)),
            }
            out_lines.write(msgspec.json.encode(line) + b"\n")
    return read(directory)
