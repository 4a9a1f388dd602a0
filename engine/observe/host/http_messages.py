"""The result of an HTTP exchange. No I/O."""

from enum import StrEnum
from typing import NamedTuple


class ExchangeFault(StrEnum):
    """Why an exchange brought no whole response."""

    UNREACHABLE = "unreachable"
    TLS = "tls"
    CLIENT_CERTIFICATE = "client certificate"
    HTTP2 = "http2"
    DROPPED = "dropped"
    """The server closed the connection before a response."""
    TIMEOUT = "timeout"
    INVALID = "invalid"
    CUT_OFF = "cut off"
    """The body ended before its stated length or its last chunk."""
    STALLED = "stalled"
    """The body had not ended at the deadline."""


class PageReply(NamedTuple):
    """What has arrived of a response."""

    status: int = 0
    headers: tuple[tuple[str, str], ...] = ()
    """With their names in lower case."""
    body: bytes = b""
    fault: ExchangeFault | None = None
    error: str = ""
    """The fault in words, if no status has arrived."""
    is_connected: bool = True

    def header(self, name: str) -> str:
        """Return the first value of a header, or an empty string."""
        return next((value for key, value in self.headers if key == name), "")
