"""Queries to the kernel through netlink(7), which costs a fraction of its text tables and tools."""

import errno
import os
import socket
import struct
from collections.abc import Collection, Iterator

from engine.core.procfs.tcp import TcpSocket, TcpState
from engine.observe.host.namespaces import socket_in_network

MAX_SOCKETS = 20_000
"""Maximum number of sockets read from one table."""
TIMEOUT_S = 2.0
_SOCK_DIAG, _NETFILTER = 4, 12
_BY_FAMILY, _REQUEST, _DUMP_REQUEST = 20, 0x1, 0x301
_NEW_GENERATION, _GET_GENERATION = 0xA0F, 0xA10
_TCP_ROW = struct.Struct("=xB2x2s2s4I4I24xII")
"""The state, both ports, both addresses, the owner and the inode in ``inet_diag_msg``."""


def diagnostic_socket(pid: int) -> socket.socket:
    """Open a sock_diag(7) socket in the network of ``pid``, or raise ``OSError``."""
    link = socket_in_network(pid, socket.AF_NETLINK, socket.SOCK_RAW, _SOCK_DIAG)
    link.settimeout(TIMEOUT_S)
    return link


def response_parts(
    link: socket.socket, message: bytes, part_bytes: int = 1 << 16
) -> Iterator[bytes]:
    """Send a message, and yield the parts of the response. The caller must stop at the last one."""
    link.send(message)
    while True:
        yield link.recv(part_bytes)


def socket_rows(link: socket.socket, request: bytes) -> tuple[list[bytes], int]:
    """Return the row of each socket that a request selects, and 0 or the kernel's error number.

    Raises:
        OSError: The kernel does not answer, or there are too many sockets.
    """
    rows: list[bytes] = []
    parts = response_parts(link, _message(_BY_FAMILY, _DUMP_REQUEST, request))
    while len(rows) < MAX_SOCKETS:
        data, at = next(parts), 0
        while at < len(data):
            length, kind = struct.unpack_from("=IH", data, at)
            if kind != _BY_FAMILY:
                return rows, -struct.unpack("=i", data[at + 16 : at + 20].ljust(4, b"\0"))[0]
            rows.append(data[at + 16 : at + length])
            at += length + 3 & ~3
    raise OSError(f"the network namespace has more than {MAX_SOCKETS} sockets")


def tcp_sockets(pid: int, states: Collection[TcpState], max_rows: int) -> list[TcpSocket]:
    """Return what the tables ``tcp`` and ``tcp6`` of ``pid`` show, with up to ``max_rows`` of each.

    Raises:
        OSError: The namespace cannot be entered, it has too many sockets, or the kernel cannot list them.
    """
    wanted, found = {int(it.value, 16): it for it in states}, list[TcpSocket]()
    mask = sum(1 << it for it in wanted)
    with diagnostic_socket(pid) as link:
        for family, words in ((socket.AF_INET, 1), (socket.AF_INET6, 4)):
            request = struct.pack("=BBxxI48x", family, socket.IPPROTO_TCP, mask)
            rows, error = socket_rows(link, request)
            if error:
                raise OSError(error, os.strerror(error))
            form = "%08X" * words + ":%s"
            for code, own, peer, *hosts, uid, inode in map(_TCP_ROW.unpack_from, rows[:max_rows]):
                if code in wanted:
                    local = form % (*hosts[:words], own.hex().upper())
                    remote = form % (*hosts[4 : 4 + words], peer.hex().upper())
                    found.append(TcpSocket(local, remote, wanted[code], uid, inode))
    return found


def nftables_generation() -> int:
    """Return the number that the kernel raises with each change of this network's nftables rules.

    Raises:
        OSError: This process may not ask, or the kernel has no nftables.
    """
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETFILTER) as link:
        link.settimeout(TIMEOUT_S)
        link.send(_message(_GET_GENERATION, _REQUEST, bytes(4)))
        reply = link.recv(4_096)
    if len(reply) < 28 or struct.unpack_from("=H", reply, 4)[0] != _NEW_GENERATION:
        raise OSError(errno.ENOTSUP, "the kernel reports no generation of its rules")
    return int.from_bytes(reply[24:28], "big")  # The first attribute is NFTA_GEN_ID.


def _message(kind: int, flags: int, body: bytes) -> bytes:
    return struct.pack("=IHH8x", 16 + len(body), kind, flags) + body
