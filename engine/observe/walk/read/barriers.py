"""Reads what keeps a user from a socket, and what sets that access again at a restart or a reboot."""

import errno
import os
import re
import shutil
import stat
import struct
from collections.abc import Mapping
from contextlib import suppress
from itertools import islice
from pathlib import Path

from engine.observe.changes.read.files import user_name
from engine.observe.host.as_user import SYSTEM_PATH, permits
from engine.observe.host.files import regular_text
from engine.observe.host.processes import path_in_root, proc_path
from engine.observe.host.readings import reading
from engine.observe.host.units import MANAGED_DIRECTORIES, commands, listed, read_unit, unit_user
from engine.observe.host.users import ACL_ATTRIBUTE, User, controller_of
from engine.observe.walk.read.paths import group_name
from engine.observe.walk.repairs import Barrier

SETUP_S, MAX_RULE_FILES = 1.0, 500
"""A server sets the access to its socket within ``SETUP_S`` of creating it."""
TMPFILES = ("/usr/lib/tmpfiles.d", "/run/tmpfiles.d", "/etc/tmpfiles.d")
_VOLATILE = ("/run/", "/dev/shm/")  # noqa: S108 - Only compared.
_ACL_USER, _MASKED_TAGS = 2, (2, 4, 8)


@reading("walk.barriers", key=lambda pid, user, socket, _: (pid, user, socket))
def read_barriers(pid: int, user: User, socket: str, unit: Mapping[str, str]) -> list[Barrier]:
    """Return what keeps ``user`` from a socket of the server's ``unit``, or nothing if in doubt."""
    with suppress(OSError):
        named = Path(socket)
        status = (real := named.resolve()).stat()
        links = [it for it in (named, *named.parents) if it.is_symlink()]
        # Another user's link could lead to any socket, but an alias beside the socket is harmless.
        is_diverted = real.parent != named.parent.resolve() or links not in ([], [named])
        if is_diverted and controller_of(it.parent for it in links):
            return []
        is_same = real.samefile(path_in_root(pid, socket))
        if is_same and stat.S_ISSOCK(status.st_mode) and status.st_nlink == 1:
            closed = [it for it in reversed(real.parents) if not _allows(user, it, os.X_OK)]
            closed += () if _allows(user, real, os.W_OK) else (real,)
            return [_with_origin(_barrier(user, it), user, real, unit) for it in closed]
    return []


def socket_unit(unit: Mapping[str, str], path: str) -> str:
    """Return the socket unit that creates the socket at ``path`` for a service, or ""."""
    names = (it for it in listed(unit, "TriggeredBy") if it.endswith(".socket"))
    spelled = f"{path.removeprefix('/var')} ("
    return next((it for it in names if spelled in read_unit(it).get("Listen", "")), "")


def _allows(user: User, path: Path, mode: int) -> bool:
    """Test one path, whatever the directories above it allow."""
    descriptor = os.open(path, os.O_PATH | os.O_NOFOLLOW)
    try:
        return permits(user, proc_path("self", f"fd/{descriptor}"), mode)
    finally:
        os.close(descriptor)


def _barrier(user: User, path: Path) -> Barrier:
    status, entries, has_acls, permissions = path.stat(), list[tuple[int, ...]](), True, 0
    try:
        entries += struct.iter_unpack("<HHI", os.getxattr(path, ACL_ATTRIBUTE)[4:])
    except OSError as error:
        has_acls = error.errno == errno.ENODATA
    for tag, bits, number in entries:
        permissions |= bits if tag in _MASKED_TAGS and (tag, number) != (_ACL_USER, user.uid) else 0
    return Barrier(
        str(path),
        status.st_mode,
        user_name(user.uid),
        group_name(user.gid),
        is_owner=status.st_uid == user.uid,
        is_member=status.st_gid in (user.gid, *user.groups),
        has_acl=bool(entries),
        masked_permissions=permissions & ~(status.st_mode >> 3),
        can_read=_allows(user, path, os.R_OK),
        can_set_acl=has_acls and shutil.which("setfacl", path=SYSTEM_PATH) is not None,
        is_replaceable=controller_of([path.parent]) is not None,
    )


def _with_origin(found: Barrier, user: User, socket: Path, unit: Mapping[str, str]) -> Barrier:
    """Add whether the next start closes the path again."""
    gids = (user.gid, *user.groups)

    def declared(by: str, mode: int, *, is_owner: bool, is_member: bool) -> Barrier:
        enters = stat.S_IXUSR if is_owner else stat.S_IXGRP if is_member else stat.S_IXOTH
        return found._replace(is_reset=not mode & enters, reset_by=by, reset_mode=mode)

    hooks = (it for key in ("ExecStartPre", "ExecStartPost") for it, _ in commands(unit, key))
    setting = rf"\b(?:chmod|chown|chgrp|install) .*{re.escape(found.path)}(?![\w./-])"
    if own := [it for it in map(" ".join, hooks) if re.search(setting, it)]:
        is_public = re.search(r"(?:-m ?|chmod )0?[0-7]{2}[1567] ", own[-1])
        return found._replace(is_reset=not is_public)
    for kind, base in MANAGED_DIRECTORIES.items():
        if found.path in (f"{base}/{it}" for it in listed(unit, f"{kind}Directory")):
            key, owner = f"{kind}DirectoryMode", unit_user(unit) or User(-1, -1)
            mode = int(unit.get(key, "755"), 8)
            return declared(key, mode, is_owner=owner.uid == user.uid, is_member=owner.gid in gids)
    if stat.S_ISDIR(found.mode) and (rule := _tmpfiles_rule(found.path)):
        is_member = rule[2] in (*map(group_name, gids), *map(str, gids))
        is_owner = rule[1] in (found.user, str(user.uid))
        return declared("tmpfiles", rule[0], is_owner=is_owner, is_member=is_member)
    if stat.S_ISDIR(found.mode) and not found.path.startswith(_VOLATILE):
        return found
    # Access that was changed after the start is not what the next start sets.
    status = Path(found.path).stat()
    is_later = status.st_ctime > max(status.st_mtime, socket.stat().st_mtime) + SETUP_S
    return found._replace(is_reset=not is_later, reset_by=socket_unit(unit, str(socket)))


def _tmpfiles_rule(path: str) -> tuple[int, str, str] | None:
    """Return the mode, the user and the group that tmpfiles.d(5) gives a directory."""
    paths = (it for at in TMPFILES for it in islice(Path(at).glob("*.conf"), MAX_RULE_FILES))
    spellings = (path, f"/var{path}", path.replace("/run", "%t", 1))
    for _, file in sorted({it.name: it for it in paths}.items()):
        for line in (regular_text(str(file)) or "").splitlines():
            kind, name, mode, user, group, *_ = (*line.split(), *"-----")
            if kind[0] in "dDvqQ" and name.rstrip("/") in spellings:
                digits = re.search(r"[0-7]+", mode)
                return int(digits[0], 8) if digits else 0o755, user, group
    return None
