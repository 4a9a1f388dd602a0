"""Sends one GET request on a connection of its own, and reports how far the exchange got."""

import socket
import ssl
import threading
import time
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from http.client import HTTPException, HTTPResponse
from typing import NamedTuple

from engine.core.net.tls_client import verifying_context
from engine.observe.host.http_messages import ExchangeFault, PageReply
from engine.observe.host.sockets import Endpoint, open_socket

STREAM_WAIT_S = 1.0
"""How long a body is read that may be an endless stream."""
_HTTP2_FRAME = b"\0\0"
"""The start of the length of the short frame with which an HTTP/2 server begins."""


class PageRequest(NamedTuple):
    """A GET request."""

    endpoint: Endpoint
    target: str
    """The encoded path and query."""
    headers: tuple[tuple[str, str], ...]
    timeout_s: float
    max_body_bytes: int
    tls_name: str = ""
    """The server name for TLS, whose certificate is not verified. Empty for plain HTTP."""
    has_proxy_protocol: bool = False


def exchange(request: PageRequest) -> PageReply:
    """Send ``request``, and read the response within its timeout.

    Raises:
        PermissionError: The endpoint's network namespace or socket cannot be entered.
    """
    deadline_s, is_open, is_connected = time.monotonic() + request.timeout_s, False, False
    lines = (f"GET {request.target} HTTP/1.1", *map(": ".join, request.headers))
    if not all(it.isprintable() for it in lines):
        return PageReply(fault=ExchangeFault.INVALID, error=failure_reason(ValueError()))
    try:
        with ExitStack() as stack:
            link = stack.enter_context(open_socket(request.endpoint, request.timeout_s))
            is_open = True
            stack.enter_context(ended_at(link, deadline_s))
            if request.has_proxy_protocol:
                link.sendall(b"PROXY UNKNOWN\r\n")
            if name := request.tls_name:
                context = client_context(verify=False)
                link = stack.enter_context(context.wrap_socket(link, server_hostname=name))
            is_connected = True
            # A server that has rejected the handshake may have sent its reason before it closed.
            with suppress(ConnectionError, ssl.SSLEOFError):
                link.sendall("\r\n".join((*lines, "Connection: close", "", "")).encode())
            response = stack.enter_context(HTTPResponse(link))
            if response.fp.peek(2).startswith(_HTTP2_FRAME):
                return PageReply(fault=ExchangeFault.HTTP2, error="a response in HTTP/2")
            response.begin()
            while 102 <= response.status < 200:  # Early hints precede the response.
                response.headers = None  # type: ignore[assignment]
                response.begin()
            body, fault = _read_body(link, response, request.max_body_bytes, deadline_s)
    except PermissionError:
        raise
    except (OSError, HTTPException, ValueError) as error:
        fault = _fault_of(error) if is_open else ExchangeFault.UNREACHABLE
        fault = ExchangeFault.TIMEOUT if time.monotonic() >= deadline_s else fault
        return PageReply(fault=fault, error=failure_reason(error), is_connected=is_connected)
    headers = tuple((key.lower(), value) for key, value in response.getheaders())
    return PageReply(response.status, headers, body, fault)


def _read_body(
    link: socket.socket, response: HTTPResponse, limit: int, deadline_s: float
) -> tuple[bytes, ExchangeFault | None]:
    body, is_broken = bytearray(), False
    is_framed = response.length is not None or response.chunked
    must_end = response.length is not None or response.headers.get_content_type() == "text/html"
    if not must_end:
        deadline_s = min(deadline_s, time.monotonic() + STREAM_WAIT_S)
        link.settimeout(STREAM_WAIT_S)
    try:
        while time.monotonic() < deadline_s and (part := response.read1(limit - len(body))):
            body += part
            if len(body) >= limit:
                return bytes(body), None
    except OSError, HTTPException:
        is_broken = is_framed
    if time.monotonic() >= deadline_s:
        return bytes(body), ExchangeFault.STALLED if must_end else None
    return bytes(body), ExchangeFault.CUT_OFF if is_broken or response.length else None


def _fault_of(error: Exception) -> ExchangeFault:
    match error:
        case ssl.SSLError(reason="TLSV13_ALERT_CERTIFICATE_REQUIRED"):
            return ExchangeFault.CLIENT_CERTIFICATE
        case ConnectionError() | ssl.SSLEOFError() | ssl.SSLZeroReturnError():
            return ExchangeFault.DROPPED
        case ssl.SSLError():
            return ExchangeFault.TLS
        case TimeoutError():
            return ExchangeFault.TIMEOUT
        case _:
            return ExchangeFault.INVALID


def client_context(ca_file: str = "", *, verify: bool) -> ssl.SSLContext:
    """Return a TLS context that trusts the system's authorities and ``ca_file``, or any certificate.

    Raises:
        OSError: ``ca_file`` cannot be read, or contains no certificate.
    """
    if not verify:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context
    context = verifying_context()
    if ca_file:
        context.load_verify_locations(ca_file)
    return context


@contextmanager
def ended_at(link: socket.socket, deadline_s: float) -> Generator[None]:
    """Shut ``link`` down at the deadline. A socket's timeout restarts with each byte."""

    def shut_down() -> None:
        with suppress(OSError):
            duplicate.shutdown(socket.SHUT_RDWR)

    with link.dup() as duplicate:
        timer = threading.Timer(deadline_s - time.monotonic(), shut_down)
        timer.daemon = True
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


def failure_reason(error: Exception) -> str:
    """Describe a failed connection without the error's message, which can quote what was sent."""
    match error:
        case TimeoutError():
            return "timeout"
        case ssl.SSLCertVerificationError():
            return f"TLS certificate rejected ({error.verify_message})"
        case ssl.SSLError():
            return "TLS handshake failed"
        case socket.gaierror():
            return "host name not resolved"
        case ConnectionResetError() | BrokenPipeError():
            return "connection closed without a complete response"
        case OSError():
            return (error.strerror or "connection failed").lower()
        case ValueError():
            return "a header or the URL contains a character that cannot be sent"
        case _:
            return "invalid HTTP response"
