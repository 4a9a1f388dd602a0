"""Reads from ``/proc`` which files a service writes and where it listens."""

import os
import re
import stat
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from engine.checks.collector import ServiceTarget
from engine.checks.traffic.upstreams import Listener
from engine.core.procfs.tcp import TcpState
from engine.host.procfs import read_tcp_sockets

WEB_SERVERS = frozenset(
    {"nginx", "openresty", "apache2", "httpd", "haproxy", "traefik", "caddy", "envoy"}
)
MAX_PROCESSES = 8
"""Processes examined for each replica. Workers inherit their logs, so a few are enough."""
MAX_DESCRIPTORS = 512
"""Descriptors examined in each process. Logs are opened early and have low numbers."""
MAX_TABLE_LINES = 4_096

_LOCAL_ADDRESS = re.compile(r"(\d+\.\d+\.\d+\.\d+)\n\s+/32 host LOCAL")


class WrittenFile(NamedTuple):
    """A regular file that a process has open for writing."""

    path: str
    """The path as the process sees it, which may be inside a container."""
    link: str
    """The path through which this process can open the file."""
    identity: tuple[int, int]
    """The device and the inode."""


def process_tree(pid: int) -> list[int]:
    """Return ``pid`` and its first descendants, parents first."""
    found = [pid]
    for parent in found:
        if len(found) >= MAX_PROCESSES:
            break
        with suppress(OSError):
            found += map(int, Path(f"/proc/{parent}/task/{parent}/children").read_bytes().split())
    return found[:MAX_PROCESSES]


def web_server_of(pids: list[int]) -> str:
    """Return the name of the web server or proxy among ``pids``, or an empty string."""
    for pid in pids:
        with suppress(OSError):
            name = Path(f"/proc/{pid}/comm").read_text(errors="replace").strip().rpartition("/")[2]
            # The name is cut at 15 characters, and Debian's image starts /usr/sbin/apache2.
            name = "apache2" if name == "apach" else name
            if name in WEB_SERVERS:
                return name
    return ""


def _descriptors(pid: int) -> list[tuple[str, str]]:
    """Return the link and the target of the lowest descriptors of a process.

    Raises:
        PermissionError: The process belongs to another user.
    """
    found = []
    with suppress(FileNotFoundError, ProcessLookupError), os.scandir(f"/proc/{pid}/fd") as entries:
        for entry in islice(entries, MAX_DESCRIPTORS):
            with suppress(FileNotFoundError, ProcessLookupError):
                found.append((entry.path, os.readlink(entry.path)))  # noqa: PTH115
    return found


def written_files(pids: list[int]) -> list[WrittenFile]:
    """Return the regular files that ``pids`` have open for writing only, as logs are.

    Raises:
        PermissionError: A process belongs to another user.
    """
    found: dict[tuple[int, int], WrittenFile] = {}
    for pid in pids:
        for link, target in _descriptors(pid):
            if not target.startswith("/") or target.startswith(("/dev/", "/proc/", "/sys/")):
                continue
            with suppress(OSError):
                # The mode of the link shows how the file was opened.
                is_write_only = os.lstat(link).st_mode & 0o600 == stat.S_IWUSR
                if not (is_write_only or "log" in target.lower()):
                    continue
                status = Path(link).stat()
                if stat.S_ISREG(status.st_mode) and os.lstat(link).st_mode & stat.S_IWUSR:
                    identity = (status.st_dev, status.st_ino)
                    path = target.removesuffix(" (deleted)")
                    found.setdefault(identity, WrittenFile(path, link, identity))
    return list(found.values())


def read_listeners(service: ServiceTarget) -> list[Listener]:
    """Return where each replica of ``service`` listens. Unreadable replicas are left out."""
    found = []
    for index, pid in enumerate(service.pids):
        replica = service.containers[index] if index < len(service.containers) else f"process {pid}"
        with suppress(OSError):
            inodes = {
                target[8:-1]
                for it in process_tree(pid)
                for _, target in _descriptors(it)
                if target.startswith("socket:[")
            }
            listeners = read_tcp_sockets(
                pid, states={TcpState.LISTEN}, max_rows=MAX_TABLE_LINES, strict=True
            )
            ports = frozenset(it.local_port for it in listeners if str(it.inode) in inodes)
            routes = Path(f"/proc/{pid}/net/fib_trie").read_text()
            found.append(
                Listener(
                    service.name,
                    replica,
                    str(Path(f"/proc/{pid}/ns/net").readlink()),
                    frozenset(_LOCAL_ADDRESS.findall(routes)),
                    ports,
                    frozenset(
                        row[7] for row in _unix_table(pid) if len(row) > 7 and row[6] in inodes
                    ),
                )
            )
    return found


def _unix_table(pid: int) -> list[list[str]]:
    """Return the first rows of the table of Unix sockets."""
    try:
        with Path(f"/proc/{pid}/net/unix").open(errors="replace") as table:
            return [line.split() for line in islice(table, 1, MAX_TABLE_LINES)]
    except FileNotFoundError:
        return []
