"""Chooses the command that lets a caller reach a socket. No I/O.

The command grants one right to one user, takes none away and outlasts a restart. If there is no
such command, the advice names the setting that decides the access.
"""

import re
import shlex
import stat
from collections.abc import Callable, Sequence
from typing import NamedTuple

from engine.core.integrations import ExtensionPoint

_READ, _WRITE, _ENTER = 4, 2, 1
_PLAIN = re.compile(r"[\w/][\w./@+-]*")
"""A name that needs no escaping in an ACL, a unit file or tmpfiles.d."""
_HOME = re.compile(r"/root|/home/[^/]+")


class SocketSettings(NamedTuple):
    """The settings with which one server sets the access to its Unix socket."""

    server: str
    """A regular expression that is found in the service's name, its command or its socket's path."""
    settings: str
    rank: int = 50
    """If several servers are found, the one with the lowest rank counts."""


SOCKET_SETTINGS = ExtensionPoint[SocketSettings]("socket_settings")
_APPLICATION_SERVERS = (
    SocketSettings("uwsgi", "`chown-socket` and `chmod-socket`"),
    SocketSettings("gunicorn", "`--group` and `--umask`"),
    SocketSettings("puma", "`umask` in its `bind` URL"),
)


class Barrier(NamedTuple):
    """A socket, or a directory above it, that a caller's user may not use."""

    path: str
    mode: int
    user: str
    group: str
    """The caller's primary group."""
    is_owner: bool = False
    is_member: bool = False
    has_acl: bool = False
    masked_permissions: int = 0
    """The rights that other entries of the ACL would gain from a wider mask."""
    can_read: bool = False
    can_set_acl: bool = False
    is_replaceable: bool = False
    """Whether a user besides root can put a link in its place."""
    is_reset: bool = False
    """Whether a restart or a reboot may close the path again."""
    reset_by: str = ""
    """``tmpfiles``, the setting of the server's unit or the socket unit, if one is known to do so."""
    reset_mode: int = 0


class Repair(NamedTuple):
    """A command that repairs, or else a sentence on what to change. Both may be empty."""

    command: str = ""
    advice: str = ""


START_GRANTS = ExtensionPoint[Callable[[Barrier, str, str], list[str]]]("start_grant")
"""Returns the commands with which a platform repeats an ACL entry at each start, or none.

It takes the directory, the platform's name of the service, and a name for a new file. No name needs escaping.
"""


def access_repair(barriers: Sequence[Barrier], unit: str, server: str) -> Repair:
    """Return how to open all ``barriers``. ``server`` is the name and command of the socket's service."""
    commands: list[str] = []
    for it in barriers:
        if _HOME.fullmatch(it.path):
            return Repair(advice="Move the socket out of the home directory, for example to /run.")
        grant = _grant(it)
        lasting = _lasting_grant(it, unit) if it.is_reset else []
        if it.is_reset and not lasting:
            return Repair(advice=_setting_advice(it, server))
        if not grant:
            tool = "" if it.can_set_acl else ", which takes setfacl and a file system with ACLs"
            return Repair(advice=f"Give {it.user} an ACL entry on {it.path}{tool}.")
        commands += (*grant, *lasting)
    return Repair(" && ".join(commands))


def _permission_letters(permissions: int) -> str:
    return "".join(it for it, bit in zip("rwx", (4, 2, 1), strict=True) if permissions & bit)


def _grant(it: Barrier) -> list[str]:
    is_directory, path = stat.S_ISDIR(it.mode), shlex.quote(it.path)
    needed, group_permissions = _ENTER if is_directory else _WRITE, it.mode >> 3 & 7
    if it.is_owner:
        return [f"chmod u+{_permission_letters(needed)} {path}"]
    if it.can_set_acl and _PLAIN.fullmatch(it.user) and not it.masked_permissions & needed:
        # The entry replaces what the user had through a group, and a new mask could unmask others.
        entries = f"u:{it.user}:{_permission_letters(needed | _READ * it.can_read)}"
        entries += f",m::{_permission_letters(group_permissions | needed)}" * it.has_acl
        return [f"setfacl {'-P ' * it.is_replaceable}-m {entries} {path}"]
    # chmod follows links, and the right to enter would activate a group's right to write.
    if it.has_acl or it.is_replaceable or (is_directory and group_permissions & _WRITE):
        return []
    chmod = f"chmod g+{_permission_letters(needed)} {path}"
    if it.is_member:
        return [chmod]
    is_group_unused = not it.mode & (stat.S_ISGID | 0o077)
    return [f"chgrp {shlex.quote(it.group)} {path}", chmod] if is_group_unused else []


def _lasting_grant(it: Barrier, unit: str) -> list[str]:
    """Return the commands that repeat a directory's ACL entry whenever it is created."""
    if it.is_owner or not it.can_set_acl or not all(map(_PLAIN.fullmatch, (it.path, it.user))):
        return []
    name = f"zz-access-{it.user}.conf"
    if it.reset_by == "tmpfiles":
        mask = _permission_letters(it.reset_mode >> 3 & 7 | _ENTER)
        return [f"echo 'a+ {it.path} - - - - u:{it.user}:x,m::{mask}' >>/etc/tmpfiles.d/{name}"]
    if not _PLAIN.fullmatch(unit):
        return []
    return next(filter(None, (grant(it, unit, name) for grant in START_GRANTS.all.values())), [])


def _setting_advice(it: Barrier, server: str) -> str:
    if it.reset_by.endswith(".socket"):
        names = "`DirectoryMode=`" if stat.S_ISDIR(it.mode) else "`SocketGroup=` and `SocketMode=`"
        where = f"with {names} in {it.reset_by}"
    elif it.reset_by:
        where = "in tmpfiles.d" if it.reset_by == "tmpfiles" else f"with `{it.reset_by}=`"
    elif stat.S_ISDIR(it.mode):
        where = "in the script or setting that creates it"
    else:
        servers = sorted(
            (*_APPLICATION_SERVERS, *SOCKET_SETTINGS.all.values()), key=lambda s: s.rank
        )
        known = (f" ({own.settings})" for own in servers if re.search(own.server, server))
        where = f"in the server's settings{next(known, '')}"
    return f"A restart creates {it.path} again, so admit {it.user} {where}."
