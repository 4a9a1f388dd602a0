"""Finds the paths that a running service uses, and the access that it needs to each."""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import PurePosixPath
from typing import NamedTuple

from engine.observe.changes.machine.permissions import ENTER, READ, WRITE
from engine.observe.changes.machine.system_files import SYSTEM_FILES
from engine.observe.changes.read.files import real_path
from engine.observe.checks.collector import ServiceTarget
from engine.observe.checks.host.disks import mount_of
from engine.observe.checks.host.read import proc
from engine.observe.host import kernel
from engine.observe.host.files import link_target, names, status
from engine.observe.host.processes import proc_link, proc_path, proc_text
from engine.observe.host.users import User, process_user

MAX_PROCESSES = 6
MAX_DESCRIPTORS = 256
"""For each process."""
MAX_OPEN_FILES = 24
"""For each service. Those with the shortest paths are kept, because a database has thousands."""
_UNWATCHED = (
    *kernel.VIRTUAL_PATHS,
    "/run/user/",
    *(path for it in SYSTEM_FILES.all.values() for path in it.state_directories),
)


class Need(NamedTuple):
    """The permission bits that a path must grant."""

    own: int
    callers: int = 0
    """The bits that the service's callers need, to reach its socket."""


def service_users(target: ServiceTarget) -> set[User]:
    """Return the users of a service's first processes."""
    return set(filter(None, map(process_user, proc.processes_of(target)[:MAX_PROCESSES])))


def used_paths(target: ServiceTarget, named: Mapping[str, int]) -> dict[str, Need]:
    """Return the real paths that a service uses, and the directories above them.

    ``named`` has the paths in its configuration, each with the bits that it needs. Paths on network
    filesystems are left out, because examining them can block.
    """
    mounts = proc.mounts_of("self")
    needs: dict[str, Need] = {}

    def add(path: str, need: Need) -> None:
        own, callers = needs.get(path, Need(0))
        needs[path] = Need(own | need.own, callers | need.callers)

    def is_local(path: str) -> bool:
        mount = mount_of(path, mounts)
        return not (path.startswith(_UNWATCHED) or (mount and mount.is_network))

    pids = proc.processes_of(target)[:MAX_PROCESSES]
    for path, need in (*_of_processes(pids), *((it, Need(bits)) for it, bits in named.items())):
        if not (path.startswith("/") and path.isprintable() and is_local(path)):
            continue
        if not is_local(real := real_path(path)):
            continue
        add(real, need)
        to_link = map(real_path, PurePosixPath(path).parents) if real != path else ()
        for directory in (*map(str, PurePosixPath(real).parents), *to_link):
            add(directory, Need(ENTER, ENTER if need.callers else 0))
    return needs


def _of_processes(pids: Sequence[int]) -> Iterator[tuple[str, Need]]:
    sockets: set[str] = set()
    files: dict[str, int] = {}
    for pid in pids:
        if (directory := proc_link(pid, "cwd")) != "/":
            yield directory, Need(ENTER | WRITE)
        for name in names(proc_path(pid, "fd"), MAX_DESCRIPTORS):
            target = link_target(descriptor := proc_path(pid, f"fd/{name}"))
            if target.startswith("socket:["):
                sockets.add(target[8:-1])
            elif target[:1] == "/" and not (
                target.startswith(_UNWATCHED) or target.endswith(" (deleted)")
            ):
                files[target] = files.get(target, 0) | _opened_for(descriptor)
    rows = proc_text(pids[0], "net/unix").splitlines() if sockets else []
    bound = (it[7] for row in rows if len(it := row.split(None, 7)) == 8 and it[6] in sockets)
    for path in islice(dict.fromkeys(bound), MAX_OPEN_FILES):
        yield path, Need(WRITE, WRITE)
        yield posixpath.dirname(path), Need(ENTER | WRITE)
    for path in sorted(files, key=lambda it: (it.count("/"), it))[:MAX_OPEN_FILES]:
        yield path, Need(files[path])
        if files[path] & WRITE:
            yield posixpath.dirname(path), Need(ENTER | WRITE)


def _opened_for(descriptor: str) -> int:
    try:
        return status(descriptor, follow=False).st_mode >> 6 & (READ | WRITE)
    except OSError:
        return 0
