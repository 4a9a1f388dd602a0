"""Benchmark of backtesting one month of 1,000 series at one-minute resolution on two cores."""

import resource
import time
from collections.abc import Callable
from statistics import median

import numpy as np

from engine.reports.backtest.analysis import BacktestFleet, detect_incidents
from engine.reports.backtest.responses import SampleGrid
from lab.bench.bench_session import BenchSession
from lab.bench.figure import Figure

MAX_MINUTES = 10.0
MAX_MB = 2_000.0
SERIES, MONTH_STEPS, CORES, STEP_S = 1_000, 43_200, 2, 60
SERVICES, STEPS = 40, 480
KNOWN = ("errors", "requests", "request_duration_seconds", "cpu_seconds", "memory_bytes")
START_S = 1_700_000_000.0


def bench(rounds: int, on_progress: Callable[[str], None]) -> list[Figure]:
    """Measure the CPU time to analyze eight hours of healthy telemetry and extrapolate to a month."""
    sitting = BenchSession.of(on_progress)

    def one_round(number: int) -> float:
        minutes = _month_s(number) / 60
        on_progress(f"[{number + 1}/{rounds}] a month in {minutes:.1f} minutes")
        return minutes

    found = sitting.rounds(rounds, one_round)
    if not found:
        return []
    minutes, megabytes = median(found), resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1_024
    beside = {"lowest": min(found), "highest": max(found), "runs": float(len(found))}
    return [
        Figure(
            *(
                "backtest of one month of 1,000 series",
                round(minutes, 1),
                "min",
                MAX_MINUTES,
                "lower",
            ),
            *(minutes <= MAX_MINUTES, {name: round(it, 1) for name, it in beside.items()}),
        ),
        Figure(
            *("memory of one backtest process", round(megabytes), "MB", MAX_MB / CORES, "lower"),
            *(megabytes <= MAX_MB / CORES, {}),
        ),
    ]


def _month_s(seed: int) -> float:
    others = (f"thing_{index}" for index in range(SERIES // SERVICES - len(KNOWN)))
    metrics, services = (*KNOWN, *others), tuple(f"service-{it}" for it in range(SERVICES))
    signals = tuple((service, metric) for service in services for metric in metrics)
    values = np.random.default_rng(seed).gamma(9.0, 1.0, (SERIES, STEPS))
    grid = SampleGrid(signals, np.arange(STEPS, dtype=np.float64) * STEP_S + START_S, values)
    fleet = BacktestFleet(services, (), frozenset({"errors", "requests"}))
    began_s = time.process_time()
    detect_incidents([grid], (), fleet, (), STEP_S, START_S)
    return (time.process_time() - began_s) * MONTH_STEPS / STEPS / CORES
