"""The GET request shared by probes, health checks and discovery, and its failure reasons."""

import errno
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import urlsplit

import aiohttp

from engine.observe.checks.synthetic.flows import USER_AGENT
from engine.observe.telemetry import probe_failures
from engine.observe.telemetry.adapters.health_tls import SYSTEM, Trust, context_for, tls_reason
from engine.observe.telemetry.redirects import RequestTarget

MAX_HEADER_BYTES = 256 << 10
"""Maximum size of one header line.

Chrome accepts this much in total, and a Content-Security-Policy can exceed aiohttp's default of 8 kB.
"""
MAX_HEADERS = 256
REDIRECTS = frozenset(
    {
        HTTPStatus.MOVED_PERMANENTLY,
        HTTPStatus.FOUND,
        HTTPStatus.SEE_OTHER,
        HTTPStatus.TEMPORARY_REDIRECT,
        HTTPStatus.PERMANENT_REDIRECT,
    }
)


def get(
    session: aiohttp.ClientSession,
    target: RequestTarget,
    trust: Trust | None = SYSTEM,
    cookies: Mapping[str, str] | None = None,
) -> AbstractAsyncContextManager[aiohttp.ClientResponse]:
    """Send one GET request, without following a redirect. A ``trust`` of None accepts any certificate.

    Raises:
        OSError: the CA file of ``trust`` cannot be used.
    """
    is_tls = urlsplit(target.url).scheme == "https"
    headers = {"User-Agent": USER_AGENT} | ({"Host": target.host} if target.host else {})
    # Python's cookie classes reject names that browsers accept, such as ``cart[id]``, and add quotes.
    pairs = (f"{name}={value}" for name, value in (cookies or {}).items())
    if cookie := "; ".join(filter(str.isprintable, pairs)):
        headers["Cookie"] = cookie
    return session.get(
        target.url,
        allow_redirects=False,
        headers=headers,
        ssl=context_for(trust) if is_tls and trust is not None else False,
        server_hostname=target.name if is_tls and target.host else None,
        max_line_size=MAX_HEADER_BYTES,
        max_field_size=MAX_HEADER_BYTES,
        max_headers=MAX_HEADERS,
    )


async def read_start(response: aiohttp.ClientResponse, max_bytes: int) -> bytes:
    """Return the first ``max_bytes`` of the body."""
    body = b""
    while len(body) < max_bytes and (more := await response.content.read(max_bytes - len(body))):
        body += more
    return body


def location_of(response: aiohttp.ClientResponse) -> str:
    """Return where ``response`` redirects to, or an empty string."""
    return response.headers.get("Location", "") if response.status in REDIRECTS else ""


class RequestError(NamedTuple):
    """Why a request got no usable response."""

    reason: str
    has_responded: bool = False
    """Whether the server sent anything, which shows that it is running."""


def classify(error: Exception) -> RequestError:
    """Return the failure reason for an exception raised by ``get``."""
    if isinstance(error, TimeoutError):
        return RequestError(probe_failures.TIMEOUT)
    if reason := tls_reason(error):
        return RequestError(reason, has_responded=True)
    if isinstance(error, aiohttp.ClientResponseError):
        return RequestError(probe_failures.INVALID_RESPONSE, has_responded=True)
    number = error.errno if isinstance(error, OSError) else None
    # The error numbers of getaddrinfo are negative.
    if isinstance(error, aiohttp.ClientConnectorDNSError) or (number or 0) < 0:
        return RequestError(probe_failures.NAME_NOT_RESOLVED)
    if number in (errno.EHOSTUNREACH, errno.ENETUNREACH):
        return RequestError(probe_failures.UNREACHABLE)
    cause = error.__cause__ or error
    is_reset = isinstance(cause, ConnectionResetError | BrokenPipeError)
    if is_reset or isinstance(error, aiohttp.ServerDisconnectedError | aiohttp.ClientPayloadError):
        return RequestError(probe_failures.CLOSED)
    return RequestError(probe_failures.REFUSED)
