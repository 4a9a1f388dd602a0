"""Reads files of this machine as parts of services. A file is read again only after it has changed."""

import hashlib
import json
import os
import stat
from collections.abc import Callable, Sequence
from pathlib import Path

from engine.core.types import ChangeKind
from engine.observe.changes.observer import MAX_CONTENT_BYTES, ContentFormat, Part
from engine.observe.host import clock as host_clock
from engine.observe.host import files as host_files
from engine.observe.host import identity
from engine.observe.host.as_user import is_other, may_change, may_read
from engine.observe.host.attributes import read_attributes
from engine.observe.host.identity import account
from engine.observe.host.users import (
    User,
    controller_of,
    format_users,
    steps_to,
    user_with_id,
    writer_of,
)
from engine.observe.host.whole_files import FileContent, read_whole

MAX_CACHED_BYTES = 32 << 20
"""The cache drops its oldest files above this size. Each file counts as at least 1 KiB."""
MAX_CACHED_ANSWERS = 8_192
TIMESTAMP_STEP_NS = 50_000_000
"""A file that is younger than this can change again without getting a new timestamp."""
_KEY_SUFFIXES = (".key", ".p12", ".pfx", ".jks", ".keytab", ".secret")
_SECRET_NAMES = ("passwd", "password", "shadow", "secret", "token", "credential", "userlist")
_STRUCTURED_SUFFIXES = (".conf", ".cnf", ".ini", ".toml", ".yml", ".yaml", ".json", ".php", ".env")

FileSignature = tuple[int, ...]
"""Numbers that differ after a file was written or replaced, or its permissions were changed."""


class FileReader:
    """A reader of regular files with a cache. Each observer needs its own."""

    def __init__(self) -> None:
        self._cache: dict[str, tuple[FileSignature, FileContent]] = {}
        self._cached_bytes = 0
        self._answers: dict[object, bool] = {}

    def read(self, path: str) -> FileContent:
        """Return a file's content, following symbolic links.

        Raises:
            OSError: The file is missing or not readable, or is not a regular file.
        """
        cached = self._cache.get(path)
        if cached and cached[0] == signature_of(host_files.status(path)):
            return cached[1]
        now_ns = host_clock.time_ns()
        content, status = read_whole(path, MAX_CONTENT_BYTES)
        if abs(now_ns - status.st_ctime_ns) > TIMESTAMP_STEP_NS:
            self._remember(path, signature_of(status), content)
        return content

    def part(
        self,
        service: str,
        kind: ChangeKind,
        path: str,
        *,
        validate: Sequence[str] = (),
        activate: str = "",
        named_by: int = 0,
        chosen_by: User | None = None,
        observed: User | None = None,
    ) -> Part:
        """Return a file as a part that is named by ``path``. Keys and binary files are never shown.

        ``chosen_by`` (or the id ``named_by``) is the user who chose the path, such as the owner of
        the file that includes it. The file is shown only if that user and the owners of the links in
        the path can read it, and restored only if they can change it. ``observed`` runs the service.

        Raises:
            OSError: The file is missing or not readable, or is not a regular file.
        """
        file = self.read(path)
        is_link = file.real_path != path and host_files.is_link(path)
        uids = {named_by, *(_link_owners(path) if file.real_path != path else ())}
        named = (chosen_by, *(user_with_id(it, observed) for it in sorted(uids - {0})))
        users = [it for it in named if it and it.uid]
        is_allowed = all(self.can_read(it, file) for it in users)
        restore = {"file": file.real_path, **ownership_of(file)}
        if file.attributes:
            restore["attributes"] = json.dumps(file.attributes)
        if validate:
            restore["validate"] = json.dumps(list(validate))
        if activate:
            restore["activate"] = activate
        changed_ms = file.changed_ms
        if is_link:
            restore |= {"symlink": path, "symlink_target": host_files.read_link(path)}
            changed_ms = max(
                changed_ms, host_files.status(path, follow=False).st_ctime_ns // 1_000_000
            )
        return Part(
            service=service,
            kind=kind,
            name=path,
            content=file.data if is_allowed else digest_text(file.data),
            format=_format_of(path, kind, file) if is_allowed else ContentFormat.SECRET,
            author=user_name(file.uid),
            changed_ms=changed_ms,
            chosen_by=format_users(*users),
            restore=restore if file.is_complete and is_allowed else {},
            is_read_only=not (
                file.may_be_restored() and self.can_restore(file.real_path, users, observed)
            ),
        )

    def can_read(self, user: User | None, file: FileContent) -> bool:
        """Check whether ``user`` can read a file. None stands for this process."""
        if user is None:
            return True
        if not is_other(user):
            return user.uid == identity.own_uid() or file.is_readable_by(user.uid)
        return self._ask(may_read, user, file.real_path, file.inode)

    def can_restore(self, real_path: str, choosers: Sequence[User], observed: User | None) -> bool:
        """Check whether the users who chose a path or control its directory can change it themselves."""
        directory = Path(real_path).parent
        above = None if writer_of(directory) else controller_of([directory], observed)
        users = (it for it in (*choosers, above) if it and is_other(it))
        return all(self._ask(may_change, it, real_path) for it in users)

    def _ask(self, question: Callable[..., bool], user: User, path: str, *more: int) -> bool:
        """Ask the kernel, but only after the permissions on the way have changed."""
        key = (question, user, path, more, *map(_permissions, (Path(path), *Path(path).parents)))
        if key not in self._answers:
            if len(self._answers) >= MAX_CACHED_ANSWERS:
                self._answers.clear()
            self._answers[key] = question(user, path, *more)
        return self._answers[key]

    def _remember(self, path: str, signature: FileSignature, content: FileContent) -> None:
        self._forget(path)
        self._cache[path] = (signature, content)
        self._cached_bytes += len(content.data) + 1024
        while self._cached_bytes > MAX_CACHED_BYTES:
            self._forget(next(iter(self._cache)))

    def _forget(self, path: str) -> None:
        if dropped := self._cache.pop(path, None):
            self._cached_bytes -= len(dropped[1].data) + 1024


def signature_of(status: os.stat_result) -> FileSignature:
    """Return the signature of a file or directory, with the change time in nanoseconds first."""
    return (status.st_ctime_ns, status.st_mtime_ns, status.st_ino, status.st_dev, status.st_size)


def ownership_of(file: FileContent) -> dict[str, str]:
    """Return the ``mode``, ``uid`` and ``gid`` entries of ``Part.restore``."""
    return {"mode": f"{file.mode:o}", "uid": str(file.uid), "gid": str(file.gid)}


def digest_text(data: bytes) -> bytes:
    """Return a line that stands for content that must not be copied."""
    return f"sha256 {hashlib.sha256(data).hexdigest()}\n".encode()


def user_name(uid: int) -> str:
    """Return a user's name, or the number if the user has no name."""
    try:
        return account(uid).pw_name
    except KeyError:
        return f"uid {uid}"


def _link_owners(path: str) -> set[int]:
    """Return the owners of the symbolic links through which ``path`` leads."""
    return {
        host_files.status(it, follow=False).st_uid
        for it in steps_to(Path(path))
        if host_files.is_link(it)
    }


def _permissions(path: Path) -> tuple[object, ...]:
    status = host_files.status(path, follow=False)
    attributes = () if stat.S_ISLNK(status.st_mode) else read_attributes(str(path)).items()
    return (status.st_mode, status.st_uid, status.st_gid, *attributes)


def _format_of(path: str, kind: ChangeKind, file: FileContent) -> ContentFormat:
    name = Path(path).name.lower()
    is_bare_secret = name.endswith(_KEY_SUFFIXES) or (
        any(it in name for it in _SECRET_NAMES) and not name.endswith(_STRUCTURED_SUFFIXES)
    )
    if not file.is_complete or b"\0" in file.data or b"PRIVATE KEY-----" in file.data:
        return ContentFormat.SECRET
    if kind is ChangeKind.ENVIRONMENT:
        return ContentFormat.VARIABLES
    is_secret = is_bare_secret and kind is not ChangeKind.UNIT
    return ContentFormat.SECRET if is_secret else ContentFormat.TEXT


def real_path(path: str | os.PathLike[str]) -> str:
    """Return ``path`` without symbolic links, or unchanged if it cannot be resolved.

    A script can name any path, and reading a link such as ``/proc/1/exe`` needs root.
    """
    try:
        return host_files.real_path(os.fspath(path))
    except OSError, ValueError:
        return os.fspath(path)
