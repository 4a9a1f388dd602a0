"""Sends one probe to a site or a port of this machine."""

import errno
import os
import socket
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from urllib.parse import urlsplit

from engine.core.net.host_names import is_address
from engine.observe.checks.mapping.read.settings import read_hosts_file
from engine.observe.checks.sites.browsing import (
    Fetch,
    ReplicaReply,
    RouteTest,
    compare_with_upstream,
    direct_fetches,
    not_checked,
    visit_page,
)
from engine.observe.checks.sites.error_pages import MAX_BODY_BYTES
from engine.observe.checks.sites.history import ProbeResult
from engine.observe.checks.sites.targets import GREETING_PORTS, PageTarget, PortTarget
from engine.observe.host import clock
from engine.observe.host.effects import ConnectionTest
from engine.observe.host.http_exchange import PageRequest, failure_reason
from engine.observe.host.http_messages import ExchangeFault, PageReply
from engine.observe.host.identity import own_pid
from engine.observe.host.local import HOST, Endpoint
from engine.observe.host.processes import network_of, path_in_root
from engine.observe.host.readings import NotRecordedError, reading
from engine.observe.topology.model import PortState
from engine.observe.topology.proxy.model import Address

TIMEOUT_S = 10.0
FIRST_GREETING_S = 1.0
"""How long a server on an unconventional port has to show that it greets its clients."""
CONNECT_TIMEOUT_S, OPTIONAL_TIMEOUT_S, LOOKUP_S = 3.0, 2.0, 1.0
MAX_UPSTREAMS, MAX_HOSTS = 16, 2
_UNREACHABLE = (errno.ECONNREFUSED, errno.ENOENT, errno.ETIMEDOUT, errno.EHOSTUNREACH)
_GOODBYES = {b"220": b"QUIT\r\n", b"+OK": b"QUIT\r\n", b"* OK": b"a LOGOUT\r\n"}


def probe_page(target: PageTarget, network_pid: int, timeout_s: float = TIMEOUT_S) -> ProbeResult:
    """Request a page from its proxy, and follow the redirects that stay on the site.

    The certificate is not verified, because it has its own checks.

    Raises:
        PermissionError: The proxy's network namespace cannot be entered.
    """
    began_s, site = clock.monotonic_s(), target.site
    if site.port_state is PortState.DEAD_END:
        return ProbeResult(site.port_problem, is_failure=True, is_connected=False)
    if target.why_unchecked:
        if error := _connection_error(site.address or Address(), network_pid):
            return ProbeResult(os.strerror(error).lower(), is_failure=True, is_connected=False)
        return not_checked(target.why_unchecked)
    ended_s = began_s

    def send(fetch: Fetch) -> PageReply:
        nonlocal ended_s
        if fetch.is_detour:
            with suppress(NotRecordedError):
                return _send_detour(target, fetch, network_pid, min(timeout_s, OPTIONAL_TIMEOUT_S))
            return PageReply()
        if fetch.is_direct:
            # Only the proxy's user may have access to the socket.
            with suppress(OSError):
                limit_s = min(timeout_s, OPTIONAL_TIMEOUT_S) if fetch.is_optional else timeout_s
                return _send(target, fetch, network_pid, limit_s)
            return PageReply()
        reply = _send(target, fetch, network_pid, max(0.001, began_s + timeout_s - ended_s))
        ended_s = clock.monotonic_s()
        is_late = reply.fault is ExchangeFault.TIMEOUT
        return reply._replace(error=f"no response in {timeout_s:g} s") if is_late else reply

    result = visit_page(target, send)
    return result._replace(latency_ms=round(1_000 * (ended_s - began_s)))


@reading(
    "test.detour.page", key=lambda _, fetch, *__: (fetch.headers[0], fetch.target), is_optional=True
)
def _send_detour(
    target: PageTarget, fetch: Fetch, network_pid: int, timeout_s: float, /
) -> PageReply:
    return _send(target, fetch, network_pid, timeout_s)._replace(body=b"")


@reading("test.route", key=lambda target, *_: target.key, is_optional=True)
def probe_route(target: PageTarget, network_pid: int, no_route_page: bytes, /) -> RouteTest:
    """Request a page from its proxy and from an upstream, and compare the responses."""

    def send(fetch: Fetch) -> PageReply:
        with suppress(OSError):  # Only the proxy's user may have access to a socket.
            return _send(target, fetch, network_pid, OPTIONAL_TIMEOUT_S)
        return PageReply()

    return compare_with_upstream(target, no_route_page, send)


@reading("test.replicas", key=lambda target, *_: target.key, is_optional=True)
def probe_replicas(target: PageTarget, network_pid: int, /) -> list[ReplicaReply]:
    """Request a page from each replica behind its route, all at once. A single replica gets no request."""
    fetches = direct_fetches(urlsplit(target.url), target.route) if target.route else []
    replicas: list[Fetch] = []
    for fetch in fetches[:MAX_UPSTREAMS]:
        # The name of a scaled container has an address for each replica.
        hosts = [it.host for it in _endpoints(fetch.address, network_pid, MAX_UPSTREAMS)]
        hosts = [it for it in hosts if ":" not in it]
        each = [Address(it, fetch.address.port) for it in hosts] if hosts[1:] else [fetch.address]
        replicas += (fetch._replace(address=it) for it in each)

    def request(fetch: Fetch) -> ReplicaReply:
        with suppress(OSError):  # Only the proxy's user may have access to a socket.
            reply = _send(target, fetch, network_pid, TIMEOUT_S)
            is_late = reply.is_connected and reply.fault is ExchangeFault.TIMEOUT
            return ReplicaReply(fetch.address, reply.status, is_late and not reply.status)
        return ReplicaReply(fetch.address)

    if len(replicas) < 2:
        return []
    with ThreadPoolExecutor(MAX_UPSTREAMS) as pool:
        sent = [pool.submit(copy_context().run, request, it) for it in replicas[:MAX_UPSTREAMS]]
        return [it.result() for it in sent]


def _send(target: PageTarget, fetch: Fetch, network_pid: int, timeout_s: float) -> PageReply:
    reply = PageReply(error="host name not resolved", is_connected=False)
    has_preamble = target.site.has_proxy_protocol and not fetch.is_direct
    for found in _endpoints(fetch.address, network_pid):
        path = found.path and path_in_root(network_pid or own_pid(), found.path)
        request = PageRequest(
            Endpoint(path=path) if path else found,
            fetch.target,
            fetch.headers,
            timeout_s,
            MAX_BODY_BYTES,
            fetch.tls_name,
            has_preamble,
        )
        reply = HOST.request_page(target.reason, request)
        if reply.fault is not ExchangeFault.UNREACHABLE:
            break
    return reply


def _endpoints(address: Address, pid: int, limit: int = MAX_HOSTS) -> list[Endpoint]:
    """Return where process ``pid`` reaches ``address``, or nothing if that is not known."""
    if address.path:
        return [Endpoint(path=address.path, network_pid=pid)] * address.path.startswith("/")
    hosts: Sequence[str] = (address.host,)
    if address.host in ("localhost", "::1"):
        # A container without IPv6 addresses still lists a socket for both families as "::".
        hosts = ("::1", "127.0.0.1")
    elif ":" not in address.host and not is_address(address.host):
        hosts = read_hosts_file(pid).get(address.host, ()) if pid else ()
        # A container has its own resolver.
        if not hosts and (not pid or network_of(pid) == network_of("self")):
            with suppress(OSError):
                hosts = HOST.look_up(address.host)
        elif not hosts and "." not in address.host:
            with suppress(OSError):
                hosts = HOST.resolver_of(pid, None).resolve(address.host, LOOKUP_S).addresses
    return [Endpoint(host=it, port=address.port, network_pid=pid) for it in hosts[:limit]]


def _connection_error(address: Address, pid: int) -> int | None:
    """Return 0, the error number, or None if the result shows nothing about the server."""
    error = None
    for endpoint in _endpoints(address, pid):
        if (number := HOST.test_socket(endpoint, CONNECT_TIMEOUT_S)) == 0:
            return 0
        error = number if number in _UNREACHABLE else error
    return error


def probe_backend(target: PageTarget, caller_pids: Sequence[int]) -> ProbeResult:
    """Test whether any upstream of a route accepts connections. Nothing is sent.

    ``caller_pids`` starts with the proxy, and continues with services that may be further proxies.
    """
    errors: list[int | None] = [None] * (len(target.upstreams) > MAX_UPSTREAMS)
    for pid in caller_pids:
        for address in target.upstreams[:MAX_UPSTREAMS]:
            errors.append(_connection_error(address, pid))
            if errors[-1] == 0:
                return ProbeResult("its backend accepts connections")
    if None in errors:
        return not_checked("its backend's address cannot be tested from here")
    reason = os.strerror(errors[0] or 0).lower()
    return ProbeResult(f"{reason} at {target.upstreams[0]}", is_failure=True)


def probe_port(
    target: PortTarget, network_pid: int, timeout_s: float = TIMEOUT_S, *, has_greeted: bool
) -> ProbeResult:
    """Connect to a port and read its greeting. Nothing is sent, except the answer to a greeting.

    Raises:
        PermissionError: The service's network namespace cannot be entered.
    """
    must_greet = has_greeted or target.address.port in GREETING_PORTS
    try:
        greeting = _read_greeting(target.address, network_pid, timeout_s, must_greet=must_greet)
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


@reading("test.greeting")
def _read_greeting(
    address: Address, network_pid: int, timeout_s: float, *, must_greet: bool
) -> bytes:
    greeting = b""
    with _connect(address, network_pid, timeout_s) as link, suppress(OSError):
        link.settimeout(timeout_s if must_greet else min(timeout_s, FIRST_GREETING_S))
        greeting = link.recv(512)
        # A mail server may block a client that interrupts a greeting of several lines.
        for start, goodbye in _GOODBYES.items():
            if greeting.startswith(start + b" "):
                link.sendall(goodbye)
                link.recv(512)
    return greeting


def _connect(address: Address, network_pid: int, timeout_s: float) -> socket.socket:
    endpoint = Endpoint(host=address.host, port=address.port, network_pid=network_pid)
    try:
        return HOST.connect(ConnectionTest.GREETING, endpoint, timeout_s)
    except OSError as error:
        if address.host != "::1" or isinstance(error, TimeoutError):
            raise
    # A container without IPv6 addresses still lists a socket for both families as "::".
    return _connect(Address("127.0.0.1", address.port), network_pid, timeout_s)
