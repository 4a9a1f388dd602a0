"""Reads the descendants, the network and the file system of a process from ``/proc``."""

import ipaddress
import os
import re
import stat
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath

from engine.core.procfs.read import read_children
from engine.core.procfs.tcp import decode_address

MAX_PROCESSES = 512
"""Maximum number of processes examined for one service."""
MAX_DESCRIPTORS = 4_096
"""Maximum number of open files examined for one process."""
MAX_PROC_BYTES = 4 << 20
"""Maximum size read from a file in ``/proc``: about 28,000 lines of a socket table."""
MAX_LINKS = 16
_LOCAL_ADDRESS = re.compile(r"-- ([\d.]+)\n\s+/32 host LOCAL")


def proc_text(pid: int | str, name: str) -> str:
    """Return a file below ``/proc/PID``, or an empty string if it cannot be read."""
    try:
        with Path(f"/proc/{pid}/{name}").open("rb") as file:
            return file.read(MAX_PROC_BYTES).decode(errors="replace")
    except OSError:
        return ""


def regular_text(path: str) -> str | None:
    """Return the start of a regular file, or None. A device or a FIFO is not opened."""
    blocks = list(_regular_blocks(path, 0, MAX_PROC_BYTES, 1))
    return blocks[0].decode(errors="replace") if blocks else None


def _regular_blocks(path: str, flags: int, block_bytes: int, max_blocks: int) -> Iterator[bytes]:
    """Yield the first blocks of a readable regular file. An empty file has one empty block."""
    with suppress(OSError, ValueError):
        # Hold the file while it is examined, so that the service cannot swap it for a device.
        held = os.open(path, os.O_PATH | flags)
        try:
            if stat.S_ISREG((status := os.fstat(held)).st_mode):
                with Path(f"/proc/self/fd/{held}").open("rb") as file:
                    # A file such as /proc/kmsg has the size 0, and is thus not consumed.
                    for at in range(0, max(status.st_size, 1), block_bytes)[:max_blocks]:
                        yield file.read(min(block_bytes, status.st_size - at))
        finally:
            os.close(held)


def status_numbers(pid: int, field: str) -> list[int]:
    """Return the numbers of one line of a process's status, such as ``Uid``."""
    line = re.search(rf"^{field}:(.*)$", proc_text(pid, "status"), re.MULTILINE)
    return [int(it) for it in line[1].split()] if line else []


def process_tree(pid: int, max_depth: int = 8, skip: Collection[int] = ()) -> Iterator[int]:
    """Yield a process and its descendants, parents first, without the subtrees in ``skip``."""
    pending = [(pid, 0)]
    for current, depth in pending:
        yield current
        if depth < max_depth and len(pending) < MAX_PROCESSES:
            children = [it for it in read_children(current) if it not in skip]
            pending += [(it, depth + 1) for it in children[: MAX_PROCESSES - len(pending)]]


def socket_inodes(pid: int) -> set[int]:
    """Return the inodes of a process's sockets. The set is empty if access is denied."""
    inodes: set[int] = set()
    with suppress(OSError), os.scandir(f"/proc/{pid}/fd") as entries:
        for _, entry in zip(range(MAX_DESCRIPTORS), entries, strict=False):
            with suppress(OSError):
                if (target := os.readlink(entry.path)).startswith("socket:["):  # noqa: PTH115
                    inodes.add(int(target[8:-1]))
    return inodes


def network_of(pid: int | str) -> int:
    """Return a number that identifies a process's network namespace, or 0 if the process is gone."""
    try:
        # Unlike /proc/PID/ns/net, this file is visible to all users.
        return Path(f"/proc/{pid}/net/dev").stat().st_ino
    except OSError:
        return 0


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


def path_in_root(pid: int, path: str) -> str:
    """Return the path under which this process sees a file of process ``pid``.

    The kernel would resolve an absolute link, such as ``/var/run``, in this process's root, and so
    lead from a container to a file of the host.
    """
    root = f"/proc/{pid}/root"
    if not path.startswith("/"):
        with suppress(OSError):
            path = str(Path(f"/proc/{pid}/cwd").readlink() / path)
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
                target = Path(root, *done, part).readlink()
            except OSError:
                done.append(part)
                continue
            if (links := links + 1) > MAX_LINKS:
                return root
            pending[:0] = target.parts
    return str(Path(root, *done))


def read_blocks(pid: int, path: str, block_bytes: int, max_blocks: int) -> Iterator[bytes]:
    """Yield the start of a regular file, which process ``pid`` knows as ``path``, if it is readable."""
    with suppress(ValueError):  # The path has a null byte.
        seen = path_in_root(pid, path)
        yield from filter(None, _regular_blocks(seen, os.O_NOFOLLOW, block_bytes, max_blocks))
