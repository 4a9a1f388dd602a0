"""Finds the user of a process, and the user besides root who can change a path."""

import os
import stat
import struct
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from engine.observe.host import files, identity
from engine.observe.host.processes import status_numbers
from engine.observe.host.readings import reading

ACL_ATTRIBUTE = "system.posix_acl_access"
MAX_LINK_DEPTH = 8
_ACL_USER, _ACL_OWNING_GROUP, _ACL_GROUP, _ACL_WRITE = 2, 4, 8, 2


class User(NamedTuple):
    """The ids by which the kernel grants access. They need no account, as with ``DynamicUser=``."""

    uid: int
    gid: int
    groups: tuple[int, ...] = ()


NOBODY = User(65_534, 65_534)


def format_users(*users: User | None) -> str:
    """Return users as a value of ``Part.restore``."""
    distinct = dict.fromkeys(filter(None, users))
    return " ".join(":".join(map(str, (it.uid, it.gid, *it.groups))) for it in distinct)


def parse_users(text: str) -> tuple[User, ...]:
    """Return the users in a result of ``format_users``."""
    rows = (tuple(map(int, it.split(":"))) for it in text.split())
    return tuple(User(it[0], it[1], it[2:]) for it in rows)


def parse_user(text: str) -> User | None:
    """Return the first user in a result of ``format_users``, if there is one."""
    return next(iter(parse_users(text)), None)


def process_user(pid: int) -> User | None:
    """Return the real user and the groups of a process, or None if it has ended."""
    uids, gids, groups = (status_numbers(pid, it) for it in ("Uid", "Gid", "Groups"))
    return User(uids[0], gids[0], tuple(groups)) if uids and gids else None


def user_with_id(uid: int, observed: User | None = None, file_gid: int = -1) -> User:
    """Return ``observed`` if it has this id, and otherwise the user with the groups of the account.

    A user without an account gets the group of its file (``file_gid``) if that has the same number.
    """
    if observed is not None and observed.uid == uid:
        return observed
    try:
        entry = identity.account(uid)
    except KeyError:
        return User(uid, uid if file_gid == uid else NOBODY.gid)
    return User(uid, entry.pw_gid, tuple(identity.groups_of(entry.pw_name, entry.pw_gid)))


def user_with_name(name: str) -> User | None:
    """Return the user with a name or a number, or None if there is no such account."""
    try:
        return user_with_id(int(name) if name.isdecimal() else identity.account(name).pw_uid)
    except KeyError, ValueError:
        return None


@reading("file.writer")
def writer_of(path: str | Path, observed: User | None = None) -> User | None:
    """Return a user besides root who may write one file or directory, or None.

    A group is represented by the service's ``observed`` user if that is a member, and otherwise by
    ``nobody`` with that group. A process that is not root has no authority to lend, and gets None.
    """
    if os.geteuid() != 0:
        return None
    try:
        status = Path(path).stat()
    except OSError, ValueError:
        return None
    # In a user namespace, the machine's root appears under another id.
    if status.st_uid not in (0, Path("/").stat().st_uid):
        return user_with_id(status.st_uid, observed, status.st_gid)
    if stat.S_ISDIR(status.st_mode) and status.st_mode & stat.S_ISVTX:
        return None  # Other users cannot replace root's entries.
    service = observed if observed and observed.uid else NOBODY
    if status.st_mode & stat.S_IWOTH:
        return service
    uids, gids = _granted(path, status.st_gid) if status.st_mode & stat.S_IWGRP else ([], [])
    if service.uid in uids:
        return service
    if shared := [it for it in gids if it in (service.gid, *service.groups)]:
        return User(service.uid, shared[0], (service.gid, *service.groups))
    if uids:
        return user_with_id(uids[0])
    return User(NOBODY.uid, gids[0]) if gids else None


def controller_of(paths: Iterable[str | Path], observed: User | None = None) -> User | None:
    """Return the nearest user besides root who can change one of ``paths`` or where it leads."""
    steps = dict.fromkeys(step for it in paths for step in steps_to(Path(it)))
    return next(filter(None, (writer_of(it, observed) for it in steps)), None)


def steps_to(path: Path, depth: int = MAX_LINK_DEPTH) -> Iterator[Path]:
    """Yield a path, the directories above it, and the same for each symbolic link among them."""
    for step in (path, *path.parents):
        yield step
        with suppress(OSError, ValueError):
            if depth and files.is_link(step):
                yield from steps_to(
                    Path(files.real_path(step.parent), files.read_link(step)), depth - 1
                )


def _granted(path: str | Path, gid: int) -> tuple[list[int], list[int]]:
    """Return the users and groups, other than root, that the group's write bit stands for."""
    try:
        entries = list(struct.iter_unpack("<HHI", os.getxattr(path, ACL_ATTRIBUTE)[4:]))
    except OSError:
        entries = [(_ACL_OWNING_GROUP, _ACL_WRITE, gid)]
    writers = [
        (_ACL_GROUP, gid) if tag == _ACL_OWNING_GROUP else (tag, number)
        for tag, bits, number in entries
        if bits & _ACL_WRITE
    ]
    return (
        [it for tag, it in writers if it and tag == _ACL_USER],
        [it for tag, it in writers if it and tag == _ACL_GROUP],
    )
