"""The binding of a service to a supervisord program. No I/O."""

import shlex
from collections.abc import Sequence
from typing import ClassVar

from engine.core.types import Action, RestartService
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.model import Change
from engine.observe.platforms.base_binding import OrchestratorBinding, no_line
from engine.stream.changes import is_temporary_path


class Supervisord(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="supervisord"):
    """A program that a local supervisord manages."""

    counts_restarts: ClassVar[bool] = False
    ends_all: ClassVar[bool] = False
    keeps_log: ClassVar[bool] = False
    is_numbered_by_pid: ClassVar[bool] = True
    outlives_process: ClassVar[bool] = True
    definition_noun: ClassVar[str] = "supervisord program"

    socket: str
    """The socket path, which is ``file`` under ``[unix_http_server]`` in supervisord.conf."""
    program: str
    """The name shown by ``supervisorctl status``: ``program`` or ``group:program``."""
    username: str = ""
    """The user name, if ``[unix_http_server]`` requires one."""
    password_file: str = ""
    """A file with mode 0600 that holds the password, if ``[unix_http_server]`` requires one."""
    release_link: str = ""
    """The symlink to the live release's directory. A rollback points it to a sibling directory."""

    def __post_init__(self) -> None:
        """Validate that the paths are absolute and the credentials are complete."""
        for field in ("socket", "password_file", "release_link"):
            path = getattr(self, field)
            if path and not path.startswith("/"):
                raise ValueError(f"{field} is {path!r}; use an absolute path")
        if not self.socket or not self.program.strip():
            raise ValueError("socket and program must not be empty")
        if bool(self.username) != bool(self.password_file):
            raise ValueError("set both username and password_file, or neither")
        if ":" in self.username:
            raise ValueError(
                "username contains a colon, which HTTP authentication does not allow; choose "
                "another name"
            )

    @property
    def identity(self) -> str:
        """The socket and the program. Changing the credentials does not change the identity."""
        return f"{self.socket} {self.program}"

    @property
    def read_with(self) -> tuple[str, ...]:
        """The programs of one supervisord are read in one request."""
        return ("supervisord", self.socket, self.username, self.password_file)

    @property
    def knows_releases(self) -> bool:
        """Whether a ``release_link`` is configured."""
        return bool(self.release_link)

    @property
    def start_line(self) -> str:
        """The ``supervisorctl`` command that starts the program."""
        return shlex.join(("supervisorctl", "-s", f"unix://{self.socket}", "start", self.program))

    @property
    def recent_log_line(self) -> str:
        """The ``supervisorctl`` command for the end of the program's error output."""
        client = ("supervisorctl", "-s", f"unix://{self.socket}")
        return shlex.join((*client, "tail", self.program, "stderr"))

    def host_service(self, files: tuple[str, ...] = ()) -> HostService:
        """Describe the program for the observers of changes."""
        return HostService(
            supervisor_socket=self.socket,
            program=self.program,
            release_link=self.release_link,
            files=files,
        )

    def activation_line(self, parts: Sequence[Change], *, has_definition: bool) -> str:
        """Return a description of the restart, and of the update of a restored definition."""
        if has_definition:
            return f"supervisord rereads the definition of {self.program} and restarts it"
        return super().activation_line(parts, has_definition=has_definition)

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        is_possible = isinstance(action, RestartService) or self.release_link
        return "" if is_possible else "supervisord does not support rollbacks"

    def line_for(self, action: Action) -> str:
        """Return a description of ``action`` for display.

        There is no shell command to show, because the action is sent over supervisord's socket.
        """
        if isinstance(action, RestartService):
            return f"supervisord restarts {self.program}"
        if self.release_link:
            link = "the release link" if is_temporary_path(self.release_link) else self.release_link
            moved = f"{link} is pointed to {action.to_release}"
            return f"{moved}, and supervisord restarts {self.program}"
        return no_line(self.why_unsupported(action))
