"""The structured content that MCP tools return alongside their text. No I/O."""

from collections.abc import Sequence
from datetime import UTC, datetime

import msgspec

from engine.reports.incidents.runbooks.entry import SearchMatch
from engine.stream.changes import WhatChanged
from engine.stream.findings import ShownFinding
from engine.stream.past_incidents import PastIncident


class Incident(msgspec.Struct, frozen=True):
    """One incident in a list of incidents."""

    incident: str
    """The incident key, which every tool for a single incident accepts."""
    title: str
    status: str
    opened: str
    closed: str
    """The closing time, or empty while the incident is open."""
    service: str
    """The suspected service, or empty if no cause was found."""
    kind: str
    done: str
    cause_status: str = "unknown"
    """``confirmed`` if a check shows the cause, ``suspected`` if it is inferred, else ``unknown``."""
    finding: ShownFinding | None = None
    """The incident's main finding, described by its check's title, its object and its value."""
    what_changed: WhatChanged | None = None
    """The blamed and the other recent changes, each with its service, kind, time and verdict."""
    severity: int = 0
    """From 1 (highest) to 4, or 0 if no severity is known."""
    declared_by: str = ""
    """The operator who declared the incident. Empty if the agents opened it."""
    is_unverified: bool = False
    """Whether the incident was closed without evidence of a recovery."""


class IncidentListResult(msgspec.Struct, frozen=True):
    """Result of the ``incidents`` tool: the newest matching incidents."""

    incidents: tuple[Incident, ...]
    older: int
    """Number of older matching incidents that are not listed."""


class Helps(msgspec.Struct, frozen=True):
    """A search result: a runbook, a past incident or a recurring pattern."""

    source: str
    title: str
    location: str = msgspec.field(name="place")
    """The path of the file, or the command that shows the entry."""
    text: str
    """The full text of the best runbook, or the matching excerpt of other results (untrusted text)."""


class RunbookSearchResult(msgspec.Struct, frozen=True):
    """Result of the ``runbooks`` tool: the search results, best first."""

    found: tuple[Helps, ...]


def incident_list_result(rows: Sequence[PastIncident], limit: int) -> IncidentListResult:
    """Build the structured MCP result for a list of incidents, cut to the given maximum length."""
    return IncidentListResult(tuple(map(_incident, rows[:limit])), max(0, len(rows) - limit))


def runbook_search_item(found: SearchMatch, location: str, *, is_whole: bool) -> Helps:
    """Build the structured MCP form of a runbook search result, optionally with its full text."""
    entry = found.entry
    return Helps(entry.source, entry.title, location, entry.text if is_whole else found.excerpt)


def _incident(it: PastIncident) -> Incident:
    return Incident(
        it.key,
        it.title,
        it.status,
        _time(it.opened_ms),
        _time(it.closed_ms) if it.closed_ms else "",
        it.service,
        it.kind,
        it.done,
        it.cause_status,
        it.finding,
        it.what_changed,
        it.severity,
        it.declared_by,
        it.is_unverified,
    )


def _time(at_ms: int) -> str:
    return datetime.fromtimestamp(at_ms / 1_000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
