"""Summaries of past incidents for lists, and the filter for searching them. No I/O."""

from collections.abc import Sequence
from typing import Protocol

import msgspec

from engine.core.types import FaultKind
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding
from engine.stream.incident_status import NOTHING_DONE as NOTHING_DONE
from engine.stream.incident_status import NOTHING_YET as NOTHING_YET
from engine.stream.incident_status import fix_label
from engine.stream.recording import Progress, StreamRecording
from engine.stream.state import UNVERIFIED_STATUS, StreamRow


class PastIncident(StreamRow, frozen=True):
    """Summary of one incident in a ledger. The incident may still be open."""

    key: str
    title: str
    """A short description of the problem."""
    status: str
    opened_ms: int
    """Time of the first failed request or the first agent's report, in Unix milliseconds."""
    closed_ms: int = 0
    """Time at which the incident was closed, or 0 while it is open."""
    service: str = ""
    """The suspected root-cause service, or an empty string if none was found."""
    kind: str = ""
    """The suspected kind of fault."""
    services: tuple[str, ...] = ()
    """All services involved in the incident."""
    repair: str = ""
    """Description of the action taken, or an empty string if there was none."""
    words: tuple[str, ...] = ()
    """Operators' notes, and the log lines that were evidence against the suspected service."""
    cause_id: str = ""
    """The problem according to the service's log, if that is more specific than ``kind``."""
    noted: str = ""
    """The most recent note by an operator."""
    is_sure: bool = False
    """Whether the cause is certain enough to be stated as a fact."""
    times_observed: bool = False
    """Whether the agents recorded its times. Otherwise they are the engine's times of receipt."""
    cause_status: str = "unknown"
    """``confirmed`` if a check shows the cause, ``suspected`` if it is inferred, else ``unknown``."""
    finding: ShownFinding | None = None
    """The finding that confirms the cause, or else the incident's first other finding."""
    what_changed: WhatChanged | None = None
    """The incident's changes without their diffs, or None if there was no change log."""
    severity: int = 0
    """From 1 (highest) to 4, or 0 if no severity is known."""
    declared_by: str = ""
    """The operator who declared the incident. Empty if the agents opened it."""
    is_false_alarm: bool = False
    """Whether an operator closed the incident as a false alarm."""
    is_for_action: bool = False
    """Whether the incident only records a manual action, and the agents confirmed no failure."""
    orchestrator_finding: str = ""
    """The problem that Kubernetes or Docker shows for the suspected service, with its object first."""
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""
    orchestrator_cause: str = ""
    """The kind of ``orchestrator_finding``, or ``stop`` for a stopped service."""
    orchestrator_object: str = ""
    """The object of ``orchestrator_finding``, such as ``Secret orders-key``."""
    shared_name: str = ""
    """The name that ``service`` shares with its instances on other nodes, if it has any."""
    node: str = ""
    """The node of ``service``. Empty for the engine's own machine."""
    served_ms: int = 0
    """When users were served again, if that is known to precede ``closed_ms``. Otherwise 0."""
    fix_kinds: tuple[str, ...] = ()
    """The kinds of the swarm's completed actions in ``repair``, such as ``restart-service``."""
    fixed_services: tuple[str, ...] = ()
    """The services of all actions in ``repair``, and the names that they share with other instances."""
    is_unnamed_alert: bool = False
    """Whether ``title`` only says that an alert has fired, because the ledger lacks its name."""
    external: str = ""
    """The external dependency of ``service`` in which the cause lies, as ``HOST:PORT``."""

    @property
    def label(self) -> str:
        """The suspected service's name for people, such as ``shop on app1``."""
        return (
            f"{self.shared_name} on {self.node or 'engine'}" if self.shared_name else self.service
        )

    @property
    def shown_status(self) -> str:
        """The status for people, in which an unverified closure is not a resolution."""
        return UNVERIFIED_STATUS if self.is_unverified else self.status

    @property
    def done(self) -> str:
        """The action taken or else the latest operator note, followed by a fix that waits or runs."""
        done = self.repair or (self.noted and f"note: “{self.noted}”")
        return fix_label(self.status, done, is_closed=bool(self.closed_ms))

    @property
    def started_ms(self) -> int:
        """The time from which the incident's duration is counted."""
        return self.opened_ms

    @property
    def ended_ms(self) -> int:
        """The time until which the incident's duration is counted, or 0 while it is open."""
        return self.served_ms or self.closed_ms

    @property
    def is_vague(self) -> bool:
        """Whether the incident names no cause beyond failing requests."""
        return not self.service or self.kind == FaultKind.ERRORS

    @property
    def number(self) -> str:
        """The incident's serial number: the part of its key after ``#``."""
        return self.key.rpartition("#")[2]


class PastIncidentFilter(msgspec.Struct, frozen=True):
    """Search criteria for past incidents. An incident must match all of them."""

    words: tuple[str, ...] = ()
    """Search terms, each of which must occur in the incident. Case is ignored."""
    service: str = ""
    kind: str = ""
    since_ms: int = 0
    """Match only incidents that were open at this time or were opened later."""

    def fits(self, it: PastIncident) -> bool:
        """Check whether the given incident matches all search criteria."""
        if self.service and self.service not in it.services:
            return False
        if self.kind and self.kind != it.kind:
            return False
        if it.closed_ms and it.closed_ms < self.since_ms:
            return False
        if not self.words:
            return True
        searchable_text = "\n".join(
            (it.key, it.title, it.status, it.kind, it.repair, it.external, *it.services, *it.words)
        ).casefold()
        return all(word.casefold() in searchable_text for word in self.words)


class PastIncidents(Protocol):
    """Read access to a ledger's incidents for UI clients. Each call reads files and may take seconds."""

    def all(self, progress: Progress) -> Sequence[PastIncident]:
        """Return all incidents, newest first.

        Raises:
            Malformed: The ledger is unusable. The message names the file and the fix.
        """
        ...

    def replay(self, key: str) -> StreamRecording:
        """Return a recording of the displayed states during the incident ``key``.

        Raises:
            Malformed: The ledger is unusable.
        """
        ...

    def postmortem_text(self, key: str, width: int) -> str:
        """Return the incident's postmortem as plain text, wrapped to ``width``.

        Raises:
            Malformed: The ledger is unusable.
        """
        ...

    def close(self) -> None:
        """Close the ledger's files."""
        ...
