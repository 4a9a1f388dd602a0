"""A bounded search for the files on the allow-list, on a filesystem that is short of space."""

import json
import os
import posixpath
import re
import stat
import time
import zlib
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.observe.checks.collector import CheckContext
from engine.observe.checks.fix_readings import Cleanup
from engine.observe.checks.host import cleanup
from engine.observe.checks.host.cleanup import Category, ListedFile, Listing
from engine.observe.checks.host.disks import Filesystem
from engine.observe.checks.host.read import proc
from engine.observe.checks.host.read.filesystem_identity import FilesystemIdentity
from engine.observe.checks.host.read.rotation import read_policies
from engine.observe.checks.host.read.safe_files import (
    is_unchanged,
    listed_file,
    open_directory,
    open_unused,
)
from engine.observe.checks.host.rotation import RotationPolicy, expiring_copy_of, is_about_to_expire
from engine.observe.host import files as host_files
from engine.observe.host.effects import ProgramTest
from engine.observe.host.local import HOST
from engine.observe.host.readings import reading

MAX_ENTRIES = 30_000
MAX_SEARCH_S, MAX_ELAPSED_S = 1.0, 3.0
"""The limits on the CPU time and on the duration of the search for one category."""
DOCKER_TIMEOUT_S = 2.0
MIN_AGE_MS = 3_600_000
"""A younger cached package or file in a named directory may be about to be used."""
DATED_LOG_MS = 25 * 3_600_000
"""How long a program may keep writing to a log that has a date in its name."""
RECHECK_MS, RETRY_MS = 10_000, 60_000
"""How often a listing is compared with the disk, and how often a search without result is repeated."""
MAX_KEPT_LISTINGS = 16
BUILD_CACHE_NAME = "Docker's unused build cache"
CONTAINERD_CONFIG = "/etc/containerd/config.toml"
_START_BYTES = 4_096
_MAX_XZ_MEMORY_BYTES = 80 << 20
_ARCHIVED_JOURNAL = re.compile(
    r".+@(?:[0-9a-f]{32}-[0-9a-f]{16}-([0-9a-f]{16})\.journal|([0-9a-f]{16})-[0-9a-f]{16}\.journal~)"
)
_DOCKER_SIZE = re.compile(r"(\d+(?:\.\d+)?)([kMGT]?)B")


class AllowList(msgspec.Struct, frozen=True, kw_only=True):
    """The directories in which each category of expendable files is looked for."""

    logs: tuple[str, ...] = ("/var/log",)
    journals: tuple[str, ...] = ("/var/log/journal", "/run/log/journal")
    packages: tuple[str, ...] = tuple(
        f"/var/cache/{it}" for it in ("apt/archives", "dnf", "libdnf5", "yum", "zypp/packages")
    )
    named: tuple[str, ...] = ()
    """The directories that the user names in the settings."""
    logrotate: str = "/etc/logrotate.conf"
    """The configuration that decides which of the rotated logs are expendable."""


class _Search(NamedTuple):
    is_critical: bool
    checked_ms: int
    listings: tuple[Listing, ...]
    readings: tuple[Cleanup, ...]


class CleanupFinder:
    """Lists what may be deleted from each filesystem. A listing stays the same while its files do."""

    def __init__(self, allowed: AllowList) -> None:
        self._allowed = allowed
        self._searches: dict[str, _Search] = {}
        self._listings: dict[bytes, Listing] = {}

    def listing(self, digest: bytes) -> Listing | None:
        """Return a recent listing. It outlasts its finding, which an earlier step of a plan may end."""
        return self._listings.get(digest)

    def keep_only(self, mounts: Collection[str]) -> None:
        """Forget the searches on all filesystems but ``mounts``."""
        self._searches = {key: it for key, it in self._searches.items() if key in mounts}

    def cleanups(
        self,
        disk: Filesystem,
        growth_bytes_per_s: float,
        context: CheckContext,
        *,
        is_critical: bool,
        inodes_per_s: float = 0,
    ) -> tuple[Cleanup, ...]:
        """Return what to delete from ``disk``, or nothing if the allow-list cannot free a useful amount.

        With ``inodes_per_s``, the filesystem is short of inodes instead of space.
        """
        mount, now_ms = disk.mount.path, context.now_ms
        known = self._searches.get(mount)
        if known is not None and known.is_critical >= is_critical:
            if abs(now_ms - known.checked_ms) < (RECHECK_MS if known.listings else RETRY_MS):
                return known.readings
            if known.listings and all(map(_still_exists, known.listings)):
                self._searches[mount] = known._replace(checked_ms=now_ms)
                return known.readings
        try:
            found = self._search(mount, context)
        except OSError:
            return ()
        caches = (*self._allowed.named, *self._allowed.packages)
        if inodes_per_s:
            listings = cleanup.choose_inode_listings(disk, inodes_per_s, found, caches)
        else:
            listings = cleanup.choose_listings(disk, growth_bytes_per_s, found, caches)
        if not listings and known is not None and _free_enough(known.listings, disk):
            listings = known.listings  # On a busy machine, the search may have ended early.
        readings = tuple(it.reading() for it in listings)
        self._searches[mount] = _Search(is_critical, now_ms, listings, readings)
        current = {it.listing for search in self._searches.values() for it in search.readings}
        kept = list(self._listings.items())
        self._listings = {
            **{key: it for key, it in kept if key in current},
            **dict(kept[-MAX_KEPT_LISTINGS:]),
            **{it.listing: listing for it, listing in zip(readings, listings, strict=True)},
        }
        return readings

    @reading("disk.expendable", key=lambda _self, mount, _: mount)
    def _search(self, mount: str, context: CheckContext, /) -> dict[Category, list[ListedFile]]:
        """List the expendable files. This is one reading, because it examines the files' contents."""
        allowed, policies = self._allowed, read_policies(self._allowed.logrotate)
        before_ns = (context.now_ms - MIN_AGE_MS) * 1_000_000
        logs = (
            it._replace(is_expiring=is_about_to_expire(it.path, _age_days(it, context), policies))
            for root, it in _walk((*allowed.logs, *_log_directories(context)), mount)
            if cleanup.is_rotated_log(it.path.removeprefix(root))
            if _will_expire(it, policies) and _is_free(it, is_log=True)
        )
        packages = (
            it
            for _, it in _walk(allowed.packages, mount)
            if it.path.endswith((".deb", ".rpm")) and it.changed_ns < before_ns and _is_free(it)
        )
        named = (
            it
            for root, it in _walk([it for it in allowed.named if not _is_in_store(it)], mount)
            if it.modified_ns < before_ns
            and not cleanup.is_protected_log(it.path.removeprefix(root))
            and not _may_be_current(it, context.now_ms)
            and _is_free(it)
        )
        has_docker = any(it.containers for it in context.services)
        found = {
            Category.PACKAGE_CACHE: set(packages),
            Category.BUILD_CACHE: set(_build_cache(mount) if has_docker else ()),
            Category.DIRECTORIES: set(named),
            Category.ROTATED_LOGS: set(logs),
            Category.JOURNAL: set(_journal(allowed.journals, mount)),
        }
        seen: set[str] = set()
        distinct: dict[Category, list[ListedFile]] = {}
        for category, files in found.items():
            distinct[category] = [it for it in files if it.path not in seen]
            seen |= {it.path for it in files}
        return distinct


def _walk(roots: Sequence[str], mount: str) -> Iterator[tuple[str, ListedFile]]:
    """Yield each file below ``roots`` with its root, without following links or entering other mounts."""
    end_s, cpu_end_s = time.monotonic() + MAX_ELAPSED_S, time.thread_time() + MAX_SEARCH_S
    seen, disk = 0, FilesystemIdentity(mount)
    mounts = proc.mounts_of("self")
    # A bind mount has the same device number, but may be a volume.
    inner = {it.path for it in mounts}
    remote = [it.path for it in mounts if it.is_network]
    starts = [mount if Path(mount).is_relative_to(it) else it for it in dict.fromkeys(roots)]
    pending = deque(
        (root, start)
        for root, start in zip(dict.fromkeys(roots), starts, strict=True)
        if not any(Path(start).is_relative_to(it) for it in remote)
    )
    while pending and seen < MAX_ENTRIES:
        root, path = pending.popleft()
        with suppress(OSError), open_directory(path) as directory:
            if not disk.holds(directory) or _has_data_marker(directory):
                continue
            with os.scandir(directory) as entries:
                for entry in entries:
                    seen += 1
                    is_late = time.monotonic() > end_s or time.thread_time() > cpu_end_s
                    if seen > MAX_ENTRIES or is_late:
                        return
                    if (full := posixpath.join(path, entry.name)) in inner:
                        continue
                    with suppress(OSError):
                        status = entry.stat(follow_symlinks=False)
                        if stat.S_ISDIR(status.st_mode):
                            pending.append((root, full))
                        elif stat.S_ISREG(status.st_mode) and status.st_nlink == 1:
                            yield root, listed_file(full, status)


def _has_data_marker(directory: int) -> bool:
    return any(
        os.access(it, os.F_OK, dir_fd=directory, follow_symlinks=False)
        for it in cleanup.DATA_MARKERS
    )


def _is_in_store(directory: str) -> bool:
    """Check whether a directory is part of a data store, as PostgreSQL's ``pg_wal`` is."""
    markers = cleanup.DATA_MARKERS - {".git", "CURRENT", "dump.rdb"}  # Also found beside caches.
    return any(
        host_files.exists(it / name, follow=False)
        for it in Path(directory).parents
        for name in markers
    )


def _will_expire(file: ListedFile, policies: Sequence[RotationPolicy]) -> bool:
    """Check whether logrotate will delete a file. It leaves the copies of a log that is gone or is a link."""
    with suppress(OSError):
        log = expiring_copy_of(file.path, policies)
        return bool(log) and stat.S_ISREG(host_files.status(log, follow=False).st_mode)
    return False


def _age_days(file: ListedFile, context: CheckContext) -> float:
    return (context.now_ms - file.modified_ns / 1_000_000) / 86_400_000


def _may_be_current(file: ListedFile, now_ms: int) -> bool:
    """Check whether a dated log may be the one that its program opens for each line, as PHP does."""
    undated = cleanup.undated_name(file.path)
    if not undated or file.modified_ns < (now_ms - DATED_LOG_MS) * 1_000_000:
        return False
    with suppress(OSError):
        return not stat.S_ISREG(host_files.status(undated, follow=False).st_mode)
    return True


def _is_free(file: ListedFile, *, is_log: bool = False) -> bool:
    """Check whether a file can be deleted, is not open, and does not hold a database's data."""
    if not host_files.is_accessible(posixpath.dirname(file.path), os.W_OK):
        return False
    try:
        with open_unused(file) as (_, descriptor):
            start = os.read(descriptor, _START_BYTES)
    except OSError:
        return False
    with suppress(zlib.error):
        start = zlib.decompressobj(wbits=31).decompress(start, _START_BYTES) or start
    with suppress(ImportError):
        import lzma  # Some builds of Python lack it. An xz file then counts as binary.

        with suppress(lzma.LZMAError):
            unpacker = lzma.LZMADecompressor(lzma.FORMAT_XZ, _MAX_XZ_MEMORY_BYTES)
            start = unpacker.decompress(start, _START_BYTES) or start
    return not cleanup.is_data(start) and not (is_log and cleanup.is_binary(start))


def _free_enough(listings: Sequence[Listing], disk: Filesystem) -> bool:
    """Check whether earlier listings are still valid, and would free a useful amount."""
    count, size_bytes = sum(len(it.files) for it in listings), sum(it.size_bytes for it in listings)
    is_of_inodes = any(it.goal_inodes for it in listings)
    doubles = (
        count >= disk.free_inodes
        if is_of_inodes
        else size_bytes >= max(disk.free_bytes, disk.total_bytes // 10)
    )
    return doubles and all(map(_still_exists, listings))


def _still_exists(listing: Listing) -> bool:
    if listing.category is Category.BUILD_CACHE:
        return True
    try:
        if listing.category is Category.JOURNAL:
            return all(
                host_files.status(it.path, follow=False).st_ino == it.inode for it in listing.files
            )
        return all(
            is_unchanged(it, host_files.status(it.path, follow=False)) for it in listing.files
        )
    except OSError:
        return False


def _log_directories(context: CheckContext) -> list[str]:
    """Return the directories named ``log`` or ``logs`` in which a service of the host writes a log."""
    return sorted(
        {
            posixpath.dirname(path)
            for service in context.services
            if not service.containers
            for pid in proc.processes_of(service)
            for path, _ in proc.written_files(pid)
            if re.search(r"/logs?/[^/]+[._]log$", path) and cleanup.is_rotated_log(f"{path}.1")
        }
    )


def _journal(roots: Sequence[str], mount: str) -> list[ListedFile]:
    """Return the archived files of the largest local journal, dated by their first entry as journalctl does."""
    if not host_files.which("journalctl"):
        return []
    journals: dict[str, list[ListedFile]] = {}
    for _, file in _walk(roots, mount):
        directory, name = posixpath.split(file.path)
        archived = _ARCHIVED_JOURNAL.fullmatch(name)
        is_local = re.fullmatch(r"[0-9a-f]{32}", posixpath.basename(directory))
        if archived and is_local and host_files.is_accessible(directory, os.W_OK):
            first_ns = min(1_000 * int(archived[1] or archived[2], 16), file.modified_ns)
            journals.setdefault(directory, []).append(file._replace(modified_ns=first_ns))
    return max(journals.values(), key=lambda files: sum(it.size_bytes for it in files), default=[])


def _build_cache(mount: str) -> list[ListedFile]:
    with suppress(OSError):
        if FilesystemIdentity(mount).holds(_layer_directory()):
            return [ListedFile(0, BUILD_CACHE_NAME, build_cache_bytes()[1])]
    return []


def _layer_directory() -> str:
    """Return where Docker keeps layers. With the containerd image store, that is containerd's directory."""
    root, _, info = _docker("info", "--format", "{{.DockerRootDir}}\n{{json .}}").partition("\n")
    # A containerd that Docker has started itself keeps its files in Docker's directory.
    if "io.containerd.snapshotter" not in info or "/docker/containerd/containerd.sock" in info:
        return root
    top_level = re.split(r"(?m)^[ \t]*\[", proc.read(CONTAINERD_CONFIG))[0]
    configured = re.search(r"""(?m)^[ \t]*root *= *["']([^"']+)""", top_level)
    return configured[1] if configured else "/var/lib/containerd"


def build_cache_bytes(timeout_s: float = DOCKER_TIMEOUT_S) -> tuple[int, int]:
    """Return the size of Docker's build cache, and the size of its unused part.

    Raises:
        OSError: Docker does not report the sizes.
    """
    for line in _docker("system", "df", "--format", "{{json .}}", timeout_s=timeout_s).splitlines():
        with suppress(ValueError, KeyError, TypeError):
            row = json.loads(line)
            if row["Type"] == "Build Cache":
                return _bytes_of(row["Size"]), _bytes_of(row["Reclaimable"])
    raise OSError("docker does not report the size of its build cache")


def _bytes_of(text: str) -> int:
    if (found := _DOCKER_SIZE.match(text)) is None:
        raise ValueError(text)
    return int(float(found[1]) * 1_000 ** ("", "k", "M", "G", "T").index(found[2]))


def _docker(*arguments: str, timeout_s: float = DOCKER_TIMEOUT_S) -> str:
    argv = ("docker", *arguments)
    done = HOST.run(ProgramTest.SYSTEM_QUERY, argv, timeout_s, variables=os.environ)
    if done.returncode:
        raise OSError(f"docker {arguments[0]} failed")
    return done.stdout.decode(errors="replace")
