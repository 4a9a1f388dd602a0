"""Size-limited parsing of the answers of Prometheus and of compatible servers. No I/O."""

import math
import re
from collections.abc import Mapping
from typing import NamedTuple, Protocol

import msgspec

from engine.core.codec import Malformed
from engine.core.io import bounded_json

MAX_JSON_VALUES = 6_000_000
"""Maximum number of JSON values in a response: three for each sample that a time chunk may hold."""
MAX_MESSAGE_CHARS = 300
TOO_LARGE_STATUSES = frozenset({413, 422, 503, 504})
"""HTTP statuses for a query that is too large: too long, not executable, or timed out."""
_LIMIT = re.compile(
    rb"exceed|too (?:many|long|large|big)|err-mimir-max|\blimit\b|ResourceExhausted", re.IGNORECASE
)
"""Thanos and Mimir reject a range that is too long with status 400, and only the text shows why."""

Labels = Mapping[str, str]


class QueryTooLargeError(Malformed):
    """The server could not answer the query, but might answer a smaller one."""


class QueryRejectedError(Malformed):
    """The server works, but does not support one query or one part of the API."""


class PrometheusApi(Protocol):
    """A connection to the HTTP API of one server."""

    async def ask(self, path: str, data: Mapping[str, str | int]) -> bytes:
        """Send a request to ``/api/v1/PATH`` and return the body of the response.

        Raises:
            Malformed: The server is unreachable or has rejected the request.
        """
        ...


class _Series(msgspec.Struct):
    metric: dict[str, str]
    value: tuple[float, str] | None = None


class _Data(msgspec.Struct):
    result: list[_Series]


class _Vector(msgspec.Struct):
    data: _Data


class _Names(msgspec.Struct):
    data: list[str] | None


class _Status(msgspec.Struct):
    error: str = ""
    warnings: list[str] | None = None
    is_partial: bool = msgspec.field(default=False, name="isPartial")


class Sample(NamedTuple):
    """The value of one series at one time."""

    labels: Labels
    value: float


def plain_labels(labels: Labels) -> dict[str, str]:
    """Return the labels that have a value, with OpenTelemetry's dots replaced by underscores."""
    return {key.replace(".", "_"): value for key, value in labels.items() if value}


def number(text: str) -> float:
    """Return a sample's value, or NaN if it is not a finite number."""
    try:
        value = float(text)
    except ValueError:
        return math.nan
    return value if math.isfinite(value) else math.nan


def samples_in(body: bytes) -> list[Sample]:
    """Parse the answer to an instant query, without the values that are not finite.

    Raises:
        Malformed: The body is not such an answer, or is too large.
    """
    found = bounded_json.read(body, _Vector, MAX_JSON_VALUES).data.result
    samples = (Sample(plain_labels(it.metric), number(it.value[1])) for it in found if it.value)
    return [it for it in samples if not math.isnan(it.value)]


def names_in(body: bytes) -> list[str]:
    """Parse a response that lists the values of a label.

    Raises:
        Malformed: The body is not such a list.
    """
    return bounded_json.read(body, _Names, MAX_JSON_VALUES).data or []


def error_message_in(body: bytes) -> str:
    """Return the server's error message in a response, or an empty string."""
    try:
        return bounded_json.read(body, _Status, MAX_JSON_VALUES).error[:MAX_MESSAGE_CHARS]
    except Malformed:
        return ""


def partial_reason(body: bytes) -> str:
    """Return why a successful answer lacks data, or an empty string if it is complete.

    Thanos reports an unreachable store in ``warnings``, and a VictoriaMetrics cluster sets
    ``isPartial``. Prometheus' remarks on a query begin with "PromQL" and mean no loss of data.
    """
    if b'"warnings"' not in body and b'"isPartial"' not in body:
        return ""
    status = bounded_json.read(body, _Status, MAX_JSON_VALUES)
    reason = next((it for it in status.warnings or () if not it.startswith("PromQL ")), "")
    reason = reason or ("a storage node did not respond" if status.is_partial else "")
    return " ".join(reason[:MAX_MESSAGE_CHARS].split())


def query_error(url: str, status: int, body: bytes) -> Malformed:
    """Return the error for a response that failed for another reason than access."""
    why = f"{url}: {error_message_in(body) or f'status {status}'}"
    if status in TOO_LARGE_STATUSES or (status in (400, 500) and _LIMIT.search(body[:4_096])):
        return QueryTooLargeError(why)
    return QueryRejectedError(why) if status in (400, 404, 405, 501) else Malformed(why)
