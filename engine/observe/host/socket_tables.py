"""Reads the kernel's socket tables through sock_diag(7), as ``ss`` does. It sends no traffic."""

import ipaddress
import socket
import struct

import msgspec

from engine.observe.host.netlink import diagnostic_socket, socket_rows
from engine.observe.host.readings import reading

_ESTABLISHED = 1 << 1
_INET_DIAG_INFO = 2
_UNIX_SHOW_PEER = 4
_UNIX_DIAG_PEER = 2
_INET_HEADER_BYTES = 72
_UNIX_HEADER_BYTES = 16


class TcpConnection(msgspec.Struct, frozen=True):
    """One established TCP connection."""

    port: int
    peer_address: str
    peer_port: int
    inode: int
    round_trip_ms: float
    """The kernel's smoothed estimate."""
    last_sent_ms: int
    """Time since data was last sent."""


def tcp_connections(pid: int, port: int = 0, peer_port: int = 0) -> list[TcpConnection]:
    """Return the connections in the network namespace of ``pid``, filtered by the ports that are given.

    Raises:
        OSError: The table cannot be read.
    """
    found: list[TcpConnection] = []
    for family, length in ((socket.AF_INET, 4), (socket.AF_INET6, 16)):
        wanted = 1 << (_INET_DIAG_INFO - 1)
        request = struct.pack("=BBBxI", family, socket.IPPROTO_TCP, wanted, _ESTABLISHED)
        for row in dump(pid, request + struct.pack("!HH44x", port, peer_port)):
            info = row_attribute(row, _INET_HEADER_BYTES, _INET_DIAG_INFO).ljust(72, b"\0")
            own, peer = struct.unpack_from("!HH", row, 4)
            address = plain_address(str(ipaddress.ip_address(row[24 : 24 + length])))
            (inode,) = struct.unpack_from("=I", row, 68)
            last_sent_ms, round_trip_us = struct.unpack_from("=I20xI", info, 44)
            found.append(
                TcpConnection(own, address, peer, inode, round_trip_us / 1000, last_sent_ms)
            )
    return found


def unix_peers(pid: int) -> dict[int, int]:
    """Return the inode of the other end of each Unix socket in the network namespace of ``pid``.

    Raises:
        OSError: The table cannot be read.
    """
    request = struct.pack("=BxxxIII8x", socket.AF_UNIX, _ESTABLISHED, 0, _UNIX_SHOW_PEER)
    return {
        struct.unpack_from("=I", row, 4)[0]: struct.unpack("=I", peer)[0]
        for row in dump(pid, request)
        if (peer := row_attribute(row, _UNIX_HEADER_BYTES, _UNIX_DIAG_PEER))
    }


def plain_address(address: str) -> str:
    """Convert an IPv4-mapped IPv6 address to plain IPv4. Return any other text unchanged."""
    try:
        return str(ipaddress.IPv6Address(address).ipv4_mapped or address)
    except ValueError:
        return address


@reading("socket.diagnostics")
def dump(pid: int, request: bytes) -> list[bytes]:
    """Return the kernel's row for each socket that a request selects in the network of ``pid``.

    Raises:
        OSError: The namespace cannot be entered, or it has too many sockets.
    """
    with diagnostic_socket(pid) as link:
        return socket_rows(link, request)[0]


def row_attribute(row: bytes, at: int, wanted: int) -> bytes:
    """Return one of the attributes that follow a row's header of ``at`` bytes, or no bytes."""
    while at + 4 <= len(row):
        length, kind = struct.unpack_from("=HH", row, at)
        if kind == wanted:
            return row[at + 4 : at + length]
        at += max(4, length + 3 & ~3)
    return b""
