"""The form in which notifications, UI clients and JSON output present a check's finding. No I/O."""

from collections.abc import Mapping, Sequence

import msgspec

from engine.core.text_forms import has_instance_label
from engine.core.truncate import first_clause
from engine.observe.checks.model import RequestWalk


class FindingObject(msgspec.Struct, frozen=True):
    """The object that a finding is about, such as a database session or a mount point."""

    kind: str
    name: str


_NAME_THEIR_HOSTS = ("host.down", "host.isolated", "network.path")
DEGRADED_CHECK = "workload.degraded"
"""The ``check`` of a warning that comes from a Kubernetes finding."""
REPEATED_CRASH_CHECK = "service.restarts"
"""The ``check`` of a warning about a service that keeps crashing and recovering."""
KNOWN_PROBLEM_CHECK = "service.known_problem"
"""The ``check`` of a warning about a service that was down at ``connect``."""


class ShownFinding(msgspec.Struct, frozen=True):
    """One finding of a direct check, with its texts. The texts and the object's name are untrusted."""

    id: str
    """The digest of the finding's identity in the ledger, in hexadecimal."""
    check: str
    object: FindingObject
    summary: str
    next_command: str = ""
    """The read-only shell command to run next."""
    details: tuple[str, ...] = ()
    service: str = ""
    """The service that has the problem. Empty if a machine has it."""
    node: str = ""
    """The node on which the check ran. Empty for the engine's own machine."""
    is_critical: bool = False
    value: int = 0
    since_ms: int = 0
    site: str = ""
    """The site whose requests fail, if the finding shows that."""
    chain: tuple[str, ...] = ()
    """The hops of a failing request, as ``inspect`` prints them. They can quote a redacted log line."""
    walk: RequestWalk | None = None
    """The data from which ``chain`` was printed."""
    past_summary: str = ""
    """The summary for a closed incident, if that differs."""

    @property
    def statement(self) -> str:
        """The summary without a final full stop, followed by the node if it is another machine."""
        return self._with_node(self.summary)

    @property
    def short_statement(self) -> str:
        """The statement, cut to its first clause."""
        return self._with_node(first_clause(self.summary))

    def _with_node(self, text: str) -> str:
        node = "" if self.check in _NAME_THEIR_HOSTS else self.node
        return statement_of(text, node, self.service)


def statement_of(summary: str, node: str, service: str = "") -> str:
    """Return a finding's ``summary`` without a final full stop, followed by its ``node`` if any.

    The node is left out if the summary has it in the label of ``service``.
    """
    name = service.removesuffix(f"-{node}")
    is_named = not node or (service and has_instance_label(summary, node, name))
    return summary.rstrip(".") + ("" if is_named else f" (on node {node})")


FindingsByIncident = Mapping[str, Sequence[ShownFinding]]
