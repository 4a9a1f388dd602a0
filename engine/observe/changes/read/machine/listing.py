"""Bounded searches for a machine's files and language packages."""

import os
import re
import stat
from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from itertools import islice

from engine.observe.changes.machine.listings import package_of
from engine.observe.host.files import entries
from engine.observe.host.files import status as host_status

MAX_ENTRIES = 4_000
"""For each directory."""
MAX_FILES = 256
_LEFTOVER = re.compile(r"(?:~|\.swp|\.rpmnew|\.rpmsave|\.dpkg-\w+|/tmp\.\w+)$")


class FileSearch:
    """Finds files by patterns, and notes whether a permission or a limit has hidden any."""

    def __init__(self, root: str = "") -> None:
        """``root`` is the directory that stands for ``/``. Results do not include it."""
        self.root = root
        self.is_complete = True

    def files(self, patterns: Iterable[str]) -> dict[str, os.stat_result]:
        """Return the regular files that match, without the leftovers of editors and package managers."""
        found = {
            path: status
            for path, status in self.matches(patterns)
            if stat.S_ISREG(status.st_mode) and not _LEFTOVER.search(path)
        }
        self.is_complete &= len(found) <= MAX_FILES
        return dict(islice(found.items(), MAX_FILES))

    def matches(self, patterns: Iterable[str]) -> Iterator[tuple[str, os.stat_result]]:
        """Yield the existing paths that match absolute patterns, each with its status."""
        for pattern in patterns:
            paths = [""]
            for step in pattern.split("/")[1:]:
                paths = [
                    f"{parent}/{name}"
                    for parent in paths[:MAX_FILES]
                    for name in (self.names(parent) if "*" in step else [step])
                    if fnmatchcase(name, step)
                ]
            yield from ((it, status) for it in paths if (status := self.status(it)))

    def names(self, directory: str) -> list[str]:
        """Return the sorted names in a directory, without hidden ones."""
        try:
            names = [it.name for it in entries(f"{self.root}{directory}/", MAX_ENTRIES)]
        except OSError as error:
            self._note(error)
            return []
        self.is_complete &= len(names) < MAX_ENTRIES
        return sorted(it for it in names if it[0] != ".")

    def status(self, path: str) -> os.stat_result | None:
        """Return the status of what a path leads to, or None if it cannot be read."""
        try:
            return host_status(self.root + path)
        except OSError as error:
            self._note(error)
            return None

    def package_directories(self, patterns: Iterable[str]) -> dict[str, os.stat_result]:
        """Return the directories that match. One that has several names appears once."""
        found: dict[tuple[int, int], tuple[str, os.stat_result]] = {}
        for path, status in self.matches(patterns):
            found.setdefault((status.st_dev, status.st_ino), (path, status))
        return dict(found.values())

    def packages(self, directory: str) -> dict[str, str]:
        """Return the packages in a pip, npm or gem directory, by the path that an installation writes.

        The version is included if the name of that path has it, which is not so for npm.
        """
        names = self.names(directory)
        if not directory.endswith("/node_modules"):
            return {f"{directory}/{it}": name for it in names if (name := package_of(it))}
        scoped = [
            f"{it}/{inner}"
            for it in names
            if it[0] == "@"
            for inner in self.names(f"{directory}/{it}")
        ]
        plain = [it for it in names if it[0] != "@"]
        return {f"{directory}/{it}": it for it in (*plain, *scoped)[:MAX_FILES]}

    def _note(self, error: OSError) -> None:
        self.is_complete &= isinstance(error, FileNotFoundError | NotADirectoryError)
