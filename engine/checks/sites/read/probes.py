"""Sends one probe to a site or a port of this machine."""

import socket
import time
from contextlib import suppress
from http.client import HTTPException, HTTPResponse
from urllib.parse import quote, urljoin, urlsplit

from engine.checks.datastores.read.sockets import Endpoint, open_socket
from engine.checks.sites.history import ProbeResult
from engine.checks.sites.targets import GREETING_PORTS, PageTarget, PortTarget
from engine.checks.synthetic.flows import USER_AGENT
from engine.checks.synthetic.read.http import (
    URL_CHARACTERS,
    client_context,
    ended_at,
    failure_reason,
)
from engine.topology.proxy.model import Address

TIMEOUT_S = 10.0
FIRST_GREETING_S = 1.0
"""How long a server on an unconventional port has to show that it greets its clients."""
MAX_REDIRECTS, MAX_BODY_BYTES = 3, 1 << 20
_GOODBYES = {b"220": b"QUIT\r\n", b"+OK": b"QUIT\r\n", b"* OK": b"a LOGOUT\r\n"}


def probe_page(target: PageTarget, network_pid: int, timeout_s: float = TIMEOUT_S) -> ProbeResult:
    """Request a page from its proxy, and follow the redirects that stay on the site.

    The certificate is not verified, because it has its own checks.

    Raises:
        PermissionError: The proxy's network namespace cannot be entered.
    """
    began_s, url, visited = time.monotonic(), target.url, set[str]()
    deadline_s, status = began_s + timeout_s, 0
    while url not in visited and len(visited) <= MAX_REDIRECTS:
        visited.add(url)
        is_connected = False
        try:
            with (
                _connect(target.site.address or Address(), network_pid, timeout_s) as plain,
                ended_at(plain, deadline_s),
            ):
                if target.site.has_proxy_protocol:
                    plain.sendall(b"PROXY UNKNOWN\r\n")
                name = urlsplit(url).hostname
                with (
                    client_context(verify=False).wrap_socket(plain, server_hostname=name)
                    if target.site.is_tls
                    else plain as link
                ):
                    is_connected = True
                    status, location = _get(link, url)
        except PermissionError:
            raise
        except (OSError, HTTPException, ValueError) as error:
            reason = (
                f"no response in {timeout_s:g} s"
                if time.monotonic() >= deadline_s
                else failure_reason(error)
            )
            return ProbeResult(reason, is_failure=True, is_connected=is_connected)
        with suppress(ValueError):
            following, own = urlsplit(urljoin(url, location)), urlsplit(url)
            is_same_site = following.scheme == own.scheme and following.hostname in (
                own.hostname,
                *target.site.host_names,
            )
            if 300 <= status < 400 and is_same_site and following.port in (None, own.port):
                url = following.geturl()
    return ProbeResult(
        f"HTTP {status}",
        is_failure=status >= 500 and status != 501,
        is_complete=status < 400,
        is_missing=status in (403, 404),
        status=status,
        latency_ms=round(1_000 * (time.monotonic() - began_s)),
    )


def _get(link: socket.socket, url: str) -> tuple[int, str]:
    """Return the status and the ``Location`` of the response to a GET request."""
    parts = urlsplit(url)
    path = quote((parts.path or "/") + (f"?{parts.query}" if parts.query else ""), URL_CHARACTERS)
    link.sendall(
        f"GET {path} HTTP/1.1\r\nHost: {parts.netloc.rpartition('@')[2]}\r\nUser-Agent: {USER_AGENT}\r\n"
        "Accept: text/html,*/*\r\nAccept-Encoding: gzip\r\nConnection: close\r\n\r\n".encode()
    )
    with HTTPResponse(link) as response:
        response.begin()
        # A server logs an error if its client leaves early, but a stream has no end.
        with suppress(OSError, HTTPException):
            link.settimeout(1)
            response.read(MAX_BODY_BYTES)
        return response.status, response.headers.get("Location", "")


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
