"""The binding of a service to a systemd unit. No I/O."""

import re
import shlex
from collections.abc import Sequence
from typing import Any, ClassVar

from engine.core.types import Action, RestartService
from engine.integrations.systemd.logs import recent_journal_line
from engine.observe.changes.host.launch import HostService
from engine.observe.changes.model import Change
from engine.observe.platforms.base_binding import (
    RECENT_LOG_LINES,
    OrchestratorBinding,
    fields_of,
    no_line,
)
from engine.observe.platforms.names import USER_NAME, check_name

_UNIT = re.compile(r"[A-Za-z0-9_][A-Za-z0-9:_.@\\-]{0,255}")


def systemctl_of(owner: str) -> tuple[str, ...]:
    """Return the ``systemctl`` command for the user units of ``owner``, or of the current user."""
    return ("systemctl", "--user", *([f"--machine={owner}@.host"] if owner else []))


class Systemd(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="systemd"):
    """A systemd unit on this machine."""

    has_logs_when_stopped: ClassVar[bool] = True
    outlives_process: ClassVar[bool] = True
    definition_noun: ClassVar[str] = "unit"

    unit: str
    """The unit name, as shown by ``systemctl status``."""
    user: bool = False
    """Whether it is a user unit, which is managed with ``systemctl --user``."""
    release_link: str = ""
    """The symlink to the live release's directory. A rollback points it to a sibling directory."""
    owner: str = ""
    """The user whose user unit it is, if root monitors another user's unit."""

    def __post_init__(self) -> None:
        """Validate the unit name and the symlink path."""
        check_name("unit", self.unit, _UNIT, "orders.service")
        if self.owner:
            check_name("owner", self.owner, USER_NAME, "deploy")
            if not self.user:
                raise ValueError("owner applies only to a user unit; add user = true")
        if self.release_link and (
            not self.release_link.startswith("/") or self.release_link.endswith("/")
        ):
            why = "use the symlink's absolute path, without a trailing slash"
            raise ValueError(f"release_link is {self.release_link!r}; {why}")

    @property
    def systemctl(self) -> tuple[str, ...]:
        """The ``systemctl`` command for the system's or the user's systemd."""
        return systemctl_of(self.owner) if self.user else ("systemctl",)

    @property
    def read_with(self) -> tuple[str, ...]:
        """The key that groups units into one status query: one for system units, one for each user."""
        return self.systemctl

    @property
    def log_directory(self) -> str:
        """The name of a system unit, without its suffix."""
        return "" if self.user else self.unit.removesuffix(".service")

    @property
    def knows_releases(self) -> bool:
        """Whether a ``release_link`` is configured."""
        return bool(self.release_link)

    @property
    def key_fields(self) -> dict[str, Any]:
        """The fields, with the unit's name without ``.service``."""
        return fields_of(self) | {"unit": self.unit.removesuffix(".service")}

    @property
    def recent_log_line(self) -> str:
        """The ``journalctl`` command for the end of the unit's journal."""
        if self.owner:
            match = f"_SYSTEMD_USER_UNIT={self.unit}"
            return shlex.join(("journalctl", match, f"--lines={RECENT_LOG_LINES}"))
        return recent_journal_line(self.unit, RECENT_LOG_LINES, user=self.user)

    def host_service(self, files: tuple[str, ...] = ()) -> HostService:
        """Describe the unit for the observers of changes."""
        return HostService(
            unit=self.unit,
            is_user_unit=self.user,
            owner=self.owner,
            release_link=self.release_link,
            files=files,
        )

    def may_reload(self, *, is_root: bool) -> bool:
        """Check for root or a user unit. The printed permissions for other users allow only restarts."""
        return self.user or is_root

    def output_query(self, pids: Sequence[int], container: str, lines: int) -> tuple[str, ...]:
        """Return the command that prints the journal of the processes since the boot."""
        options = ("--boot", "--quiet", "--output=cat", f"--lines={lines}")
        return ("journalctl", *options, *(f"_PID={it}" for it in pids))

    @property
    def reload_line(self) -> str:
        """The ``systemctl`` command that reloads the unit."""
        return shlex.join((*self.systemctl, "reload", self.unit))

    def activation_line(self, parts: Sequence[Change], *, has_definition: bool) -> str:
        """Return a reload if that is enough for all ``parts``, and otherwise a restart."""
        restart = super().activation_line(parts, has_definition=has_definition)
        reload = shlex.join((*self.systemctl, "reload-or-restart", self.unit))
        steps = [it.undo_step for it in parts]
        if any(it is not None and not it.is_reloadable for it in steps):
            line = restart
        elif steps and all(steps):
            not_root = "" if self.user else " or the actuator is not root"
            line = f"{reload} (a restart if the unit is down{not_root})"
        else:
            line = f"{restart} (a reload if that is enough)"
        reread = shlex.join((*self.systemctl, "daemon-reload"))
        return f"{reread}; {line}" if has_definition else line

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        is_possible = isinstance(action, RestartService) or self.release_link
        return "" if is_possible else "no release_link is set"

    def line_for(self, action: Action) -> str:
        """Return the shell commands for ``action``."""
        steps = ((*self.systemctl, verb, self.unit) for verb in ("reset-failed", "restart"))
        restart = "; ".join(shlex.join(step) for step in steps)
        if isinstance(action, RestartService):
            return restart
        if reason := self.why_unsupported(action):
            return no_line(reason)
        link = shlex.quote(self.release_link)
        target = f'"$(dirname "$(readlink {link})")"/{shlex.quote(action.to_release)}'
        return f"ln -sfn {target} {link}; {restart}"
