"""Tracks the outcome and latency of each HTTP request on a link. No I/O."""

from collections import deque
from enum import StrEnum

import msgspec

from chaos.link_proxy.http1 import HttpFramingParser, HttpMessageStart, InvalidHttp

MAX_OUTSTANDING = 16
"""Maximum number of pipelined requests that may await a response on one connection."""


class PendingLinkRequest(msgspec.Struct):
    """A request whose response is not complete yet."""

    began_ns: int
    status: int = 0
    """The response's status code, or 0 until the response header has arrived."""


class LinkFailureReason(StrEnum):
    """Why a request counts as failed on its link."""

    STATUS = "status"
    """The response status was 500 or higher."""
    REFUSED = "refused"
    """The callee refused the connection."""
    RESET = "reset"
    """The connection ended before the response was complete."""
    TIMED_OUT = "timed-out"
    """No response arrived in time, or the caller stopped waiting."""
    GARBLED = "garbled"
    """The data was not valid HTTP."""


class LinkRequestResult(msgspec.Struct, frozen=True):
    """The latency and outcome of one finished request on a link."""

    seconds: float
    failure: LinkFailureReason | None


class HttpExchangeTracker:
    """Matches requests with responses on one proxied connection."""

    def __init__(self) -> None:
        self._outstanding: deque[PendingLinkRequest] = deque()
        self._methods: deque[str] = deque()
        self._requests = HttpFramingParser()
        self._answers = HttpFramingParser(self._methods)

    @property
    def oldest_ns(self) -> int | None:
        """Start time of the oldest request without a complete response, if any."""
        return self._outstanding[0].began_ns if self._outstanding else None

    @property
    def reusable(self) -> bool:
        """Whether the connection can take a new request: it is idle and neither side asked to close it."""
        readers = (self._requests, self._answers)
        return not self._outstanding and all(reader.idle and not reader.last for reader in readers)

    def on_request_data(self, data: bytes, now_ns: int) -> None:
        """Process data from the caller.

        Raises:
            InvalidHttp: The data is not HTTP/1.1, or too many requests are pipelined.
        """
        for event in self._requests.feed(data):
            if isinstance(event, HttpMessageStart):
                if len(self._outstanding) >= MAX_OUTSTANDING:
                    raise InvalidHttp(f"more than {MAX_OUTSTANDING} pipelined requests")
                self._outstanding.append(PendingLinkRequest(now_ns))
                self._methods.append(event.method)

    def answered(self, data: bytes, now_ns: int) -> list[LinkRequestResult]:
        """Process response data from the callee, and return the results of the requests now fully answered.

        Raises:
            InvalidHttp: The data is not HTTP/1.1, or is a response without a request.
        """
        findings = []
        if not self._outstanding and data:
            raise InvalidHttp("a response without a request")
        for event in self._answers.feed(data):
            if not self._outstanding:
                raise InvalidHttp("a response without a request")
            if isinstance(event, HttpMessageStart):
                self._outstanding[0].status = event.status
            else:
                self._methods.popleft()
                findings.append(_request_result(self._outstanding.popleft(), now_ns, None))
        return findings

    def ended(self, now_ns: int, failure: LinkFailureReason) -> list[LinkRequestResult]:
        """Handle the end of the connection, and return the pending requests as failed.

        The exception is a response without a declared length, which is complete when the callee
        closes the connection.
        """
        findings = []
        while self._outstanding:
            request = self._outstanding.popleft()
            complete = failure is LinkFailureReason.RESET and self._answers.ends_with_connection
            findings.append(_request_result(request, now_ns, None if complete else failure))
        return findings


def _request_result(
    request: PendingLinkRequest, now_ns: int, failure: LinkFailureReason | None
) -> LinkRequestResult:
    if failure is None and request.status >= 500:
        failure = LinkFailureReason.STATUS
    return LinkRequestResult((now_ns - request.began_ns) / 1e9, failure)
