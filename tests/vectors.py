"""Fake embeddings that count words, so that texts with words in common are similar."""

import re
from collections import Counter
from math import sqrt
from zlib import crc32

DIMENSIONS = 256
ALIKE = {"ssd": "disk", "slow": "latency"}
"""The only synonyms that this model knows."""


def vector(text: str) -> list[float]:
    """Return the word-count vector of ``text``."""
    words = Counter(ALIKE.get(it, it) for it in re.findall(r"[a-z]+", text.lower()))
    found = [0.0] * DIMENSIONS
    for word, count in words.items():
        found[crc32(word.encode()) % DIMENSIONS] += count
    size = sqrt(sum(it * it for it in found)) or 1.0
    return [it / size for it in found]
