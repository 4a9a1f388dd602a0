"""A fixed reference workload that measures the speed of this machine.

A target in milliseconds depends on the machine. Timings are therefore reported as multiples of the
reference workload's time in the same run, and targets as multiples of its time on the machine where
they were set. A machine that is half as fast at both still meets the targets.
"""

from statistics import median
from time import perf_counter, process_time

import numpy as np

from lab.bench.figure import Figure

REFERENCE_MS = 4.5
"""CPU time of the reference workload on the machine for which the targets were set.

That machine is no longer available. On another one the workload takes 10.1 ms, and the documented
timings take 2.0 to 2.6 times as long (one sample of a single signal: 62 µs instead of 24; decoding
a tick: 1.2 ms instead of 0.49; 2026-12-20).
"""
RUNS = 5
"""Runs per measurement. The first runs refill the caches that the previous benchmark evicted."""
PYTHON_STEPS, ARRAY_STEPS = 14_000, 130
MILLISECONDS = {"µs": 0.001, "ms": 1.0, "s": 1000.0}
CORE_UNITS = {"%": 0.01, "cores": 1.0}
RATE_UNITS = {"/s", "operations/s", "Hz", "fps"}


def reference_workload() -> float:
    """Run the reference workload: Python object and integer operations, and small numpy arrays."""
    table: dict[int, tuple[int, str]] = {}
    for number in range(PYTHON_STEPS):
        key = number * 7919 % 1013
        count, name = table.get(key, (0, ""))
        table[key] = (count + number, name or str(key))
    ranked = sorted(table.values(), key=lambda pair: (-pair[0], pair[1]))
    values = np.arange(1000, dtype=np.float64) % 37.0
    for _ in range(ARRAY_STEPS):
        values = np.abs(values - values.mean()) + np.sort(values)[::-1] * 0.5
        values /= values.max()
    return ranked[0][0] + float(values.sum())


class ReferenceTimer:
    """The timings of the reference workload during one benchmark run."""

    def __init__(self) -> None:
        """Run the workload once, untimed, to load everything that it needs."""
        self._taken: list[tuple[float, float]] = []
        reference_workload()

    def run(self) -> None:
        """Run the workload several times and record the median time."""
        taken = []
        for _ in range(RUNS):
            began = process_time(), perf_counter()
            reference_workload()
            taken.append((process_time() - began[0], perf_counter() - began[1]))
        self._taken.append((median(cpu for cpu, _ in taken), median(wall for _, wall in taken)))

    @property
    def cpu_ms(self) -> float:
        """Median CPU time of the reference workload in this run."""
        if not self._taken:
            self.run()
        return 1000 * median(cpu for cpu, _ in self._taken)

    @property
    def clock_ms(self) -> float:
        """Median wall-clock time of the reference workload, which includes other load on the machine."""
        if not self._taken:
            self.run()
        return 1000 * median(wall for _, wall in self._taken)


def relative_to_reference(
    figure: Figure, reference_ms: float, worst: float | None = None
) -> Figure:
    """Adjust a benchmark result for machine speed, using the reference workload's time. No I/O.

    The result (a time or a rate) and its target are converted to multiples of that time.

    Args:
        figure: The measured result, with the target for the reference machine.
        reference_ms: The workload's time in the same run. A machine that is faster than the
            reference machine gets no stricter target.
        worst: The value to check against the target, if not ``figure.value``.
    """
    here_ms = max(reference_ms, REFERENCE_MS)
    value, judged, aim = (
        _in_reference_units(it, figure.unit, ms)
        for it, ms in (
            (figure.value, here_ms),
            (figure.value if worst is None else worst, here_ms),
            (figure.aim, REFERENCE_MS),
        )
    )
    holds = not aim or (judged <= aim if figure.better == "lower" else judged >= aim)
    unit = _unit(figure.unit)
    beside = {figure.unit: figure.value, "reference ms": round(reference_ms, 2), **figure.beside}
    return Figure(figure.name, _short(value), unit, _short(aim), figure.better, holds, beside)


def _in_reference_units(value: float, unit: str, reference_ms: float) -> float:
    if unit in MILLISECONDS:
        return value * MILLISECONDS[unit] / reference_ms
    if unit in CORE_UNITS:  # CPU use per second, in reference workloads.
        return value * CORE_UNITS[unit] * 1000 / reference_ms
    assert unit in RATE_UNITS, f"{unit} is neither a time nor a rate"
    return value * reference_ms / 1000


def _unit(unit: str) -> str:
    if unit in MILLISECONDS:
        return "× reference"
    return "references a second" if unit in CORE_UNITS else "in a reference"


def _short(value: float) -> float:
    return float(f"{value:.3g}")
