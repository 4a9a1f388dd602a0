"""Listing and reading of the user's runbooks: all Markdown files under one directory."""

import os
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from engine.core.codec import Malformed
from engine.reports.incidents.runbooks.encoding import decode_text
from engine.reports.incidents.runbooks.entry import SearchEntry
from engine.reports.incidents.runbooks.markdown import parse_runbook

MAX_FILES = 100_000
MAX_BYTES = 1 << 20
"""Maximum number of bytes read from one file. The rest is ignored."""
_ENDINGS = (".md", ".markdown", ".mdown", ".mdx")
_SKIPPED_DIRECTORIES = frozenset({"node_modules", "__pycache__", "venv"})


class RunbookFileStamp(NamedTuple):
    """A file's modification time and size, used to detect changes."""

    changed_ns: int
    size: int


class RunbookListing(NamedTuple):
    """The Markdown files found under a directory."""

    files: Mapping[str, RunbookFileStamp]
    """The stamp of each file, keyed by its path relative to the directory."""
    left_out: tuple[str, ...]
    """Descriptions of the files that were unreadable or exceeded the limit."""


def list_runbook_files(directory: Path) -> RunbookListing:
    """List the Markdown files under a directory, skipping hidden and symlinked subdirectories.

    Raises:
        Malformed: The directory does not exist.
    """
    if not directory.is_dir():
        raise Malformed(
            f"{directory}: no such runbook directory; give the directory that contains your "
            "Markdown files"
        )
    errors: list[str] = []
    files: dict[str, RunbookFileStamp] = {}
    more = 0
    for path in _markdown(directory, errors):
        if len(files) >= MAX_FILES:
            more += 1
            continue
        try:
            found = path.stat()
        except OSError as error:
            errors.append(f"{path}: {error.strerror}")
            continue
        files[path.relative_to(directory).as_posix()] = RunbookFileStamp(
            found.st_mtime_ns, found.st_size
        )
    if more:
        errors.append(f"{more} files beyond the first {MAX_FILES:,}")
    return RunbookListing(files, tuple(errors))


def _markdown(directory: Path, errors: list[str]) -> Iterator[Path]:
    def on_error(error: OSError) -> None:
        errors.append(f"{error.filename}: {error.strerror}")

    for parent, directories, names in os.walk(directory, onerror=on_error):
        directories[:] = sorted(
            it for it in directories if it[0] != "." and it not in _SKIPPED_DIRECTORIES
        )
        yield from (Path(parent, it) for it in sorted(names) if it.lower().endswith(_ENDINGS))


def read_runbook(
    directory: Path, name: str, stamp: RunbookFileStamp, services: Sequence[str]
) -> SearchEntry:
    """Read and parse the named runbook file in the given directory.

    Raises:
        OSError: The file cannot be read.
    """
    with (directory / name).open("rb") as file:
        text = decode_text(file.read(MAX_BYTES))
    return parse_runbook(name, text, services, stamp.changed_ns // 1_000_000)
