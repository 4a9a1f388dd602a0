"""Reads configuration files as a process sees them, which may be in a container."""

import errno
import os
import posixpath
import time
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from itertools import islice
from pathlib import Path

from engine.core.codec import Malformed

MAX_PATHS, MAX_BYTES = 10_000, 4 << 20
"""The limits for one configuration. A file counts each time that it is included."""
MAX_LINKS = 40
CLOCK_TICK_NS = 20_000_000
"""Two edits within this time can give a file the same timestamp."""


class ConfigFiles:
    """The files of one configuration, and the reasons why some could not be read."""

    def __init__(self, root: Path, notify: Callable[[str], object] = lambda _: None) -> None:
        """Read below ``root``, at which absolute paths and links start.

        ``notify`` gets each path before it is first consulted.
        """
        self._root, self._notify = root, notify
        self._paths = self._bytes = 0
        self.read: list[str] = []
        self.problems: list[str] = []
        self._stamps: dict[str, tuple[int, ...]] = {}
        self._started_ns = time.time_ns()

    def is_current(self) -> bool:
        """Check whether all files and directories that were consulted are unchanged."""
        return all(
            self._stamp(path) == stamp and abs(stamp[0] - self._started_ns) > CLOCK_TICK_NS
            for path, stamp in self._stamps.items()
        )

    def _stamp(self, path: str) -> tuple[int, ...]:
        try:
            found = self.resolve(path).stat()
        except (OSError, ValueError):
            return (0,)
        return found.st_ctime_ns, found.st_mtime_ns, found.st_dev, found.st_ino, found.st_size

    def _watch(self, path: str) -> Path:
        if path not in self._stamps:
            self._notify(path)
            self._stamps[path] = self._stamp(path)
        return self.resolve(path)

    def is_file(self, path: str) -> bool:
        """Check whether ``path`` is a visible regular file."""
        try:
            return self._watch(path).is_file()
        except (OSError, ValueError):
            return False

    def include(self, pattern: str) -> Iterator[str]:
        """Yield the text of each file that matches ``pattern``, or that is in a matching directory.

        Raises:
            Malformed: The configuration exceeds a limit.
        """
        for path in self._matches(pattern):
            try:
                data = self._content(path)
            except (OSError, ValueError) as error:
                self._report(pattern, path, error)
                continue
            self._bytes += len(data)
            if self._bytes > MAX_BYTES:
                raise Malformed(f"it is larger than {MAX_BYTES >> 20} MiB")
            self.read.append(path)
            yield data.decode("utf-8-sig", errors="replace")

    def find(self, pattern: str) -> list[str]:
        """Return the paths of the files that ``include`` would read.

        Raises:
            Malformed: The configuration exceeds a limit.
        """
        return list(filter(self.is_file, self._matches(pattern)))

    def _matches(self, pattern: str) -> Iterator[str]:
        pending = [pattern]
        while pending:
            path, self._paths = pending.pop(), self._paths + 1
            if self._paths + len(pending) > MAX_PATHS:
                raise Malformed(f"it includes more than {MAX_PATHS:,} paths")
            try:
                matches = self._expand(path)
            except (OSError, ValueError) as error:
                self._report(pattern, path, error)
                continue
            if matches is None:
                yield path
            else:
                pending += sorted(matches, reverse=True)

    def _report(self, pattern: str, path: str, error: Exception) -> None:
        if not (isinstance(error, FileNotFoundError | NotADirectoryError) and _is_pattern(pattern)):
            reason = error.strerror if isinstance(error, OSError) else "invalid path"
            self.problems.append(f"{path[:200]!r} cannot be read: {reason}.")

    def _expand(self, path: str) -> list[str] | None:
        """Expand the first wildcard in ``path``, or list its directory. Return None for a file."""
        steps = path.split("/")
        for index, step in enumerate(steps):
            if _is_pattern(step):
                with os.scandir(self._watch("/".join(steps[:index]))) as entries:
                    names = [it.name for it in islice(entries, MAX_PATHS)]
                return [
                    "/".join((*steps[:index], it, *steps[index + 1 :]))
                    for it in names
                    if fnmatchcase(it, step) and not it.startswith(".") and not _is_pattern(it)
                ]
        return [posixpath.join(path, "*")] if self._watch(path).is_dir() else None

    def _content(self, path: str) -> bytes:
        # Opening a device or a pipe can have effects, so the type is checked on a mere handle.
        handle = os.open(self.resolve(path), os.O_PATH | os.O_NOFOLLOW)
        try:
            pinned = Path(f"/proc/self/fd/{handle}")
            if not pinned.is_file():
                raise OSError(errno.EINVAL, "it is not a regular file")
            with open(pinned, "rb", opener=_open_unnoticed) as file:
                # The kernel's own files have the size 0, and some of them block a reader.
                return file.read(min(os.fstat(handle).st_size, MAX_BYTES + 1))
        finally:
            os.close(handle)

    def resolve(self, path: str) -> Path:
        """Return where ``path`` is visible from this process.

        Raises:
            OSError: The links form a loop, or a directory cannot be searched.
        """
        current, steps, links = self._root, path.split("/")[::-1], 0
        while steps:
            step = steps.pop()
            if step in ("", "."):
                continue
            if step == "..":
                current = current if current == self._root else current.parent
            elif (current / step).is_symlink():
                if (links := links + 1) > MAX_LINKS:
                    raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
                target = (current / step).readlink()
                steps += str(target).split("/")[::-1]
                current = self._root if target.is_absolute() else current
            else:
                current /= step
        return current


def _open_unnoticed(path: str, flags: int) -> int:
    """Keep the access time, by which the change log tells whether a service has loaded an edit."""
    try:
        return os.open(path, flags | os.O_NOATIME)
    except PermissionError:
        return os.open(path, flags)


def _is_pattern(path: str) -> bool:
    return any(it in path for it in "*?[")
