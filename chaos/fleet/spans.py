"""Records a service's requests as OTLP spans, with parent, duration and error status. No I/O.

Trace context is propagated in the ``traceparent`` header (W3C Trace Context, level 1) and, within a
service, in a context variable. A malformed header starts a new trace. Spans are encoded as OTLP
JSON, which needs no additional library.
"""

import random
import re
from collections import deque
from contextvars import ContextVar

import msgspec

TRACEPARENT = "traceparent"
MAX_WAITING = 2_048
"""Maximum number of finished spans awaiting export.

Beyond it, the oldest are dropped and counted.
"""
KIND_SERVER = 2
STATUS_ERROR = 2
_TRACEPARENT = re.compile(r"[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}\Z")


class ShopSpanContext(msgspec.Struct, frozen=True):
    """The trace context of a request in progress."""

    trace_id: str
    span_id: str
    parent_id: str
    """ID of the parent span. Empty for a root span."""

    @property
    def traceparent(self) -> str:
        """The ``traceparent`` header value for calls made on behalf of this request."""
        return f"00-{self.trace_id}-{self.span_id}-01"


current_span: ContextVar[ShopSpanContext | None] = ContextVar("current span", default=None)
"""The span of the request that the current task is handling."""


class ShopSpanRecorder:
    """Starts and ends the spans of one service instance, and buffers them for export."""

    def __init__(self, service: str, release: str, rng: random.Random) -> None:
        self.dropped = 0
        self._resource = {
            "attributes": [
                _attribute("service.name", service),
                _attribute("service.version", release),
            ]
        }
        self._rng = rng
        self._waiting: deque[dict[str, object]] = deque(maxlen=MAX_WAITING)

    def begin(self, traceparent: str) -> ShopSpanContext:
        """Start a span for a request with the header value ``traceparent``, which may be empty."""
        match = _TRACEPARENT.match(traceparent)
        span_id = f"{self._rng.getrandbits(64) or 1:016x}"
        if match is None:
            return ShopSpanContext(f"{self._rng.getrandbits(128) or 1:032x}", span_id, "")
        return ShopSpanContext(match[1], span_id, match[2])

    def end(
        self, span: ShopSpanContext, name: str, began_ns: int, ended_ns: int, *, error: bool
    ) -> None:
        """Buffer a finished span. ``name`` must be a route pattern, never user input."""
        self.dropped += len(self._waiting) == MAX_WAITING
        row: dict[str, object] = {
            "traceId": span.trace_id,
            "spanId": span.span_id,
            "name": name,
            "kind": KIND_SERVER,
            "startTimeUnixNano": str(began_ns),
            "endTimeUnixNano": str(ended_ns),
        }
        if span.parent_id:
            row["parentSpanId"] = span.parent_id
        if error:
            row["status"] = {"code": STATUS_ERROR}
        self._waiting.append(row)

    def take(self) -> bytes | None:
        """Empty the buffer and return its spans as an OTLP export request, or None if there are none."""
        if not self._waiting:
            return None
        rows = list(self._waiting)
        self._waiting.clear()
        scope = {"scope": {"name": "chaos.fleet"}, "spans": rows}
        request = {"resourceSpans": [{"resource": self._resource, "scopeSpans": [scope]}]}
        return msgspec.json.encode(request)


def _attribute(key: str, text: str) -> dict[str, object]:
    return {"key": key, "value": {"stringValue": text}}
