"""Disk cache of Prometheus responses, so an interrupted backtest resumes without repeating queries.

The responses contain telemetry, so only the owner can read the directory.
"""

import gzip
import hashlib
import zlib
from collections.abc import Iterator
from pathlib import Path

import msgspec

from engine.core.codec import Malformed
from engine.core.io.files import PRIVATE, replace_file
from engine.reports.backtest.query_plan import BacktestQuery, TimeChunk, split_in_half
from engine.reports.backtest.responses import PrometheusSeries, named_series, series_in

IN_HALVES, LEFT_OUT = b"halves", b"nothing"
"""Markers stored instead of a response: the time chunk was split in half, or the server could not answer it."""
MAX_RESPONSE_BYTES = 64 << 20
CACHE_TTL_S = 7 * 86_400.0
UNFINISHED = "unfinished.json"
SAME_RANGE_TOLERANCE_S = 60


class _Unfinished(msgspec.Struct):
    label: str
    from_s: int
    to_s: int

    def is_meant(self, label: str, span: TimeChunk) -> bool:
        """Check whether a new backtest is a rerun of this interrupted one.

        A rerun uses the same service label, ends less than a day later, and has a time range with
        the same start or the same length.
        """
        is_same_day = abs(span.from_s - self.from_s) < SAME_RANGE_TOLERANCE_S
        is_as_long = abs(span.to_s - span.from_s - self.to_s + self.from_s) < SAME_RANGE_TOLERANCE_S
        is_of_today = span.to_s - 86_400 < self.to_s <= span.to_s
        return label == self.label and is_of_today and (is_same_day or is_as_long)


class PrometheusResponseCache:
    """The cached responses of one Prometheus server."""

    def __init__(self, directory: Path, server: str) -> None:
        """Keep this Prometheus server's responses in their own subdirectory of the given directory."""
        self.directory = directory / hashlib.sha256(server.encode()).hexdigest()[:16]

    def begin(self, label: str, span: TimeChunk) -> TimeChunk:
        """Start a download and return the time range to query.

        If a matching backtest was interrupted, return its range so that its cached responses are
        reused. Otherwise return the requested range.
        """
        self.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        for path in self.directory.iterdir():
            if path.stat().st_mtime < span.to_s - CACHE_TTL_S:
                path.unlink(missing_ok=True)
        note = self.directory / UNFINISHED
        try:
            found = msgspec.json.decode(note.read_bytes(), type=_Unfinished)
        except OSError, msgspec.DecodeError, UnicodeDecodeError:
            found = None
        if found is not None and found.is_meant(label, span):
            return TimeChunk(found.from_s, found.to_s)
        replace_file(note, msgspec.json.encode(_Unfinished(label, *span)), mode=PRIVATE)
        return span

    def end(self) -> None:
        """Mark the download as complete, so that the next backtest uses a new time range."""
        (self.directory / UNFINISHED).unlink(missing_ok=True)

    def _cache_path(self, query: BacktestQuery, stretch: TimeChunk, step_s: int) -> Path:
        key = msgspec.json.encode([query.promql, *stretch, step_s])
        return self.directory / f"{hashlib.sha256(key).hexdigest()[:32]}.gz"

    def get(self, query: BacktestQuery, stretch: TimeChunk, step_s: int) -> bytes | None:
        """Return the cached response, or None if it is missing or damaged."""
        try:
            with gzip.open(self._cache_path(query, stretch, step_s)) as file:
                body = file.read(MAX_RESPONSE_BYTES + 1)
        except OSError, EOFError, zlib.error:
            return None
        return body if len(body) <= MAX_RESPONSE_BYTES else None

    def put(self, query: BacktestQuery, stretch: TimeChunk, step_s: int, body: bytes) -> None:
        """Store a response in the cache."""
        packed = gzip.compress(body, compresslevel=1)
        replace_file(self._cache_path(query, stretch, step_s), packed, mode=PRIVATE)

    def series(
        self, query: BacktestQuery, stretch: TimeChunk, step_s: int
    ) -> Iterator[list[PrometheusSeries]]:
        """Yield the cached time series of a query.

        A query that was too large was fetched in parts, and yields one list per part.

        Raises:
            Malformed: A response is missing from the cache.
        """
        body = self.get(query, stretch, step_s)
        if body is None:
            raise Malformed(
                f"a cached response is missing from {self.directory}; run the same command again"
            )
        if body == IN_HALVES:
            for half in split_in_half(stretch, step_s) or ():
                yield from self.series(query, half, step_s)
        elif body != LEFT_OUT:
            yield named_series(query, series_in(body))
