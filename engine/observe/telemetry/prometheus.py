"""Fast, size-limited parser for a subset of the Prometheus text format (version 0.0.4).

Malformed or excess input is dropped and counted. Names are not interpreted here
(``engine.observe.telemetry.sliding_window`` matches them against the manifest). Parsed series names are
cached, so later scrapes cost one dictionary lookup per line.
"""

import math
import re

import msgspec

MAX_PAGE_BYTES = 1 << 20
MAX_LINES = 20_000
MAX_LINE_BYTES = 4_096
MAX_LABELS = 64
"""Maximum number of labels per series. A series with all pod labels has about thirty."""
MAX_CACHED_SERIES = 4_096
"""Maximum number of cached series. Further series are parsed again in every scrape."""

_SERIES = re.compile(r"([A-Za-z_:][A-Za-z0-9_:]*)(?:\{(.*)\})?\Z", re.DOTALL)
_LABEL = re.compile(r'\s*([A-Za-z_][A-Za-z0-9_]*)\s*=\s*"((?:[^"\\]|\\.)*)"\s*(?:,|\Z)', re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)


class ExpositionSample(msgspec.Struct, frozen=True):
    """One sample line."""

    name: str
    labels: dict[str, str]
    value: float


class ScrapedPage(msgspec.Struct, frozen=True):
    """The wanted samples of one scrape, and the number of lines that could not be parsed."""

    rows: tuple[ExpositionSample, ...]
    dropped: int


Series = tuple[str, dict[str, str]]


class TextReader:
    """Parses the Prometheus text format, keeping only the metrics named in ``wanted``."""

    def __init__(self, wanted: frozenset[str]) -> None:
        self._wanted = wanted
        self._remembered: dict[bytes, Series | None] = {}

    def read(self, page: bytes) -> ScrapedPage:
        """Parse one scrape. Never raises, whatever the input.

        Input beyond ``MAX_PAGE_BYTES`` or ``MAX_LINES`` is cut off and counted as one dropped line,
        so that a partial scrape does not look complete.
        """
        dropped = 0
        if len(page) > MAX_PAGE_BYTES:
            page, dropped = page[: page.rfind(b"\n", 0, MAX_PAGE_BYTES) + 1], 1
        lines = page.split(b"\n", MAX_LINES)
        if len(lines) > MAX_LINES and lines.pop():
            dropped += 1
        rows = []
        for raw in lines:
            line = raw.strip()
            if not line or line.startswith(b"#"):
                continue
            row, bad = self._row(line)
            dropped += bad
            if row is not None:
                rows.append(row)
        return ScrapedPage(tuple(rows), dropped)

    def _row(self, line: bytes) -> tuple[ExpositionSample | None, bool]:
        """Return the sample in ``line`` or None, and whether the line was malformed."""
        if len(line) > MAX_LINE_BYTES:
            return None, True
        head, numbers = _split(line)
        try:
            series = self._remembered[head]
        except KeyError:
            try:
                series = self._series(head)
            except ValueError:
                return None, True
            if len(self._remembered) < MAX_CACHED_SERIES:
                self._remembered[head] = series
        if series is None:
            return None, False
        value = _number(numbers)
        return (
            (None, True)
            if value is None
            else (ExpositionSample(series[0], series[1], value), False)
        )

    def _series(self, head: bytes) -> Series | None:
        """Parse a series' name and labels. Return None if the metric is not wanted."""
        match = _SERIES.match(head.decode())
        if match is None:
            raise ValueError("invalid series")
        if match[1] not in self._wanted:
            return None
        return match[1], _labels(match[2] or "")


def _split(line: bytes) -> tuple[bytes, list[bytes]]:
    """Split a line into the series and the remaining fields: a value and an optional timestamp."""
    brace = line.rfind(b"}")
    if brace >= 0:
        return line[: brace + 1], line[brace + 1 :].split()
    words = line.split()
    return words[0], words[1:]


def _labels(text: str) -> dict[str, str]:
    """Parse the labels between the braces. Raise ValueError if they are malformed or too many."""
    labels: dict[str, str] = {}
    position = 0
    while position < len(text):
        match = _LABEL.match(text, position)
        if match is None or match[1] in labels or len(labels) >= MAX_LABELS:
            raise ValueError("labels")
        value = match[2]
        labels[match[1]] = _ESCAPE.sub(_unescape, value) if "\\" in value else value
        position = match.end()
    return labels


def _unescape(match: re.Match[str]) -> str:
    return "\n" if match[1] == "n" else match[1]


def _number(words: list[bytes]) -> float | None:
    """Return the value if it is finite and followed by at most a timestamp, or else None."""
    if not 1 <= len(words) <= 2:
        return None
    try:
        value = float(words[0])
    except ValueError:
        return None
    return value if math.isfinite(value) else None
