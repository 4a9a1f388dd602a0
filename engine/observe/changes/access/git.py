"""Runs git as the user who can change a repository's settings, because these can name programs."""

import os
import stat
from pathlib import Path

from engine.observe.checks.host.read import proc
from engine.observe.host import files as host_files
from engine.observe.host.as_user import run_as
from engine.observe.host.users import User, controller_of

_OPTIONS = (
    "core.fsmonitor=false",
    "core.hooksPath=/dev/null",
    "core.quotePath=false",
    "log.showSignature=false",
    "protocol.allow=never",
    "submodule.recurse=false",
)
"""A repository's own settings could otherwise run hooks or fetch objects."""


class Git:
    """The git commands of one checkout."""

    def __init__(self, checkout: str, observed: User | None = None, timeout_s: float = 60) -> None:
        """Find the repository and the user. ``observed`` is the user who runs the service."""
        self._checkout, self._timeout_s = checkout, timeout_s
        entry = Path(checkout, ".git")
        named = proc.read_regular(str(entry)).removeprefix("gitdir:").strip()
        self.directory = Path(host_files.real_path(Path(checkout, named or ".git")))
        common = proc.read_regular(f"{self.directory}/commondir").strip()
        self.common = Path(host_files.real_path(self.directory / common))
        """The directory that all worktrees of the repository share."""
        settings = (self.common / "config", self.directory / "config.worktree")
        self.user = controller_of((entry, *settings), observed)

    def run(self, *arguments: str, stdin: bytes = b"", index: str = "") -> bytes:
        """Return the output of a command. ``index`` is a file to use instead of the checkout's index.

        Raises:
            OSError: git is not installed, failed or timed out.
        """
        program = host_files.which("git")
        if program is None:
            raise FileNotFoundError("git is not installed")
        variables = {
            "GIT_DIR": ".git",
            "GIT_WORK_TREE": ".",
            "GIT_OPTIONAL_LOCKS": "0",
            "GIT_ALLOW_PROTOCOL": "",
            "GIT_COMMITTER_NAME": "Incident Commander",
            "GIT_COMMITTER_EMAIL": "incident-commander@localhost",
        }
        result = run_as(
            self.user,
            (program, *(word for it in _OPTIONS for word in ("-c", it)), *arguments),
            self._timeout_s,
            directory=self._checkout,
            variables=variables | ({"GIT_INDEX_FILE": index} if index else {}),
            stdin=stdin,
            umask=0o002 if host_files.status(self.directory).st_mode & stat.S_IWGRP else 0o022,
        )
        if result.returncode:
            # A filter's message may quote a file or a URL with a password.
            raise OSError(
                f"git {arguments[0]} failed in {self._checkout} with exit code {result.returncode}"
            )
        return result.stdout

    def records(self, *arguments: str) -> list[str]:
        """Return the records of a command whose output is separated by null bytes."""
        return os.fsdecode(self.run(*arguments)).split("\0")[:-1]

    def commit_of(self, name: str) -> str:
        """Return the commit that a name stands for, or "" if the repository has none."""
        words = self.run("cat-file", "--batch-check", stdin=os.fsencode(f"{name}\n")).split()
        return os.fsdecode(words[0]) if words[1:2] == [b"commit"] else ""

    def head(self) -> tuple[str, str]:
        """Return the commit and the branch that are checked out. A detached head has no branch."""
        output = os.fsdecode(self.run("rev-parse", "HEAD", "--symbolic-full-name", "HEAD", "--"))
        commit, name, *_ = (*output.split("\n"), "")
        return commit, "" if name == "HEAD" else name.removeprefix("refs/heads/")
