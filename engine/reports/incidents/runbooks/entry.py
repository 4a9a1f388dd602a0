"""Data types of the runbook search: entries, queries and results. No I/O."""

from enum import StrEnum

import msgspec


class SearchEntrySource(StrEnum):
    """The type of a searchable document: runbook, past incident or recurring fault."""

    RUNBOOK = "runbook"
    INCIDENT = "incident"
    PATTERN = "pattern"
    """A fault that has occurred more than once."""


class SearchEntry(msgspec.Struct, frozen=True):
    """A searchable document: a runbook, a past incident or a recurring pattern."""

    source: SearchEntrySource
    key: str
    """A file path or incident key, unique among entries of the same source."""
    title: str
    text: str
    services: tuple[str, ...] = ()
    """The services that the entry covers. Empty means all services."""
    kind: str = ""
    """The fault kind that the entry covers. Empty means all kinds."""
    at_ms: int = 0
    """Time of the incident, or modification time of the runbook."""
    also: str = ""
    """Extra search keywords, which are not displayed."""


class RunbookQuery(msgspec.Struct, frozen=True):
    """A search query with optional filters."""

    text: str
    service: str = ""
    """If set, match only entries that cover this service or all services."""
    kind: str = ""
    source: SearchEntrySource | None = None


class SearchMatch(msgspec.Struct, frozen=True):
    """A search result: the entry, its best-matching excerpt and its score."""

    entry: SearchEntry
    excerpt: str
    score: float
    """Relevance score; higher is better. Scores are comparable only within one search."""
