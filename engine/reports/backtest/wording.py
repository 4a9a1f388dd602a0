"""The numbers, durations and symptoms of a backtest as text. No I/O."""

from collections.abc import Sequence

from engine.core.quantities import format_time_span
from engine.observe.telemetry.promql.model import ERRORS
from engine.reports.backtest.symptoms import Symptom, SymptomKind

MAX_NAMES = 3


def format_rounded_duration(seconds: float) -> str:
    """Format a duration. One of two minutes or more is rounded to whole minutes."""
    return format_time_span(
        60_000 * round(seconds / 60) if seconds >= 120 else round(1_000 * seconds)
    )


def format_offset(after_s: float, event: str) -> str:
    """Format a time relative to an event: ``2 min after the page``."""
    if not after_s:
        return f"at the time of {event}"
    return f"{format_rounded_duration(abs(after_s))} {'after' if after_s > 0 else 'before'} {event}"


def format_value(value: float, unit: str) -> str:
    """Format a measurement whose unit is ``share``, ``seconds``, ``bytes`` or a suffix such as ``/s``."""
    if unit == "share":
        return f"{_rounded(round(100 * value, 2))} %"
    if unit == "seconds":
        return f"{_rounded(value)} s" if value >= 0.995 else f"{_rounded(1_000 * value)} ms"
    if unit == "bytes":
        is_large = value >= 1 << 30
        return f"{_rounded(value / (1 << (30 if is_large else 20)))} {'GiB' if is_large else 'MiB'}"
    number = _rounded(value)
    return number + (" core" if (number, unit) == ("1", " cores") else unit)


def _rounded(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 10 else f"{round(value, 3):.2g}"


def join_names(names: Sequence[str]) -> str:
    """Join names with commas and "and". Names after the first three are given as a count."""
    parts = [*names[:MAX_NAMES], *([f"{len(names) - MAX_NAMES} more"] * (len(names) > MAX_NAMES))]
    return " and ".join(filter(None, (", ".join(parts[:-1]), *parts[-1:])))


def as_sentence(clause: str) -> str:
    """End a clause with a period. A clause that starts with a service's name keeps its spelling."""
    first = clause.partition(" ")[0]
    is_word = first in ("the", "a", "calls", "requests", "traffic", "nothing", "no")
    return f"{clause[0].upper() + clause[1:] if is_word else clause}."


def describe_symptom(it: Symptom) -> str:
    """Describe a deviation in one clause, with its measured and its usual value."""
    unit = {SymptomKind.ERRORS: "share", SymptomKind.LATENCY: "seconds"}.get(it.kind, "/s")
    value, usual = format_value(it.value, unit), f"(usually {format_value(it.usual, unit)})"
    match it.kind:
        case SymptomKind.ERRORS if it.callee:
            return f"{value} of calls from {it.service} to {it.callee} failed {usual}"
        case SymptomKind.ERRORS if it.metric != ERRORS:
            return f"{value} of requests to {it.service} failed at the ingress {usual}"
        case SymptomKind.ERRORS:
            return f"{value} of requests to {it.service} failed {usual}"
        case SymptomKind.LATENCY if it.callee:
            return f"calls from {it.service} to {it.callee} took {value} {usual}"
        case SymptomKind.LATENCY:
            return f"requests to {it.service} took {value} {usual}"
        case SymptomKind.TRAFFIC:
            return f"traffic to {it.service} fell to {value} {usual}"
        case SymptomKind.SILENT:
            return f"{it.service} stopped answering scrapes"
        case SymptomKind.FINDING:
            return it.text
        case SymptomKind.COUNTER:
            return f"{it.metric} of {it.service} rose above its normal range"
