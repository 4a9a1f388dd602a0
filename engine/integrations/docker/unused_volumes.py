"""Finds a container that has recreated its data, because its volume is mounted at another path."""

import re
from collections.abc import Iterable
from itertools import islice
from pathlib import PurePosixPath

from engine.observe.host import files
from engine.observe.host.processes import arguments_of, path_in_root, proc_link
from engine.observe.topology.proxy.container_records import (
    ContainerMount,
    ContainerRecord,
    UnusedVolume,
)

MAX_DIRECTORIES, MAX_ENTRIES, MIN_SHARED = 64, 256, 3
_ANONYMOUS = re.compile(r"[\da-f]{64}")


def find_unused_volume(record: ContainerRecord, variables: Iterable[str]) -> UnusedVolume | None:
    """Compare the idle volumes of a running container with the directories that its settings name."""
    volumes = (it for it in record.mounts if it.volume and _is_kept(it) and not it.is_read_only)
    idle = {
        it: found
        for it in volumes
        if (found := _entries(record.pid, it.target)) and max(found.values()) < record.started_s
    }
    if not idle:
        return None
    words = (proc_link(record.pid, "cwd"), *variables, *arguments_of(record.pid))
    paths = (PurePosixPath(it.rpartition("=")[2]) for it in words)
    named = dict.fromkeys(
        str(at)
        for it in paths
        if it.is_absolute() and ":" not in str(it)
        for at in (it, *it.parents[:-1])
    )
    idle = {it: found for it, found in idle.items() if it.target not in named}
    for directory in islice(named, MAX_DIRECTORIES):
        if directory == "/" or ((holder := record.mount_of(directory)) and _is_kept(holder)):
            continue
        new = {
            name
            for name, at_s in _entries(record.pid, directory).items()
            if at_s >= record.created_s
        }
        for mount, old in idle.items():
            if len(new & old.keys()) >= max(MIN_SHARED, len(new) * 2 / 3):
                return UnusedVolume(mount, directory)
    return None


def _is_kept(mount: ContainerMount) -> bool:
    return not _ANONYMOUS.fullmatch(mount.volume)


def _entries(pid: int, directory: str) -> dict[str, float]:
    """Return when each entry of a container's directory was last written."""
    if not (path := path_in_root(pid, directory)):
        return {}
    return {
        name: status.st_mtime
        for name in files.names(path, MAX_ENTRIES)
        if (status := files.status_or_none(f"{path}/{name}", follow=False))
    }
