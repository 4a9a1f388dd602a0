"""Collects every path that an undo would touch, checks the permissions and saves what it replaces."""

import hashlib
import io
import os
import shutil
from pathlib import Path
from typing import BinaryIO

from msgspec.structs import replace

from engine.core.io.files import PRIVATE, fsync_directory
from engine.observe.changes.host.sqlite_format import MAGIC
from engine.observe.changes.read.files import user_name
from engine.observe.changes.store.program_copies import copy_program
from engine.observe.host.as_user import holds_for, may_replace
from engine.observe.host.users import User
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.entries import edited_error, pinned, read_entry, read_start
from engine.remediation.restore.steps import MISSING, Entry, EntryKind, HeadStep, PathStep, Step

MAX_COPIED_BYTES = 1 << 30
"""For the replaced and the restored files of one undo together."""
STAGED = "undo-staged"
"""The directory, among an undo's copies, with the contents that it restores."""


class UndoPlan:
    """The steps of one undo. Making a plan changes nothing outside the directory for copies."""

    def __init__(self, copies: Path | None = None) -> None:
        """Start an empty plan. Without ``copies`` it is a dry run, whose steps cannot be applied."""
        self._copies, self._copied_bytes = copies, 0
        self._paths: dict[Path, PathStep] = {}
        self._permitted: dict[tuple[User | None, Path], bool] = {}
        self.heads: list[HeadStep] = []

    @property
    def steps(self) -> list[Step]:
        """The steps in an order that also works backwards: a directory exists as long as its files."""
        ordered = [self._paths[it] for it in sorted(self._paths)]
        removals = [it for it in reversed(ordered) if it.after == MISSING]
        return [*removals, *(it for it in ordered if it.after != MISSING), *self.heads]

    def entry(self, path: Path) -> Entry:
        """Return the state that a path has after the steps planned so far."""
        return self._paths[path].after if path in self._paths else read_entry(path)

    def resolve(self, path: Path) -> Path:
        """Return where a path leads once the planned links have moved. Its last name is not followed."""
        for link in path.parents:
            if link in self._paths and (entry := self.entry(link)).kind is EntryKind.LINK:
                path = link.parent / entry.content / path.relative_to(link)
                break
        return Path(os.path.realpath(path.parent), path.name)

    def stage(self, content: bytes | Path) -> Entry:
        """Keep the content that a file will get, and return an entry for it without owner and mode."""
        if isinstance(content, bytes):
            digest = hashlib.sha256(content).hexdigest()
        else:
            digest = read_entry(content).content
        return Entry(EntryKind.FILE, digest, copy=self._keep(content, Path(STAGED, digest), digest))

    def add(self, step: PathStep) -> None:
        """Add a step, after saving the file that it replaces.

        Raises:
            ActionRefusedError: The step is not permitted or would replace data.
        """
        path = Path(step.path)
        before = self._paths.pop(path, step).before
        if before.matches(step.after):
            return
        if not (self.may_replace(step.user, path) or (step.in_place and _may_write(step))):
            name = user_name(step.user.uid) if step.user else "the actuator's user"
            reason = f", and root does not act where {name} has control" if step.user else ""
            raise ActionRefusedError(f"{name} may not change {path}{reason}")
        if before.kind is EntryKind.FILE and not before.copy:
            if read_start(path, len(MAGIC)) == MAGIC:
                raise ActionRefusedError(f"the undo would replace the SQLite database {path}")
            before = replace(before, copy=self._keep(path, path.relative_to("/"), before.content))
        self._paths[path] = replace(step, before=before)

    def may_replace(self, user: User | None, path: Path) -> bool:
        """Check whether ``user`` can replace a path, or create the directories that lead to it."""
        while read_entry(path.parent).kind is not EntryKind.DIRECTORY:
            path = path.parent
        if (user, path.parent) not in self._permitted:
            with pinned(path.parent) as directory:
                answer = holds_for(user, lambda: may_replace(directory, path.name))
            self._permitted[user, path.parent] = answer
        return self._permitted[user, path.parent]

    def _keep(self, source: bytes | Path, name: Path, digest: str) -> str:
        size = len(source) if isinstance(source, bytes) else source.lstat().st_size
        self._copied_bytes += size
        if self._copied_bytes > MAX_COPIED_BYTES:
            raise ActionRefusedError(f"the undo needs over {MAX_COPIED_BYTES >> 30} GiB of copies")
        if self._copies is None:
            return ""
        copy = self._copies / name
        make_directories(copy.parent)
        if shutil.disk_usage(copy.parent).free < 2 * size:
            raise ActionRefusedError(
                f"{self._copies.parent} has no room for copies: free some space"
            )
        copy.touch(PRIVATE)
        with _open(source) as file, copy.open("wb") as target:
            if copy_program(file, target) != digest:
                raise edited_error(Path("/", name))
        fsync_directory(copy.parent)
        return str(copy)


def make_directories(path: Path) -> None:
    """Create a private directory and its parents, so that they survive a power failure."""
    if not path.is_dir():
        make_directories(path.parent)
        path.mkdir(0o700)
        fsync_directory(path.parent)


def _open(source: bytes | Path) -> BinaryIO:
    if isinstance(source, bytes):
        return io.BytesIO(source)
    with pinned(source) as handle:
        if not handle.is_file():
            raise edited_error(source)
        return handle.open("rb")


def _may_write(step: PathStep) -> bool:
    with pinned(Path(step.path)) as handle:
        return holds_for(step.user, lambda: os.access(handle, os.W_OK))
