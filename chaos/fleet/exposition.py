"""Formats counters and histograms as Prometheus text (exposition format 0.0.4).

This replaces prometheus-client, whose import costs 0.1 s of CPU time in each of the nine processes
that need it (measured Nov 2026). A test parses the output with prometheus-client.
"""

from collections.abc import Iterable, Iterator, Mapping

CONTENT_TYPE = "text/plain; version=0.0.4"
BOUNDS_S = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5)
"""Upper bounds of the latency buckets. 1.0 s is the shop's latency SLO."""


class Histogram:
    """A latency histogram: counts per bucket and the sum of all durations."""

    __slots__ = ("counts", "sum_s")

    def __init__(self) -> None:
        self.counts = [0] * (len(BOUNDS_S) + 1)
        self.sum_s = 0.0

    def observe(self, seconds: float) -> None:
        """Record one duration."""
        self.sum_s += seconds
        for index, bound in enumerate(BOUNDS_S):
            if seconds <= bound:
                self.counts[index] += 1
                return
        self.counts[-1] += 1

    def lines(self, name: str, labels: Mapping[str, str]) -> Iterator[str]:
        """Yield the histogram's sample lines, with cumulative buckets as the format requires."""
        total = 0
        for bound, count in zip((*map(str, BOUNDS_S), "+Inf"), self.counts, strict=True):
            total += count
            yield format_sample(f"{name}_bucket", {**labels, "le": bound}, total)
        yield format_sample(f"{name}_sum", labels, round(self.sum_s, 6))
        yield format_sample(f"{name}_count", labels, total)


def _escaped(value: str) -> str:
    return value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


def format_sample(name: str, labels: Mapping[str, str], value: float) -> str:
    """Format one line of a Prometheus metrics page from a metric name, labels and a value."""
    if not labels:
        return f"{name} {value}"
    inside = ",".join(f'{label}="{_escaped(text)}"' for label, text in labels.items())
    return f"{name}{{{inside}}} {value}"


def sample_value(text: bytes, name: str) -> float | None:
    """Return the value of the unlabelled sample ``name`` in a metrics page, or None."""
    for line in text.decode(errors="replace").splitlines():
        known, _, value = line.partition(" ")
        if known == name:
            return float(value)
    return None


def format_page(families: Iterable[tuple[str, str, Iterable[str]]]) -> str:
    """Format a metrics page from the (name, type, samples) of each metric family."""
    lines: list[str] = []
    for name, kind, samples in families:
        lines.append(f"# TYPE {name} {kind}")
        lines.extend(samples)
    return "\n".join(lines) + "\n"
