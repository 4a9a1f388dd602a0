"""One service in the words of whoever runs it: what each orchestrator's own binding says of itself (pure)."""

from collections.abc import Hashable
from typing import Any, ClassVar

import msgspec

from engine.orchestrators.own_dials import Turnable
from engine.vocabulary import Action, Adjust, Generation, RestartService, ServiceName

__all__ = ["SAME_SERVICE", "Bound", "fields_of"]

SAME_SERVICE = ("dial", "most_replicas")
"""Fields that may change while what they belong to stays the same service."""
_USUAL = {"kind": "Deployment"}
"""Fields that came after a release, with the value that stood for all before."""


def fields_of(binding: msgspec.Struct) -> dict[str, Any]:
    """What ``binding`` says beyond what was meant before it could be said: by this runs and rights are known."""
    fields: dict[str, Any] = msgspec.to_builtins(binding)
    return {name: it for name, it in fields.items() if _USUAL.get(name) != it}


class Bound(Turnable, frozen=True):
    """What a service is bound to; the module of its class stands in the folder of its orchestrator."""

    tool: ClassVar[str] = ""
    """The program by which its orchestrator is asked: ``connect --keep`` sees to it that a service finds it."""
    counts_restarts: ClassVar[bool] = True
    """Whether its orchestrator tells how often it has started the service again."""
    ends_all: ClassVar[bool] = True
    """Whether nothing is left of a run that its orchestrator calls ended."""
    keeps_log: ClassVar[bool] = True
    """Whether its orchestrator keeps what it prints; else its owner names a file."""
    may_be_far: ClassVar[bool] = False
    """Whether the processes that it tells of may be another machine's."""
    uses_host_packages: ClassVar[bool] = True
    """Whether a package upgrade on this host may stop or restart the service."""

    @property
    def folder(self) -> str:
        """The orchestrator's, in ``engine/orchestrators``."""
        return type(self).__module__.split(".")[-2]

    @property
    def read_with(self) -> Hashable:
        """The same for all services whose state one question tells; None where each is asked about alone."""
        return None

    @property
    def identity(self) -> str:
        """What makes it another service, or another command, when it changes."""
        fields = fields_of(self)
        return msgspec.json.encode(
            {name: it for name, it in fields.items() if name not in SAME_SERVICE}
        ).decode()

    @property
    def knows_releases(self) -> bool:
        """Whether an earlier release can be put live again."""
        return False

    @property
    def most_runs(self) -> int:
        """So many it may get while it is flooded; 0 where their number is left alone."""
        return 0

    def line_for(self, action: Action) -> str:
        """What carries ``action`` out, as a person would type it; begins with ``nothing`` where nothing does."""
        raise NotImplementedError

    @property
    def start_line(self) -> str:
        """What starts it while it does not run, as a person would type it; empty where nothing does."""
        line = self.line_for(RestartService(ServiceName(""), Generation(0, 0, "")))
        return "" if line.startswith("nothing") else line

    @property
    def resume_line(self) -> str:
        """The same where somebody has stopped it."""
        return self.start_line

    def scale_line(self, action: Adjust) -> str:
        """What gives it another number of runs, as a person would type it."""
        raise NotImplementedError
