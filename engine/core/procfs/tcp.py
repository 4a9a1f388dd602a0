"""Parsers of the TCP tables ``/proc/PID/net/tcp`` and ``tcp6``. No I/O.

A table can have hundreds of thousands of rows. The parsers therefore take and yield one row at a
time, and an address is decoded only when it is used. Headers and incomplete rows are skipped.
"""

import ipaddress
import re
import sys
from collections.abc import Collection, Iterable, Iterator
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

import msgspec

_ENDPOINT = r"([0-9A-F]{8}(?::|[0-9A-F]{24}:)[0-9A-F]{4})"
_CONNECTION = re.compile(rf" *+\d++: {_ENDPOINT} {_ENDPOINT} (0[1-9AB])")
# The skipped columns are queues and timers. The space at the end shows that the inode is complete.
_SOCKET = re.compile(
    rf"{_CONNECTION.pattern} [^ ]++ [^ ]++ [^ ]++ ++(\d{{1,10}}) ++[^ ]++ ++(\d{{1,20}}) "
)


class TcpState(StrEnum):
    """The state of a TCP socket, with the kernel's name and the code in the table."""

    ESTABLISHED = "01"
    SYN_SENT = "02"
    SYN_RECV = "03"
    FIN_WAIT1 = "04"
    FIN_WAIT2 = "05"
    TIME_WAIT = "06"
    CLOSE = "07"
    CLOSE_WAIT = "08"
    LAST_ACK = "09"
    LISTEN = "0A"
    CLOSING = "0B"


ALL_STATES = frozenset(TcpState)
_STATE_BY_CODE = {it.value: it for it in TcpState}


class SocketAddress(NamedTuple):
    """An IP address and a port. An IPv4-mapped IPv6 address is given as plain IPv4."""

    host: str
    port: int


class TcpTableRow(msgspec.Struct, frozen=True, gc=False):
    """The addresses and the state in one row of a TCP table."""

    local_hex: str
    """The address and port as the kernel prints them, such as ``0100007F:1F90``."""
    remote_hex: str
    state: TcpState

    @property
    def local(self) -> SocketAddress:
        """The local address and port."""
        return decode_socket_address(self.local_hex)

    @property
    def local_port(self) -> int:
        """The local port, without the cost of decoding the address."""
        return int(self.local_hex[-4:], 16)

    @property
    def remote(self) -> SocketAddress:
        """The peer's address and port. Both are zero for a listening socket."""
        return decode_socket_address(self.remote_hex)


class TcpSocket(TcpTableRow, frozen=True, gc=False):
    """One row of a TCP table, with the socket's owner."""

    uid: int
    inode: int
    """The number in a descriptor's link ``socket:[INODE]``, or 0 if no process holds the socket."""


def parse_tcp_sockets(
    lines: Iterable[str], states: Collection[TcpState] = ALL_STATES
) -> Iterator[TcpSocket]:
    """Yield the sockets in a table that are in one of ``states``."""
    wanted = {it.value: it for it in states}
    if len(wanted) == 1:
        # A search for the code rejects most rows several times faster than the pattern does.
        code = f" {next(iter(wanted))} "
        lines = (it for it in lines if code in it)
    for row in map(_SOCKET.match, lines):
        if row and (state := wanted.get(row[3])):
            yield TcpSocket(row[1], row[2], state, int(row[4]), int(row[5]))


def parse_tcp_rows(lines: Iterable[str]) -> Iterator[TcpTableRow]:
    """Yield only the addresses and the state of each row, which is faster than parsing sockets."""
    for row in map(_CONNECTION.match, lines):
        if row:
            yield TcpTableRow(row[1], row[2], _STATE_BY_CODE[row[3]])


def decode_socket_address(text: str) -> SocketAddress:
    """Decode an address and port such as ``0100007F:1F90``."""
    digits, _, port = text.partition(":")
    return SocketAddress(_plain_host(digits), int(port, 16))


def decode_address(digits: str) -> str:
    """Decode an address from ``/proc/net``, which prints 32-bit words in the CPU's byte order."""
    return str(_ip_address(digits))


@lru_cache(maxsize=256)  # Most rows of a table share a few addresses.
def _plain_host(digits: str) -> str:
    address = _ip_address(digits)
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return str(address if mapped is None else mapped)


def _ip_address(digits: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
    words = (int(digits[at : at + 8], 16) for at in range(0, len(digits), 8))
    return ipaddress.ip_address(b"".join(it.to_bytes(4, sys.byteorder) for it in words))
