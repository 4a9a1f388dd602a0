"""Reads the commit of a git checkout from its files, and runs git only after a change."""

import os
import re
from collections.abc import Sequence
from functools import lru_cache

import msgspec

from engine.observe.changes.access.git import Git
from engine.observe.changes.host.references import absolute
from engine.observe.changes.host.releases import SCHEMA_STATEMENT, describe_files, is_migration
from engine.observe.changes.read.host.watched_paths import WatchedPaths
from engine.observe.host import files as host_files

MAX_COMMITS = 20
MAX_OUTPUT_BYTES = 1 << 20
TIMEOUT_S = 3.0
LISTING_TIMEOUT_S = 10.0
_COMMIT = re.compile(r"[0-9a-f]{40}(?:[0-9a-f]{24})?")
_STATUS_WORDS = {"A": "added", "D": "removed"}


class Head(msgspec.Struct, frozen=True):
    """The commit that is checked out, and when it was checked out."""

    commit: str
    changed_ms: int
    branch: str = ""
    """Empty if no branch is checked out."""


class CommitRange(msgspec.Struct, frozen=True):
    """What git reports about the step from one commit to another."""

    author: str = ""
    details: str = ""
    has_migration: bool = False


def read_head(checkout: str, paths: WatchedPaths) -> Head | None:
    """Return the commit of a checkout or linked worktree, or None if it cannot be read."""
    directory = f"{checkout}/.git"
    if not host_files.is_directory(directory):
        directory = absolute(checkout, paths.text(directory).removeprefix("gitdir:").strip())
    head = paths.read(f"{directory}/HEAD")
    if head is None:
        return None
    commit, changed_ms = head.text.strip(), head.changed_ms
    name = commit.removeprefix("ref: ") if commit.startswith("ref: refs/") else ""
    if name:
        common = absolute(directory, paths.text(f"{directory}/commondir").strip())
        if name == "refs/heads/.invalid":
            return _reftable_head(checkout, (directory, common), paths)
        if loose := paths.read(f"{common}/{name}"):
            commit, changed_ms = loose.text.strip(), max(changed_ms, loose.changed_ms)
        else:
            rows = (it.partition(" ") for it in paths.text(f"{common}/packed-refs").splitlines())
            commit = next((it[0] for it in rows if it[2] == name), "")
    branch = name.removeprefix("refs/heads/")
    return Head(commit, changed_ms, branch) if _COMMIT.fullmatch(commit) else None


def is_tracked(checkout: str, path: str, paths: WatchedPaths) -> bool:
    """Check whether git's index has a file. Without a readable index, every file counts as tracked."""
    try:
        index = paths.reader.read(f"{checkout}/.git/index")
    except OSError:
        return True
    # Version 4 of the index compresses the paths.
    if not index.is_complete or index.data[4:8] == b"\0\0\0\4":
        return True
    name = os.fsencode(os.path.relpath(path, checkout))
    return bytes([len(name) & 0xFF]) + name + b"\0" in index.data


def describe_range(checkout: str, old: str, new: str) -> CommitRange:
    """Return the commits and files between two commits. The result is empty if git fails."""
    if not (_COMMIT.fullmatch(old) and _COMMIT.fullmatch(new)):
        return CommitRange()
    log = _git(checkout, "log", f"-{MAX_COMMITS}", "--format=%m %h %an: %s", f"{old}...{new}")
    listing = _git(checkout, "diff-tree", "-r", "--name-status", "--no-renames", old, new)
    rows = (it.partition("\t") for it in listing.splitlines())
    files = [(_STATUS_WORDS.get(status, "changed"), path) for status, _, path in rows]
    commits = [
        f"{'removed' if it[0] == '<' else 'new'} commit {it[2:200]}"
        for it in log.splitlines()
        if it
    ]
    # After a step back, the author of the older commit has not made the change.
    is_forward = any(it.startswith("new") for it in commits)
    search = ("-r", "--name-only", "--no-textconv", "--regexp-ignore-case", f"-G{SCHEMA_STATEMENT}")
    has_migration = any(status == "added" and is_migration(path) for status, path in files) or (
        is_forward and bool(_git(checkout, "diff-tree", *search, old, new))
    )
    return CommitRange(
        author=_git(checkout, "log", "-1", "--format=%an", new).strip() if is_forward else "",
        details="\n".join([*commits, describe_files(files)]) if commits else "",
        has_migration=has_migration,
    )


def list_commit(checkout: str, commit: str) -> list[str] | None:
    """Return one line of ``git ls-tree`` for each file of a commit, or None if git fails."""
    try:
        return Git(checkout, timeout_s=LISTING_TIMEOUT_S).records("ls-tree", "-rz", commit)
    except OSError:
        return None


def _reftable_head(checkout: str, directories: Sequence[str], paths: WatchedPaths) -> Head | None:
    tables = list(filter(None, (paths.read(f"{it}/reftable/tables.list") for it in directories)))
    try:
        commit, branch = _ask_for_head(checkout, tuple(it.data for it in tables))
    except OSError:
        paths.denied.add(f"{checkout}/.git")
        return None
    changed_ms = max((it.changed_ms for it in tables), default=0)
    return Head(commit, changed_ms, branch) if _COMMIT.fullmatch(commit) else None


@lru_cache(maxsize=64)
def _ask_for_head(checkout: str, _tables: tuple[bytes, ...]) -> tuple[str, str]:
    """Run git once for each version of the reference tables, which are binary."""
    return Git(checkout, timeout_s=TIMEOUT_S).head()


def _git(checkout: str, *arguments: str) -> str:
    """Return the start of git's output, or "" if it fails."""
    try:
        output = Git(checkout, timeout_s=TIMEOUT_S).run(*arguments, "--")
    except OSError:
        return ""
    return output[:MAX_OUTPUT_BYTES].decode(errors="replace")
