"""The result type that all benchmarks return, and its table format."""

import msgspec

from lab.harness.table import format_table

_DETAIL_LABELS = {
    "least": "min",
    "most": "max",
    "processor s": "CPU s",
    "processor s of the writer": "CPU s of the writer",
    "processor ms a frame": "CPU ms per frame",
    "longest look, ms": "slowest evaluation, ms",
    "wrong ones not": "wrong ones not accepted",
    "of these mendable": "fixable cases",
    "s until served, median": "median s to recovery",
    "the first": "ranked first",
    "then taken into the scene": "applying it to the 3D scene",
    "marked": "flagged",
}
"""Display names for keys of ``Figure.beside``. The keys keep their spelling in JSON output."""


class Figure(msgspec.Struct, frozen=True):
    """One benchmark result with its target."""

    name: str
    value: float
    unit: str
    aim: float
    """The target value, or 0 if the result is only informational."""
    better: str
    """Which direction is better: ``lower`` or ``higher``."""
    holds: bool
    beside: dict[str, float]
    """Supporting values, such as the spread, the number of runs and comparison figures."""


def table(figures: list[Figure]) -> str:
    """Format the results as a Markdown table that shows whether each meets its target."""
    rows = [("measurement", "value", "target", "met", "details")]
    for row in figures:
        sign = "≤" if row.better == "lower" else "≥"
        verdict = ("✓ yes" if row.holds else "✖ no") if row.aim else "–"
        beside = ", ".join(
            f"{_DETAIL_LABELS.get(name, name)} {value:g}" for name, value in row.beside.items()
        )
        aim = f"{sign} {row.aim:g}" if row.aim else "–"
        rows.append((row.name, f"{row.value:g} {row.unit}", aim, verdict, beside))
    return "\n".join(format_table(rows, markdown=True))
