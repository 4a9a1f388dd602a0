"""Reading of the configuration files that containers mount from this machine."""

import os
from collections.abc import Collection, Mapping, Sequence
from itertools import islice
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.io.strict_path import StrictPath
from engine.core.types import ChangeKind
from engine.integrations.docker.config_rules import (
    BindMount,
    is_config_in,
    is_mounted_config,
    may_contain_config,
)
from engine.integrations.docker.parts import MOUNTED_FILE, RESTORE_KEY
from engine.observe.changes.observer import ContentFormat, Part, PartsReading, WriteAccess
from engine.observe.changes.read.files import FileReader, FileSignature, digest_text, signature_of
from engine.observe.changes.read.host.writers import ServiceWriters, only_reads

MAX_FILES = 64
"""Files of one mount. A directory with more is unlikely to hold only configuration."""
MAX_DIRECTORIES, MAX_ENTRIES = 32, 1_000
"""Directories of one mount and entries of one directory that are searched."""

Known = Mapping[tuple[str, ChangeKind, str], Part]


class _Listing(NamedTuple):
    directories: Mapping[str, FileSignature]
    files: tuple[str, ...]
    created: frozenset[str] = frozenset()
    """The files that the first listing of the mount did not have."""


class MountedFiles:
    """Reads one service's mounted configuration files. Unchanged ones cost one or two ``stat`` calls."""

    def __init__(self, service: str, reader: FileReader) -> None:
        self._service = service
        self._reader = reader
        self._listings: dict[BindMount, _Listing] = {}
        self._pids: Sequence[int] = ()
        self._access: dict[str, tuple[int, WriteAccess]] = {}
        """The access of ``_pids`` to each file, with the time of the change at which it was read."""

    def read(
        self,
        mounts: Sequence[BindMount],
        started_ms: int,
        known: Known,
        skipped: Collection[str],
        pids: Sequence[int] = (),
    ) -> PartsReading:
        """Read the files of ``mounts``, except those in ``skipped``.

        ``started_ms`` is when the service last started, in Unix milliseconds.
        """
        self._listings = {mount: it for mount, it in self._listings.items() if mount in mounts}
        if pids != self._pids or len(self._access) > MAX_ENTRIES:
            self._pids, self._access = pids, {}
        parts: dict[str, Part] = {}
        unreadable: list[str] = []
        for mount in mounts:
            try:
                paths = self._paths(mount)
            except OSError as error:
                paths = ()
                unreadable += self._problem(mount, mount.source, error)
            for path in (it for it in paths if it not in skipped):
                try:
                    parts[path] = self._part(mount, path, started_ms, known)
                except OSError as error:
                    unreadable += self._problem(mount, path, error)
        removed = tuple(
            key
            for key, it in known.items()
            if it.service == self._service
            and it.restore.get(RESTORE_KEY) == MOUNTED_FILE
            and it.name not in parts
            and any(Path(it.name).is_relative_to(mount.source) for mount in mounts)
            and _is_deleted(it.name)
        )
        return PartsReading(
            parts=tuple(parts.values()), removed=removed, unreadable=tuple(unreadable)
        )

    def _paths(self, mount: BindMount) -> tuple[str, ...]:
        before = self._listings.get(mount)
        if before is not None and _is_unchanged(before):
            return before.files
        source = StrictPath(mount.source)
        if not source.is_dir():
            return (mount.source,) if source.is_file() and is_mounted_config(mount) else ()
        listing = _list(mount)
        if before is not None and len(before.files) < MAX_FILES:
            new = set(listing.files) - set(before.files)
            listing = listing._replace(created=(before.created | new) & set(listing.files))
        self._listings[mount] = listing
        return listing.files

    def _part(self, mount: BindMount, path: str, started_ms: int, known: Known) -> Part:
        part = self._reader.part(self._service, ChangeKind.CONFIG, path)
        if not Path(self._reader.read(path).real_path).is_relative_to(Path(mount.source).resolve()):
            raise FileNotFoundError(path)  # The container has replaced the file with a link.
        part = replace(part, is_loaded=_may_be_loaded(path, part.changed_ms, started_ms))
        if mount.is_secret:
            return replace(
                part, content=digest_text(part.content), format=ContentFormat.SECRET, restore={}
            )
        if not part.restore:
            return part
        restore = {**part.restore, RESTORE_KEY: MOUNTED_FILE}
        if path == mount.source:
            restore["in_place"] = "1"  # A running container keeps the inode that it has mounted.
        elif (
            path in self._listings[mount].created or "created" in known.get(part.key, part).restore
        ):
            restore["created"] = path
        access = self._write_access(mount, part, known.get(part.key, part).write_access)
        return replace(part, restore=restore, write_access=access)

    def _write_access(self, mount: BindMount, part: Part, earlier: WriteAccess) -> WriteAccess:
        if mount.is_read_only:
            return WriteAccess.NONE
        read_ms, access = self._access.get(part.name, (-1, earlier))
        if read_ms != part.changed_ms:
            writers = ServiceWriters(self._pids)
            inside = str(mount.target / Path(part.name).relative_to(mount.source))
            access = writers.access(inside, self._reader.read(part.name), earlier)
            if not inside.endswith(".php") and any(
                only_reads(it, part.content) for it in writers.programs
            ):
                access = WriteAccess.NONE
            self._access[part.name] = (part.changed_ms, access)
        return access

    def _problem(self, mount: BindMount, path: str, error: OSError) -> list[str]:
        is_expected = path != mount.source or may_contain_config(mount, PurePosixPath())
        if not isinstance(error, PermissionError) or not is_expected:
            return []
        return [f"Changes to {path} of {self._service} are not seen: read access is needed."]


def _list(mount: BindMount) -> _Listing:
    directories: dict[str, FileSignature] = {}
    files: list[str] = []
    queue = [PurePosixPath()]
    for relative in islice(queue, MAX_DIRECTORIES):
        directory = Path(mount.source, relative)
        try:
            directories[str(directory)] = signature_of(directory.stat())
            with os.scandir(directory) as scan:
                entries = sorted(islice(scan, MAX_ENTRIES), key=lambda it: it.name)
        except OSError:
            if not relative.parts:
                raise
            continue
        for entry in entries:
            below = relative / entry.name
            if entry.is_dir(follow_symlinks=False) and may_contain_config(mount, below):
                queue.append(below)
            elif entry.is_file(follow_symlinks=False) and is_config_in(mount, below):
                files.append(entry.path)
    return _Listing(directories, tuple(files[:MAX_FILES]))


def _is_unchanged(listing: _Listing) -> bool:
    try:
        return all(signature_of(Path(it).stat()) == was for it, was in listing.directories.items())
    except OSError:
        return False


def _is_deleted(path: str) -> bool:
    try:
        Path(path).lstat()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False


def _may_be_loaded(path: str, changed_ms: int, started_ms: int) -> bool:
    """Check whether the service has started, or anything may have read the file, since its change."""
    if started_ms >= changed_ms or Path(path).stat().st_atime_ns // 1_000_000 > changed_ms:
        return True
    return bool(os.statvfs(path).f_flag & os.ST_NOATIME)
