"""Semantic runbook search through the LLM worker, with keyword search as the fallback. No I/O.

The local index is always searched first, because it is available, fast and free.
"""

from collections.abc import Callable, Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from engine.incidents.runbooks.entry import Entry, Found, Question, Source
from engine.incidents.runbooks.keyword_search import Library
from engine.incidents.runbooks.markdown import runbook
from engine.llm.search_request import Candidate, Hit, Hits, Lookup

CANDIDATES = 20
"""Number of keyword search results passed to the LLM worker for ranking."""
MOST_OF_TEXT = 8_000
"""Maximum characters sent per runbook.

The LLM worker redacts secrets and then uses half, so truncation never splits a secret.
"""
MOST_OF_EXCERPT = 200

Ask = Callable[[Lookup], Hits]


class ByMeaning:
    """Runbook finder that uses the LLM worker for semantic search."""

    def __init__(self, near: Library, ask: Ask) -> None:
        """Use ``near`` for keyword search and the function ``ask`` for semantic search."""
        self._near = near
        self._ask = ask
        self.said = ""
        """The provider of the last semantic search, or why it failed.

        Empty if none is configured.
        """

    def find(self, question: Question, most: int = 5) -> list[Found]:
        """Return the best matches for ``question``, runbooks before past incidents."""
        near = self._near.find(question, most)
        if question.source not in (None, Source.RUNBOOK):
            return near
        return beside(self._runbooks(replace(question, source=Source.RUNBOOK), most), near, most)

    def _runbooks(self, question: Question, most: int) -> list[Found]:
        """Return the runbooks that the LLM worker selects, which may be none."""
        near = {it.entry.key: it for it in self._near.find(question, max(most, CANDIDATES))}
        candidates = tuple(
            Candidate(key, f"{it.entry.title}\n{it.entry.text[:MOST_OF_TEXT]}", it.score)
            for key, it in near.items()
        )
        hits = self._ask(Lookup(question.text, most, candidates))
        self.said = hits.why or hits.by
        found = [near.get(hit.place) or self._found(hit) for hit in hits.hits]
        return [it for it in found if _is_about(it.entry, question)]

    def _found(self, hit: Hit) -> Found:
        """Convert a knowledge base hit to a result, using the matching local file if there is one."""
        entry = self._near.runbook_at(_places(hit.place)) or runbook(hit.place, hit.text)
        excerpt = " ".join(hit.text.split())
        shown = excerpt[:MOST_OF_EXCERPT] + ("…" if len(excerpt) > MOST_OF_EXCERPT else "")
        return Found(entry, shown, hit.score)


def beside(runbooks: Sequence[Found], near: Sequence[Found], most: int) -> list[Found]:
    """Replace the runbooks in ``near`` with ``runbooks``, unless ``runbooks`` is empty."""
    if not runbooks:
        return list(near)
    lived = [it for it in near if it.entry.source is not Source.RUNBOOK]
    return [*runbooks[: max(1, most - len(lived))], *lived][:most]


def _is_about(entry: Entry, question: Question) -> bool:
    """Check whether ``entry`` fits the query's service and fault kind. Unset values match all."""
    service = not (question.service and entry.services) or question.service in entry.services
    return service and (not (question.kind and entry.kind) or question.kind == entry.kind)


def _places(address: str) -> Sequence[str]:
    """Return the paths that ``address`` may have in the runbook directory, longest first."""
    parts = PurePosixPath(address).parts
    return ["/".join(parts[at:]) for at in range(1, len(parts))]
