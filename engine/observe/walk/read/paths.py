"""Tests a path as a service's user and in its mounts, without opening any file."""

import errno
import os
import stat
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from engine.core.quantities import format_age
from engine.observe.changes.read.files import user_name
from engine.observe.host import clock, files, identity
from engine.observe.host.access import has_access
from engine.observe.host.processes import path_in_root, root_of
from engine.observe.host.users import User
from engine.observe.topology.proxy.container_records import ContainerMount
from engine.observe.walk.model import PathProblem, PathTest

MAX_DEPTH, MIN_FREE_BYTES = 24, 64 << 10


def examine_path(
    pid: int, users: Sequence[User], path: str, *, writes: bool, is_container: bool = False
) -> PathTest | None:
    """Return the first problem that ``users`` meet on the way to a path of process ``pid``."""
    root = Path(root_of(pid))
    try:
        parts = Path(path_in_root(pid, path)).relative_to(root).parts
        if len(parts) > MAX_DEPTH or parts[:1] in (("proc",), ("sys",), ("dev",)):
            return None
        tests = [
            _examine(root, it, parts, writes=writes, is_container=is_container) for it in users
        ]
    except OSError, ValueError:
        return None
    failed = [it for it in tests if it.problem is not None]
    if not failed:
        return next(iter(tests), None)
    return failed[0]._replace(is_certain=len(failed) == len(tests))


def examine_mount(mount: ContainerMount, user: User, path: str, *, writes: bool) -> PathTest | None:
    """Test a path of a container that does not run, in the directory of the machine that it mounts."""
    root = Path(mount.source)
    try:
        parts = Path(path).relative_to(mount.target).parts
        # A link may lead out of the mount, into the image.
        if len(parts) > MAX_DEPTH or ".." in parts or not files.is_directory(root):
            return None
        if any(files.is_link(root.joinpath(*parts[: it + 1])) for it in range(len(parts))):
            return None
        test = _examine(root, user, parts, writes=writes, is_container=True)
    except OSError, ValueError:
        return None
    return test._replace(path=str(Path(mount.target, test.path.lstrip("/"))))


def _examine(
    root: Path, user: User, parts: Sequence[str], *, writes: bool, is_container: bool
) -> PathTest:
    problem, path = _first_problem(root, user, parts, writes=writes)
    is_missing = problem is PathProblem.MISSING
    status = files.status(root / (path.parent if is_missing else path))
    # The machine's accounts have other names for a container's ids.
    names = (
        (f"user {user.uid}", str(user.gid))
        if is_container
        else (user_name(user.uid), group_name(user.gid))
    )
    return PathTest(
        problem,
        str("/" / path),
        *names,
        attributes="" if is_missing else attributes_of(status, is_numeric=is_container),
        age_s=clock.time_s() - status.st_ctime,
        was_restricted=status.st_ctime > status.st_mtime + 2,
    )


def _first_problem(
    root: Path, user: User, parts: Sequence[str], *, writes: bool
) -> tuple[PathProblem | None, Path]:
    path = Path(*parts)
    target = root / path
    if files.is_accessible(target, os.F_OK) and _allows(
        root, user, path, os.F_OK if files.is_socket(target) else os.R_OK
    ):
        return _write_problem(root, user, path) if writes else None, path
    path = Path()
    for part in parts:
        if not _allows(root, user, path, os.X_OK):
            return PathProblem.NOT_ENTERED, path
        if not _exists(root / path / part):
            if not writes:
                return PathProblem.MISSING, path / part
            break  # The service may have tried to create it.
        path /= part
    else:
        if not files.is_socket(root / path) and not _allows(root, user, path, os.R_OK):
            return PathProblem.NOT_READ, path
    return _write_problem(root, user, path) if writes else None, path


def _write_problem(root: Path, user: User, path: Path) -> PathProblem | None:
    space = files.filesystem_status(root / path)
    free = (space.f_bavail if user.uid else space.f_bfree) * space.f_frsize
    if space.f_flag & os.ST_RDONLY and not files.is_socket(root / path):
        return PathProblem.READ_ONLY
    if not _allows(root, user, path, os.W_OK):
        return PathProblem.NOT_WRITTEN
    is_full = (space.f_blocks and free < MIN_FREE_BYTES) or (space.f_files and not space.f_ffree)
    return PathProblem.FULL if is_full else None


def _exists(path: Path) -> bool:
    """Check for a path. One that this process may not examine raises, because it is not missing."""
    try:
        return bool(files.status(path))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            return False
        raise


def _allows(root: Path, user: User, path: Path, mode: int) -> bool:
    return not user.uid or has_access(user, str(path), mode, str(root))


def group_name(gid: int) -> str:
    """Return a group's name, or its number if it has none."""
    with suppress(KeyError):
        return identity.group(gid).gr_name
    return str(gid)


def attributes_of(status: os.stat_result, *, is_numeric: bool = False) -> str:
    """Return a file's owner, mode and time of the last change."""
    owner = (
        f"owner {status.st_uid}:{status.st_gid}"
        if is_numeric
        else f"{user_name(status.st_uid)}:{group_name(status.st_gid)}"
    )
    age = format_age(1_000 * (clock.time_s() - status.st_ctime))
    mode = "a link" if stat.S_ISLNK(status.st_mode) else f"{stat.S_IMODE(status.st_mode):04o}"
    return f"{owner}, {mode}, changed {age}"
