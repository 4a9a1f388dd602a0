"""Helpers for the 3D window benchmarks: running a subprocess and building results."""

import os
import subprocess
import sys
from collections.abc import Callable, Mapping

from engine.core.process.parent_watch import die_with_parent_hook
from lab.bench.figure import Figure

TIMEOUT_S = 300.0
ProgressReporter = Callable[[str], None]
"""A callback that receives progress messages."""


def run_measurement(words: list[str], environment: Mapping[str, str]) -> str:
    """Run a Python module in a subprocess and return the last line that it printed.

    Args:
        words: The module name and its arguments.
        environment: Additional environment variables. ``GALLIUM_NOOP`` is never inherited.

    Raises:
        ValueError: The subprocess failed or timed out. The message has its last error line.
    """
    ours = {key: value for key, value in os.environ.items() if key != "GALLIUM_NOOP"}
    try:
        done = subprocess.run(
            [sys.executable, "-m", *words], env=ours | dict(environment), capture_output=True,
            text=True, timeout=TIMEOUT_S, check=False, preexec_fn=die_with_parent_hook(os.getpid()),
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        raise ValueError(f"{words[0]} took over {TIMEOUT_S:.0f} s: this machine is busy") from None
    if done.returncode:
        last = (done.stderr.strip().splitlines() or ["no output"])[-1]
        raise ValueError(f"{words[0]} failed: {last}")
    return done.stdout.splitlines()[-1]


def lower_is_better(
    name: str, value: float, unit: str, aim: float, beside: Mapping[str, float]
) -> Figure:
    """Build a benchmark result for which lower is better. A target of 0 means no target."""
    kept = {what: round(float(number), 3) for what, number in beside.items()}
    return Figure(name, round(float(value), 3), unit, aim, "lower", not aim or value <= aim, kept)
