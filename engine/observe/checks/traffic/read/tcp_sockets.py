"""Lists the TCP sockets of a network namespace with sock_diag(7), which shows who sent data last."""

import socket
import struct

from engine.observe.checks.traffic.sockets import TcpSocket
from engine.observe.host.socket_tables import dump, plain_address, row_attribute

LOST_AFTER_RETRIES = 3
"""With the kernel's shortest timeout, that is 1.4 s without any acknowledgement."""
_INFO = 2
_ESTABLISHED, _SYN_SENT, _CLOSE_WAIT, _LISTEN = 1, 2, 8, 10
_STATES = sum(1 << it for it in (_ESTABLISHED, _SYN_SENT, _CLOSE_WAIT, _LISTEN))
_REQUEST = struct.Struct("=BBBxI48x")
_RESPONSE = struct.Struct("=BBxB2s2s16x16s16xIIxxxxI")
_TCP_INFO = struct.Struct("=44xI4xI64xQQ")
"""The times since the last send and the last receive, and the bytes acknowledged and received."""


def read_tcp_sockets(pid: int) -> list[TcpSocket]:
    """Return the TCP sockets in the network namespace of process ``pid``.

    Raises:
        OSError: The namespace cannot be entered, or it has too many sockets.
    """
    requests = (
        _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << (_INFO - 1), _STATES)
        for family in (socket.AF_INET, socket.AF_INET6)
    )
    return [_parse(row) for it in requests for row in dump(pid, it)]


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
        sent_bytes=acknowledged,
        received_bytes=received,
        is_lost=state == _ESTABLISHED and unsent > 0 and retries >= LOST_AFTER_RETRIES,
    )


def _tcp_info(message: bytes) -> tuple[int, ...]:
    info = row_attribute(message, _RESPONSE.size, _INFO)
    return _TCP_INFO.unpack_from(info) if len(info) >= _TCP_INFO.size else (0, 0, 0, 0)
