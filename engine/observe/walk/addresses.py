"""Compares the addresses of a walk. No I/O."""

from engine.observe.topology.proxy.model import Address

WEB_PORTS = (80, 443)
_LOCAL_HOSTS = frozenset({"", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::"})  # noqa: S104 - Only compared.


def is_same(one: Address, other: Address) -> bool:
    """Check whether two addresses are spellings of the same socket."""
    if one.path or other.path:
        return one.path.removeprefix("/var") == other.path.removeprefix("/var")
    return one.port == other.port and (
        one.host == other.host or {one.host, other.host} <= _LOCAL_HOSTS
    )


def is_local(address: Address) -> bool:
    """Check whether an address is a Unix socket or on the loopback interface."""
    return address.host in _LOCAL_HOSTS


def shown(address: Address) -> str:
    """Return the path of a Unix socket, or ``HOST:PORT``."""
    return address.path or str(address)


def parsed(text: str) -> Address | None:
    """Return the address in ``HOST:PORT``, or None."""
    host, _, port = text.rpartition(":")
    return Address(host.strip("[]"), int(port)) if port.isdecimal() else None
