"""Readings of processes: their descendants, arguments, open files, network and file system.

A process can exit at any time. What cannot be read therefore counts as empty.
"""

import ipaddress
import os
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import PurePosixPath
from typing import NamedTuple

from engine.core.procfs.tcp import decode_address
from engine.observe.host import files
from engine.observe.host.procfs import walk_tree
from engine.observe.host.readings import reading

MAX_PROCESSES = 512
"""Maximum number of processes examined for one service."""
MAX_HOST_PROCESSES = 4_096
"""Maximum number of processes that a scan of the whole host reads."""
MAX_DESCRIPTORS = 4_096
"""Maximum number of open files examined for one process."""
MAX_PROC_BYTES = 4 << 20
"""Maximum size read from a file in ``/proc``: about 28,000 lines of a socket table."""
MAX_LINKS = 16
_LOCAL_ADDRESS = re.compile(r"-- ([\d.]+)\n\s+/32 host LOCAL")
_ROOT = re.compile(r"/proc/\d+/root(?=/|$)")


class OpenFile(NamedTuple):
    """One file descriptor of a process."""

    number: int
    target: str
    """A path in the process's file system, or a name such as ``socket:[4711]``."""
    is_written: bool


def proc_path(pid: int | str, name: str = "") -> str:
    """Return the path of a file below ``/proc/PID``, such as ``fd/3``."""
    return f"/proc/{pid}/{name}" if name else f"/proc/{pid}"


def root_of(pid: int | str) -> str:
    """Return the directory under which this process sees the file system of process ``pid``."""
    return proc_path(pid, "root")


def without_root(path: str) -> str:
    """Return a path below ``root_of`` as its own process knows it. Any other path is unchanged."""
    return path[found.end() :] or "/" if (found := _ROOT.match(path)) else path


def proc_text(pid: int | str, name: str) -> str:
    """Return a file below ``/proc/PID``."""
    return files.read_text(proc_path(pid, name), MAX_PROC_BYTES)


def proc_link(pid: int | str, name: str) -> str:
    """Return the target of a link below ``/proc/PID``, such as ``exe``, ``cwd`` or ``ns/mnt``."""
    return files.link_target(proc_path(pid, name))


@reading("process.all")
def all_pids(limit: int = MAX_HOST_PROCESSES) -> list[int]:
    """Return the ids of the visible processes."""
    with suppress(OSError), os.scandir("/proc") as found:
        return list(islice((int(it.name) for it in found if it.name.isdigit()), limit))
    return []


def name_of(pid: int | str) -> str:
    """Return the name of a process, which the kernel cuts at 15 characters."""
    return proc_text(pid, "comm").strip()


def arguments_of(pid: int | str) -> list[str]:
    """Return the command line of a process. A kernel thread and a zombie have none."""
    return line.split("\0") if (line := proc_text(pid, "cmdline").rstrip("\0")) else []


def environment_of(pid: int | str) -> dict[str, str]:
    """Return the variables with which a process was started."""
    pairs = (it.partition("=") for it in proc_text(pid, "environ").split("\0"))
    return {name: value for name, has_value, value in pairs if has_value}


def status_numbers(pid: int | str, field: str) -> list[int]:
    """Return the numbers of one line of a process's status, such as ``Uid``."""
    line = re.search(rf"^{field}:(.*)$", proc_text(pid, "status"), re.MULTILINE)
    return [int(it) for it in line[1].split() if it.isdecimal()] if line else []


def parent_of(pid: int | str) -> int:
    """Return the id of a process's parent, or 0."""
    return next(iter(status_numbers(pid, "PPid")), 0)


def process_tree(
    pid: int, max_depth: int = 8, skip: Collection[int] = (), limit: int = MAX_PROCESSES
) -> Iterator[int]:
    """Yield a process and its descendants, parents first, without the subtrees in ``skip``."""
    return (it for it, _ in walk_tree(pid, limit, max_depth=max_depth, skip=skip))


@reading("process.descriptors")
def descriptors_of(pid: int | str, limit: int = MAX_DESCRIPTORS) -> dict[int, str]:
    """Return the target of each file descriptor of a process.

    Raises:
        OSError: The process has ended, or access is denied.
    """
    found: dict[int, str] = {}
    with os.scandir(proc_path(pid, "fd")) as entries:
        for entry in islice(entries, limit):
            with suppress(OSError):
                found[int(entry.name)] = os.readlink(entry.path)
    return found


@reading("process.files")
def open_files(pid: int | str, limit: int = MAX_DESCRIPTORS) -> list[OpenFile]:
    """Return the descriptors of a process that have a path.

    The files themselves are not touched, because that blocks on a network filesystem that hangs.
    """
    found: list[OpenFile] = []
    with suppress(OSError):
        for number, target in descriptors_of(pid, limit).items():
            if target.startswith("/"):
                with suppress(OSError):
                    # The link's own mode shows how the file was opened.
                    mode = os.lstat(proc_path(pid, f"fd/{number}")).st_mode
                    found.append(OpenFile(number, target, bool(mode & 0o200)))
    return found


def socket_inodes(pid: int | str) -> set[int]:
    """Return the inodes of a process's sockets. The set is empty if access is denied."""
    try:
        return {int(it[8:-1]) for it in descriptors_of(pid).values() if it.startswith("socket:[")}
    except OSError:
        return set()


def network_of(pid: int | str) -> int:
    """Return a number that identifies a process's network namespace, or 0 if the process is gone."""
    # Unlike /proc/PID/ns/net, this file is visible to all users.
    return found.st_ino if (found := files.status_or_none(proc_path(pid, "net/dev"))) else 0


def local_addresses(pid: int | str) -> list[str]:
    """Return the IP addresses of a process's network namespace, without loopback addresses."""
    found = _LOCAL_ADDRESS.findall(proc_text(pid, "net/fib_trie"))
    lines = proc_text(pid, "net/if_inet6").splitlines()
    found += [str(ipaddress.IPv6Address(int(it.split()[0], 16))) for it in lines]
    return [it for it in dict.fromkeys(found) if not ipaddress.ip_address(it).is_loopback]


def is_on_attached_network(address: str) -> bool:
    """Check whether an IPv4 address is on a directly attached network, such as a Docker bridge."""
    routes = [it.split() for it in proc_text("self", "net/route").splitlines()[1:]]
    return any(
        ipaddress.ip_address(address)
        in ipaddress.ip_network(f"{decode_address(it[1])}/{decode_address(it[7])}", strict=False)
        for it in routes
        if not int(it[2], 16) and int(it[7], 16)
    )


@reading("process.path")
def path_in_root(pid: int, path: str) -> str:
    """Return the path under which this process sees a file of process ``pid``.

    The kernel would resolve an absolute link, such as ``/var/run``, in this process's root, and so
    lead from a container to a file of the host.
    """
    root = root_of(pid)
    if not path.startswith("/"):
        path = str(PurePosixPath(proc_link(pid, "cwd"), path))
    pending, links = list(PurePosixPath(path).parts), 0
    done: list[str] = []
    while pending:
        part = pending.pop(0)
        if part.startswith("/"):
            done = []
        elif part == "..":
            done = done[:-1]
        else:
            try:
                target = os.readlink(PurePosixPath(root, *done, part))
            except OSError:
                done.append(part)
                continue
            if (links := links + 1) > MAX_LINKS:
                return root
            pending[:0] = PurePosixPath(target).parts
    return str(PurePosixPath(root, *done))


def read_blocks(pid: int, path: str, block_bytes: int, max_blocks: int) -> Iterator[bytes]:
    """Yield the start of a regular file, which process ``pid`` knows as ``path``, if it is readable."""
    with suppress(OSError, ValueError):  # The path may have a null byte.
        seen = path_in_root(pid, path)
        for offset in range(0, block_bytes * max_blocks, block_bytes):
            if block := files.read_regular(seen, block_bytes, offset=offset, follow=False).data:
                yield block
            if len(block) < block_bytes:
                return


def confinement_of(pid: int) -> tuple[str, list[str]]:
    """Return what limits a root process: its mount namespace, capabilities and system call filter."""
    limits = re.findall(r"^(?:CapBnd|Seccomp):.*$", proc_text(pid, "status"), re.MULTILINE)
    return proc_link(pid, "ns/mnt"), limits


def inner_id(pid: int, kind: str, outer: int) -> int:
    """Return a ``uid`` or ``gid`` of this machine as the user namespace of a process knows it."""
    for line in proc_text(pid, f"{kind}_map").splitlines():
        inside, outside, count = map(int, line.split())
        if outside <= outer < outside + count:
            return inside + outer - outside
    return outer
