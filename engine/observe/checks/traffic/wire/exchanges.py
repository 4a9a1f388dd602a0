"""Pairs the requests on the wire with their responses. No I/O.

Only a packet ends a request, never a timer, so a lost or unsampled packet causes no failure.
"""

import msgspec

from engine.observe.checks.traffic.clients import is_private
from engine.observe.checks.traffic.log_fields import (
    ABANDONED,
    BAD_GATEWAY,
    MAX_DURATION_MS,
    MIN_CLIENT_WAIT_MS,
    Request,
)
from engine.observe.checks.traffic.wire.packets import Segment, SegmentKind, is_final

MAX_OPEN = 4_096
"""The unanswered requests of one network. The oldest make room."""
DROPPED = 444
"""nginx's status for a request whose connection a rule has closed."""
_REQUEST, _RESPONSE = SegmentKind.REQUEST, SegmentKind.RESPONSE


class _OpenRequest(msgspec.Struct, gc=False):
    request: Request
    number: int | None
    """The sequence number at which the response will start, if that is known."""
    at_us: int
    abandoned_ms: int = 0


class Exchanges:
    """The unanswered request of each connection in one network namespace."""

    def __init__(self) -> None:
        self._open: dict[tuple[bytes, int, bytes], _OpenRequest] = {}

    def add(self, segment: Segment, *, may_drop: bool = False) -> Request | None:
        """Return the request that ``segment`` ends, with its status and its duration, or None.

        ``may_drop`` is whether the server closes the connections of unwanted requests on purpose.
        """
        key, kind = (segment.server, segment.port, segment.client), segment.kind
        known = self._open.get(key)
        if known is not None and known.number is None and kind is _RESPONSE:
            known.number = segment.number
        if known is None or known.number != segment.number:
            if kind is _REQUEST and segment.request is not None:
                self._open.pop(key, None)
                self._open[key] = _OpenRequest(segment.request, segment.number, segment.at_us)
                if len(self._open) > MAX_OPEN:
                    del self._open[next(iter(self._open))]
            return None
        duration_ms = min(MAX_DURATION_MS, max(0, (segment.at_us - known.at_us + 500) // 1_000))
        if kind is _RESPONSE and is_final(segment.status):
            status = segment.status
        elif kind is _RESPONSE:
            known.number = (segment.number + segment.size) % 2**32 if segment.size else None
            return None
        elif kind is SegmentKind.SERVER_CLOSED:
            status = DROPPED if may_drop else BAD_GATEWAY
        elif kind is SegmentKind.CLIENT_CLOSED and duration_ms >= MIN_CLIENT_WAIT_MS:
            # A client that closes sooner may still read the response.
            status, known.abandoned_ms = ABANDONED, known.abandoned_ms or duration_ms
            if not (is_private(known.request.client) or segment.client[:-2] == segment.server):
                return (
                    None  # Both packets may be forged, until the server continues the connection.
                )
        else:
            if kind is SegmentKind.NO_CONNECTION:
                del self._open[key]
            return None
        del self._open[key]
        known.request.status = ABANDONED if known.abandoned_ms else status
        known.request.duration_ms = known.abandoned_ms or duration_ms
        return known.request
