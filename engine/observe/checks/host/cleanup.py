"""The allow-list of files that may be deleted from a full filesystem, and how many to delete. No I/O."""

import hashlib
import posixpath
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from functools import partial
from typing import NamedTuple

import msgspec

from engine.core.quantities import format_size, pluralize
from engine.observe.checks.fix_readings import Cleanup
from engine.observe.checks.host.disks import FULL_BYTES, FULL_SHARE, PLENTY_BYTES, Filesystem

MAX_FILES = 2_000
"""Maximum number of files that one action deletes."""
MAX_SHOWN_FILES = 8
MAX_DIRECTORIES = 12
"""Maximum number of directories from which one action deletes logs. The approval names each."""
GOAL_SHARE = 0.25
GOAL_S, USEFUL_S = 1_800, 600
"""A cleanup aims at room for this much further growth, and is useless without room for that much."""
DATA_MARKERS = frozenset(
    {
        *("PG_VERSION", "ibdata1", "aria_log_control", "WiredTiger", "meta.properties"),
        *("leader-epoch-checkpoint", "CURRENT", "dump.rdb", "appendonlydir", "node.lock", ".git"),
    }
)
"""A directory with one of these entries belongs to a data store or a repository, and is not entered."""

_DATE = r"[-._]20\d\d-?[01]\d-?[0-3]\d(?:[-._]?\d{1,10})?"
_ROTATED = re.compile(
    r"(?:.+[._](?:log|err|out)|syslog|messages|maillog|cron|debug|dmesg|mail\.(?:info|warn))"
    rf"(?:\.\d{{1,3}}|{_DATE})(?:\.(?:gz|xz|bz2|zst))?"
)
_PROTECTED = re.compile(
    r"audit|backup|archive|binlog|commitlog|ledger|journal|transaction|compliance|security"
    r"|(?<![a-z])(?:auth(?:priv|entication|ori[sz]ation)?|sshd?|secure|sudo|bak|dumps?|bin|relay|wal|xlog|redo|undo|txn?|aof|oplog)(?![a-z])"
)
_DATA_SIGNATURES = (b"\xfebin", b"SQLite format 3", b"PGDMP", b"REDIS0", b"ZKLG")
_OPAQUE_SIGNATURES = (b"BZh", b"\x28\xb5\x2f\xfd")
_DUMP_HEADER = re.compile(rb"(?m)^-- (?:PostgreSQL database|MySQL|MariaDB) (?:cluster )?dump")
_SYSTEM_DIRECTORY = re.compile(
    r"/(?:(?:home(?:/[^/]+)?|media|mnt|opt|root|run|srv|var|var/lib|var/log|var/www)?"
    r"|(?:bin|boot|dev|etc|lib\w*|proc|sbin|sys|usr|var/lib/(?:docker|containerd|containers))(?:/.*)?)"
)


class Category(StrEnum):
    """A kind of file on the allow-list. The files that are easiest to replace come first."""

    PACKAGE_CACHE = "package-cache"
    BUILD_CACHE = "build-cache"
    DIRECTORIES = "named-directories"
    ROTATED_LOGS = "rotated-logs"
    JOURNAL = "journal"


_RECORDS = (Category.ROTATED_LOGS, Category.JOURNAL)


class ListedFile(NamedTuple):
    """A file as it was when it was listed. Files sort oldest first."""

    modified_ns: int
    path: str
    size_bytes: int
    inode: int = 0
    changed_ns: int = 0
    is_expiring: bool = False
    """Whether it is a copy of a log that logrotate is about to delete."""


class Listing(msgspec.Struct, frozen=True, kw_only=True):
    """The files that one action may delete, oldest first."""

    mount: str
    category: Category
    files: tuple[ListedFile, ...]
    goal_bytes: int
    """The deletion stops when the filesystem has this much free space."""
    caches: tuple[str, ...] = ()
    """The directories that are expendable as a whole, with their subdirectories."""
    goal_inodes: int = 0
    """The deletion also continues until this many inodes are free."""

    @property
    def size_bytes(self) -> int:
        """The space that the files take."""
        return sum(it.size_bytes for it in self.files)

    def reading(self) -> Cleanup:
        """Return the form of this listing that the agents get."""
        digest = hashlib.sha256(ascii((self.mount, self.category.value, self.files)).encode())
        lines = [_line(it) for it in self.files[:MAX_SHOWN_FILES]]
        directory = posixpath.commonpath([posixpath.dirname(it.path) for it in self.files] or [""])
        if (
            len(self.files) > 1
        ):  # The directories come first, because a notification may be cut short.
            lines[:0] = self._directory_lines()
        if rest := self.files[MAX_SHOWN_FILES:]:
            lines.append(f"and {len(rest):,} more")
        return Cleanup(
            category=self.category.value,
            listing=digest.digest(),
            size_bytes=self.size_bytes,
            lines=tuple(lines),
            directory=_printable(directory),
            count=len(self.files),
            is_expiring=all(file.is_expiring for file in self.files),
        )

    def _directory_lines(self) -> list[str]:
        """Return a line for each directory. Hundreds of subdirectories of a cache share one line."""
        directories = {posixpath.dirname(it.path) for it in self.files}
        caches = self.caches if len(directories) > MAX_DIRECTORIES else ()
        groups: dict[str, list[ListedFile]] = {}
        for file in self.files:
            above = (
                f"{it} and its subdirectories"
                for it in caches
                if file.path.startswith(posixpath.join(it, ""))
            )
            groups.setdefault(next(above, posixpath.dirname(file.path)), []).append(file)
        return [
            f"{pluralize(len(files), 'file')} in {_printable(name)} "
            f"({format_size(sum(it.size_bytes for it in files))}, {_date(files[0])} to {_date(files[-1])})"
            for name, files in groups.items()
        ]


def is_rotated_log(path: str) -> bool:
    """Check whether a path, relative to a log directory, names a rotated log that is no audit log or backup."""
    is_rotated = _ROTATED.fullmatch(posixpath.basename(path)) is not None
    return is_rotated and _PROTECTED.search(path.lower()) is None


def is_protected_log(path: str) -> bool:
    """Check whether a path, relative to a named directory, names a log such as an audit log."""
    is_log = path.endswith(".log") or _ROTATED.fullmatch(posixpath.basename(path)) is not None
    return is_log and _PROTECTED.search(path.lower()) is not None


def is_data(start: bytes) -> bool:
    """Check whether a file that begins with these bytes is a database's file or dump."""
    return start.startswith(_DATA_SIGNATURES) or _DUMP_HEADER.search(start) is not None


def is_binary(start: bytes) -> bool:
    """Check whether a file that begins with these bytes holds an archive or records instead of text.

    A log that was truncated while it was open begins with zeros. bzip2 and zstd are not unpacked.
    """
    return b"\0" in start.lstrip(b"\0") and not start.startswith(_OPAQUE_SIGNATURES)


def undated_name(path: str) -> str:
    """Return the path of an uncompressed log without its date, or an empty string if it has none."""
    found = re.fullmatch(f"(.+?){_DATE}", path)
    return found[1] if found else ""


def directory_objection(path: str) -> str:
    """Return why the settings may not name ``path`` as expendable, or an empty string."""
    if not path.startswith("/") or posixpath.normpath(path) != (path.rstrip("/") or "/"):
        return "is not a plain absolute path"
    is_system = path.startswith("//") or _SYSTEM_DIRECTORY.fullmatch(posixpath.normpath(path))
    return "holds system files or data" if is_system else ""


def choose_listings(
    disk: Filesystem,
    growth_bytes_per_s: float,
    found: Mapping[Category, Iterable[ListedFile]],
    caches: tuple[str, ...] = (),
) -> tuple[Listing, ...]:
    """Select the oldest files that bring a filesystem to its goal, or none if they would not help.

    Logs that their owner still keeps are selected only if caches and expiring copies are not enough.
    """
    expendable = {
        category: [file for file in files if file.is_expiring or category not in _RECORDS]
        for category, files in found.items()
    }
    choose = partial(_choose_listings, disk, growth_bytes_per_s, caches=caches)
    return choose(expendable) or choose(found)


def _choose_listings(
    disk: Filesystem,
    growth_bytes_per_s: float,
    found: Mapping[Category, Iterable[ListedFile]],
    caches: tuple[str, ...],
) -> tuple[Listing, ...]:
    total, full_bytes = disk.total_bytes, min(FULL_SHARE * disk.total_bytes, FULL_BYTES)
    roomy = min(GOAL_SHARE * total, 1.5 * PLENTY_BYTES)
    # A slow trend is urgent hours ahead, and a cleanup must take the filesystem out of that range.
    ahead = min(3 * disk.free_bytes, GOAL_SHARE * total) if growth_bytes_per_s else 0
    goal = int(min(total, max(roomy, ahead, growth_bytes_per_s * GOAL_S)))
    listings: list[Listing] = []
    free = disk.free_bytes
    for category in Category:
        files = sorted(found.get(category, ()))
        if category is Category.ROTATED_LOGS:
            files = _in_largest_directories(files)
        files = _oldest(files, goal - free)
        if category is Category.BUILD_CACHE:  # Docker can prune any part of its cache.
            files = [it._replace(size_bytes=min(it.size_bytes, goal - free)) for it in files]
        listing = Listing(
            mount=disk.mount.path,
            category=category,
            files=tuple(files),
            goal_bytes=goal,
            caches=caches,
        )
        if listing.size_bytes >= max(1, full_bytes / 10):
            listings.append(listing)
            free += listing.size_bytes
    useful = max(2 * full_bytes, min(roomy, growth_bytes_per_s * USEFUL_S))
    return tuple(listings) if free >= useful else ()


def choose_inode_listings(
    disk: Filesystem,
    inodes_per_s: float,
    found: Mapping[Category, Iterable[ListedFile]],
    caches: tuple[str, ...] = (),
) -> tuple[Listing, ...]:
    """Select the oldest files of the named directories, or none if they would not double the free inodes."""
    goal = int(min(disk.total_inodes, max(GOAL_SHARE * disk.total_inodes, inodes_per_s * GOAL_S)))
    count = min(MAX_FILES, max(0, goal - disk.free_inodes))
    listing = Listing(
        mount=disk.mount.path,
        category=Category.DIRECTORIES,
        files=tuple(sorted(found.get(Category.DIRECTORIES, ()))[:count]),
        goal_bytes=0,
        goal_inodes=goal,
        caches=caches,
    )
    return (listing,) if listing.size_bytes and len(listing.files) >= disk.free_inodes else ()


def _in_largest_directories(files: Sequence[ListedFile]) -> list[ListedFile]:
    sizes = Counter[str]()
    for it in files:
        sizes[posixpath.dirname(it.path)] += it.size_bytes
    largest = dict(sizes.most_common(MAX_DIRECTORIES))
    return [it for it in files if posixpath.dirname(it.path) in largest]


def _oldest(files: Sequence[ListedFile], needed_bytes: int) -> list[ListedFile]:
    chosen: list[ListedFile] = []
    for file in files[:MAX_FILES]:
        if needed_bytes <= 0:
            break
        chosen.append(file)
        needed_bytes -= file.size_bytes
    return chosen


def _line(file: ListedFile) -> str:
    date = f", {_date(file)}" if file.modified_ns else ""
    return f"{_printable(file.path)} ({format_size(file.size_bytes)}{date})"


def _date(file: ListedFile) -> str:
    return f"{datetime.fromtimestamp(max(0, file.modified_ns) // 10**9, UTC):%Y-%m-%d}"


def _printable(path: str) -> str:
    return "".join(it if it.isprintable() else "?" for it in path)
