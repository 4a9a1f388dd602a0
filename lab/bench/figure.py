"""The result type that all benchmarks return, and its table format."""

import msgspec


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
    lines = ["| figure | value | aim | holds | beside |", "| --- | --- | --- | --- | --- |"]
    for row in figures:
        sign = "≤" if row.better == "lower" else "≥"
        verdict = ("✓ yes" if row.holds else "✖ no") if row.aim else "–"
        beside = ", ".join(f"{name} {value:g}" for name, value in row.beside.items())
        aim = f"{sign} {row.aim:g}" if row.aim else "–"
        lines.append(f"| {row.name} | {row.value:g} {row.unit} | {aim} | {verdict} | {beside} |")
    return "\n".join(lines)
