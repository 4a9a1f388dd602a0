"""Parsing of the kernel's socket list to find services that keep clients waiting. No I/O.

This uses sock_diag(7), which needs no privileges, because ``/proc/net/tcp`` does not show when data
was last sent. A connection counts as waiting if the client sent the last data. That holds for any
protocol, whether or not the connection was accepted.
"""

import struct
from collections.abc import Container, Iterable, Iterator, Mapping
from typing import NamedTuple

LONG_WAIT_MS = 3_000
"""A wait of this length means that the server is stuck or slow."""
_DONE, _ERROR, _BY_FAMILY, _DUMP = 3, 2, 20, 0x301
_TCP, _INFO, _QUEUE = 6, 2, 4
_ESTABLISHED, _CLOSE_WAIT, _LISTENS = 1, 8, 10
_STATES = 1 << _ESTABLISHED | 1 << _CLOSE_WAIT | 1 << _LISTENS
_SHOW_QUEUE = 0x10
_HEAD = struct.Struct("=IHHII")
_TCP_REQUEST = struct.Struct("=BBBBI48x")
_UNIX_REQUEST = struct.Struct("=BBHIIIII")
_TCP_RESPONSE = struct.Struct("=BBBB2s2s16s16s12xIIIII")
_UNIX_RESPONSE = struct.Struct("=BBBBI8x")
_ATTRIBUTE = struct.Struct("=HH")
_TCP_INFO_FIELDS = struct.Struct("=44xI4xI64xQQ")
"""Fields of ``struct tcp_info``: time since the last send and the last receive, bytes acknowledged and bytes received."""
_IPV4_MAPPED_PREFIX = b"\0" * 10 + b"\xff\xff"
ANY_ADDRESS = b"\0" * 16


class TcpSocketInfo(NamedTuple):
    """A listening or connected TCP socket."""

    address: bytes
    """The local address, in IPv6 form."""
    port: int
    inode: int
    listens: bool
    waited_ms: int = 0
    """How long the client has been waiting for a response; 0 if it is not waiting."""
    untaken: int = 0
    """Number of connections that have not been accepted."""
    peer: tuple[bytes, int] = (ANY_ADDRESS, 0)
    """The other end's address and port."""


class UnixSocketInfo(NamedTuple):
    """One listening Unix socket."""

    inode: int
    waiting: int
    """Number of connections that have not been accepted."""


def build_tcp_request(family: int) -> bytes:
    """Return the sock_diag request for all TCP sockets of an address family."""
    request = _TCP_REQUEST.pack(family, _TCP, 1 << (_INFO - 1), 0, _STATES)
    return _HEAD.pack(_HEAD.size + len(request), _BY_FAMILY, _DUMP, 1, 0) + request


def build_unix_request(family: int) -> bytes:
    """Return the sock_diag request for all listening Unix sockets."""
    anybody = 0xFFFFFFFF
    request = _UNIX_REQUEST.pack(family, 0, 0, 1 << _LISTENS, 0, _SHOW_QUEUE, anybody, anybody)
    return _HEAD.pack(_HEAD.size + len(request), _BY_FAMILY, _DUMP, 1, 0) + request


def is_last(part: bytes) -> bool:
    """Check whether ``part`` is the last part of the kernel's response."""
    return any(kind in (_DONE, _ERROR) for kind, _, _ in _messages(part))


def parse_tcp_sockets(
    part: bytes, family_of_4: int, held: Container[int] | None = None
) -> Iterator[TcpSocketInfo]:
    """Yield the TCP sockets in one part of the kernel's response.

    If the inodes of the services' sockets are given, irrelevant connections are skipped. A machine
    has many connections, and few of them are waiting.
    """
    for kind, at, end in _messages(part):
        if kind != _BY_FAMILY or end - at < _TCP_RESPONSE.size:
            continue
        family, state, _, _, port, to, own, other, _, queue, _, _, inode = (
            _TCP_RESPONSE.unpack_from(part, at)
        )
        waited_ms = 0
        if state != _LISTENS:
            waited_ms = _waited_ms(part, *_attribute(part, at + _TCP_RESPONSE.size, end, _INFO))
            if held is not None and waited_ms < LONG_WAIT_MS and inode and inode not in held:
                continue
        if family == family_of_4:
            own, other = _IPV4_MAPPED_PREFIX + own[:4], _IPV4_MAPPED_PREFIX + other[:4]
        yield TcpSocketInfo(
            ANY_ADDRESS if own == _IPV4_MAPPED_PREFIX + b"\0" * 4 else own,
            int.from_bytes(port, "big"),
            inode,
            state == _LISTENS,
            waited_ms,
            queue if state == _LISTENS else 0,
            (other, int.from_bytes(to, "big")),
        )


def parse_unix_sockets(part: bytes) -> Iterator[UnixSocketInfo]:
    """Yield the listening Unix sockets in one part of the kernel's response."""
    for kind, at, end in _messages(part):
        if kind == _BY_FAMILY and end - at >= _UNIX_RESPONSE.size:
            *_, inode = _UNIX_RESPONSE.unpack_from(part, at)
            begin, _ = _attribute(part, at + _UNIX_RESPONSE.size, end, _QUEUE)
            yield UnixSocketInfo(
                inode, int.from_bytes(part[begin : begin + 4], "little") if begin < end else 0
            )


def count_unanswered(sockets: Iterable[TcpSocketInfo], held: Mapping[int, str]) -> dict[str, int]:
    """Count each service's connections that have waited long for a response.

    Sockets are matched to services by the given mapping from inodes to service names.
    """
    found: dict[str, int] = {}
    for service, it in _service_connections(sockets, held):
        if it.waited_ms >= LONG_WAIT_MS:
            found[service] = found.get(service, 0) + 1
    return found


def find_waiting_services(
    sockets: Iterable[TcpSocketInfo], held: Mapping[int, str], stuck: Container[str]
) -> dict[str, set[str]]:
    """Return, for each service, the other services from which it awaits a response.

    The inputs include a mapping from socket inodes to service names (``held``), and the services
    that do not accept connections (``stuck``).
    """
    known = list(sockets)
    at = {(it.address, it.port): held[it.inode] for it in known if it.inode in held}
    found: dict[str, set[str]] = {}
    for service, it in _service_connections(known, held):
        client = at.get(it.peer, service)
        is_untaken = not it.inode and service in stuck
        if client != service and (is_untaken or it.waited_ms >= LONG_WAIT_MS):
            found.setdefault(client, set()).add(service)
    return found


def _service_connections(
    sockets: Iterable[TcpSocketInfo], held: Mapping[int, str]
) -> Iterator[tuple[str, TcpSocketInfo]]:
    """Yield each connection to a port on which a service listens, with that service's name."""
    known = list(sockets)
    at = {(it.address, it.port): held[it.inode] for it in known if it.listens and it.inode in held}
    for it in known:
        service = at.get((it.address, it.port)) or at.get((ANY_ADDRESS, it.port))
        if service is not None and not it.listens:
            yield service, it


def _waited_ms(part: bytes, at: int, end: int) -> int:
    if end - at < _TCP_INFO_FIELDS.size:
        return 0
    sent_ms, received_ms, acknowledged, received = _TCP_INFO_FIELDS.unpack_from(part, at)
    # If a response and the next request fall into the same kernel clock tick, their order is
    # unknown.
    has_pending_request = received and (received_ms < sent_ms or not acknowledged)
    return received_ms if has_pending_request else 0


def _messages(part: bytes) -> Iterator[tuple[int, int, int]]:
    """Yield the type of each netlink message and the start and end offsets of its payload."""
    at = 0
    while at + _HEAD.size <= len(part):
        length, kind, *_ = _HEAD.unpack_from(part, at)
        if length < _HEAD.size:
            return
        yield kind, at + _HEAD.size, min(at + length, len(part))
        at += length + 3 & ~3


def _attribute(part: bytes, at: int, end: int, wanted: int) -> tuple[int, int]:
    """Return the start and end offsets of a netlink attribute, or ``(end, end)`` if it is missing."""
    while at + _ATTRIBUTE.size <= end:
        length, kind = _ATTRIBUTE.unpack_from(part, at)
        if length < _ATTRIBUTE.size:
            break
        if kind == wanted:
            return at + _ATTRIBUTE.size, min(at + length, end)
        at += length + 3 & ~3
    return end, end
