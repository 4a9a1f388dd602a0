"""Request and response types for semantic search on the LLM worker's socket. No I/O."""

import msgspec


class RunbookCandidate(msgspec.Struct, frozen=True, array_like=True):
    """A runbook found by keyword search, to be re-ranked."""

    location: str = msgspec.field(name="place")
    text: str
    score: float
    """The keyword search score. Higher is better."""


class SemanticSearchRequest(msgspec.Struct, frozen=True, omit_defaults=True, tag="lookup"):
    """A semantic search request to the LLM worker."""

    text: str
    """The query as the user typed it (untrusted text)."""
    limit: int = msgspec.field(name="most")
    candidates: tuple[RunbookCandidate, ...] = ()


class SemanticSearchHit(msgspec.Struct, frozen=True, array_like=True):
    """A runbook that matches a semantic search."""

    location: str = msgspec.field(name="place")
    """The runbook's address in the knowledge base, or the key of the matching candidate."""
    text: str
    """The matching passage from the knowledge base. Empty for a re-ranked candidate."""
    score: float


class SemanticSearchResponse(msgspec.Struct, frozen=True, omit_defaults=True, tag="hits"):
    """The results of a semantic search, best first."""

    hits: tuple[SemanticSearchHit, ...] = ()
    by: str = ""
    """The provider that ran the search, or empty if none is configured."""
    why: str = ""
    """The reason why there are no results."""
