"""Size-limited parsing of responses from the Prometheus HTTP API. No I/O."""

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec
import numpy as np
from numpy.typing import NDArray

from engine.core.io import bounded_json
from engine.observe.telemetry.promql.answers import (
    MAX_JSON_VALUES,
    number,
    plain_labels,
)
from engine.reports.backtest.query_plan import BacktestQuery, TimeChunk

MAX_NAME_LENGTH = 200


class PrometheusSeries(msgspec.Struct):
    """One time series in a response to ``query_range`` or ``query``."""

    metric: dict[str, str]
    values: list[tuple[float, str]] = []


class _Data(msgspec.Struct):
    result: list[PrometheusSeries]


class _Matrix(msgspec.Struct):
    data: _Data


def series_in(body: bytes) -> list[PrometheusSeries]:
    """Parse the time series in a query response.

    Raises:
        Malformed: The body is not a query response, or is larger than any expected response.
    """
    return bounded_json.read(body, _Matrix, MAX_JSON_VALUES).data.result


def named_series(query: BacktestQuery, found: Iterable[PrometheusSeries]) -> list[PrometheusSeries]:
    """Return the results of a query that are used, each with the labels of its service."""
    named = ((query.named(plain_labels(it.metric)), it.values) for it in found)
    return [PrometheusSeries(labels, values) for labels, values in named if labels is not None]


class SampleGrid(NamedTuple):
    """The samples of one time chunk as a matrix, with a row per series and a column per step."""

    signals: tuple[tuple[str, str], ...]
    """The service and metric of each row."""
    times_s: NDArray[np.float64]
    values: NDArray[np.float64]
    """The sample values. Missing samples are NaN."""

    def columns(self) -> Iterator[tuple[float, NDArray[np.float64]]]:
        """Yield the time of each step with the values of all series at that step."""
        for index, at_s in enumerate(self.times_s):
            yield float(at_s), self.values[:, index]

    def end(self, steps: int) -> SampleGrid:
        """Return a copy of the sample matrix with only its last ``steps`` time steps."""
        return SampleGrid(self.signals, self.times_s[-steps:], self.values[:, -steps:])


def build_sample_grid(
    answers: Iterable[tuple[BacktestQuery, Sequence[PrometheusSeries]]],
    label: str,
    stretch: TimeChunk,
    step_s: int,
) -> SampleGrid:
    """Arrange the query results for one time range in a matrix of series by time step.

    Series that name no service are skipped. If several queries give one metric of a service, each
    step has the value of the first query that has one.
    """
    times_s = np.arange(stretch.from_s, stretch.to_s + 1, step_s, dtype=np.float64)
    rows = dict[tuple[str, str], NDArray[np.float64]]()
    for query, found in answers:
        parts = dict[tuple[str, str], list[PrometheusSeries]]()
        for series in found:
            peer = series.metric.get(query.peer, "")[:MAX_NAME_LENGTH]
            service = series.metric.get(label, "")
            if 0 < len(service) <= MAX_NAME_LENGTH:
                metric = f"{query.metric}.to.{peer}" if peer else query.metric
                parts.setdefault((service, metric), []).append(series)
        for signal, own in parts.items():
            row = _combined(query, own, times_s, step_s)
            rows[signal] = (
                np.where(np.isnan(rows[signal]), row, rows[signal]) if signal in rows else row
            )
    values = np.vstack(list(rows.values())) if rows else np.zeros((0, len(times_s)))
    return SampleGrid(tuple(rows), times_s, values)


def _combined(
    query: BacktestQuery,
    found: Sequence[PrometheusSeries],
    times_s: NDArray[np.float64],
    step_s: int,
) -> NDArray[np.float64]:
    """Return one row for the series of one service, such as those of its pods."""
    steps, from_s = dict[int, list[float]](), float(times_s[0])
    for series in found:
        for at_s, text in series.values:
            step, value = round((at_s - from_s) / step_s), number(text)
            if 0 <= step < len(times_s) and not math.isnan(value):
                steps.setdefault(step, []).append(value)
    combine = query.origin.combined if query.origin else max
    row = np.full(len(times_s), np.nan)
    row[list(steps)] = [it[0] if len(it) == 1 else combine(it) for it in steps.values()]
    return row
