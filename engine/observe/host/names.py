"""Resolves a host name with the files, the user and the network of another process, as glibc does."""

import errno
import os
import re
import secrets
import socket
import struct
import threading
from collections.abc import Generator, Iterator, Sequence
from concurrent.futures import Future, wait
from contextlib import contextmanager, suppress
from contextvars import ContextVar, copy_context
from pathlib import Path
from typing import NamedTuple

from engine.observe.host.access import has_access
from engine.observe.host.as_user import is_other
from engine.observe.host.files import regular_text, status_or_none
from engine.observe.host.namespaces import socket_in_network
from engine.observe.host.processes import network_of, path_in_root
from engine.observe.host.readings import reading
from engine.observe.host.users import ACL_ATTRIBUTE, User

DNS_PORT, MAX_SERVERS, MAX_DOMAINS, MAX_TESTED_NAMES = 53, 3, 6, 4
_HOSTS, _RESOLVER, _SWITCH = _FILES = ("/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf")
_FAMILIES = {1: socket.AF_INET, 28: socket.AF_INET6}
_FINAL_CODES = (0, 3)
"""NOERROR and NXDOMAIN. After any other response, the next server is asked."""
_KNOWN_SOURCE = re.compile(r"files|dns|myhostname|mymachines|mdns\w*")
_NAME = re.compile(rb"[^\0\xc0-\xff]*(?:\0|[\xc0-\xff].)", re.DOTALL)
SLOW_S, SERVER_TEST_S, SILENT_WAIT_S = 1.0, 2.0, 0.2
"""A silent server is still asked briefly, because it may answer for its own names, as Docker's does."""
_NO_ANSWER = "does not answer"
_silent = ContextVar[set[tuple[int, str]] | None]("silent", default=None)
"""The networks and addresses of the name servers that were found silent, if they are remembered."""
_testing = threading.Lock()


class Resolution(NamedTuple):
    """The addresses of a name, or the reason why there are none."""

    addresses: tuple[str, ...] = ()
    error: str = ""
    is_certain: bool = True
    """False if the process may get an answer, by waiting longer or from a source that was not asked."""
    is_unanswered: bool = False
    """Whether no name server has given a final answer, so that the name itself may be right."""


def dns_query(host: str, query_id: int, record_type: int) -> bytes:
    """Encode a recursive DNS query (RFC 1035, section 4.1)."""
    name = b"".join(bytes([len(it)]) + it for it in host.encode().split(b".") if it)
    return query_id.to_bytes(2) + b"\1\0\0\1\0\0\0\0\0\0" + name + bytes((0, 0, record_type, 0, 1))


def has_answer(response: bytes) -> bool:
    """Check whether a DNS response reports success and contains a record or was truncated."""
    is_success = len(response) >= 12 and not response[3] & 0x0F
    return is_success and (any(response[6:8]) or bool(response[2] & 2))


@contextmanager
def remembering_silence() -> Generator[None]:
    """Keep the caller and its tasks from waiting again for a name server that was found silent."""
    with _silent.set(set()):
        yield


def own_addresses_of(name: str) -> tuple[str, ...]:
    """Look up a name with the C library. Within ``remembering_silence``, give up on silent servers.

    Raises:
        OSError: The name is invalid, or was not resolved.
    """
    if _silent.get() is None:
        return _library_lookup(name)
    lookup, resolver = Future[tuple[str, ...]](), ProcessResolver(os.getpid(), None)

    def look_up() -> None:
        try:
            lookup.set_result(_library_lookup(name))
        except OSError as error:
            lookup.set_exception(error)

    threading.Thread(target=copy_context().run, args=(look_up,), daemon=True).start()
    wait([lookup], SILENT_WAIT_S if all(map(resolver.is_silent, resolver.servers)) else SLOW_S)
    if lookup.done() or resolver.obstacle(name):
        return lookup.result()
    with _testing:  # One test serves all waiting lookups.
        for server in resolver.servers:
            if not (lookup.done() or resolver.is_silent(server)):
                with suppress(OSError):
                    resolver.server_error(server, [name], SERVER_TEST_S)
            if lookup.done() or not resolver.is_silent(server):
                break
        else:
            raise socket.gaierror(socket.EAI_AGAIN, "No name server responds")
    return lookup.result()


def _library_lookup(name: str) -> tuple[str, ...]:
    try:
        found = socket.getaddrinfo(name, 0, type=socket.SOCK_STREAM)
    except ValueError:
        raise socket.gaierror(socket.EAI_NONAME, "The name is invalid") from None
    return tuple(dict.fromkeys(str(it[4][0]) for it in found))


class ProcessResolver:
    """The resolver of one process. It runs no program or library of that process."""

    def __init__(self, pid: int, user: User | None) -> None:
        self._pid = pid
        self._paths = {it: path_in_root(pid, it) for it in _FILES}
        self._denied = [it for it, path in self._paths.items() if _is_denied(pid, user, path)]
        setting = " ".join(it for row in self._rows(_SWITCH) if row[0] == "hosts:" for it in row)
        self._sources = re.sub(r"\[.*?\]", " ", setting).split()[1:] or ["files", "dns"]

    @property
    def is_shared(self) -> bool:
        """Whether the calling process's own resolver has the same files and the same network."""
        is_same = all(_identity(name) == _identity(it) for name, it in self._paths.items())
        return is_same and not self._denied and network_of(self._pid) == network_of("self")

    @property
    def reads_hosts_file(self) -> bool:
        """Whether the process finds the names in its ``/etc/hosts``."""
        return "files" in self._sources and _HOSTS not in self._denied

    @property
    def servers(self) -> list[str]:
        """The addresses of the name servers, in the order in which they are asked."""
        return self._named_servers()[:MAX_SERVERS] or ["127.0.0.1"]

    def _named_servers(self) -> list[str]:
        return [it[1] for it in self._rows(_RESOLVER) if it[1:] and it[0] == "nameserver"]

    def is_silent(self, server: str) -> bool:
        """Check whether a name server is remembered as one that answers no query."""
        silent = _silent.get()
        return silent is not None and (network_of(self._pid), server) in silent

    def server_error(self, server: str, names: Sequence[str], timeout_s: float) -> str:
        """Return how one name server fails, or "" if it works. Each query is sent at most twice.

        The servers of a single domain can fail by themselves, so the root is then asked for too.

        Raises:
            OSError: The process is gone, or its network cannot be entered.
        """
        asked = [it for it in names if not self._listed(it)][:MAX_TESTED_NAMES]
        if len({tuple(it.split(".")[-2:]) for it in asked}) < 2:
            asked.append(".")
        family = socket.AF_INET6 if ":" in server else socket.AF_INET
        error = _NO_ANSWER
        with socket_in_network(self._pid, family, socket.SOCK_DGRAM) as client:
            socket.inet_pton(family, server)  # connect() would look up a name.
            client.settimeout(SILENT_WAIT_S if self.is_silent(server) else timeout_s)
            for _ in range(2):
                with suppress(OSError):
                    client.connect((server, DNS_PORT))
                    for name in asked:
                        client.send(dns_query(name, secrets.randbits(16), 1))
                    for _ in asked:
                        if _is_final(client.recv(512)):
                            return ""
                        error = "fails each query"
        if error == _NO_ANSWER and (silent := _silent.get()) is not None:
            silent.add((network_of(self._pid), server))
        return error if self._named_servers() else f"{error}, and {_RESOLVER} names no server"

    def obstacle(self, name: str) -> str:
        """Return the problem of the resolver's files that explains a failed lookup, or ""."""
        is_listed = bool(self._listed(name))
        if (needed := _HOSTS if is_listed else _RESOLVER) in self._denied:
            return f"its user cannot read {needed}"
        source = "files" if is_listed else "dns"
        is_used = source in self._sources or "resolve" in self._sources
        return "" if is_used else f"the hosts line of {_SWITCH} lacks `{source}`"

    def hosts_entry(self, name: str) -> str:
        """Return a sentence on the entry of ``/etc/hosts`` that answers for a name, or ""."""
        listed = self._listed(name) if self.reads_hosts_file and self._sources[0] == "files" else ()
        return f"{_HOSTS} gives {name} the address {listed[0][:45]}." if listed else ""

    def dns_problems(self, timeout_s: float) -> Iterator[str]:
        """Yield why no name can be looked up in DNS. The name servers are asked only for the root."""
        if {"dns", "resolve"}.isdisjoint(self._sources):
            yield f"the hosts line of {_SWITCH} lacks `dns`"
        for server in self.servers:
            try:
                if not self.server_error(server, (), timeout_s).startswith(_NO_ANSWER):
                    return
            except OSError as error:
                # An invalid address has no error number. After other errors, the server may work.
                if error.errno not in (None, errno.EAFNOSUPPORT):
                    return
        yield f"no name server in {_RESOLVER} answers"

    def resolve(self, name: str, timeout_s: float) -> Resolution:
        """Look up a name, and wait up to ``timeout_s`` for each response.

        Raises:
            OSError: The process is gone, or its network cannot be entered.
        """
        found = Resolution(error="no source has an address for it")
        for source in dict.fromkeys(self._sources):
            if source == "files" and self.reads_hosts_file and (listed := self._listed(name)):
                return Resolution(listed)
            if source == "dns" and not (found := self._ask_servers(name, timeout_s)).error:
                return found
        if other := next((it for it in self._sources if not _KNOWN_SOURCE.fullmatch(it)), None):
            error = f"{found.error}, and `{other[:20]}` was not asked"
            return found._replace(error=error, is_certain=False)
        return Resolution(error=obstacle) if (obstacle := self.obstacle(name)) else found

    def _rows(self, file: str) -> list[list[str]]:
        is_hidden = file in self._denied and file != _HOSTS
        lines = ("" if is_hidden else regular_text(self._paths[file]) or "").lower().splitlines()
        return [row for it in lines if (row := it.partition("#")[0].split())]

    def _listed(self, name: str) -> tuple[str, ...]:
        return tuple(it[0] for it in self._rows(_HOSTS) if name.lower() in it[1:])

    @reading("test.resolver", key=lambda self, name, _: (self._pid, name))
    def _ask_servers(self, name: str, timeout_s: float) -> Resolution:
        rows = self._rows(_RESOLVER)
        domains = next((it[1:] for it in reversed(rows) if it[0] in ("search", "domain")), [])
        names = [name, *(f"{name}.{it}" for it in domains[:MAX_DOMAINS] if len(it) < 64)]
        error, is_certain = "no name server responds", True
        for server in self.servers:
            family = socket.AF_INET6 if ":" in server else socket.AF_INET
            try:
                client = socket_in_network(self._pid, family, socket.SOCK_DGRAM)
            except OSError as failure:
                if failure.errno == errno.EAFNOSUPPORT:
                    continue
                raise
            with client:
                try:
                    socket.inet_pton(family, server)  # connect() would look up a name.
                    client.settimeout(SILENT_WAIT_S if self.is_silent(server) else timeout_s)
                    client.connect((server, DNS_PORT))
                    if (found := _ask(client, names)) is not None:
                        return found
                    error = "the name servers fail or refuse the query"
                except (OSError, ValueError) as failure:
                    is_certain = is_certain and not isinstance(failure, TimeoutError)
        return Resolution((), error, is_certain, is_unanswered=True)


def _ask(client: socket.socket, names: Sequence[str]) -> Resolution | None:
    """Return one server's answer, or None if it has failed or refused a query."""
    is_final = True
    for name, record_type in ((it, kind) for kind in _FAMILIES for it in names):
        client.send(query := dns_query(name, secrets.randbits(16), record_type))
        if has_answer(response := client.recv(512)):
            return Resolution(tuple(_addresses(response, len(query))))
        is_final = is_final and _is_final(response)
    return Resolution(error="the name server has no address for it") if is_final else None


def _is_final(response: bytes) -> bool:
    return len(response) >= 12 and response[3] & 0x0F in _FINAL_CODES


def _addresses(response: bytes, offset: int) -> Iterator[str]:
    with suppress(struct.error, ValueError):
        for _ in range(response[7]):
            if (name := _NAME.match(response, offset)) is None:
                return
            kind, size = struct.unpack_from("!H6xH", response, name.end())
            offset = name.end() + 10 + size
            if kind in _FAMILIES:
                yield socket.inet_ntop(_FAMILIES[kind], response[offset - size : offset])


def _identity(path: str) -> tuple[int, int] | None:
    return (found.st_dev, found.st_ino) if (found := status_or_none(path)) else None


@reading("resolver.is_denied")
def _is_denied(pid: int, user: User | None, path: str) -> bool:
    root = f"/proc/{pid}/root"
    with suppress(OSError):
        is_public = Path(path).stat().st_mode & 0o444 == 0o444
        if user and is_other(user) and not (is_public and ACL_ATTRIBUTE not in os.listxattr(path)):
            relative = path.removeprefix(f"{root}/")
            return not has_access(user, relative, os.R_OK, root)
    return False
