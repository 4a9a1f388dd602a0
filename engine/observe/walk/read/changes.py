"""Finds the files of a service that have changed lately. No link is followed, and no file is opened."""

import math
import os
import re
import stat
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from engine.core.quantities import format_age
from engine.core.redaction import printable
from engine.observe.host import clock
from engine.observe.host.files import is_same_file
from engine.observe.host.processes import (
    open_files,
    path_in_root,
    proc_text,
    process_tree,
    root_of,
    status_numbers,
    without_root,
)
from engine.observe.host.readings import reading
from engine.observe.host.users import User
from engine.observe.walk.model import ChangedFile
from engine.observe.walk.read.paths import attributes_of

MAX_ENTRIES, MAX_CHANGED, RECENT_S, SEARCH_S = 100_000, 8, 86_400, 1.0
_NOT_SEARCHED = frozenset(
    {".git", "__pycache__", "cache", "log", "logs", "tmp", "temp", "sessions"}
)
_WRITTEN = re.compile(
    r"(?:\.(?:pid|lock|db|sqlite3?|rdb|aof|tmp|sw[op]|out|err)|[._]log|/log$)(?:[.-]\w+|[.-][\d_-]+(?:\.\w+)?)?$"
    r"|/var/log/"
)
MAX_WORKERS = 4
_WRITABLE_MAPPING = re.compile(r" rw-s [^/\n]*(/.*)")
_SETTINGS_OR_CODE = re.compile(
    r"\.(?:conf|cfg|cnf|ini|toml|ya?ml|xml|properties|env|htaccess"
    r"|php|inc|py|e?rb|pl|lua|sh|[cm]?js|ts|[jw]ar|twig|tm?pl|html|so|node|pem|crt|key)$"
    r"|(?:conf|settings|package)[^/]*\.json$|/(?:bin|conf|config|etc|node_modules|vendor|\w+-packages)/"
)
_ROTATED = re.compile(r"[.-]\d+(?:\.\w+)?$")
_SHARED = re.compile(r"/?|/(?:root|home|tmp|var|run|etc|srv|opt|usr(?:/local)?(?:/\w+)?|s?bin|lib)")
_PACKAGE_LISTS = Path("/var/lib/dpkg/info")


def name_stems(names: Iterable[str]) -> list[str]:
    """Return the names that a service's package may have, such as ``redis`` for ``redis-server``."""
    bare = [it.partition("@")[0] for it in names]
    stems = (
        it for name in bare for it in (name, *re.findall(r"^[a-z]+\d?(?![\d.a-z])|^[a-z]+", name))
    )
    return [it for it in dict.fromkeys(stems) if re.fullmatch(r"\w[\w.-]{2,}", it)]


def directories_named(names: Iterable[str], *, with_state: bool) -> Iterator[str]:
    """Yield where packages with these names keep their settings and code, and optionally their state."""
    bases = ("/etc", "/usr/lib", "/usr/share", "/opt", "/srv", *["/var/lib"] * with_state)
    yield from (f"{it}/{stem}" for stem in name_stems(names) for it in bases)


class ServiceRun(NamedTuple):
    """The users of a service, and the Unix times between which it last ran."""

    users: Sequence[User] = ()
    from_s: float = math.inf
    to_s: float = math.inf


def changed_files(
    pid: int, directories: Iterable[str], run: ServiceRun | None = None
) -> list[ChangedFile]:
    """Return the last changes below some directories of process ``pid``, except those of its own ``run``."""
    root, now_s = root_of(pid), clock.time_s()
    pending: list[str] = []
    for directory in (searched := list(directories)):
        with suppress(OSError):
            if directory.startswith("/") and not _SHARED.fullmatch(directory.rstrip("/")):
                pending.append(path_in_root(pid, directory))
    found = _recent_entries(list(dict.fromkeys(pending)), now_s - RECENT_S)
    for path in list(_state_files(pid, found)) if found else ():
        # A deletion on the way to a searched directory, such as one that an error names, counts.
        if not any(f"{root}{it}/".startswith(f"{path}/") for it in searched):
            found.pop(path, None)
    newest = sorted(found.items(), key=lambda it: -it[1].st_ctime)
    foreign = (it for it in newest if not _is_output(pid, *it, run or ServiceRun()))
    changed: list[ChangedFile] = []
    for path, status in islice(foreign, MAX_CHANGED):
        shown, age_s = printable(path.removeprefix(root)), max(0, now_s - status.st_ctime)
        if not stat.S_ISDIR(status.st_mode) or status.st_ctime > status.st_mtime + 1:
            changed.append(ChangedFile(shown, attributes_of(status), age_s))
        elif not any(it.is_missing for it in changed):
            missing = _missing_from(shown) if is_same_file(root, "/") else ""
            what = "deleted" if missing else "a file was deleted or renamed"
            changed.append(
                ChangedFile(missing or shown, f"{what} {format_age(1_000 * age_s)}", age_s, True)
            )
    return changed


def _is_output(pid: int, path: str, status: os.stat_result, run: ServiceRun) -> bool:
    """Check for data that a service's user wrote while the service ran, or a log that it can still write."""
    name, is_restricted = (
        path.removeprefix(root_of(pid)),
        status.st_ctime > status.st_mtime + 2,
    )
    if stat.S_ISDIR(status.st_mode):
        return not is_restricted and name.startswith(("/var/log/", "/run/"))
    if _is_written(path) and not _SETTINGS_OR_CODE.search(name):
        return any(_may_write(it, status) for it in run.users)
    is_own = any(0 < it.uid == status.st_uid for it in run.users) and stat.S_ISREG(status.st_mode)
    is_code = status.st_mode & stat.S_IXUSR or _SETTINGS_OR_CODE.search(name)
    return is_own and not (is_restricted or is_code) and run.from_s <= status.st_mtime <= run.to_s


def _may_write(user: User, status: os.stat_result) -> bool:
    shift = 6 if user.uid == status.st_uid else 3 * (status.st_gid in (user.gid, *user.groups))
    return not user.uid or bool(status.st_mode >> shift & 2)


def _state_files(pid: int, found: Mapping[str, os.stat_result]) -> Iterator[str]:
    """Yield the paths that a service writes itself. A later change of owner or mode still counts."""
    root, pids = root_of(pid), list(islice(process_tree(pid), MAX_WORKERS))
    yield from (f"{root}{it}" for it in _shared_memory(pid))
    opened = {it.target for own in pids for it in open_files(own) if it.is_written}
    users = {uid for it in pids for uid in status_numbers(it, "Uid")} - {0}
    for path, status in found.items():
        name = path.removeprefix(root)
        is_own = name in opened or (name.startswith("/var/lib/") and status.st_uid in users)
        is_written = status.st_ctime <= status.st_mtime + 2
        if is_own and is_written and not _SETTINGS_OR_CODE.search(name):
            yield path


def _shared_memory(pid: int) -> Iterator[str]:
    """Yield the files that a process or its first workers have mapped for writing."""
    for it in islice(process_tree(pid), MAX_WORKERS):
        yield from _WRITABLE_MAPPING.findall(proc_text(it, "maps"))


@reading("walk.recent_files", key=lambda pending, _: tuple(pending))
def _recent_entries(pending: list[str], since_s: float) -> dict[str, os.stat_result]:
    """Return the recent files, and the directories that changed later than all their entries."""
    found: dict[str, os.stat_result] = {}
    seen, count, deadline_s = set(pending), 0, time.monotonic() + SEARCH_S
    for directory in pending:
        if count > MAX_ENTRIES or time.monotonic() > deadline_s:
            break
        with suppress(OSError), os.scandir(directory) as entries:
            newest_s = 0.0
            for entry in entries:
                if (count := count + 1) > MAX_ENTRIES:
                    break
                status = entry.stat(follow_symlinks=False)
                newest_s = max(newest_s, status.st_ctime)
                if stat.S_ISDIR(status.st_mode):
                    if entry.name not in _NOT_SEARCHED and entry.path not in seen:
                        seen.add(entry.path)
                        pending.append(entry.path)
                elif status.st_ctime > since_s and not _is_own_writing(entry.path, status):
                    found[entry.path] = status
            if (own := Path(directory).lstat()).st_ctime > max(since_s, newest_s + 1):
                found[directory] = own
    return found


def _is_written(path: str) -> bool:
    return bool(_WRITTEN.search(path)) or without_root(path).startswith("/run/")


def _is_own_writing(path: str, status: os.stat_result) -> bool:
    """Check for a file that services write, unless it was given another owner or mode since."""
    if not (stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode)):
        return True
    return _is_written(path) and (
        status.st_ctime <= status.st_mtime + 2 or _ROTATED.search(path) is not None
    )


@reading("walk.missing_file")
def _missing_from(directory: str) -> str:
    """Return a file that a Debian package has installed in ``directory``, and that is gone."""
    prefix, deadline_s = f"\n{directory}/".encode(), time.monotonic() + SEARCH_S
    for listing in _PACKAGE_LISTS.glob("*.list"):
        with suppress(OSError):
            if time.monotonic() < deadline_s and prefix in (text := listing.read_bytes()):
                names = re.findall(re.escape(prefix) + rb"([^/\n]+)(?=\n)", text)
                paths = (f"{directory}/{os.fsdecode(it)}" for it in names)
                if missing := next((it for it in paths if not os.path.lexists(it)), ""):
                    return missing
    return ""
