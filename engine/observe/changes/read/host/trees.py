"""Lists and compares the files of release directories, within limits."""

import filecmp
import os
import posixpath
import time
from contextlib import suppress

import msgspec

from engine.observe.changes.host.releases import (
    GENERATED_DIRECTORIES,
    describe_files,
    is_migration,
    schema_statements,
)
from engine.observe.checks.host.read import proc
from engine.observe.host import files as host_files

MAX_ENTRIES = 20_000
"""Maximum number of files and directories that are listed in one tree. This takes about 0.1 s."""
MAX_COMPARED_BYTES = 4 << 20
"""Larger files of the same size are not compared."""
COMPARE_S = 1.5
_REVISION_FILES = ("REVISION", "VERSION", "RELEASE", "version.txt")


class Tree(msgspec.Struct, frozen=True):
    """The regular files below a directory, by relative path."""

    files: dict[str, os.stat_result]
    directories: list[str]
    is_complete: bool


def list_tree(root: str, suffixes: tuple[str, ...] = ("",)) -> Tree:
    """List the files with one of ``suffixes``, without following links or entering generated directories."""
    files: dict[str, os.stat_result] = {}
    directories, left = [root], MAX_ENTRIES
    for directory in directories:
        with suppress(OSError):
            for entry in sorted(host_files.entries(directory, left)):
                left -= 1
                path = posixpath.join(directory, entry.name)
                if entry.is_directory:
                    directories += [path] * (entry.name not in GENERATED_DIRECTORIES)
                elif entry.name.endswith(suffixes) and entry.is_file:
                    files[path[len(root) + 1 :]] = host_files.status(path, follow=False)
        if not left:
            break
    return Tree(files, directories, left > 0)


def compare_releases(old: str, new: str) -> tuple[str, bool]:
    """Return how two release directories differ, and whether the new one adds a migration."""
    if not (host_files.is_directory(old) and host_files.is_directory(new)):
        return "", False
    before, after = list_tree(old), list_tree(new)
    is_complete = before.is_complete and after.is_complete
    files = [("added", it) for it in after.files if _lacks(old, before, it)]
    has_migration = any(is_migration(path) for _, path in files)
    files += [("removed", it) for it in before.files if _lacks(new, after, it)]
    deadline = time.monotonic() + COMPARE_S
    # The files that were written last are the most likely to differ.
    common = sorted(after.files.keys() & before.files, key=lambda it: -after.files[it].st_mtime_ns)
    for path in common:
        size = after.files[path].st_size
        if size != before.files[path].st_size:
            files.append(("changed", path))
        elif size > MAX_COMPARED_BYTES or time.monotonic() > deadline:
            is_complete = False
        else:
            with suppress(OSError):
                if not filecmp.cmp(f"{old}/{path}", f"{new}/{path}", shallow=False):
                    files.append(("changed", path))
    has_migration = has_migration or _adds_schema_statement(old, new, files)
    revisions = [
        f"{name}: {_first_line(old, name)} -> {_first_line(new, name)}"
        for name in _REVISION_FILES
        if ("changed", name) in files
    ]
    return "\n".join([*revisions, describe_files(files, is_complete=is_complete)]), has_migration


def _adds_schema_statement(old: str, new: str, files: list[tuple[str, str]]) -> bool:
    deadline = time.monotonic() + COMPARE_S
    for _, path in files:
        if time.monotonic() > deadline:
            break
        found = schema_statements(proc.read_regular(f"{new}/{path}"))
        if found and found - schema_statements(proc.read_regular(f"{old}/{path}")):
            return True
    return False


def _lacks(root: str, tree: Tree, path: str) -> bool:
    return path not in tree.files and (
        tree.is_complete or not host_files.exists(f"{root}/{path}", follow=False)
    )


def _first_line(root: str, name: str) -> str:
    return proc.read_regular(f"{root}/{name}").partition("\n")[0][:80]
