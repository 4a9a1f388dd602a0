"""Sends one probe to a site or a port of this machine."""

import socket
import time
from contextlib import ExitStack, suppress
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse
from urllib.parse import SplitResult, quote, urljoin, urlsplit

from engine.checks.sites.error_pages import MAX_BODY_BYTES, is_error_page, is_unfinished, page_text
from engine.checks.sites.history import REDIRECT_LOOP, ProbeResult
from engine.checks.sites.targets import GREETING_PORTS, PageTarget, PortTarget
from engine.checks.synthetic.flows import USER_AGENT
from engine.checks.synthetic.read.http import (
    URL_CHARACTERS,
    client_context,
    ended_at,
    failure_reason,
)
from engine.host.sockets import Endpoint, open_socket
from engine.topology.model import Site
from engine.topology.proxy.model import Address

TIMEOUT_S = 10.0
FIRST_GREETING_S = 1.0
"""How long a server on an unconventional port has to show that it greets its clients."""
MAX_REDIRECTS = 4
_GOODBYES = {b"220": b"QUIT\r\n", b"+OK": b"QUIT\r\n", b"* OK": b"a LOGOUT\r\n"}


def probe_page(target: PageTarget, network_pid: int, timeout_s: float = TIMEOUT_S) -> ProbeResult:
    """Request a page from its proxy, and follow the redirects that stay on the site.

    The certificate is not verified, because it has its own checks.

    Raises:
        PermissionError: The proxy's network namespace cannot be entered.
    """
    began_s, url, visited = time.monotonic(), urlsplit(target.url), list[SplitResult]()
    deadline_s, has_cookies = began_s + timeout_s, False
    while True:
        visited.append(url)
        answer = _exchange(target.site, url, network_pid, deadline_s)
        if isinstance(answer, ProbeResult):
            is_late = time.monotonic() >= deadline_s
            return answer._replace(detail=f"no response in {timeout_s:g} s") if is_late else answer
        response, text = answer
        has_cookies |= "Set-Cookie" in response.headers
        following = _redirect(response, url, target.site)
        if following is None or following in visited or len(visited) > MAX_REDIRECTS:
            break
        url = following
    status, is_loop = response.status, following in visited and not has_cookies
    if status == HTTPStatus.OK and is_error_page(text, response.headers.get("Content-Type", "")):
        return ProbeResult("an error page with HTTP 200", is_failure=True, status=status)
    return ProbeResult(
        REDIRECT_LOOP if is_loop else f"HTTP {status}",
        is_failure=status >= 500 and status != 501,
        is_complete=status < 400 and not is_loop,
        is_missing=is_loop or status in (400, 403, 404, 421),
        status=status,
        latency_ms=round(1_000 * (time.monotonic() - began_s)),
        is_unfinished=is_unfinished(text),
    )


def _redirect(response: HTTPResponse, url: SplitResult, site: Site) -> SplitResult | None:
    """Return where a response redirects to, if that is on the same site."""
    with suppress(ValueError):
        if 300 <= response.status < 400 and (location := response.headers.get("Location")):
            to = urlsplit(urljoin(url.geturl(), location))
            is_own = to.hostname in (url.hostname, *site.host_names) and to.port in (None, url.port)
            return to if is_own and to.scheme in (url.scheme, "https") else None
    return None


def _exchange(
    site: Site, url: SplitResult, network_pid: int, deadline_s: float
) -> tuple[HTTPResponse, bytes] | ProbeResult:
    """Send one GET request, and return the response with its text, or the failure."""
    path = quote((url.path or "/") + (f"?{url.query}" if url.query else ""), URL_CHARACTERS)
    # A site that demands HTTPS but serves only HTTP is behind a CDN, which sends this header.
    forwarded = "X-Forwarded-Proto: https\r\n" if url.scheme == "https" and not site.is_tls else ""
    request = (
        f"GET {path} HTTP/1.1\r\nHost: {url.netloc.rpartition('@')[2]}\r\nUser-Agent: {USER_AGENT}\r\n"
        f"{forwarded}Accept: text/html,*/*\r\nAccept-Encoding: gzip\r\nConnection: close\r\n\r\n"
    )
    is_connected, body, left_s = False, b"", max(0.001, deadline_s - time.monotonic())
    try:
        with ExitStack() as stack:
            link = stack.enter_context(_connect(site.address or Address(), network_pid, left_s))
            stack.enter_context(ended_at(link, deadline_s))
            if site.has_proxy_protocol:
                link.sendall(b"PROXY UNKNOWN\r\n")
            if site.is_tls:
                link = stack.enter_context(
                    client_context(verify=False).wrap_socket(link, server_hostname=url.hostname)
                )
            is_connected = True
            link.sendall(request.encode())
            response = stack.enter_context(HTTPResponse(link))
            response.begin()
            # A server logs an error if its client leaves early, but a stream has no end.
            with suppress(OSError, HTTPException):
                link.settimeout(1)
                body = response.read(MAX_BODY_BYTES)
    except PermissionError:
        raise
    except (OSError, HTTPException, ValueError) as error:
        return ProbeResult(failure_reason(error), is_failure=True, is_connected=is_connected)
    return response, page_text(body, response.headers.get("Content-Encoding", ""))


def probe_port(
    target: PortTarget, network_pid: int, timeout_s: float = TIMEOUT_S, *, has_greeted: bool
) -> ProbeResult:
    """Connect to a port and read its greeting. Nothing is sent, except the answer to a greeting.

    Raises:
        PermissionError: The service's network namespace cannot be entered.
    """
    greeting, must_greet = b"", has_greeted or target.address.port in GREETING_PORTS
    try:
        with _connect(target.address, network_pid, timeout_s) as link, suppress(OSError):
            link.settimeout(timeout_s if must_greet else min(timeout_s, FIRST_GREETING_S))
            greeting = link.recv(512)
            # A mail server may block a client that interrupts a greeting of several lines.
            for start, goodbye in _GOODBYES.items():
                if greeting.startswith(start + b" "):
                    link.sendall(goodbye)
                    link.recv(512)
    except PermissionError:
        raise
    except OSError as error:
        return ProbeResult(failure_reason(error), is_failure=True, is_connected=False)
    if greeting.startswith(tuple(_GOODBYES)):
        return ProbeResult("greeting received", is_complete=True)
    code = greeting[:3]
    return ProbeResult(
        f"it greets with the error {code.decode()}" if code.isdigit() else "no greeting",
        is_missing=True,
    )


def _connect(address: Address, network_pid: int, timeout_s: float) -> socket.socket:
    endpoint = Endpoint(host=address.host, port=address.port, network_pid=network_pid)
    try:
        return open_socket(endpoint, timeout_s)
    except OSError as error:
        if address.host != "::1" or isinstance(error, TimeoutError):
            raise
    # A container without IPv6 addresses still lists a socket for both families as "::".
    return _connect(Address("127.0.0.1", address.port), network_pid, timeout_s)
