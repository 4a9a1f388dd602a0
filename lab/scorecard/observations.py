"""What Incident Commander reported in a scorecard run, from its event stream and webhooks. No I/O."""

import re
from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES, IncidentStatus
from engine.core.types import OutcomeKind
from engine.core.types.changes import ChangeVerdict
from engine.observe.fleet.findings import FINDING_EXPLANATIONS
from engine.outputs.notify.engine_status import StatedCause
from engine.stream.state import UNVERIFIED_STATUS, IncidentRow, TimelineEntry
from lab.scorecard.recording import (
    ActionRecord,
    ChangeRecord,
    IncidentRecord,
    NotificationRecord,
    PushRecord,
    WarningRecord,
)

UNKNOWN_SERVICE = "?"
AUDIBLE_PRIORITY = 3
"""The lowest ntfy priority that makes a sound."""
_RESOLVED = (IncidentStatus.RECOVERED, IncidentStatus.SUBSIDED, IncidentStatus.UNAIDED)


class _ListedObject(msgspec.Struct):
    kind: str
    name: str


class _ListedFinding(msgspec.Struct):
    check: str
    object: _ListedObject
    service: str = ""

    @property
    def job(self) -> str:
        """The name of the scheduled job, which is scored as the service if there is none."""
        return self.object.name if self.object.kind == "job" else ""


class _ListedChange(msgspec.Struct):
    id: str
    service: str
    kind: str
    at_ms: int
    verdict: str
    diff: str = ""
    judged_ms: int = 0
    reverted_ms: int = 0


class _WhatChanged(msgspec.Struct):
    blamed: tuple[_ListedChange, ...] = ()


class _WebhookData(msgspec.Struct):
    incidents: tuple[str, ...] = ()
    stage: str = ""
    warnings: tuple[_ListedFinding, ...] = ()
    headline: str = ""
    facts: dict[str, str] = {}
    cause_status: str | None = None
    cause: StatedCause | None = None
    finding: _ListedFinding | None = None
    what_changed: _WhatChanged | None = None


class _Webhook(msgspec.Struct):
    data: _WebhookData


class _PushMessage(msgspec.Struct):
    priority: int
    title: str = ""
    message: str = ""


class _ListedIncident(msgspec.Struct):
    key: str
    service: str = ""
    kind: str = ""
    cause_id: str = ""
    cause_status: str = ""
    finding: _ListedFinding | None = None
    what_changed: _WhatChanged | None = None
    orchestrator_cause: str = ""
    orchestrator_object: str = ""


def orchestrator_cause_and_object(cause: str, subject: str) -> tuple[str, str]:
    """Return the kind and the object of an orchestrator's finding, as a fault declares them."""
    kind, _, name = subject.partition(" ")
    return (cause, f"{kind.lower()}:{name}") if cause in FINDING_EXPLANATIONS else ("", "")


def _notification_record(data: _WebhookData, at: float) -> NotificationRecord:
    cause = data.cause or StatedCause("", "")
    check = data.finding.check if data.finding and data.cause_status == "confirmed" else ""
    return NotificationRecord(
        at,
        # The list also has the ids of alarms, which have no number and are not incidents.
        incidents=tuple(it for it in data.incidents if "#" in it),
        headline=data.headline,
        fields=data.facts,
        cause_status=data.cause_status or "",
        blames_change=data.what_changed is not None and bool(data.what_changed.blamed),
        service=cause.service,
        causes=tuple(filter(None, (cause.kind, cause.cause_id, check))),
        stage=data.stage,
    )


class Observations:
    """The incidents, actions, approval requests, notifications and changes of one engine."""

    def __init__(self, known_problems: Sequence[str] = ()) -> None:
        self._known_problems = known_problems
        self.known_problem_pages: list[float] = []
        self.incidents: dict[str, IncidentRecord] = {}
        self.actions: list[ActionRecord] = []
        self.approval_requests: list[float] = []
        self.notifications: list[NotificationRecord] = []
        self.pages: list[float] = []
        self.pushes: list[PushRecord] = []
        self.warnings: list[WarningRecord] = []
        self.changes: dict[str, ChangeRecord] = {}
        self._statuses: list[tuple[float, str]] = []
        self._targets: dict[str, str] = {}
        self._planned_at: dict[str, float] = {}
        self._awaiting_approval: set[str] = set()
        """The incidents whose current plan needs approval."""
        self._approved: set[str] = set()
        self._acted: set[str] = set()

    def is_known_problem(self, text: str) -> bool:
        """Check whether an incident's key or a page's title names one of the fleet's known problems."""
        return any(re.search(it, text, re.IGNORECASE) for it in self._known_problems)

    def open_at(self, start: float) -> list[str]:
        """Return the keys of the incidents that opened before ``start`` and are still open."""
        return [it.key for it in self.incidents.values() if it.is_open and it.opened_at < start]

    def add_status(self, status: str, at: float) -> None:
        """Record the overall result of ``status``, if it has changed."""
        if not self._statuses or self._statuses[-1][1] != status:
            self._statuses.append((at, status))

    def statuses_since(self, start: float) -> tuple[str, ...]:
        """Return the status at ``start``, followed by each later one."""
        before = [it for at, it in self._statuses if at <= start]
        return (*before[-1:], *(it for at, it in self._statuses if at > start))

    def add_entry(self, key: str, entry: TimelineEntry) -> None:
        """Record an entry of the timeline of the incident ``key``."""
        if self.is_known_problem(key):
            return
        at = entry.at_ms / 1_000
        match entry.kind:
            case "open":
                self.incidents.setdefault(key, IncidentRecord(key, at))
            case "closed" if key in self.incidents:
                is_resolved = entry.outcome in _RESOLVED and entry.text != UNVERIFIED_STATUS
                self.incidents[key] = replace(
                    self.incidents[key], is_open=False, closed_at=at, is_resolved=is_resolved
                )
            case "asks":
                self.approval_requests.append(at)
                self._awaiting_approval.add(key)
            case "approved" if key in self._awaiting_approval:
                self._approved.add(key)
                self._planned_at[key] = at
            case "proposed":
                self._awaiting_approval.discard(key)
                self._approved.discard(key)
                self._acted.discard(key)
                self._planned_at[key] = at
                if entry.about:
                    self._targets[key] = entry.about[0]
            case "acted" if entry.outcome != OutcomeKind.NOT_DONE:
                first = self._targets.get(key, UNKNOWN_SERVICE)
                service = entry.about[0] if entry.about else first
                is_approved, is_later = key in self._approved, key in self._acted
                self.actions.append(
                    ActionRecord(
                        at, service, is_approved, is_later, first, self._planned_at.get(key)
                    )
                )
                self._acted.add(key)
            case _:
                pass

    def add_rows(self, rows: Iterable[IncidentRow]) -> None:
        """Record which incidents wait for a person."""
        for row in rows:
            if known := self.incidents.get(row.key):
                self.incidents[row.key] = replace(
                    known, is_escalated=row.status in OPERATOR_OWNED_STATUSES
                )

    def add_webhook(self, body: bytes, at: float) -> None:
        """Record a webhook notification from the engine, unless it only reports that an incident ended.

        Raises:
            DecodeError: the body is not a notification.
        """
        data = msgspec.json.decode(body, type=_Webhook).data
        if data.stage != "over":
            self.notifications.append(_notification_record(data, at))
            self.warnings += (
                WarningRecord(
                    at, it.service or it.job, it.check, f"{it.object.kind}:{it.object.name}"
                )
                for it in data.warnings
            )

    def add_push(self, body: bytes, at: float) -> None:
        """Record a message that the engine published to ntfy, and whether a phone rings for it.

        Raises:
            DecodeError: the body is not such a message.
        """
        message = msgspec.json.decode(body, type=_PushMessage)
        is_page = message.priority >= AUDIBLE_PRIORITY
        self.pushes.append(push := PushRecord(at, message.title, message.message, is_page))
        if is_page:
            pages = self.known_problem_pages if self.is_known_problem(push.headline) else self.pages
            pages.append(at)

    def add_diagnoses(self, listing: bytes) -> None:
        """Record each incident's diagnosed service and cause, from ``incident list --json`` output.

        Raises:
            DecodeError: the output is not such a list.
        """
        for row in msgspec.json.decode(listing, type=list[_ListedIncident]):
            if known := self.incidents.get(row.key):
                found = row.finding
                blamed = row.what_changed.blamed if row.what_changed else ()
                cause, thing = orchestrator_cause_and_object(
                    row.orchestrator_cause, row.orchestrator_object
                )
                self.incidents[row.key] = replace(
                    known,
                    service=row.service or (found.job if found else ""),
                    kind=row.kind,
                    cause=row.cause_id,
                    is_confirmed=row.cause_status == "confirmed",
                    check=found.check if found else "",
                    object=f"{found.object.kind}:{found.object.name}" if found else "",
                    blamed_changes=tuple(it.id for it in blamed),
                    orchestrator_cause=cause,
                    orchestrator_object=thing,
                )

    def add_changes(self, listing: bytes) -> None:
        """Record the entries of the change log, from ``change list --json`` output.

        Raises:
            DecodeError: the output is not such a list.
        """
        for row in msgspec.json.decode(listing, type=list[_ListedChange]):
            was_unhealthy = row.id in self.changes and self.changes[row.id].was_unhealthy
            self.changes[row.id] = ChangeRecord(
                id=row.id,
                service=row.service,
                kind=row.kind,
                at=row.at_ms / 1_000,
                diff=row.diff,
                verdict=row.verdict,
                judged_at=row.judged_ms / 1_000,
                was_unhealthy=was_unhealthy or row.verdict == ChangeVerdict.UNHEALTHY,
                reverted_at=row.reverted_ms / 1_000,
            )
