"""Merging of several agents' root cause rankings, tolerating ``f`` Byzantine agents. No I/O.

Each agent's scores are divided by its top score, so inflated scores gain nothing. Each service then
gets the median (coordinate-wise median, Yin et al., ICML 2018; compare approximate agreement, Dolev
et al., JACM 1986). The median lies between honest values, so ``f`` Byzantine agents can neither add
a suspect that no honest agent has nor remove one that all have.

The median is more robust than dropping only the ``f`` highest and lowest values. This matters
because an honest agent that lacks one type of telemetry can be as wrong as a Byzantine one.
"""

from collections.abc import Mapping, Sequence
from statistics import median


def merge_rankings(opinions: Sequence[Mapping[str, float]], f: int) -> dict[str, float]:
    """Merge the agents' root cause scores into one score per service, from 0 to 1, highest first.

    The result is empty if at least half of the agents found nothing, or if fewer than ``2 f + 1``
    agents took part.

    Args:
        opinions: Each agent's scores by service. Empty if the agent found nothing.
        f: The number of Byzantine agents to tolerate.
    """
    if len(opinions) < 2 * f + 1:
        return {}
    relative = [_relative(opinion) for opinion in opinions]
    if 2 * sum(bool(opinion) for opinion in relative) <= len(relative):
        return {}
    services = sorted({service for opinion in relative for service in opinion})
    scores = {}
    for service in services:
        scores[service] = median(opinion.get(service, 0.0) for opinion in relative)
    return dict(sorted(scores.items(), key=lambda pair: (-pair[1], pair[0])))


def _relative(opinion: Mapping[str, float]) -> dict[str, float]:
    best = max(opinion.values(), default=0.0)
    if not 0.0 < best < float("inf"):
        return {}
    return {service: max(0.0, score) / best for service, score in opinion.items()}
