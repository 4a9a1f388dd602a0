"""Lists the TCP sockets of a network namespace with sock_diag(7), which shows who sent data last."""

import socket
import struct
from collections.abc import Iterator

from engine.checks.datastores.read.socket_tables import plain_address
from engine.checks.traffic.sockets import TcpSocket
from engine.host.local import HOST

MAX_PARTS = 256
"""Limit on the parts of the kernel's response, which is about 20,000 sockets."""
_BY_FAMILY, _DUMP, _INFO = 20, 0x301, 2
_ESTABLISHED, _SYN_SENT, _CLOSE_WAIT, _LISTEN = 1, 2, 8, 10
_STATES = sum(1 << it for it in (_ESTABLISHED, _SYN_SENT, _CLOSE_WAIT, _LISTEN))
_HEADER = struct.Struct("=IHHII")
_REQUEST = struct.Struct("=BBBxI48x")
_RESPONSE = struct.Struct("=BBxB2s2s16x16s16xIIxxxxI")
_ATTRIBUTE = struct.Struct("=HH")
_TCP_INFO = struct.Struct("=44xI4xI64xQQ")
"""The times since the last send and the last receive, and the bytes acknowledged and received."""


def read_tcp_sockets(pid: int) -> list[TcpSocket]:
    """Return the TCP sockets in the network namespace of process ``pid``.

    Raises:
        OSError: The namespace cannot be entered, or it has too many sockets.
    """
    with HOST.socket_table(pid) as kernel:
        kernel.settimeout(1)
        families = (socket.AF_INET, socket.AF_INET6)
        return [_parse(it) for family in families for it in _dump(kernel, family)]


def _dump(kernel: socket.socket, family: int) -> Iterator[bytes]:
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << (_INFO - 1), _STATES)
    kernel.send(_HEADER.pack(_HEADER.size + len(request), _BY_FAMILY, _DUMP, 1, 0) + request)
    for _ in range(MAX_PARTS):
        part, at = kernel.recv(1 << 16), 0
        while at < len(part):
            length, kind, *_ = _HEADER.unpack_from(part, at)
            if kind != _BY_FAMILY:
                return
            yield part[at + _HEADER.size : at + length]
            at += length + 3 & ~3
    raise OSError("the network namespace has too many sockets")


def _parse(message: bytes) -> TcpSocket:
    family, state, retries, own, other, address, unread, unsent, inode = _RESPONSE.unpack_from(
        message
    )
    port = int.from_bytes(own, "big")
    if state == _LISTEN:
        return TcpSocket(inode, port, listens=True, unread=unread)
    if family == socket.AF_INET:
        host = socket.inet_ntoa(address[:4])
    else:
        host = plain_address(socket.inet_ntop(family, address))
    peer = f"{f'[{host}]' if ':' in host else host}:{int.from_bytes(other, 'big')}"
    if state == _SYN_SENT:
        return TcpSocket(inode, port, peer, is_connecting=retries > 0)
    sent_ms, received_ms, acknowledged, received = _tcp_info(message)
    has_sent = acknowledged > 1 or unsent > 0  # The SYN counts as one byte.
    sent_last = state == _ESTABLISHED and has_sent and (not received or sent_ms < received_ms)
    # Within one tick of the kernel's clock, the order of a request and a response is unknown.
    received_last = received > 0 and (not has_sent or received_ms < sent_ms)
    return TcpSocket(
        inode,
        port,
        peer,
        unread=unread,
        sent_last=sent_last,
        received_last=received_last,
        quiet_ms=min(sent_ms, received_ms),
    )


def _tcp_info(message: bytes) -> tuple[int, ...]:
    at = _RESPONSE.size
    while at + _ATTRIBUTE.size + _TCP_INFO.size <= len(message):
        length, kind = _ATTRIBUTE.unpack_from(message, at)
        if kind == _INFO:
            return _TCP_INFO.unpack_from(message, at + _ATTRIBUTE.size)
        at += max(length, _ATTRIBUTE.size) + 3 & ~3
    return 0, 0, 0, 0
