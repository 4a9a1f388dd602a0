"""Reads and replaces single directory entries, without following a symbolic link.

This process prepares a new entry under a temporary name, because only root can keep its owner. The
step's user then puts it in place, so the kernel decides whether that user may replace the old one.
"""

import errno
import hashlib
import os
import stat
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from engine.core.io.files import CREATE_EXCLUSIVE, PRIVATE
from engine.observe.changes.observer import MAX_CONTENT_BYTES
from engine.observe.changes.store.program_copies import (
    MAX_PROGRAM_BYTES,
    copy_program,
    open_program,
)
from engine.observe.host.as_user import call_as, holds_for, may_replace
from engine.observe.host.attributes import read_attributes, set_attributes
from engine.observe.host.processes import proc_path
from engine.observe.host.users import controller_of
from engine.observe.platforms.tools import ActionRefusedError
from engine.remediation.restore.steps import MISSING, Entry, EntryKind, PathStep


def edited_error(path: Path) -> ActionRefusedError:
    """Return the refusal for a file that has neither the expected nor the saved version."""
    return ActionRefusedError(
        f"somebody changed {path} after the undo was planned, so it was not overwritten"
    )


@contextmanager
def pinned(path: Path, start: str | Path = "/") -> Generator[Path]:
    """Yield a name for a path that no rename can redirect. The file itself is not opened.

    Raises:
        OSError: The path is missing, or leads through something other than a directory.
    """
    descriptor = os.open(start, os.O_PATH)
    try:
        for name in path.relative_to(start).parts:
            parent = descriptor
            descriptor = os.open(name, os.O_PATH | os.O_NOFOLLOW, dir_fd=parent)
            os.close(parent)
        yield Path(proc_path("self", f"fd/{descriptor}"))
    finally:
        os.close(descriptor)


def read_entry(path: Path, start: str | Path = "/") -> Entry:
    """Return the state of a path. A path below a link or a file is missing."""
    with suppress(FileNotFoundError, NotADirectoryError), pinned(path, start) as handle:
        return _entry_of(handle, path)
    return MISSING


def read_start(path: Path, size: int = MAX_CONTENT_BYTES + 1) -> bytes:
    """Return the first bytes of a regular file, or none for any other path."""
    with suppress(FileNotFoundError, NotADirectoryError), pinned(path) as handle:
        if handle.is_file():
            with handle.open("rb") as file:
                return file.read(size)
    return b""


def apply_path_step(step: PathStep) -> None:
    """Give a path its state after ``step``, also if an earlier attempt was interrupted.

    Raises:
        ActionRefusedError: The path has neither of the step's states, and stays as it is.
        OSError: The path cannot be replaced.
    """
    path = Path(step.path)
    if step.after == MISSING and read_entry(path.parent).kind is not EntryKind.DIRECTORY:
        return
    with pinned(path.parent) as directory, ExitStack() as cleanup:
        name = hashlib.sha256(os.fsencode(path.name)).hexdigest()[:16]
        target, temporary = directory / path.name, directory / f".undo-{name}~"
        _discard(temporary)
        found = read_entry(target, directory)
        if found.matches(step.after):
            return
        if not (found.matches(step.before) or _is_half_done(step, found)):
            raise edited_error(path)
        if step.in_place:
            _overwrite(step, target, found)
            return
        cleanup.callback(_discard, temporary)
        _prepare(temporary, step.after)
        if read_entry(target, directory) != found:
            raise edited_error(path)
        try:
            user = step.user or controller_of([path.parent])
            call_as(user, lambda: _exchange(temporary, target, found.kind, step.after.kind))
        except OSError as error:
            if error.errno != errno.EBUSY or {found.kind, step.after.kind} != {EntryKind.FILE}:
                raise
            _overwrite(step, target, found)  # The file is a mount point.
        with _opened(directory, os.O_RDONLY) as descriptor:
            os.fsync(descriptor)


def _entry_of(handle: Path, path: Path) -> Entry:
    status = os.fstat(int(handle.name))
    access = (status.st_uid, status.st_gid, stat.S_IMODE(status.st_mode))
    if stat.S_ISLNK(status.st_mode):
        return Entry(EntryKind.LINK, os.readlink("", dir_fd=int(handle.name)), *access)
    if stat.S_ISDIR(status.st_mode):
        return Entry(EntryKind.DIRECTORY, "", *access, read_attributes(str(handle)))
    if not stat.S_ISREG(status.st_mode) or status.st_size > MAX_PROGRAM_BYTES:
        raise ActionRefusedError(
            f"{path} is no regular file of up to {MAX_PROGRAM_BYTES >> 20} MiB, so no copy can be kept"
        )
    with handle.open("rb") as file:
        return Entry(
            EntryKind.FILE, copy_program(file, None), *access, read_attributes(str(handle))
        )


def _is_half_done(step: PathStep, found: Entry) -> bool:
    """Check whether an interruption of ``step`` or its reversal explains the state of its path."""
    kinds = {step.before.kind, step.after.kind}
    if found == MISSING:
        return EntryKind.DIRECTORY in kinds
    if not step.in_place or found.kind is not EntryKind.FILE:
        return False
    content = read_start(Path(step.path))
    old, new = (Path(it.copy).read_bytes() for it in (step.before, step.after))
    # The kernel writes whole pages, and the file is shortened afterwards.
    return content in (old, new) or any(
        content == first[:size] + second[size:]
        for first, second in ((old, new), (new, old))
        for size in (*range(0, len(first), 4096), len(first))
    )


def _prepare(temporary: Path, entry: Entry) -> None:
    """Create an entry. Another user may swap it, so it is checked before it gets its owner."""
    if entry.kind is EntryKind.FILE:
        with (
            open_program(entry.copy) as source,
            os.fdopen(os.open(temporary, CREATE_EXCLUSIVE, PRIVATE), "wb") as file,
        ):
            if copy_program(source, file) != entry.content:
                raise OSError(errno.EIO, "The saved copy is damaged")
            _set_metadata(file.fileno(), entry)
    elif entry.kind is EntryKind.DIRECTORY:
        temporary.mkdir(0o700)
        with _opened(temporary, os.O_DIRECTORY | os.O_NOFOLLOW) as descriptor:
            if os.listdir(descriptor):  # noqa: PTH208
                raise OSError(errno.EEXIST, "The new directory was replaced")
            _set_metadata(descriptor, entry)
    elif entry.kind is EntryKind.LINK:
        temporary.symlink_to(entry.content)
        with pinned(temporary, temporary.parent) as handle:
            if not _entry_of(handle, temporary).matches(entry):
                raise OSError(errno.EEXIST, "The new link was replaced")
            with suppress(PermissionError):
                os.chown(handle, entry.uid, entry.gid)


def _exchange(temporary: Path, target: Path, old: EntryKind, new: EntryKind) -> None:
    if old is EntryKind.DIRECTORY:
        target.rmdir()
    elif old is not EntryKind.MISSING and new in (EntryKind.MISSING, EntryKind.DIRECTORY):
        target.unlink()
    if new is not EntryKind.MISSING:
        temporary.replace(target)


def _overwrite(step: PathStep, target: Path, found: Entry) -> None:
    content = Path(step.after.copy).read_bytes()
    with pinned(target, target.parent) as handle:
        if _entry_of(handle, target) != found:
            raise edited_error(Path(step.path))

        def write() -> None:
            with handle.open("r+b") as file:
                file.write(content)
                file.flush()
                os.ftruncate(file.fileno(), len(content))

        try:
            call_as(step.user, write)
        except PermissionError:
            # For a file with one name, a write does no more than the replacement would.
            is_alone = handle.stat().st_nlink == 1
            if not (
                is_alone and holds_for(step.user, lambda: may_replace(target.parent, target.name))
            ):
                raise
            write()
        with _opened(handle, os.O_RDONLY) as descriptor:
            _set_metadata(descriptor, step.after)


def _set_metadata(descriptor: int, entry: Entry) -> None:
    """Set the owner first, because that removes capabilities, and the mode last, which is an ACL's mask."""
    status = os.fstat(descriptor)
    if (status.st_uid, status.st_gid) != (entry.uid, entry.gid):
        os.fchown(descriptor, entry.uid, entry.gid)
    if entry.attributes is not None:
        set_attributes(descriptor, entry.attributes)
    if stat.S_IMODE(os.fstat(descriptor).st_mode) != entry.mode:
        os.fchmod(descriptor, entry.mode)
    os.fsync(descriptor)


def _discard(temporary: Path) -> None:
    if os.path.lexists(temporary):
        try:
            temporary.unlink()
        except IsADirectoryError:
            temporary.rmdir()


@contextmanager
def _opened(path: Path, flags: int) -> Generator[int]:
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
