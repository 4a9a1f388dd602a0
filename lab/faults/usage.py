"""The files and addresses that a fleet's services use, parsed from ``strace`` and ``ss``. No I/O."""

import re
from collections.abc import Iterable

import msgspec

DNS_PORT = 53

_OPEN = re.compile(r'open(?:at)?\([^"]*"([^"\\]+)", ([A-Z_|]+).*\) += \d+<(/[^>\\]+)>$')
_CONNECT = re.compile(r"connect\(\d+<(TCP|UDP|UNIX)[^{]*\{(.*)\}, \d+\) += (?:0|-1 EINPROGRESS)")
_SOCKET_PATH = re.compile(r'sun_path="(/[^"\\]+)"')
_IP_AND_PORT = re.compile(r'port=htons\((\d+)\).*?"([0-9a-f.:]+)"')
_WILDCARDS = ("0.0.0.0", "*", "[::]")  # noqa: S104 - compared with, never bound


class FileUse(msgspec.Struct, frozen=True, order=True):
    """A file that a systemd unit opened."""

    unit: str
    path: str
    """The path without symbolic links."""
    opened_as: str
    is_written: bool


class Connection(msgspec.Struct, frozen=True, order=True):
    """An address to which a systemd unit connected: ``IP:PORT``, or the path of a Unix socket."""

    unit: str
    address: str


class Usage(msgspec.Struct, frozen=True):
    """Everything that the generator learned about a fleet."""

    at_start: frozenset[FileUse]
    during_visits: frozenset[FileUse]
    connections: frozenset[Connection]
    listeners: dict[str, str]
    """The unit that listens at each address."""
    routes: frozenset[str] = frozenset()
    """The fixed beginnings of the paths that visitors request."""


def parse_trace(unit: str, lines: Iterable[str]) -> tuple[set[FileUse], set[Connection]]:
    """Return the successful opens, stream connections and resolvers in the output of ``strace -yy``."""
    files: set[FileUse] = set()
    connections: set[Connection] = set()
    for line in lines:
        if (opened := _OPEN.match(line)) and "O_DIRECTORY" not in opened[2]:
            opened_as = opened[1] if opened[1].startswith("/") else opened[3]
            files.add(FileUse(unit, opened[3], opened_as, "O_RDONLY" not in opened[2]))
        elif connected := _CONNECT.match(line):
            if path := _SOCKET_PATH.search(connected[2]):
                connections.add(Connection(unit, path[1]))
            elif (peer := _IP_AND_PORT.search(connected[2])) and (
                connected[1] == "TCP" or int(peer[1]) == DNS_PORT
            ):
                host = f"[{peer[2]}]" if ":" in peer[2] else peer[2]
                connections.add(Connection(unit, f"{host}:{peer[1]}"))
    return files, connections


def routes_of(paths: Iterable[str]) -> frozenset[str]:
    """Return each path up to its first placeholder or its query. ``/`` would match every request."""
    return frozenset(re.split(r"[{?]", it)[0] for it in paths) - {"/"}


def parse_listeners(text: str) -> dict[str, int]:
    """Return a process id for each listening address in the output of ``ss -Hlntxp``."""
    rows = (line.split() for line in text.splitlines())
    return {
        row[4]: int(pid[1])
        for row in rows
        if len(row) > 5 and row[1] == "LISTEN" and (pid := re.search(r"pid=(\d+)", " ".join(row)))
    }


def port_of(address: str) -> int:
    """Return the port of a TCP address, or 0 for a Unix socket."""
    return 0 if address.startswith("/") else int(address.rpartition(":")[2])


def host_of(address: str) -> str:
    """Return the IP address of a TCP address, without brackets."""
    return address.rpartition(":")[0].strip("[]")


def listener_of(address: str, listeners: dict[str, str]) -> str:
    """Return the unit that accepts connections to ``address``, or "" if it is on another host."""
    spellings = [address]
    if address.startswith(("127.", "[::1]")):
        spellings += [f"{host}:{port_of(address)}" for host in _WILDCARDS]
    return next((listeners[it] for it in spellings if it in listeners), "")
