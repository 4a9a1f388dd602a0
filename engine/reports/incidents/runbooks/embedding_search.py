"""Hybrid runbook search that combines a local embedding model with keyword search."""

from collections.abc import Callable
from heapq import nlargest
from typing import TYPE_CHECKING, Protocol

from msgspec.structs import replace

from engine.core.codec import Malformed
from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntrySource, SearchMatch
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch
from engine.reports.incidents.runbooks.markdown import split_identifier
from engine.reports.incidents.runbooks.remote_search import MAX_EXCERPT_CHARACTERS, merge_results
from engine.reports.incidents.runbooks.search_index import MAX_RESCORED

if TYPE_CHECKING:
    import numpy as np
    from numpy.typing import NDArray

MAX_EMBEDDED_PER_SEARCH = 500
"""Maximum number of new runbooks embedded during one search. Each takes about 20 ms, once."""
MAX_COMPARED_VECTORS = 50_000
"""Maximum number of vectors compared in one search, which take 75 MB."""
KEYWORD_SCORE_WEIGHT = 0.02
"""Weight of the keyword score when it is added to the similarity, which is at most 1."""
MIN_SIMILARITY = 0.2
"""Minimum similarity for a runbook that shares no keyword with the query.

Unrelated queries score lower.
"""
MIN_SIMILARITY_IF_UNRELATED = 0.3
"""Minimum similarity for a query whose words do not show that it is about the runbooks."""


class TextEmbedder(Protocol):
    """A text embedding model."""

    def vector(self, text: str) -> NDArray[np.float32]:
        """Return the embedding of ``text`` as a unit vector."""
        ...


class EmbeddingFinder:
    """Runbook finder that ranks by embedding similarity and keyword score."""

    def __init__(
        self,
        near: RunbookSearch,
        model: str,
        opened: Callable[[], TextEmbedder],
        progress: Callable[[str], None] = lambda _: None,
    ) -> None:
        """Add embedding search on top of the given keyword search.

        The embedding model is loaded on first use, by the given function.
        """
        self._near = near
        self._model = model
        self._opened = opened
        self._progress = progress
        self._encoder: TextEmbedder | None = None
        self._why_not = ""
        self.status_text = ""
        self.failed = False
        """The model used for the last search, or why only keyword search was used."""

    def find(self, question: RunbookQuery, limit: int = 5) -> list[SearchMatch]:
        """Return the best matches for ``question``, runbooks before past incidents."""
        near = self._near.find(question, limit)
        if question.source not in (None, SearchEntrySource.RUNBOOK) or not question.text.strip():
            return near
        if self._encoder is None and not self._why_not:
            try:
                self._encoder = self._opened()
            except Malformed as error:
                self._why_not = f"{self._model}: {error}"
        if self._encoder is None:
            self.status_text, self.failed = self._why_not, True
            return near
        question = replace(question, source=SearchEntrySource.RUNBOOK)
        return merge_results(self._runbooks(self._encoder, question, limit), near, limit)

    def _runbooks(
        self, encoder: TextEmbedder, question: RunbookQuery, limit: int
    ) -> list[SearchMatch]:
        import numpy as np

        self.status_text = self._model
        if left := self._read(encoder):
            self.status_text = (
                f"{self._model} has not indexed all runbooks yet; search again ({left} were new)"
            )
        by_words = {it.entry.key: it for it in self._near.find(question, MAX_RESCORED)}
        scores = {key: KEYWORD_SCORE_WEIGHT * it.score for key, it in by_words.items()}
        rows = self._near.shelf.vectors(self._model, question, MAX_COMPARED_VECTORS)
        min_similarity = (
            MIN_SIMILARITY if self._near.is_related(question) else MIN_SIMILARITY_IF_UNRELATED
        )
        if rows:
            vectors = np.frombuffer(b"".join(it for _, it in rows), np.float32)
            likeness = vectors.reshape(len(rows), -1) @ encoder.vector(question.text)
            for (key, _), like in zip(rows, likeness.tolist(), strict=True):
                if key in scores or like >= min_similarity:
                    scores[key] = scores.get(key, 0.0) + like
        best = nlargest(limit, scores, key=scores.__getitem__)
        found = (by_words.get(it) or self._unsaid(it) for it in best)
        return [replace(it, score=scores[key]) for key, it in zip(best, found, strict=True) if it]

    def _read(self, encoder: TextEmbedder) -> int:
        """Compute and store embeddings for the runbooks that have none yet, up to a limit per search.

        Return 0 if all runbooks now have an embedding. Otherwise return the number just embedded.
        """
        shelf = self._near.shelf
        new = shelf.unread(self._model, MAX_EMBEDDED_PER_SEARCH + 1)
        vectors = []
        for number, (row_id, title, text) in enumerate(new[:MAX_EMBEDDED_PER_SEARCH], 1):
            if number % 20 == 0:
                self._progress(f"{self._model} has indexed {number} of {len(new)} runbooks")
            vectors.append((row_id, encoder.vector(f"{split_identifier(title)}\n{text}").tobytes()))
        if vectors:
            shelf.keep_vectors(self._model, vectors)
            self._progress("")
        return MAX_EMBEDDED_PER_SEARCH if len(new) > MAX_EMBEDDED_PER_SEARCH else 0

    def _unsaid(self, key: str) -> SearchMatch | None:
        """Build the result for a runbook that shares no keyword with the query."""
        entry = self._near.runbook_at([key])
        if entry is None:
            return None
        text = " ".join(entry.text.split()).removeprefix(f"# {entry.title}").strip()
        return SearchMatch(
            entry,
            text[:MAX_EXCERPT_CHARACTERS] + ("…" if len(text) > MAX_EXCERPT_CHARACTERS else ""),
            0.0,
        )
