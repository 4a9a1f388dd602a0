"""Size-limited parsing of responses from the Prometheus HTTP API. No I/O."""

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec
import numpy as np
from numpy.typing import NDArray

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.incidents.backtest.query_plan import BacktestQuery, TimeChunk

__all__ = [
    "PrometheusSeries",
    "SampleGrid",
    "build_sample_grid",
    "error_message_in",
    "names_in",
    "series_in",
]

MAX_JSON_VALUES = 6_000_000
"""Maximum number of JSON values in a response: three for each sample that a time chunk may hold."""
MAX_NAME_LENGTH = 200


class PrometheusSeries(msgspec.Struct):
    """One time series in a response to ``query_range`` or ``query``."""

    metric: dict[str, str]
    values: list[tuple[float, str]] = []


class _Data(msgspec.Struct):
    result: list[PrometheusSeries]


class _Matrix(msgspec.Struct):
    data: _Data


class _Names(msgspec.Struct):
    data: list[str]


class _ErrorResponse(msgspec.Struct):
    error: str = ""


def series_in(body: bytes) -> list[PrometheusSeries]:
    """Parse the time series in a query response.

    Raises:
        Malformed: The body is not a query response, or is larger than any expected response.
    """
    return bounded_json.read(body, _Matrix, MAX_JSON_VALUES).data.result


def names_in(body: bytes) -> list[str]:
    """Parse a response that lists the values of a label.

    Raises:
        Malformed: The body is not such a list.
    """
    return bounded_json.read(body, _Names, MAX_JSON_VALUES).data


def error_message_in(body: bytes) -> str:
    """Return the server's error message in a response, or an empty string."""
    try:
        return bounded_json.read(body, _ErrorResponse, MAX_JSON_VALUES).error[:300]
    except Malformed:
        return ""


class SampleGrid(NamedTuple):
    """The samples of one time chunk as a matrix, with a row per series and a column per step."""

    signals: tuple[tuple[str, str], ...]
    """The service and metric of each row."""
    times_s: NDArray[np.float64]
    values: NDArray[np.float64]
    """The sample values. Missing samples are NaN."""

    def columns(self) -> Iterator[tuple[float, NDArray[np.float64]]]:
        """Yield the time of each step with the values of all series at that step."""
        for place, at_s in enumerate(self.times_s):
            yield float(at_s), self.values[:, place]

    def end(self, steps: int) -> "SampleGrid":
        """Return a copy of the sample matrix with only its last ``steps`` time steps."""
        return SampleGrid(self.signals, self.times_s[-steps:], self.values[:, -steps:])


def build_sample_grid(
    answers: Iterable[tuple[BacktestQuery, Sequence[PrometheusSeries]]],
    label: str,
    stretch: TimeChunk,
    step_s: int,
) -> SampleGrid:
    """Arrange the query results for one time range in a matrix of series by time step.

    Series that name no service are skipped.
    """
    times_s = np.arange(stretch.from_s, stretch.to_s + 1, step_s, dtype=np.float64)
    places, rows = dict[tuple[str, str], int](), list[NDArray[np.float64]]()
    for asked, found in answers:
        for series in found:
            peer = series.metric.get(asked.peer, "")[:MAX_NAME_LENGTH]
            metric = f"{asked.metric}.to.{peer}" if peer else asked.metric
            service = series.metric.get(label, "")
            if not 0 < len(service) <= MAX_NAME_LENGTH:
                continue
            place = places.setdefault((service, metric), len(rows))
            if place == len(rows):
                rows.append(np.full(len(times_s), np.nan))
            row = rows[place]
            for at_s, text in series.values:
                step, value = round((at_s - stretch.from_s) / step_s), _number(text)
                if 0 <= step < len(row) and math.isfinite(value):
                    row[step] = value
    values = np.vstack(rows) if rows else np.zeros((0, len(times_s)))
    return SampleGrid(tuple(places), times_s, values)


def _number(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return math.nan
