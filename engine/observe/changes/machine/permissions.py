"""The owner and mode of a path that services use, and the rules for restoring them. No I/O."""

import shlex
import stat
from collections.abc import Collection

import msgspec

from engine.core.codec import digest_of, encode
from engine.core.types import Digest

READ, WRITE, ENTER = 4, 2, 1
_SET_ID_BITS = stat.S_ISUID | stat.S_ISGID


class PathAccess(msgspec.Struct, frozen=True, array_like=True):
    """The owner and mode of one file, directory or socket."""

    uid: int
    gid: int
    mode: int
    """The mode with the type of the file."""
    device: int = 0
    inode: int = 0
    """0 if the path no longer exists."""

    @property
    def permissions(self) -> tuple[int, int, int]:
        """The owner, the group and the mode."""
        return self.uid, self.gid, self.mode

    def with_permissions_of(self, other: PathAccess) -> PathAccess:
        """Return the state that this inode has once it gets the owner and mode of ``other``."""
        return PathAccess(*other.permissions, self.device, self.inode)

    def granted_to(self, uid: int, groups: Collection[int]) -> int:
        """Return the bits that the mode grants to a user. ACLs are not considered."""
        if uid == 0:
            return READ | WRITE | ENTER
        return self.mode >> (6 if uid == self.uid else 3 if self.gid in groups else 0) & 7


class PathUse(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The state of a path, and the services that depend on it."""

    path: str
    """The absolute path, which leads through no symbolic link."""
    access: PathAccess
    services: tuple[str, ...] = ()
    """The services that use the path or something below it."""
    locked_out: tuple[str, ...] = ()
    """The services whose user needs an access that the previous state granted and this one does not."""


class PermissionChange(msgspec.Struct, frozen=True):
    """A change of a path's owner or mode."""

    before: PathAccess
    after: PathUse


def access_digest(path: str, access: PathAccess) -> Digest:
    """Return the digest by which a plan names a path with its inode, owner and mode."""
    return digest_of("path-access", encode((path, access)))


def restore_obstacle(current: PathAccess, wanted: PathAccess) -> str:
    """Return why a path must not get the owner and mode of ``wanted``, or an empty string."""
    if not current.inode or stat.S_IFMT(current.mode) != stat.S_IFMT(wanted.mode):
        return "it was removed, or replaced by another type of file"
    if not stat.S_ISDIR(wanted.mode) and wanted.mode & _SET_ID_BITS:
        return "it would get a setuid or setgid bit"
    return ""


def restore_command(path: str, current: PathAccess, wanted: PathAccess) -> str:
    """Return the shell command that gives a path the owner and mode of ``wanted``."""
    commands = []
    if (current.uid, current.gid) != (wanted.uid, wanted.gid):
        commands.append(f"chown -h {wanted.uid}:{wanted.gid} {shlex.quote(path)}")
    if current.mode != wanted.mode:
        # With fewer than five digits, chmod keeps the setgid bit of a directory.
        digits = 5 if current.mode & ~wanted.mode & _SET_ID_BITS else 4
        commands.append(f"chmod {stat.S_IMODE(wanted.mode):0{digits}o} {shlex.quote(path)}")
    return " && ".join(commands)
