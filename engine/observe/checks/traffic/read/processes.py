"""Reads which files a service writes and where it listens."""

import errno
import os
import stat
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from engine.core.integrations import integration_of, is_namesake
from engine.core.procfs.tcp import TcpState
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.traffic.conventions import TRAFFIC
from engine.observe.checks.traffic.upstreams import Listener
from engine.observe.host import files, kernel, processes
from engine.observe.host.procfs import read_tcp_sockets
from engine.observe.host.visibility import is_hidden

MAX_PROCESSES = 8
"""Processes examined for each replica. Workers inherit their logs, so a few are enough."""
MAX_DESCRIPTORS = 512
"""Descriptors examined in each process. Logs are opened early and have low numbers."""
MAX_TABLE_LINES = 4_096
_MAX_NAME_CHARS = 15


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
    return list(processes.process_tree(pid, limit=MAX_PROCESSES))


def web_server_of(pids: list[int]) -> str:
    """Return the name of the web server or proxy among ``pids``, or an empty string."""
    for pid in pids:
        name = processes.name_of(pid)
        if (key := integration_of(name)) and TRAFFIC.of(key):
            if is_namesake(name, partial(processes.arguments_of, pid)):
                continue
            # The kernel cuts a long name, such as a whole path.
            return key if len(name) >= _MAX_NAME_CHARS else name.rpartition("/")[2]
    return ""


def written_files(pids: list[int]) -> list[WrittenFile]:
    """Return the regular files that ``pids`` have open for writing only, as logs are.

    Raises:
        PermissionError: A process belongs to another user.
    """
    found: dict[tuple[int, int], WrittenFile] = {}
    for pid in pids:
        if is_hidden(pid):
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        for number, target, is_written in processes.open_files(pid, MAX_DESCRIPTORS):
            if not is_written or kernel.is_virtual(target):
                continue
            link = processes.proc_path(pid, f"fd/{number}")
            with suppress(OSError):
                # The mode of the link shows how the file was opened.
                if (
                    "log" not in target.lower()
                    and files.status(link, follow=False).st_mode & stat.S_IRUSR
                ):
                    continue
                if stat.S_ISREG((status := files.status(link)).st_mode):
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
            network = files.read_link(processes.proc_path(pid, "ns/net"))
            inodes = {it for each in process_tree(pid) for it in _first_sockets(each)}
            listeners = read_tcp_sockets(
                pid, states={TcpState.LISTEN}, max_rows=MAX_TABLE_LINES, strict=True
            )
            ports = frozenset(it.local_port for it in listeners if str(it.inode) in inodes)
            addresses = frozenset(processes.local_addresses(pid))
            paths = frozenset(it[7] for it in _unix_table(pid) if len(it) > 7 and it[6] in inodes)
            found.append(Listener(service.name, replica, network, addresses, ports, paths))
    return found


def _first_sockets(pid: int) -> list[str]:
    """Return the inodes of the sockets among the lowest descriptors of a process."""
    with suppress(FileNotFoundError, ProcessLookupError):
        targets = processes.descriptors_of(pid, MAX_DESCRIPTORS).values()
        return [it[8:-1] for it in targets if it.startswith("socket:[")]
    return []


def _unix_table(pid: int) -> list[list[str]]:
    """Return the first rows of the table of Unix sockets."""
    lines = processes.proc_text(pid, "net/unix").splitlines()
    return [it.split() for it in lines[1:MAX_TABLE_LINES]]
