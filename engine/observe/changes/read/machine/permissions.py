"""The observer of the owner and mode of the paths that services use."""

import os
import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from engine.core.types import ChangeKind
from engine.observe.changes.history import PartKey
from engine.observe.changes.machine import subjects
from engine.observe.changes.machine.permissions import ENTER, READ, PathAccess, PathUse
from engine.observe.changes.observer import Observer, Part, PartsReading
from engine.observe.changes.read.files import user_name
from engine.observe.changes.read.machine.used_paths import Need, service_users, used_paths
from engine.observe.checks.collector import CheckContext, ServiceTarget
from engine.observe.host import files as host_files
from engine.observe.host import identity
from engine.observe.host.users import User

SEARCH_INTERVAL_MS = 300_000
STARTED_MS = 10_000
"""The paths of a new process are searched again at this age, because it opens some after its start."""
UNUSED_MS = 3_600_000
"""A path that a running service has not used for this long is no longer watched."""
SETTLE_MS = 2_000
"""The creator of a socket or a log file sets its owner and mode within this time."""
MAX_PATHS_PER_SERVICE = 128
MAX_PATHS = 640
_WATCHED_TYPES = (stat.S_IFREG, stat.S_IFDIR, stat.S_IFSOCK)


@dataclass
class _ServicePaths:
    """What a service used when it last ran."""

    pids: tuple[int, ...] = ()
    due_ms: int = 0
    users: set[User] = field(default_factory=set[User])
    paths: dict[str, tuple[Need, int]] = field(default_factory=dict[str, tuple[Need, int]])
    """Each path's need, and when the path was last seen in use."""


class PermissionObserver(Observer):
    """Compares owners and modes. While nothing changes, a reading takes one ``lstat`` call for each path."""

    name = subjects.PERMISSIONS
    interval_s = 3.0
    is_of_machine = True

    def __init__(self, directories_of: Callable[[str], Sequence[str]] = lambda _: ()) -> None:
        """``directories_of`` returns the directories that a service serves or runs code from."""
        self._directories_of = directories_of
        self._services: dict[str, _ServicePaths] = {}
        self._users: dict[str, tuple[str, ...]] = {}
        """The services that use each path."""
        self._replaced: dict[str, tuple[PathAccess, int]] = {}
        """The state of each path that has a new inode, and since when it has had that state."""
        self._started_ms = 0

    def read(self, context: CheckContext, known: Mapping[PartKey, Part]) -> PartsReading:
        self._started_ms = self._started_ms or context.now_ms
        self._follow(context, known)
        earlier = {it.name: it for it in known.values() if it.use is not None}
        # After a restart of this process, a service that is down does not show its paths.
        is_young = context.now_ms - self._started_ms < UNUSED_MS
        paths = list(dict.fromkeys((*self._users, *(earlier if is_young else ()))))
        watched = set(paths[:MAX_PATHS])
        forgotten = [it.key for path, it in earlier.items() if path not in watched]
        self._replaced = {path: it for path, it in self._replaced.items() if path in watched}
        parts = []
        for path in paths[:MAX_PATHS]:
            old = earlier.get(path)
            if part := self._read_path(path, old, context):
                parts.append(part)
                forgotten += [part.key] if old and _is_rotated(old, part) else []
        return PartsReading(
            parts=tuple(parts),
            forgotten=tuple(forgotten),
            is_complete=bool(self._users) and len(paths) <= MAX_PATHS and identity.own_uid() == 0,
        )

    def _follow(self, context: CheckContext, known: Mapping[PartKey, Part]) -> None:
        """Search the paths of the services that are due. A service that is down keeps its paths."""
        targets = [it for it in context.services if not it.containers]
        before = self._services
        self._services = {it.name: before.get(it.name) or _ServicePaths() for it in targets}
        due = [
            it
            for it in targets
            if it.pids
            and (it.pids != (own := self._services[it.name]).pids or context.now_ms >= own.due_ms)
        ]
        for target in due:
            self._search(target, known, context.now_ms)
        if due or before.keys() != self._services.keys():
            self._users = {}
            for name, service in sorted(self._services.items()):
                for path in service.paths:
                    self._users[path] = (*self._users.get(path, ()), name)

    def _search(self, target: ServiceTarget, known: Mapping[PartKey, Part], now_ms: int) -> None:
        service = self._services[target.name]
        files = [it for it in known.values() if it.service == target.name and it.name[:1] == "/"]
        named = {it.name: READ for it in files}
        found = used_paths(target, named | dict.fromkeys(self._directories_of(target.name), ENTER))
        # The part of a file that can be restored has its owner and mode already.
        copied = {it.restore.get("real_path") or it.restore.get("file") for it in files}
        recent = {path: it for path, it in service.paths.items() if now_ms - it[1] < UNUSED_MS}
        paths = recent | {path: (need, now_ms) for path, need in found.items()}
        ranked = sorted(paths.keys() - copied, key=lambda it: (-paths[it][1], it.count("/"), it))
        service.paths = {it: paths[it] for it in ranked[:MAX_PATHS_PER_SERVICE] if it}
        is_new = target.pids != service.pids
        # A new process is root until it has changed its user.
        service.users = service_users(target) | (service.users if is_new else set())
        service.pids = target.pids
        service.due_ms = now_ms + (STARTED_MS if is_new else SEARCH_INTERVAL_MS)

    def _read_path(self, path: str, old: Part | None, context: CheckContext) -> Part | None:
        before = old.use if old else None
        try:
            status = host_files.status(path, follow=False)
        except OSError:
            status = None
        if status is None or stat.S_IFMT(status.st_mode) not in _WATCHED_TYPES:
            gone = before and replace(before, access=replace(before.access, inode=0))
            return old and replace(old, use=gone)
        access, services = access_of(status), self._users.get(path, ())
        if old and before and access.permissions == before.access.permissions:
            self._replaced.pop(path, None)
            is_same = access == before.access
            return old if is_same else replace(old, use=replace(before, access=access))
        if before and access.inode != before.access.inode:
            if self._replaced.get(path, (None, 0))[0] != access:
                self._replaced[path] = (access, context.now_ms)
            if context.now_ms - self._replaced[path][1] < SETTLE_MS:
                return None
        losers = self._locked_out(path, before.access, access, context) if before else ()
        version = (
            f"{user_name(access.uid)}:{_group_name(access.gid)} {stat.S_IMODE(access.mode):04o}"
        )
        return Part(
            service=subjects.HOST,
            kind=ChangeKind.OTHER,
            name=path,
            content=f"uid {access.uid}, gid {access.gid}, {stat.filemode(access.mode)}\n".encode(),
            version=version,
            # A path that a service has only now begun to use is no change.
            changed_ms=status.st_ctime_ns // 1_000_000 if before else 0,
            use=PathUse(
                path=path,
                access=access,
                services=services or (before.services if before else ()),
                locked_out=tuple(sorted(set(losers))),
            ),
        )

    def _locked_out(
        self, path: str, before: PathAccess, after: PathAccess, context: CheckContext
    ) -> Iterator[str]:
        """Yield the services that have lost an access which they need."""
        for owner in self._users.get(path, ()):
            need = self._services[owner].paths[path][0]
            callers = ((it.name, need.callers) for it in context.services if owner in it.calls)
            for name, bits in ((owner, need.own), *callers):
                for user in self._services.get(name, _ServicePaths()).users:
                    groups = (user.gid, *user.groups)
                    if (
                        bits
                        & before.granted_to(user.uid, groups)
                        & ~after.granted_to(user.uid, groups)
                    ):
                        yield name


def access_of(status: os.stat_result) -> PathAccess:
    """Return the owner, mode and inode in a file's status."""
    return PathAccess(status.st_uid, status.st_gid, status.st_mode, status.st_dev, status.st_ino)


def _is_rotated(old: Part, new: Part) -> bool:
    """Check whether a file was replaced by one with other permissions that its service can still use."""
    if old.use is None or new.use is None or old.content == new.content:
        return False
    is_replaced = old.use.access.inode != new.use.access.inode
    return is_replaced and stat.S_ISREG(new.use.access.mode) and not new.use.locked_out


def _group_name(gid: int) -> str:
    try:
        return identity.group(gid).gr_name
    except KeyError:
        return str(gid)
