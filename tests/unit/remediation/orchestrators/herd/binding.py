"""The binding of a monitored service to a herd service. No I/O."""

import shlex
from typing import ClassVar

from engine.core.types import Action, RestartService
from engine.observe.platforms.base_binding import OrchestratorBinding, no_line

__all__ = ["Herd"]


class Herd(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="herd"):
    """A service managed by herd on this machine."""

    tool: ClassVar[str] = "herd"
    counts_restarts: ClassVar[bool] = False

    home: str
    """The directory that contains ``herd.json``."""
    service: str
    """The service's name in ``herd list``."""

    def __post_init__(self) -> None:
        """Reject a relative path, which would depend on the working directory."""
        if not self.home.startswith("/"):
            raise ValueError(f"home is {self.home!r}; write its absolute path")

    def argv(self, *words: str) -> tuple[str, ...]:
        """Return the ``herd`` command line with ``words`` as its arguments."""
        return ("herd", "--home", self.home, *words)

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        return "" if isinstance(action, RestartService) else "herd knows no releases"

    def line_for(self, action: Action) -> str:
        """Return the ``herd`` command for ``action``, for display."""
        if isinstance(action, RestartService):
            return shlex.join(self.argv("restart", self.service))
        return no_line(self.why_unsupported(action))
