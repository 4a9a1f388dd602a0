"""Finds out whether a service can write one of its own tracked files."""

import os
import re
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from itertools import islice

from engine.observe.changes.host.references import is_variables_file
from engine.observe.changes.host.servers import server_of
from engine.observe.changes.observer import WriteAccess
from engine.observe.changes.read.host.processes import program_processes, writable_files
from engine.observe.changes.read.host.proxies import proxy_of
from engine.observe.host import files as host_files
from engine.observe.host.processes import path_in_root, process_tree
from engine.observe.host.users import ACL_ATTRIBUTE, User, process_user
from engine.observe.host.whole_files import FileContent

MAX_PROCESSES = 32
"""For each replica. Further workers have the same users."""
_CODE_SUFFIXES = (".py", ".php", ".js", ".rb", ".exs", ".lua", ".htaccess")
_SETTINGS_PATH = re.compile(
    r"^/etc/|(?:conf|settings|\bapp\b|application|wsgi|\.cfg|\.cnf|file$)[^/]*$"
)
_SERIALIZED_SUFFIXES = (".json", ".yaml", ".yml", ".toml", ".xml")
"""The formats in which programs save their state."""


class ServiceWriters:
    """The users and the open files of a service's processes, which are read once when needed."""

    def __init__(self, pids: Sequence[int], user: User | None = None) -> None:
        """``user`` runs the service, even if it has no process now."""
        self._main, self._user = pids, user

    def access(
        self, path: str, file: FileContent, earlier: WriteAccess, *, is_variables: bool = False
    ) -> WriteAccess:
        """Return the service's access to ``file``, which it sees at ``path``.

        A service that is down keeps its ``earlier`` access, because it may have written before its exit.
        """
        writers = [it for it in self._users if _may_write(it, file)]
        if not writers or self._is_read_only(path):
            return WriteAccess.NONE if self._main else earlier
        is_settings = is_variables or is_variables_file(path) or path.endswith(_CODE_SUFFIXES)
        # Root can write every file, so its permission shows no purpose.
        may_be_state = any(it.uid for it in writers) and path.endswith(_SERIALIZED_SUFFIXES)
        is_settings |= not may_be_state and bool(_SETTINGS_PATH.search(path))
        if is_settings and self._open_files.isdisjoint((path, file.real_path)):
            return max(WriteAccess.SETTINGS, WriteAccess.NONE if self._main else earlier)
        return WriteAccess.DATA

    @cached_property
    def programs(self) -> list[str]:
        """The executables of the service's main process and of the program that it wraps."""
        return [it.executable for it in program_processes(self._main)]

    @cached_property
    def _pids(self) -> list[int]:
        return [it for main in self._main for it in islice(process_tree(main), MAX_PROCESSES)]

    @cached_property
    def _users(self) -> set[User]:
        """The users of the workers. A process that has started them as root only supervises."""
        users = set(filter(None, (self._user, *map(process_user, self._pids))))
        return {it for it in users if it.uid} or users

    @cached_property
    def _open_files(self) -> set[str]:
        return {it for pid in self._pids for it in writable_files(pid)}

    def _is_read_only(self, path: str) -> bool:
        """Check whether the service's own mount forbids writes, as with ``ProtectSystem=``."""
        with suppress(OSError, IndexError):
            return bool(
                host_files.filesystem_status(path_in_root(self._main[0], path)).f_flag
                & os.ST_RDONLY
            )
        return False


def only_reads(program: str, content: bytes) -> bool:
    """Check whether a program is known not to write its configuration. Redis marks a file that it wrote."""
    return bool(server_of(program) or proxy_of(program)) and b"by CONFIG REWRITE" not in content


def _may_write(user: User, file: FileContent) -> bool:
    """Check whether ``user`` may have written a file. One that it has replaced would belong to it."""
    is_member = file.gid in (user.gid, *user.groups) or ACL_ATTRIBUTE in file.attributes
    return user.uid in (0, file.uid) or bool(file.mode & (0o022 if is_member else 0o002))
