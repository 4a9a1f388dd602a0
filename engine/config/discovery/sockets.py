"""The TCP sockets from which discovery finds ports and dependencies. No I/O."""

import ipaddress
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from engine.core.procfs.tcp import TcpState, parse_tcp_sockets

ESTABLISHED, LISTENS = TcpState.ESTABLISHED, TcpState.LISTEN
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
    for it in parse_tcp_sockets(table.splitlines(), {ESTABLISHED, LISTENS}):
        (address, port), (peer, peer_port) = it.local, it.remote
        listens = it.state is LISTENS
        yield Socket(it.inode, address, port, listens, "" if listens else peer, peer_port)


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
