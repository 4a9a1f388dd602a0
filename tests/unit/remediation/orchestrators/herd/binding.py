"""A service of herd that a service is bound to (pure)."""

import shlex
from typing import ClassVar

from engine.core.types import Action, RestartService
from engine.remediation.orchestrators.base_binding import OrchestratorBinding

__all__ = ["Herd"]


class Herd(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="herd"):
    """A service of a herd on this machine."""

    tool: ClassVar[str] = "herd"
    counts_restarts: ClassVar[bool] = False

    home: str
    """The folder with ``herd.json``."""
    service: str
    """As ``herd list`` calls it."""

    def __post_init__(self) -> None:
        """Refuse what would depend on where a process was started."""
        if not self.home.startswith("/"):
            raise ValueError(f"home is {self.home!r}; write its absolute path")

    def argv(self, *words: str) -> tuple[str, ...]:
        """The command that says ``words`` to its herd."""
        return ("herd", "--home", self.home, *words)

    def line_for(self, action: Action) -> str:
        """By ``herd``."""
        if isinstance(action, RestartService):
            return shlex.join(self.argv("restart", self.service))
        return "nothing: herd knows no releases"
