"""Checks whether another process can use a secret file, without reading the file."""

import os
import pwd
import stat
from pathlib import Path

from engine.observe.host.processes import path_in_root


class ProcessView:
    """The environment, the user and the mounts of a running process."""

    def __init__(self, pid: int) -> None:
        """Read the process's details.

        Raises:
            OSError: The process has ended, or belongs to another user.
        """
        self._pid, process = pid, Path(f"/proc/{pid}")
        entries = os.fsdecode((process / "environ").read_bytes()).split("\0")
        self.environment = {name: value for name, _, value in (it.partition("=") for it in entries)}
        rows = (it.partition(":") for it in (process / "status").read_text().splitlines())
        status = {name: value.split() for name, _, value in rows}
        self._uid = int(status["Uid"][1])
        self._groups = {int(it) for it in (status["Gid"][1], *status["Groups"])}
        try:
            account = pwd.getpwuid(self._uid)
            self.user, home = account.pw_name, account.pw_dir
        except KeyError:
            self.user, home = str(self._uid), "/"
        self._home = Path(self.environment.get("HOME") or home)

    def config_directory(self, setting: str) -> Path:
        """Return the directory that ``setting`` names for the process, by default its config directory."""
        if setting:
            is_in_home = setting.partition("/")[0] == "~"
            return self._home / setting[2:] if is_in_home else Path(setting).expanduser()
        base = self.environment.get("XDG_CONFIG_HOME") or self._home / ".config"
        return Path(base, "incident-commander")

    def secret_file_problem(self, path: Path) -> str:
        """Return why the process cannot use ``path`` as a secret file, or "" if no reason is known."""
        try:
            for directory in reversed(path.parents):
                if not self._may_enter(self._seen(directory)):
                    return f"{self.user} cannot enter {directory}"
            file = self._seen(path).stat()
        except FileNotFoundError:
            return f"it finds no file {path}"
        except OSError:
            return ""
        if file.st_mode & 0o077:
            return f"other users can read {path}"
        if self._uid not in (0, file.st_uid):
            return f"{path} does not belong to {self.user}"
        return "" if file.st_size else f"{path} is empty"

    def _seen(self, path: Path) -> Path:
        return Path(path_in_root(self._pid, str(path)))

    def _may_enter(self, directory: Path) -> bool:
        found = directory.stat()
        if not self._uid or "system.posix_acl_access" in os.listxattr(directory):
            return True  # An access control list may grant more than the mode shows.
        if found.st_uid == self._uid:
            return bool(found.st_mode & stat.S_IXUSR)
        return bool(
            found.st_mode & (stat.S_IXGRP if found.st_gid in self._groups else stat.S_IXOTH)
        )
