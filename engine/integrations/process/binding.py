"""The binding of a service to processes that no manager owns. No I/O."""

from typing import Annotated, ClassVar

import msgspec

from engine.core.types import Action
from engine.observe.platforms.base_binding import MONITORED_ONLY, OrchestratorBinding, no_line


class UnmanagedProcess(OrchestratorBinding, frozen=True, forbid_unknown_fields=True, tag="process"):
    """A process that was started by hand or by cron. It must match every field that is set."""

    keeps_log: ClassVar[bool] = False
    vanishes_on_crash: ClassVar[bool] = True
    is_personal: ClassVar[bool] = True
    is_monitored_only: ClassVar[bool] = True

    program: str
    """The executable's name without a version, such as ``python``."""
    port: Annotated[int, msgspec.Meta(ge=0, le=65_535)] = 0
    """A TCP port on which the process listens."""
    socket: str = ""
    """A Unix socket on which the process listens."""
    user: str = ""
    """The user who runs the process."""
    script: str = ""
    """The file name of the script, or the Python module, that the program runs."""
    directory: str = ""
    """The directory of the script or program. For an installed one, the working directory."""

    def __post_init__(self) -> None:
        """Require a program's name."""
        if not self.program or "/" in self.program:
            raise ValueError(f"program is {self.program!r}; use a name such as 'python'")

    @property
    def read_with(self) -> str:
        """All such processes are looked up together."""
        return "process"

    def why_unsupported(self, action: Action) -> str:
        """Return why ``action`` cannot run, or an empty string if it can."""
        return MONITORED_ONLY

    def line_for(self, action: Action) -> str:
        """Return the reason why there is no command."""
        return no_line(self.why_unsupported(action))
