"""Finds the addresses of servers in a service's settings. No I/O.

The settings contain passwords, so only hosts, ports and the paths of sockets are returned.
"""

import posixpath
import re
from collections.abc import Iterable, Iterator
from itertools import islice

from engine.topology.proxy.model import Address

MAX_MENTIONS, MAX_LINE_CHARS = 32, 1_000
DEFAULT_PORTS = {
    "http": 80, "https": 443, "ws": 80, "wss": 443, "postgres": 5432, "postgresql": 5432,
    "mysql": 3306, "mysql2": 3306, "mariadb": 3306, "redis": 6379, "rediss": 6379,
    "mongodb": 27017, "amqp": 5672, "amqps": 5671, "smtp": 25, "smtps": 465, "ldap": 389,
    "ldaps": 636, "nats": 4222, "memcached": 11211,
}  # fmt: skip
_HOST = r"(\[[\da-f:]{2,39}\]|[a-z\d][\w.-]{0,252})(?::(\d{1,5}))?"
# Everything up to the last "@" may be a password, even if it contains a slash or a quote.
_URL = re.compile(
    rf"\b([a-z\d]{{2,12}})(?:\+\w+)?://(?:[^\s?;&]*@)?{_HOST}(?!\S*@)(?=$|[/?\s\"',;])",
    re.IGNORECASE,
)
_SETTING = re.compile(
    rf"(?:export )?[\"']?([\w.-]*?)(host(?:name)?|server|addr(?:ess)?|endpoint|port)[\"']?\s*[=:]\s*[\"']?{_HOST}[\"']?[,;]?",
    re.IGNORECASE,
)
_SOCKET = re.compile(r"(?<![\w.-])(/[\w.-][\w./-]{0,100}\.sock(?:et)?)\b")
_UNIX_ADDRESS = re.compile(r"(?<![\w/.-])unix:((?:/*[\w.-]+)(?:/[\w.-]+)*+)(?![\w$%{/])")
_NOT_A_CALL = re.compile(
    r"[^=:]*(?:origin|allow|trust|public|redirect|callback|listen|bind|no_proxy|secret|passw|token)",
    re.IGNORECASE,
)


def mentioned_addresses(lines: Iterable[str]) -> frozenset[Address]:
    """Return the addresses in variables, arguments and lines of files. Port 0 is an unknown port."""
    return frozenset(islice(dict.fromkeys(_addresses(_active(lines))), MAX_MENTIONS))


def mentioned_sockets(lines: Iterable[str], directory: str) -> frozenset[Address]:
    """Return the sockets that are written as ``unix:PATH``. A relative path starts at ``directory``.

    This suits files that a service may not use in full. Their hosts and ports prove nothing, because
    packages ship unused defaults such as ``localhost:3306``, at which some other server may listen.
    """
    found = (it for line in _active(lines) for it in _UNIX_ADDRESS.findall(line.partition("#")[0]))
    paths = (posixpath.normpath(posixpath.join(directory, re.sub("/+", "/", it))) for it in found)
    return frozenset(Address(path=it) for it in islice(dict.fromkeys(paths), MAX_MENTIONS))


def _active(lines: Iterable[str]) -> Iterator[str]:
    texts = (it.strip() for it in lines if len(it) <= MAX_LINE_CHARS)
    return (it for it in texts if not it.startswith(("#", ";", "//")) and not _NOT_A_CALL.match(it))


def _addresses(lines: Iterable[str]) -> Iterator[Address]:
    hosts: dict[str, str] = {}
    ports: dict[str, int] = {}
    section = 0
    for line in lines:
        section += line.startswith("[") or line.endswith((":", "{"))
        for scheme, host, port in _URL.findall(line):
            yield _address(host, int(port or DEFAULT_PORTS.get(scheme.lower(), 0)))
        yield from (Address(path=it) for it in _SOCKET.findall(line))
        if found := _SETTING.fullmatch(line):
            prefix, key, value, port = found.groups()
            prefix = prefix or str(section)  # A bare "host" belongs to the "port" of its section.
            if key.lower() == "port" or value.isdecimal():
                ports[prefix] = int(value[:5]) if value.isdecimal() else 0
            elif port:
                yield _address(value, int(port))
            else:
                hosts[prefix] = value
    yield from (_address(host, ports.get(prefix, 0)) for prefix, host in hosts.items())


def _address(host: str, port: int) -> Address:
    return Address(host.strip("[]").lower(), port)
