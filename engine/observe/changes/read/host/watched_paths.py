"""Records the paths that a scan has examined, so that the scan is repeated only after one has changed."""

from fnmatch import fnmatchcase

from engine.observe.changes.read.files import (
    TIMESTAMP_STEP_NS,
    FileReader,
    FileSignature,
    signature_of,
)
from engine.observe.host import clock as host_clock
from engine.observe.host import files as host_files
from engine.observe.host.whole_files import FileContent

MAX_ENTRIES = 1_000
"""Maximum number of names that are read from one directory."""
MAX_DIRECTORIES = 32
"""Maximum number of directories in which one wildcard is followed."""


class WatchedPaths:
    """Access to files and directories for one scan. Errors count as missing files."""

    def __init__(self, reader: FileReader) -> None:
        self.reader = reader
        self.denied: set[str] = set()
        """The files that exist but may not be read."""
        self._signatures: dict[str, FileSignature] = {}
        self._listings: dict[str, list[str]] = {}
        self._started_ns = host_clock.time_ns()

    def has_changed(self) -> bool:
        """Check whether any examined path may differ from what the scan found."""
        return any(
            _signature(path) != it or (it and abs(it[0] - self._started_ns) < TIMESTAMP_STEP_NS)
            for path, it in self._signatures.items()
        )

    def missing(self) -> set[str]:
        """Return the examined paths that did not exist."""
        return {path for path, it in self._signatures.items() if not it} - self.denied

    def watch(self, path: str) -> bool:
        """Add a path to the watched ones, and check whether it exists."""
        if path not in self._signatures:
            self._signatures[path] = _signature(path)
        return bool(self._signatures[path])

    def read(self, path: str) -> FileContent | None:
        """Return a regular file, or None if it is missing or not readable."""
        self.watch(path)
        try:
            return self.reader.read(path)
        except PermissionError:
            self.denied.add(path)
        except OSError, ValueError:
            pass
        return None

    def text(self, path: str) -> str:
        """Return a file's text, or "" if the file is missing or not readable."""
        file = self.read(path)
        return file.text if file else ""

    def names(self, directory: str) -> list[str]:
        """Return the sorted names in a directory."""
        if directory not in self._listings:
            self.watch(directory)
            self._listings[directory] = sorted(host_files.names(directory, MAX_ENTRIES))
        return self._listings[directory]

    def glob(self, pattern: str) -> list[str]:
        """Return the existing paths that match an absolute pattern. Wildcards skip hidden names."""
        paths = [""]
        for step in filter(None, pattern.split("/")):
            if any(it in step for it in "*?["):
                paths = [
                    f"{parent}/{name}"
                    for parent in paths[:MAX_DIRECTORIES]
                    for name in self.names(parent or "/")
                    if fnmatchcase(name, step) and (step[0] == "." or name[0] != ".")
                    if _is_directory(f"{parent}/{name}") or pattern.endswith(step)
                ]
            else:
                paths = [f"{it}/{step}" for it in paths]
        return [it for it in paths if it and self.watch(it)]


def _is_directory(path: str) -> bool:
    return host_files.is_directory(path)


def _signature(path: str) -> FileSignature:
    try:
        return signature_of(host_files.status(path))
    except OSError, ValueError:
        return ()
