"""The binding of a service to a PM2 application. No I/O."""

import shlex
from typing import ClassVar

from engine.core.types import Action, RestartService
from engine.observe.changes.host.launch import HostService
from engine.observe.platforms.base_binding import OrchestratorBinding, no_line
from engine.observe.platforms.names import USER_NAME, check_name


class Pm2(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="pm2"):
    """An application of a PM2 daemon on this machine, with all its instances."""

    keeps_log: ClassVar[bool] = False
    is_personal: ClassVar[bool] = True
    has_logs_when_stopped: ClassVar[bool] = True

    app: str
    """The name that ``pm2 list`` shows."""
    user: str
    """The user who runs the daemon."""
    home: str
    """The daemon's ``PM2_HOME``, usually ``.pm2`` in that user's home directory."""
    namespace: str = ""
    """The application's namespace. It is needed only if several namespaces have this name."""

    def __post_init__(self) -> None:
        """Validate the names and the path."""
        check_name("user", self.user, USER_NAME, "deploy")
        if not self.app or not self.app.isprintable():
            raise ValueError(f"app is {self.app!r}; use the name that pm2 list shows")
        if not self.namespace.isprintable():
            raise ValueError(f"namespace is {self.namespace!r}; use the one that pm2 list shows")
        if not self.home.startswith("/") or not self.home.isprintable():
            raise ValueError(f"home is {self.home!r}; use an absolute path")

    @property
    def read_with(self) -> tuple[str, ...]:
        """The applications of one daemon are read in one request."""
        return ("pm2", self.user, self.home)

    @property
    def recent_log_line(self) -> str:
        """The ``pm2`` command for the end of the application's logs."""
        return pm2_line(self.user, self.home, "logs", self.app, "--nostream")

    def host_service(self, files: tuple[str, ...] = ()) -> HostService:
        """Describe the application for the observers of changes."""
        return HostService(owner=self.user, files=files)

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        return "" if isinstance(action, RestartService) else "PM2 does not support rollbacks"

    def line_for(self, action: Action) -> str:
        """Return the command that has the same effect as the request to the daemon."""
        if isinstance(action, RestartService) and self.namespace:
            # ``pm2 restart NAME`` would restart the application in every namespace.
            return f"PM2 restarts {self.app} in the namespace {self.namespace}"
        if isinstance(action, RestartService):
            return pm2_line(self.user, self.home, "restart", self.app)
        return no_line(self.why_unsupported(action))


def pm2_line(user: str, home: str, *words: str) -> str:
    """Return the ``pm2`` command that an operator would type for a user's daemon."""
    return shlex.join(("sudo", "-iu", user, f"PM2_HOME={home}", "pm2", *words))
