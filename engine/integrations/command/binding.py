"""The binding of a service to user-defined commands. No I/O."""

import shlex
from typing import ClassVar

import msgspec

from engine.core.types import Action, RestartService
from engine.observe.changes.host.launch import HostService
from engine.observe.platforms.base_binding import OrchestratorBinding, no_line
from engine.observe.platforms.custom_parameters import Argv, Seconds, check_commands

RELEASE_PLACEHOLDER = "{release}"
"""The placeholder for the target release in ``roll_back``."""


class CommandTimeouts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The timeout of each command in seconds, after which it is killed."""

    status: Seconds = 5.0
    """The timeout of the ``status`` command, in seconds."""
    restart: Seconds = 60.0
    """The timeout of the ``restart`` command, in seconds."""
    roll_back: Seconds = 60.0
    """The timeout of the ``roll_back`` command, in seconds."""


class CommandBinding(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="command"):
    """A service managed by user-defined commands. Each is an argument list and runs without a shell."""

    keeps_log: ClassVar[bool] = False
    is_retry_safe: ClassVar[bool] = False
    command_fields: ClassVar[tuple[str, ...]] = ("status", "restart", "roll_back")

    status: Argv
    """The command that exits with 0 if the service is running, and with 1 to 3 if not.

    Its output must identify the running process.
    """
    restart: Argv
    """The command that restarts the service."""
    roll_back: tuple[str, ...] = ()
    """The command that rolls the service back. ``{release}`` in the command is replaced by the release to deploy."""
    timeout_s: CommandTimeouts | Seconds = msgspec.field(name="within_s", default=CommandTimeouts())
    """Command timeouts. A single number applies to ``restart`` and ``roll_back``."""

    def __post_init__(self) -> None:
        """Validate the commands as far as possible without reading any file."""
        check_commands(self.commands)
        if self.roll_back and not any(RELEASE_PLACEHOLDER in word for word in self.roll_back[1:]):
            raise ValueError(
                f'roll_back must contain the placeholder "{RELEASE_PLACEHOLDER}" for '
                "the target release"
            )

    @property
    def limits(self) -> CommandTimeouts:
        """The timeout of each command."""
        if isinstance(self.timeout_s, CommandTimeouts):
            return self.timeout_s
        return CommandTimeouts(restart=self.timeout_s, roll_back=self.timeout_s)

    def argv_for(self, action: Action) -> tuple[str, ...]:
        """Return the command for ``action``, or an empty tuple if there is none."""
        if isinstance(action, RestartService):
            return self.restart
        return tuple(
            word.replace(RELEASE_PLACEHOLDER, action.to_release) for word in self.roll_back
        )

    @property
    def identity(self) -> str:
        """The commands as JSON. Changing them invalidates approvals of the previous commands."""
        return msgspec.json.encode(self.commands).decode()

    @property
    def knows_releases(self) -> bool:
        """Whether a ``roll_back`` command is configured."""
        return bool(self.roll_back)

    def host_service(self, files: tuple[str, ...] = ()) -> HostService:
        """Describe the service as a plain process."""
        return HostService(files=files)

    def action_timeout_s(self, action: Action) -> float:
        """Return the timeout of the command for ``action``."""
        return self.limits.restart if isinstance(action, RestartService) else self.limits.roll_back

    def instance_count(self, count: int, *, is_named: bool) -> tuple[str, ...]:
        """Return the count, unless the status command's output identifies the process."""
        return ("" if is_named else str(count),)

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        return "" if self.argv_for(action) else "no roll_back command is set"

    def line_for(self, action: Action) -> str:
        """Return the user-defined command for ``action`` as a shell line."""
        argv = self.argv_for(action)
        return shlex.join(argv) if argv else no_line(self.why_unsupported(action))
