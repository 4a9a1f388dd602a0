"""Finds the message boundaries in proxied HTTP/1.1 traffic. No I/O.

The parser follows one direction, tracks only where messages start and end (RFC 9112 §6), and keeps
no bodies. Ambiguous input raises ``InvalidHttp``, because a proxy must not guess. Examples are two
conflicting length headers, an unknown transfer coding and a bare line feed.
"""

from collections.abc import Sequence
from enum import Enum

import msgspec

MAX_HEAD_BYTES = 32 * 1024
MAX_LINE_BYTES = 1_024
_MAX_DIGITS = 12
_TOKEN = frozenset(b"!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")


class InvalidHttp(ValueError):
    """The data is not HTTP/1.1, or uses a feature that the parser does not support."""


class _ParserState(Enum):
    HEAD = 1
    BODY = 2
    CHUNK_SIZE = 3
    CHUNK = 4
    CHUNK_END = 5
    TRAILERS = 6
    UNTIL_CLOSE = 7


class HttpMessageStart(msgspec.Struct, frozen=True):
    """Parser event: a message's header is complete."""

    method: str
    """The request method. Empty for a response."""
    status: int
    """The response status. 0 for a request."""


class HttpMessageEnd(msgspec.Struct, frozen=True):
    """Parser event: the current message is complete."""


class HttpFramingParser:
    """Parses the message boundaries in one direction of one connection."""

    def __init__(self, request_methods: Sequence[str] | None = None) -> None:
        """Create a parser for HTTP requests or for HTTP responses.

        To parse responses, pass the methods of the requests that await one, oldest first (``request_methods``).
        """
        self._answers_to = request_methods
        self._at = _ParserState.HEAD
        self._buffer = bytearray()
        self._sought = 0
        """Buffer offset up to which the end of the header has already been searched for."""
        self._left = 0
        self.last = False
        """Whether the sender will close the connection after the current message (RFC 9112 §9.3)."""

    @property
    def idle(self) -> bool:
        """Whether the parser is between two messages."""
        return self._at is _ParserState.HEAD and not self._buffer

    @property
    def ends_with_connection(self) -> bool:
        """Whether the current message ends only when the connection closes."""
        return self._at is _ParserState.UNTIL_CLOSE

    def feed(self, data: bytes) -> list[HttpMessageStart | HttpMessageEnd]:
        """Parse ``data`` and return the message starts and ends in it, in order.

        Raises:
            InvalidHttp: The data is not HTTP/1.1. The parser is unusable afterwards.
        """
        found: list[HttpMessageStart | HttpMessageEnd] = []
        self._buffer += data
        while self._buffer and self._step(found):
            pass
        return found

    def _step(self, found: list[HttpMessageStart | HttpMessageEnd]) -> bool:
        """Parse the next part of a message. Return False if more data is needed."""
        match self._at:
            case _ParserState.HEAD:
                return self._head(found)
            case _ParserState.BODY | _ParserState.CHUNK:
                return self._body(found)
            case _ParserState.UNTIL_CLOSE:
                self._buffer.clear()
                return False
            case _ParserState.CHUNK_SIZE | _ParserState.CHUNK_END | _ParserState.TRAILERS:
                line = self._line()
                if line is not None:
                    self._chunk_line(line, found)
                return line is not None

    def _body(self, found: list[HttpMessageStart | HttpMessageEnd]) -> bool:
        taken = min(self._left, len(self._buffer))
        del self._buffer[:taken]
        self._left -= taken
        if self._left == 0:
            if self._at is _ParserState.BODY:
                self._end(found)
            else:
                self._at = _ParserState.CHUNK_END
        return True

    def _chunk_line(self, line: bytes, found: list[HttpMessageStart | HttpMessageEnd]) -> None:
        """Process a line of a chunked body: a chunk size, the end of a chunk, or a trailer."""
        if self._at is _ParserState.CHUNK_SIZE:
            self._left = _hexadecimal(line.split(b";", 1)[0].strip(b" \t"))
            self._at = _ParserState.CHUNK if self._left else _ParserState.TRAILERS
        elif self._at is _ParserState.CHUNK_END:
            if line:
                raise InvalidHttp("a chunk is longer than it says")
            self._at = _ParserState.CHUNK_SIZE
        elif not line:
            self._end(found)

    def _end(self, found: list[HttpMessageStart | HttpMessageEnd]) -> None:
        self._at = _ParserState.HEAD
        found.append(HttpMessageEnd())

    def _line(self) -> bytes | None:
        end = self._buffer.find(b"\r\n", 0, MAX_LINE_BYTES + 2)
        if end < 0:
            if len(self._buffer) > MAX_LINE_BYTES:
                raise InvalidHttp(f"a line over {MAX_LINE_BYTES} bytes")
            return None
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 2]
        return line

    def _head(self, found: list[HttpMessageStart | HttpMessageEnd]) -> bool:
        if self._answers_to is None:
            # RFC 9112 §2.2: empty lines before a request are to be ignored.
            while self._buffer.startswith(b"\r\n"):
                del self._buffer[:2]
        end = self._buffer.find(b"\r\n\r\n", self._sought, MAX_HEAD_BYTES + 4)
        self._sought = max(0, len(self._buffer) - 3) if end < 0 else 0
        if end < 0:
            if len(self._buffer) > MAX_HEAD_BYTES:
                raise InvalidHttp(f"a head over {MAX_HEAD_BYTES} bytes")
            if len(self._buffer) > 16 and not self._plausible():
                raise InvalidHttp("not HTTP/1.1")
            return False
        first, *lines = bytes(self._buffer[:end]).split(b"\r\n")
        del self._buffer[: end + 4]
        begun, version = self._first_line(first)
        length, chunked = _framing(lines)
        if chunked and version == b"HTTP/1.0":
            raise InvalidHttp("chunks in HTTP/1.0")
        if 100 <= begun.status < 200:
            if begun.status == 101:
                raise InvalidHttp("a switch to another protocol")
            return True
        self.last = _is_last(lines, version)
        found.append(begun)
        self._begin_body(begun, length, chunked, found)
        return True

    def _begin_body(
        self,
        begun: HttpMessageStart,
        length: int | None,
        chunked: bool,
        found: list[HttpMessageStart | HttpMessageEnd],
    ) -> None:
        if begun.status and self._has_no_body(begun.status):
            self._end(found)
        elif chunked:
            self._at = _ParserState.CHUNK_SIZE
        elif length is not None:
            self._left = length
            self._at = _ParserState.BODY
            if length == 0:
                self._end(found)
        elif begun.status:
            self._at = _ParserState.UNTIL_CLOSE
        else:
            self._end(found)

    def _has_no_body(self, status: int) -> bool:
        request_method = self._answers_to[0] if self._answers_to else ""
        return status in (204, 304) or request_method == "HEAD"

    def _plausible(self) -> bool:
        if self._answers_to is not None:
            return self._buffer.startswith(b"HTTP/1.")
        method = self._buffer[:21].split(b" ", 1)[0][:20]
        return bool(method) and all(byte in _TOKEN for byte in method)

    def _first_line(self, line: bytes) -> tuple[HttpMessageStart, bytes]:
        parts = line.split(b" ", 2)
        if self._answers_to is None:
            if len(parts) != 3 or parts[2] not in (b"HTTP/1.1", b"HTTP/1.0") or not parts[1]:
                raise InvalidHttp("not a request line")
            method = parts[0]
            if not method or len(method) > 20 or not all(byte in _TOKEN for byte in method):
                raise InvalidHttp("not a method")
            if method == b"CONNECT":
                raise InvalidHttp("a tunnel")
            return HttpMessageStart(method.decode(), 0), parts[2]
        code = parts[1] if len(parts) > 1 else b""
        if parts[0] not in (b"HTTP/1.1", b"HTTP/1.0") or len(code) != 3 or not code.isdigit():
            raise InvalidHttp("not a status line")
        status = int(code)
        if not 100 <= status <= 599:
            raise InvalidHttp("not a status")
        return HttpMessageStart("", status), parts[0]


def _hexadecimal(text: bytes) -> int:
    if not 0 < len(text) <= _MAX_DIGITS or any(
        byte not in b"0123456789abcdefABCDEF" for byte in text
    ):
        raise InvalidHttp("not the size of a chunk")
    return int(text, 16)


def _is_last(lines: list[bytes], version: bytes) -> bool:
    options = {
        option.strip(b" \t").lower()
        for name, _, value in (line.partition(b":") for line in lines)
        if name.lower() == b"connection"
        for option in value.split(b",")
    }
    return b"close" in options or (version == b"HTTP/1.0" and b"keep-alive" not in options)


def _framing(lines: list[bytes]) -> tuple[int | None, bool]:
    """Return the content length and whether the body is chunked, from the header lines."""
    length: int | None = None
    chunked = False
    for line in lines:
        name, colon, value = line.partition(b":")
        if not colon or not name or not all(byte in _TOKEN for byte in name) or b"\n" in value:
            raise InvalidHttp("not a header")
        lowered = name.lower()
        if lowered == b"content-length":
            text = value.strip(b" \t")
            if not 0 < len(text) <= _MAX_DIGITS or not text.isdigit() or length is not None:
                raise InvalidHttp("not one content length")
            length = int(text)
        elif lowered == b"transfer-encoding":
            if value.strip(b" \t").lower() != b"chunked" or chunked:
                raise InvalidHttp("an unknown transfer coding")
            chunked = True
    if chunked and length is not None:
        raise InvalidHttp("two lengths")
    return length, chunked
