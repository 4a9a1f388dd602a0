"""Finds the addresses of servers in a service's settings. No I/O.

The settings contain passwords, so only hosts, ports and the paths of sockets are returned.
"""

import posixpath
import re
from collections.abc import Iterable, Iterator
from itertools import islice

from engine.observe.topology.proxy.model import Address

MAX_MENTIONS, MAX_LINE_CHARS = 32, 1_000
DEFAULT_PORTS = {
    "http": 80, "https": 443, "ws": 80, "wss": 443, "postgres": 5432, "postgresql": 5432,
    "mysql": 3306, "mysql2": 3306, "mariadb": 3306, "redis": 6379, "rediss": 6379,
    "mongodb": 27017, "amqp": 5672, "amqps": 5671, "smtp": 25, "smtps": 465, "ldap": 389,
    "ldaps": 636, "nats": 4222, "memcached": 11211,
}  # fmt: skip
DATABASE_PORTS = frozenset({1433, 1521, 3306, 5432, 6432, 9042, 27017})
"""The default ports of databases that have a schema."""
STORE_PORTS = DATABASE_PORTS | {2379, 4222, 5671, 5672, 6379, 9092, 9200, 11211}
"""The default ports of data stores and message brokers, which identify one on another machine."""
_HOST = r"(?:\[[\da-f:]{2,39}\]|[a-z\d][\w.-]{0,252}+)(?::\d{1,5})?"
_HOSTS = rf"{_HOST}(?:,{_HOST}(?![=:]))*"
# Everything up to the last "@" may be a password, even if it contains a slash or a quote.
_URL = re.compile(
    rf"\b([a-z\d]{{2,12}})(?:\+\w+)?://(?:[^\s?;&]*@)?({_HOSTS})(?!\S*@)(?=$|[/?\s\"',;])",
    re.IGNORECASE,
)
_NEXT_URL = re.compile(r"[,;](?=[\"']?[a-z+]{2,20}://)")
_DRIVER_ADDRESS = re.compile(rf"(?:@tcp[46]?\(|:thin:@/*)({_HOST})", re.IGNORECASE)
"""The forms of Go's driver for MySQL, and of Oracle's for Java."""
_SETTING = re.compile(
    r"(?:export |- |define\( ?|\$)?[\"']?([\w.-]*?)"
    r"(host(?:name)?|server|addr(?:ess)?|endpoint|broker|node|sentinel|seed|port)(?:e?s)?"
    rf"[\"']?\s*(?:=>|[=:,])\s*\[??[\"']?({_HOST}(?:[\"']?[,; ] ?[\"']?{_HOST})*)[\"']?\]? ?\)?[,;]?",
    re.IGNORECASE,
)
_ADDRESS_LIST = re.compile(
    rf"(?:-|[\w\"'.-]*(?:url|uri|dsn|connection|redis|cache)[\w\"'.-]* ?[=:]) ?[\"']?({_HOSTS})(?:,\w+=.*|[\"']?,?)",
    re.IGNORECASE,
)
_PASSWORD = re.compile(r"""(?i)\b(?:password|pwd) ?= ?(?:'[^']*'|"[^"]*"|\{[^}]*\}|[^\s;&]*)""")
_KEYWORD = re.compile(
    rf"(?<![\w.-])(host(?:addr)?|server|data source|addr(?:ess)?|port) ?= ?'?(?:tcp:)?({_HOSTS}|/[\w./-]+)(?=$|[\s;&\"')])",
    re.IGNORECASE,
)
_DRIVER = re.compile(r"(?i)\b(mysql|mariadb)[:+]|\b(?:pgsql:|postgres|dbname ?=)")
_COUNTS = ("broker", "node", "sentinel", "seed")
"""Settings that name servers only if their values have ports."""
_SOCKET = re.compile(r"(?<![\w.-])(/[\w.-][\w./-]{0,100}\.sock(?:et)?)\b")
_UNIX_ADDRESS = re.compile(r"(?<![\w/.-])unix:((?:/*[\w.-]+)(?:/[\w.-]+)*+)(?![\w$%{/])")
_QUOTE_OR_COMMENT = re.compile(r""""[^"]*"|'[^']*'|(?<=\s)(#|//|/\*|;(?! ?[\w ]+=))""")
"""A semicolon before a further keyword is part of a connection string."""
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
    texts = (_without_comment(it).strip() for it in lines if len(it) <= MAX_LINE_CHARS)
    return (it for it in texts if not it.startswith(("#", ";", "//")) and not _NOT_A_CALL.match(it))


def _without_comment(line: str) -> str:
    """Cut a line at the start of a comment, which follows a space and is outside quotes."""
    starts = (it.start() for it in _QUOTE_OR_COMMENT.finditer(line) if it[1])
    end = next(starts, len(line))
    # A URL's password may have those characters, and its start must not be taken for a host.
    return (
        line if "://" in line[:end] and "@" in line[end:] and "@" not in line[:end] else line[:end]
    )


def _addresses(lines: Iterable[str]) -> Iterator[Address]:
    hosts: dict[str, str] = {}
    ports: dict[str, int] = {}
    section = 0
    for line in lines:
        section += line.startswith("[") or line.endswith((":", "{"))
        for scheme, listed in _URL.findall(_NEXT_URL.sub(" ", line)):
            yield from _listed(listed, DEFAULT_PORTS.get(scheme.lower(), 0))
        yield from (it for each in _DRIVER_ADDRESS.findall(line) for it in _listed(each))
        yield from (Address(path=it) for it in _SOCKET.findall(line))
        if found := _SETTING.fullmatch(line):
            prefix, key, value = found.groups()
            prefix = prefix or str(section)  # A bare "host" belongs to the "port" of its section.
            if key.lower() == "port" or (value.isdecimal() and key.lower() not in _COUNTS):
                ports[prefix] = int(value[:5]) if value.isdecimal() else 0
            elif all(it.port for it in _listed(value)):
                yield from _listed(value)
            elif key.lower() not in _COUNTS and not re.search(r"\w \w", value):
                hosts[prefix] = value
        elif found := _ADDRESS_LIST.fullmatch(line):
            yield from (it for it in _listed(found[1]) if it.port)
        else:
            yield from _keyword_addresses(line)
    yield from (
        it for prefix, value in hosts.items() for it in _listed(value, ports.get(prefix, 0))
    )


def _listed(text: str, default_port: int = 0) -> list[Address]:
    """Return the addresses in a list of ``HOST`` and ``HOST:PORT``."""
    found = re.findall(r"(\[[^\]]*\]|[\w.-]+)(?::(\d+))?", text.lower())
    addresses = (Address(host.strip("[]"), int(port or default_port)) for host, port in found)
    return [it for it in addresses if not it.host.isdecimal() and it.port < 1 << 16]


def _keyword_addresses(line: str) -> Iterator[Address]:
    """Yield the servers in a connection string of libpq, ADO.NET, ODBC or PDO, or in a URL's query."""
    values = {key.lower(): it for key, it in _KEYWORD.findall(_PASSWORD.sub("", line))}
    numbers = values.pop("port", "")
    names = (values.get("hostaddr") or next(iter(values.values()), "")).split(",")
    # SQL Server has its port after a comma.
    ports = [int(it) for it in (*numbers.split(","), *names) if it.isdecimal()]
    if driver := _DRIVER.search(line):
        ports = ports or [DEFAULT_PORTS["mysql" if driver[1] else "postgres"]]
    for at, name in enumerate(names):
        port = ports[min(at, len(ports) - 1)] if ports else 0
        if not name.startswith("/"):
            # Without a port, a data source may be a file of SQLite.
            yield from (it for it in _listed(name, port) if it.port or "data source" not in values)
        elif driver and not driver[1]:
            yield Address(path=posixpath.join(name, f".s.PGSQL.{port}"))
