"""Reads which servers the settings of a process name, and the addresses of their host names."""

import posixpath
import re
import threading
import time
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import Path

from engine.core.codec import Malformed
from engine.core.net.host_names import is_address
from engine.observe.host.files import read_link
from engine.observe.host.local import HOST
from engine.observe.host.processes import proc_path, proc_text, root_of, status_numbers
from engine.observe.host.readings import as_strand, reading
from engine.observe.topology.mentions import mentioned_addresses, mentioned_sockets
from engine.observe.topology.proxy.files import ConfigFiles
from engine.observe.topology.proxy.model import Address

MAX_FILES, MAX_LINES = 4, 5_000
MAX_NAMES, MAX_ADDRESSES_PER_NAME, MAX_LOOKUPS = 1_024, 32, 8
LOOKUP_INTERVAL_S, LOOKUP_WAIT_S = 300.0, 0.5
_FILE = re.compile(r"[^\s=*?\[]+\.(?:conf|cfg|cnf|ini|toml|ya?ml|json|properties|env)$")
SETTINGS_DIRECTORY = "/etc"
MAX_OWN_FILES = 16
"""The limit for the files in a service's own directory, which are read once a minute."""
_OWN_FILE = re.compile(r"\.(?:conf|cfg?|cnf|ini|toml|ya?ml|properties)$")
_ANY_FORMAT = re.compile(r"[\w/.-]+\.(?!key$|pem$|crt$)\w+")
_DIRECTORY_NAME = re.compile(r"\w[\w.-]*")


def read_mentions(pid: int) -> frozenset[Address]:
    """Return the addresses in the settings of a process."""
    return mentioned_addresses(read_setting_lines(pid))


def read_setting_lines(pid: int) -> list[str]:
    """Return a process's own variables, its arguments and the lines of the files that they name."""
    parents = status_numbers(pid, "PPid")
    inherited = {it for parent in parents for it in proc_text(parent, "environ").split("\0")}
    lines = [it for it in proc_text(pid, "environ").split("\0") if it not in inherited]
    lines += proc_text(pid, "cmdline").split("\0")
    named = [found[0] for it in lines if (found := _FILE.search(it[:512]))]
    with suppress(OSError):
        directory = read_link(proc_path(pid, "cwd"))
        lines += _lines(pid, (posixpath.join(directory, it) for it in (".env", *named[:MAX_FILES])))
    return lines


def read_argument_mentions(pid: int) -> frozenset[Address]:
    """Return the addresses in the files below ``/etc`` that a process's arguments name, in any format."""
    words = (it.rpartition("=")[2] for it in proc_text(pid, "cmdline").split("\0")[1:])
    paths = (it for it in map(posixpath.normpath, words) if it.startswith(f"{SETTINGS_DIRECTORY}/"))
    named = [it for it in paths if _ANY_FORMAT.fullmatch(it)]
    return mentioned_addresses(_lines(pid, named[:MAX_FILES]))


def read_own_sockets(pid: int, service: str) -> frozenset[Address]:
    """Return the Unix sockets in the settings files of ``/etc/SERVICE``, as process ``pid`` sees them."""
    if not _DIRECTORY_NAME.fullmatch(service):
        return frozenset()
    try:
        directory = read_link(proc_path(pid, "cwd"))
        found = ConfigFiles(Path(root_of(pid))).find(f"{SETTINGS_DIRECTORY}/{service}/*.*")
    except OSError, Malformed:
        return frozenset()
    # A subdirectory may hold files that are only available, such as those of disabled modules.
    own = f"{SETTINGS_DIRECTORY}/{service}"
    paths = [it for it in found if posixpath.dirname(it) == own and _OWN_FILE.search(it)]
    return mentioned_sockets(_lines(pid, paths[:MAX_OWN_FILES]), directory)


def read_hosts_file(pid: int) -> dict[str, tuple[str, ...]]:
    """Return the addresses of the names in ``/etc/hosts``, as process ``pid`` sees that file."""
    found: dict[str, tuple[str, ...]] = {}
    for words in (it.partition("#")[0].lower().split() for it in _lines(pid, ["/etc/hosts"])):
        for name in words[1:]:
            found[name] = (*found.get(name, ()), words[0])[:MAX_ADDRESSES_PER_NAME]
    return found


@reading("process.name_servers", is_optional=True)
def read_name_servers(pid: int) -> tuple[str, ...]:
    """Return the addresses of the name servers that process ``pid`` asks."""
    return tuple(filter(is_address, HOST.resolver_of(pid, None).servers))


def _lines(pid: int, paths: Iterable[str]) -> list[str]:
    files, lines = ConfigFiles(Path(root_of(pid))), list[str]()
    with suppress(Malformed):
        for path in filter(files.is_file, paths):
            lines += (
                line for text in files.include(path) for line in text.splitlines()[:MAX_LINES]
            )
    return lines


class NameCache:
    """Resolves host names in the background, and keeps the earlier addresses of each."""

    def __init__(self) -> None:
        self._addresses: dict[str, tuple[str, ...]] = {}
        self._queried_s: dict[str, float] = {}
        self._lookups: list[threading.Thread] = []

    def resolve(self, hosts: Collection[str], *, bare: bool = False) -> dict[str, tuple[str, ...]]:
        """Return the known addresses of ``hosts`` after a short wait. Names without a dot need ``bare``."""
        with suppress(OSError):
            return self._resolve(sorted(hosts), bare=bare) if hosts else {}
        return {}

    @reading("test.names")
    def _resolve(self, hosts: list[str], *, bare: bool) -> dict[str, tuple[str, ...]]:
        """Look the names up in one reading, because the result depends on which lookups end in time."""
        now_s = time.monotonic()
        if len(self._queried_s) > MAX_NAMES:
            self._queried_s, self._addresses = {}, {}
        self._lookups = [it for it in self._lookups if it.is_alive()]
        names = (it for it in hosts if ("." in it or (bare and it)) and not is_address(it))
        due = [
            it
            for it in names
            if it not in self._queried_s or now_s - self._queried_s[it] > LOOKUP_INTERVAL_S
        ]
        for name in due[: MAX_LOOKUPS - len(self._lookups)]:
            self._queried_s[name] = now_s
            look_up = as_strand("lookup", self._look_up)
            lookup = threading.Thread(target=look_up, args=(name,), daemon=True)
            self._lookups.append(lookup)
            lookup.start()
            lookup.join(max(0, now_s + LOOKUP_WAIT_S - time.monotonic()))
        return {it: found for it in hosts if (found := self._addresses.get(it))}

    def _look_up(self, name: str) -> None:
        with suppress(OSError, ValueError):
            found = HOST.look_up(name)
            known = dict.fromkeys((*found, *self._addresses.get(name, ())))
            self._addresses[name] = tuple(known)[:MAX_ADDRESSES_PER_NAME]
