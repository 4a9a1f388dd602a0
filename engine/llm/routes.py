"""Static table of which model tiers handle each LLM task. No I/O.

The cheap model is tried first, and the fallback model only if the answer fails validation. This
saves the most when validation catches most errors. Predicting a question's difficulty instead saves
almost nothing.
"""

from collections.abc import Collection
from enum import StrEnum
from typing import NamedTuple

from engine.llm.request import Order, Task


class Tier(StrEnum):
    """The role of a model: cheap first choice, cheap background choice, or strong fallback."""

    CHEAP = "cheap"
    SLOW = "slow"
    """As cheap as ``CHEAP``, for background work that nobody waits for."""
    STRONG = "strong"


class Route(NamedTuple):
    """The model tiers and answer limits for one type of LLM task."""

    tiers: tuple[Tier, ...]
    """The tiers to try in order until an answer passes validation."""
    sentences: int
    tokens: int
    """Maximum number of tokens in the answer."""


ROUTES = {
    Task.EXPLAIN: Route((Tier.CHEAP, Tier.STRONG), 6, 900),
    Task.ANSWER: Route((Tier.CHEAP, Tier.STRONG), 6, 900),
    Task.POSTMORTEM: Route((Tier.SLOW, Tier.STRONG), 16, 2_400),
    Task.CHANGE: Route((Tier.CHEAP, Tier.STRONG), 3, 600),
    Task.LINE: Route((Tier.CHEAP, Tier.STRONG), 3, 500),
}


def tiers_of(order: Order, there: Collection[Tier]) -> tuple[Tier, ...]:
    """Return the tiers to try for ``order``, limited to the available ones in ``there``."""
    wanted = ROUTES[order.task].tiers
    if order.strong and Tier.STRONG in there:
        wanted = (Tier.STRONG,)
    return tuple(tier for tier in wanted if tier in there)
