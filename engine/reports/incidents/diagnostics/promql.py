"""Describes the response of a Prometheus server to a range query. No I/O."""

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json
from engine.core.quantities import format_time_span
from engine.reports.incidents.diagnostics.wording import clock_time, series
from engine.stream.queries import Diagnostics, QueryFailed

INTERVALS = 20
MAX_SERIES = 30
MAX_VALUES = 200_000
MAX_LABELS_CHARS = 300


class _Series(msgspec.Struct):
    metric: dict[str, str]
    values: list[tuple[float, str]] = []


class _Data(msgspec.Struct):
    result: list[_Series]


class _Response(msgspec.Struct):
    status: str
    data: _Data | None = None
    error: str = ""
    warnings: list[str] = []


def describe_response(body: bytes, start_s: int, step_s: int) -> Diagnostics:
    """Return one line for each series of a response, those with the largest last value first.

    Raises:
        QueryFailed: The server rejected the query, or the response is not from Prometheus.
    """
    try:
        response = bounded_json.read(body, _Response, MAX_VALUES)
        if response.status != "success" or response.data is None:
            raise QueryFailed(f"Prometheus rejected the query: {response.error[:400]}")
        rows = [
            (it.metric, {round((at_s - start_s) / step_s): float(text) for at_s, text in it.values})
            for it in response.data.result
        ]
    except (Malformed, ValueError, OverflowError) as error:
        raise QueryFailed(f"the response of Prometheus cannot be used: {error}") from None
    missing = [f"Prometheus warns: {it[:200]}" for it in response.warnings[:3]]
    if not rows:
        reason = "The query matches no series. Check the metric's name and labels."
        return Diagnostics(missing=(reason, *missing))
    rows.sort(key=lambda row: -_magnitude(row[1]))
    start, step = clock_time(1_000 * start_s), format_time_span(1_000 * step_s)
    lines = [f"One value every {step} from {start} until now; - is no data."]
    for labels, values in rows[:MAX_SERIES]:
        lines.append(f"{_name(labels)}: {series(map(values.get, range(INTERVALS + 1)))}")
    if len(rows) > MAX_SERIES:
        missing.append(f"Only {MAX_SERIES} series are shown. Use sum by (...) or topk.")
    return Diagnostics(tuple(lines), tuple(missing))


def _magnitude(values: dict[int, float]) -> float:
    last = abs(values[max(values)]) if values else 0.0
    return last if last > 0 else 0.0  # NaN is not greater than 0.


def _name(labels: dict[str, str]) -> str:
    pairs = ",".join(f'{key}="{value}"' for key, value in labels.items() if key != "__name__")
    # Whole labels are dropped, because redaction would not recognize a secret that is cut in two.
    if len(pairs) > MAX_LABELS_CHARS:
        pairs = pairs[:MAX_LABELS_CHARS].rpartition('",')[0] + '",…'
    return f"{labels.get('__name__', '')}{{{pairs}}}"
