"""Parsing of the TCP socket table in ``/proc/net/tcp``. No I/O."""

import ipaddress
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

__all__ = ["Socket", "connect_addresses", "outgoing", "read"]

ESTABLISHED, LISTENS = "01", "0A"
_ANY = ("0.0.0.0", "::")  # noqa: S104 -- compared, not bound


class Socket(NamedTuple):
    """One TCP socket."""

    inode: int
    """The inode, which links the socket to a process's file descriptor."""
    address: str
    port: int
    listens: bool
    peer: str
    """The remote address. Empty for a listening socket."""
    peer_port: int


def read(table: str) -> Iterator[Socket]:
    """Yield the listening and established sockets in ``/proc/net/tcp`` or ``/proc/net/tcp6``."""
    for line in table.splitlines()[1:]:
        fields = line.split()
        if len(fields) < 10 or fields[3] not in {ESTABLISHED, LISTENS}:
            continue
        (address, port), (peer, peer_port) = _parse_endpoint(fields[1]), _parse_endpoint(fields[2])
        listens = fields[3] == LISTENS
        yield Socket(int(fields[9]), address, port, listens, "" if listens else peer, peer_port)


def outgoing(sockets: Iterable[Socket]) -> list[Socket]:
    """Return the outgoing connections among the sockets of one network namespace."""
    known = list(sockets)
    listeners = {(it.address, it.port) for it in known if it.listens}
    return [
        it
        for it in known
        if listeners.isdisjoint((address, it.port) for address in (it.address, *_ANY))
    ]


def connect_addresses(bound: Collection[str]) -> tuple[str, ...]:
    """Return the addresses through which to reach a port with the given bind addresses, best first."""
    usable = [it for it in bound if not ipaddress.ip_address(it).is_link_local]
    if not usable or _ANY[0] in usable or "127.0.0.1" in usable:
        return ("127.0.0.1",)
    if _ANY[1] in usable:
        return "127.0.0.1", "::1"  # The table does not show whether the socket also accepts IPv4.
    return (min(usable, key=lambda it: (not ipaddress.ip_address(it).is_loopback, ":" in it, it)),)


def _parse_endpoint(text: str) -> tuple[str, int]:
    """Parse an address and port such as ``0100007F:1F90`` (four-byte words in host byte order)."""
    address, _, port = text.partition(":")
    words = [bytes.fromhex(address[at : at + 8])[::-1] for at in range(0, len(address), 8)]
    found = ipaddress.ip_address(b"".join(words))
    mapped = found.ipv4_mapped if isinstance(found, ipaddress.IPv6Address) else None
    return str(mapped or found), int(port, 16)
