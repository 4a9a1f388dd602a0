"""Tests whether TCP ports accept connections, without the servers noticing.

The kernel is asked to delay the last packet of the handshake, and the connection is reset before
that packet is sent. A completed connection would fill a server's log, and MySQL blocks a host after
100 connections that send nothing.
"""

import errno
import selectors
import socket
import struct
import time
from collections.abc import Iterable
from contextlib import ExitStack

from engine.checks.reachability import ProbeOutcome
from engine.topology.proxy.model import Address

_RESET_ON_CLOSE = struct.pack("ii", 1, 0)
_OUTCOMES = {0: ProbeOutcome.CONNECTED, errno.ECONNREFUSED: ProbeOutcome.REFUSED}
_LOCAL_ERRORS = (errno.EADDRNOTAVAIL, errno.ENOBUFS, errno.EAGAIN)
"""These show that this machine lacks a resource, and nothing about the other one."""


def probe_ports(addresses: Iterable[Address], timeout_s: float) -> dict[Address, ProbeOutcome]:
    """Connect to all ``addresses`` at once. One for which no socket is available is left out."""
    found: dict[Address, ProbeOutcome] = {}
    with ExitStack() as stack:
        waiting = stack.enter_context(selectors.DefaultSelector())

        def collect(within_s: float) -> None:
            for key, _ in waiting.select(within_s):
                connection = key.fileobj
                assert isinstance(connection, socket.socket)
                error = connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
                waiting.unregister(connection)
                connection.close()
                found[key.data] = _OUTCOMES.get(error, ProbeOutcome.NO_ANSWER)

        for address in addresses:
            try:
                connection = stack.enter_context(_open(address))
            except OSError:
                continue
            error = connection.connect_ex((address.host, address.port))
            if error not in _LOCAL_ERRORS:
                found[address] = _OUTCOMES.get(error, ProbeOutcome.NO_ANSWER)
            if error == errno.EINPROGRESS:
                waiting.register(connection, selectors.EVENT_WRITE, address)
                collect(0)
            else:
                connection.close()
        deadline_s = time.monotonic() + timeout_s
        while waiting.get_map():
            left_s = deadline_s - time.monotonic()
            collect(max(0, left_s))
            if left_s <= 0:
                break
    return found


def _open(address: Address) -> socket.socket:
    connection = socket.socket(socket.AF_INET6 if ":" in address.host else socket.AF_INET)
    connection.setblocking(False)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
    return connection
