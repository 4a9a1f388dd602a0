"""Reads configuration files as a process sees them, which may be in a container."""

import posixpath
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from pathlib import Path

from engine.core.codec import Malformed
from engine.observe.host import clock, files
from engine.observe.host.config_files import read_unnoticed, resolve_below

MAX_PATHS, MAX_BYTES = 10_000, 4 << 20
"""The limits for one configuration. A file counts each time that it is included."""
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
        self._started_ns = clock.time_ns()

    def is_current(self) -> bool:
        """Check whether all files and directories that were consulted are unchanged."""
        return all(
            self._stamp(path) == stamp and abs(stamp[0] - self._started_ns) > CLOCK_TICK_NS
            for path, stamp in self._stamps.items()
        )

    def _stamp(self, path: str) -> tuple[int, ...]:
        try:
            found = files.status(self.resolve(path))
        except OSError, ValueError:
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
            return files.is_file(self._watch(path))
        except OSError, ValueError:
            return False

    def include(self, pattern: str) -> Iterator[str]:
        """Yield the text of each file that matches ``pattern``, or that is in a matching directory.

        Raises:
            Malformed: The configuration exceeds a limit.
        """
        for path in self._matches(pattern):
            try:
                data = read_unnoticed(self.resolve(path), MAX_BYTES + 1)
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
                entries = files.entries(self._watch("/".join(steps[:index])), MAX_PATHS)
                names = [it.name for it in entries]
                return [
                    "/".join((*steps[:index], it, *steps[index + 1 :]))
                    for it in names
                    if fnmatchcase(it, step) and not it.startswith(".") and not _is_pattern(it)
                ]
        return [posixpath.join(path, "*")] if files.is_directory(self._watch(path)) else None

    def resolve(self, path: str) -> Path:
        """Return where ``path`` is visible from this process.

        Raises:
            OSError: The links form a loop, or a directory cannot be searched.
        """
        return resolve_below(self._root, path)


def _is_pattern(path: str) -> bool:
    return any(it in path for it in "*?[")
