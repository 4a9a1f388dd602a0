"""Semantic runbook search through the LLM worker, with keyword search as the fallback. No I/O.

The local index is always searched first, because it is available, fast and free.
"""

from collections.abc import Callable, Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from engine.llm.search_request import (
    RunbookCandidate,
    SemanticSearchHit,
    SemanticSearchRequest,
    SemanticSearchResponse,
)
from engine.reports.incidents.runbooks.entry import (
    RunbookQuery,
    SearchEntry,
    SearchEntrySource,
    SearchMatch,
)
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch
from engine.reports.incidents.runbooks.markdown import parse_runbook

CANDIDATES = 20
"""Number of keyword search results passed to the LLM worker for ranking."""
MAX_CANDIDATE_CHARACTERS = 8_000
"""Maximum characters sent per runbook.

The LLM worker redacts secrets and then uses half, so truncation never splits a secret.
"""
MAX_EXCERPT_CHARACTERS = 200

SemanticSearchCall = Callable[[SemanticSearchRequest], SemanticSearchResponse]


class LlmWorkerFinder:
    """Runbook finder that uses the LLM worker for semantic search."""

    def __init__(self, near: RunbookSearch, ask: SemanticSearchCall) -> None:
        """Store the local keyword search and the function that runs a semantic search."""
        self._near = near
        self._ask = ask
        self.status_text = ""
        self.failed = False
        """The provider of the last semantic search, or why it failed.

        Empty if none is configured.
        """

    def find(self, question: RunbookQuery, limit: int = 5) -> list[SearchMatch]:
        """Return the best matches for ``question``, runbooks before past incidents."""
        near = self._near.find(question, limit)
        if question.source not in (None, SearchEntrySource.RUNBOOK):
            return near
        return merge_results(
            self._runbooks(replace(question, source=SearchEntrySource.RUNBOOK), limit), near, limit
        )

    def _runbooks(self, question: RunbookQuery, limit: int) -> list[SearchMatch]:
        """Return the runbooks that the LLM worker selects, which may be none."""
        near = {it.entry.key: it for it in self._near.find(question, max(limit, CANDIDATES))}
        candidates = tuple(
            RunbookCandidate(
                key, f"{it.entry.title}\n{it.entry.text[:MAX_CANDIDATE_CHARACTERS]}", it.score
            )
            for key, it in near.items()
        )
        hits = self._ask(SemanticSearchRequest(question.text, limit, candidates))
        self.status_text, self.failed = hits.why or hits.by, bool(hits.why)
        found = [near.get(hit.location) or self._found(hit) for hit in hits.hits]
        return [it for it in found if _matches_filters(it.entry, question)]

    def _found(self, hit: SemanticSearchHit) -> SearchMatch:
        """Convert a hit from the remote knowledge base to a search result.

        If the same runbook exists as a local file, the result refers to that file.
        """
        entry = self._near.runbook_at(_candidate_paths(hit.location)) or parse_runbook(
            hit.location, hit.text
        )
        excerpt = " ".join(hit.text.split())
        shown = excerpt[:MAX_EXCERPT_CHARACTERS] + (
            "…" if len(excerpt) > MAX_EXCERPT_CHARACTERS else ""
        )
        return SearchMatch(entry, shown, hit.score)


def merge_results(
    runbooks: Sequence[SearchMatch], near: Sequence[SearchMatch], limit: int
) -> list[SearchMatch]:
    """Combine the runbooks found by semantic search with the results of keyword search.

    The semantic results replace the runbooks found by keyword, and the past incidents found by
    keyword are kept. If semantic search found nothing, the keyword results are returned unchanged.
    """
    if not runbooks:
        return list(near)
    lived = [it for it in near if it.entry.source is not SearchEntrySource.RUNBOOK]
    return [*runbooks[: max(1, limit - len(lived))], *lived][:limit]


def _matches_filters(entry: SearchEntry, question: RunbookQuery) -> bool:
    """Check whether ``entry`` fits the query's service and fault kind. Unset values match all."""
    service = not (question.service and entry.services) or question.service in entry.services
    return service and (not (question.kind and entry.kind) or question.kind == entry.kind)


def _candidate_paths(address: str) -> Sequence[str]:
    """Return the local runbook paths that a knowledge base document's ``address`` may correspond to.

    They are the trailing parts of the address, longest first.
    """
    parts = PurePosixPath(address).parts
    return ["/".join(parts[at:]) for at in range(1, len(parts))]
