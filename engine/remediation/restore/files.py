"""Restores configuration files and release links, without overwriting an edit that it did not expect."""

import errno
import os
import secrets
import shutil
import stat
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from msgspec.structs import replace

from engine.changes.observer import MAX_CONTENT_BYTES, Part
from engine.changes.supervisor_files import replace_section
from engine.core.io.files import repoint_link
from engine.remediation.orchestrators.restorer import PartChange
from engine.remediation.orchestrators.tools import ActionRefusedError

MAX_KEPT_UNDOS = 64
"""The replaced files of this many undos are kept."""


class FileRestore:
    """The restoration of one file, which can be reversed if the file fails its validation."""

    def __init__(self, change: PartChange) -> None:
        self._current, self._saved = change
        self._restore = change.part.restore
        is_new = self._saved is None
        self._path = Path(self._restore["created" if is_new else "file"])
        self._is_released = "real_path" in self._restore
        """Whether the path leads through a release link, which may be restored first."""
        self._reversal = ExitStack()

    def dry_run(self) -> str:
        """Check that the file can be restored, and say what would happen."""
        if self._saved is not None and not self._path.parent.is_dir() and not self._is_released:
            raise ActionRefusedError(f"{self._path.parent} no longer exists: create it again")
        may_write = (
            self._is_released
            or os.access(self._path.parent, os.W_OK)
            or (self._saved is not None and os.access(self._path, os.W_OK))
        )
        if self._found() is not self._saved and not may_write:
            raise ActionRefusedError(f"the actuator's user may not change {self._path}")
        return f"restore {self._path}" if self._saved else f"remove {self._path}, which is new"

    def apply(self, copies: Path) -> None:
        """Copy the current file into the private directory ``copies``, and restore the saved one."""
        found = self._found()
        if found is not self._saved:
            if found is not None:
                _keep_copy(copies, self._path, found)
            self._replace(found)
        if self._saved is not None and "symlink" in self._restore:
            link, target = (Path(self._restore[it]) for it in ("symlink", "symlink_target"))
            self._set_link(link, target, copies)

    def reverse(self) -> None:
        """Put back the version that ``apply`` replaced."""
        self._reversal.close()

    def _found(self) -> Part | None:
        """Return the version that the file has now: the saved or the current one."""
        content = _read(self._path)
        versions = [self._saved, self._current]
        if (
            self._saved
            and content == self._saved.content
            and not _has_access_of(self._path, self._saved)
        ):
            versions.pop(0)
        if self._current and self._current.restore["file"] != self._restore["file"]:
            versions.append(None)  # A symlink was repointed, and its earlier target may be gone.
        for version in versions:
            if content == (version.content if version else None):
                return version
        raise edited_error(self._path)

    def _replace(self, found: Part | None) -> None:
        if self._saved is not None and self._path.is_symlink():
            # A write through the link would overwrite the file that it points to.
            earlier = self._path.readlink()
            _replace_link(self._path, self._saved)
            self._reversal.callback(repoint_link, self._path, earlier)
        elif self._saved is not None:
            _write(self._path, self._saved, found)
            if found is None:
                self._reversal.callback(self._path.unlink)
            else:
                self._reversal.callback(_write, self._path, found, self._saved)
        elif self._path.is_symlink():
            self._reversal.callback(self._path.symlink_to, self._path.readlink())
            self._path.unlink()
        elif found is not None:
            self._path.unlink()
            self._reversal.callback(_write, self._path, found, None)

    def _set_link(self, link: Path, target: Path, copies: Path) -> None:
        if link.is_symlink():
            if (earlier := link.readlink()) != target:
                repoint_link(link, target)
                self._reversal.callback(repoint_link, link, earlier)
        elif link.exists():
            # Tools such as ``sed -i`` replace a symlink by an edited copy of its target.
            if self._current is None or _read(link) != self._current.content:
                raise edited_error(link)
            _keep_copy(copies, link, self._current)
            repoint_link(link, target)
            self._reversal.callback(_replace_link, link, self._current)
        else:
            link.symlink_to(target)
            self._reversal.callback(link.unlink)


def section_change(change: PartChange) -> PartChange:
    """Convert the change of a supervisord program's section to a change of the file that contains it."""
    if change.current is None or change.saved is None:
        raise ActionRefusedError(f"{change.part.name} was added or removed")
    restore = {**change.current.restore, "file": change.current.restore["section_file"]}
    content = _read(Path(restore["file"])) or b""
    text = content.decode(errors="surrogateescape")
    saved = replace_section(
        text, restore["section"], change.saved.content.decode(errors="surrogateescape")
    )
    whole = replace(change.current, content=content, restore=restore)
    return PartChange(whole, replace(whole, content=saved.encode(errors="surrogateescape")))


class LinkRestore:
    """The repointing of a release link."""

    def __init__(self, change: PartChange) -> None:
        if change.current is None or change.saved is None:
            raise ActionRefusedError(f"the release link {change.part.name} was added or removed")
        self._link = Path(change.saved.restore["link"])
        self._current = Path(change.current.restore["target"])
        self._saved = Path(change.saved.restore["target"])
        self._has_moved = False

    def dry_run(self) -> str:
        """Check that the earlier release still exists, and say what would happen."""
        if not (self._link.parent / self._saved).exists():
            raise ActionRefusedError(f"{self._saved} no longer exists: deploy that release again")
        if self._link.readlink() not in (self._current, self._saved):
            raise edited_error(self._link)
        if not os.access(self._link.parent, os.W_OK):
            raise ActionRefusedError(f"the actuator's user may not change {self._link}")
        return f"point {self._link} to {self._saved}"

    def apply(self, copies: Path) -> None:
        """Point the link to the saved release. The replaced release stays in its directory."""
        self.dry_run()
        if self._link.readlink() != self._saved:
            repoint_link(self._link, self._saved)
            self._has_moved = True

    def reverse(self) -> None:
        """Point the link back to the release that ``apply`` replaced."""
        if self._has_moved and self._link.readlink() == self._saved:
            repoint_link(self._link, self._current)


def directory_for_copies(root: Path, action_id: str) -> Path:
    """Return a private directory for the files that one undo replaces, and delete the oldest ones."""
    root.mkdir(mode=0o700, exist_ok=True)
    for old in sorted(root.iterdir(), key=lambda it: -it.stat().st_mtime)[MAX_KEPT_UNDOS - 1 :]:
        shutil.rmtree(old, ignore_errors=True)
    return root / action_id


def _keep_copy(copies: Path, path: Path, part: Part) -> None:
    copy = copies / path.relative_to("/")
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.touch(0o600)
    copy.write_bytes(part.content)


def _read(path: Path) -> bytes | None:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    except FileNotFoundError:
        return None
    with os.fdopen(descriptor, "rb") as file:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise ActionRefusedError(f"{path} is no longer a regular file")
        return file.read(MAX_CONTENT_BYTES + 1)


def _write(path: Path, part: Part, expected: Part | None) -> None:
    """Replace the ``expected`` version of a file with ``part``.

    The directory may belong to the service's user. The content is therefore compared through the
    descriptors that are written to, so that a swapped symlink cannot redirect the write.
    """
    real = path.resolve() if expected is not None else _place_of(part)
    with open_directory(real.parent) as directory:
        if expected is None:
            _create(directory, real.name, part)
            return
        flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
        with os.fdopen(os.open(real.name, flags, dir_fd=directory), "rb") as file:
            if file.read(MAX_CONTENT_BYTES + 1) != expected.content:
                raise edited_error(path)
            keeps_inode = "in_place" in part.restore or os.fstat(file.fileno()).st_nlink > 1
            if keeps_inode or not _replace(directory, real.name, part):
                with Path(f"/proc/self/fd/{file.fileno()}").open("r+b") as same:
                    same.write(part.content)
                    same.truncate()
                    if not _has_access_of(real, part):
                        set_access(same.fileno(), part)
                    os.fsync(same.fileno())


def _place_of(part: Part) -> Path:
    """Return the path at which a file may be created. Only a known release link is resolved."""
    path = Path(part.restore["file"])
    real = path.parent.resolve() / path.name
    return real if str(real) == part.restore.get("real_path") else path


def _replace_link(link: Path, part: Part) -> None:
    """Replace a symlink by a regular file."""
    with open_directory(_place_of(part).parent) as directory:
        if not _replace(directory, link.name, part):
            raise ActionRefusedError(f"the actuator's user may not change {link}")


def _replace(directory: int, name: str, part: Part) -> bool:
    """Replace a file atomically. Return False if only a write in place can change it."""
    temporary = f".{secrets.token_hex(8)}~"
    try:
        _create(directory, temporary, part)
        os.replace(temporary, name, src_dir_fd=directory, dst_dir_fd=directory)
    except OSError as error:
        with suppress(OSError):
            os.unlink(temporary, dir_fd=directory)
        if error.errno in (errno.EBUSY, errno.EACCES, errno.EPERM):
            return False
        raise
    return True


def _create(directory: int, name: str, part: Part) -> None:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW
    with os.fdopen(os.open(name, flags, 0o600, dir_fd=directory), "wb") as file:
        try:
            file.write(part.content)
            file.flush()
            set_access(file.fileno(), part)
            os.fsync(file.fileno())
        except OSError:
            os.unlink(name, dir_fd=directory)
            raise


def _access_of(part: Part) -> tuple[int, int, int]:
    """Return the saved owner, group and permission bits of a file."""
    return int(part.restore["uid"]), int(part.restore["gid"]), int(part.restore["mode"], 8) & 0o777


def _has_access_of(path: Path, part: Part) -> bool:
    status = path.stat()
    return (status.st_uid, status.st_gid, status.st_mode & 0o777) == _access_of(part)


def set_access(descriptor: int, part: Part) -> None:
    """Give an open file the saved owner, group and permission bits."""
    uid, gid, mode = _access_of(part)
    os.fchown(descriptor, uid, gid)
    os.fchmod(descriptor, mode)


@contextmanager
def open_directory(path: Path) -> Generator[int]:
    """Open a directory, and refuse it if its path leads through a symlink."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if Path(f"/proc/self/fd/{descriptor}").readlink() != path:
            raise ActionRefusedError(f"{path} leads through a symlink, so no file is created there")
        yield descriptor
    finally:
        os.close(descriptor)


def edited_error(path: Path) -> ActionRefusedError:
    """Return the refusal for a file that has neither the expected nor the saved version."""
    return ActionRefusedError(
        f"somebody changed {path} after the undo was planned, so it was not overwritten"
    )
