"""Tests whether sockets accept connections, without TCP servers noticing.

The kernel is asked to delay the last packet of the handshake, and the connection is reset before
that packet is sent. A completed connection would fill a server's log, and MySQL blocks a host after
100 connections that send nothing. A Unix socket has no handshake, so its server sees an empty connection.
"""

import errno
import os
import selectors
import socket
import struct
import time
from collections.abc import Iterable
from contextlib import ExitStack, suppress

from engine.observe.host.as_user import CALL_TIMEOUT_S, call_as, is_other
from engine.observe.host.namespaces import socket_in_network
from engine.observe.host.processes import network_of, path_in_root
from engine.observe.host.sockets import Endpoint
from engine.observe.host.thread_user import error_as
from engine.observe.host.users import User

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
_LOCAL_ERRORS = (errno.EADDRNOTAVAIL, errno.ENOBUFS, errno.EAGAIN)
"""These show that this machine lacks a resource, and nothing about the other one."""


def handshake_all(endpoints: Iterable[Endpoint], timeout_s: float) -> dict[Endpoint, int]:
    """Return 0 or the error number for each TCP endpoint. One that cannot be tested is left out."""
    found: dict[Endpoint, int] = {}
    with ExitStack() as stack:
        waiting = stack.enter_context(selectors.DefaultSelector())

        def collect(wait_s: float) -> None:
            for key, _ in waiting.select(wait_s):
                connection = key.fileobj
                assert isinstance(connection, socket.socket)
                found[key.data] = connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                waiting.unregister(connection)
                connection.close()

        for endpoint in endpoints:
            try:
                connection = stack.enter_context(_create(endpoint, endpoint.network_pid))
                connection.setblocking(False)
                error = connection.connect_ex((endpoint.host, endpoint.port))
            except OSError, OverflowError:
                continue
            if error == errno.EINPROGRESS:
                found[endpoint] = errno.ETIMEDOUT
                waiting.register(connection, selectors.EVENT_WRITE, endpoint)
                collect(0)
                continue
            connection.close()
            if error not in _LOCAL_ERRORS:
                found[endpoint] = error
        deadline_s = time.monotonic() + timeout_s
        while waiting.get_map():
            left_s = deadline_s - time.monotonic()
            collect(max(0, left_s))
            if left_s <= 0:
                break
    return found


def handshake(endpoint: Endpoint, timeout_s: float, user: User | None) -> int | None:
    """Connect as ``user``, and return 0, the error number, or None if that cannot be tested."""
    pid = endpoint.network_pid or os.getpid()
    root, is_own_network = f"/proc/{pid}/root", network_of(pid) == network_of("self")
    path = endpoint.path and path_in_root(pid, endpoint.path)
    path = path.removeprefix(f"{root}/") if is_other(user) else path
    if "\0" in path or not (path or 0 < endpoint.port < 1 << 16):
        return None
    with suppress(OSError), _create(endpoint, pid) as prepared:

        def attempt(target: str) -> None:
            # A firewall rule can match the user who has created the socket.
            with _create(endpoint, 0) if is_own_network else prepared as link:
                link.settimeout(timeout_s)
                try:
                    link.connect(target or (endpoint.host, endpoint.port))
                except TimeoutError:
                    raise OSError(errno.ETIMEDOUT, "timed out") from None

        def attempt_from(start: int) -> int:
            # A thread has no working directory of its own, so it reaches the file by a descriptor.
            with ExitStack() as stack:
                if path:
                    stack.callback(os.close, held := os.open(path, os.O_PATH, dir_fd=start))
                    attempt(f"/proc/self/fd/{held}")
                else:
                    attempt("")
            return 0

        try:
            if user is not None and is_other(user):
                number = error_as(user, root, attempt_from, CALL_TIMEOUT_S)
                if number != errno.ENOSYS:
                    return number
            call_as(user, lambda: attempt(path), root)
        except OSError as error:
            return error.errno
        return 0
    return None


def _create(endpoint: Endpoint, network_pid: int) -> socket.socket:
    if endpoint.path:
        return socket_in_network(network_pid, socket.AF_UNIX, socket.SOCK_STREAM)
    family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
    link = socket_in_network(network_pid, family, socket.SOCK_STREAM)
    link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
    return link
