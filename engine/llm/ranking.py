"""Re-ranking of keyword search results by embedding similarity. No I/O.

Keywords alone find the right runbook more often than embeddings alone, and the combination is
better than either.
"""

from collections.abc import Sequence
from math import sqrt
from statistics import fmean, pstdev

SIMILARITY_WEIGHT = 0.5
"""Weight of the embedding similarity relative to the keyword score, both as z-scores."""


def rerank_candidates(
    by_words: Sequence[float], question: Sequence[float], vectors: Sequence[Sequence[float]]
) -> list[tuple[int, float]]:
    """Rank runbook candidates by keyword score and embedding similarity to the query, combined.

    Return each candidate's index and combined score, best first.
    """
    likeness = [_cosine(question, it) for it in vectors]
    scores = [
        words + SIMILARITY_WEIGHT * meaning
        for words, meaning in zip(_z_scores(by_words), _z_scores(likeness), strict=True)
    ]
    return sorted(enumerate(scores), key=lambda it: -it[1])


def _cosine(one: Sequence[float], other: Sequence[float]) -> float:
    """Return the cosine similarity, or 0 if a vector is zero or the dimensions differ."""
    if len(one) != len(other):
        return 0.0
    size = sqrt(sum(it * it for it in one) * sum(it * it for it in other))
    return sum(a * b for a, b in zip(one, other, strict=True)) / size if size else 0.0


def _z_scores(values: Sequence[float]) -> list[float]:
    if not values:
        return []
    mean, spread = fmean(values), pstdev(values)
    return [(it - mean) / spread if spread else 0.0 for it in values]
