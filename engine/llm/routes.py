"""Static table of which model tiers handle each LLM task. No I/O.

The cheap model is tried first, and the fallback model only if the answer fails validation. This
saves the most when validation catches most errors. Predicting a question's difficulty instead saves
almost nothing.
"""

from collections.abc import Collection
from enum import StrEnum
from typing import NamedTuple

from engine.llm.request import LlmRequest, LlmTask


class ModelTier(StrEnum):
    """The role of a model: cheap first choice, cheap background choice, or strong fallback."""

    CHEAP = "cheap"
    SLOW = "slow"
    """As cheap as ``CHEAP``, for background work that nobody waits for."""
    FALLBACK = "strong"


class LlmRoute(NamedTuple):
    """The model tiers and answer limits for one type of LLM task."""

    tiers: tuple[ModelTier, ...]
    """The tiers to try in order until an answer passes validation."""
    sentences: int
    tokens: int
    """Maximum number of tokens in the answer."""


ROUTES = {
    LlmTask.EXPLAIN: LlmRoute((ModelTier.CHEAP, ModelTier.FALLBACK), 6, 900),
    LlmTask.ANSWER: LlmRoute((ModelTier.CHEAP, ModelTier.FALLBACK), 6, 900),
    LlmTask.POSTMORTEM: LlmRoute((ModelTier.SLOW, ModelTier.FALLBACK), 16, 2_400),
    LlmTask.CHANGE: LlmRoute((ModelTier.CHEAP, ModelTier.FALLBACK), 3, 600),
    LlmTask.LINE: LlmRoute((ModelTier.CHEAP, ModelTier.FALLBACK), 3, 500),
}
INVESTIGATION_TASK = "investigate"
"""The task under which the costs of investigations are recorded."""
INVESTIGATION_TIERS = (ModelTier.CHEAP, ModelTier.FALLBACK)


def tiers_of(llm_request: LlmRequest, there: Collection[ModelTier]) -> tuple[ModelTier, ...]:
    """Return the model tiers, such as cheap or fallback, to try for an LLM request, first choice first.

    Only tiers that are available are included.
    """
    wanted = ROUTES[llm_request.task].tiers
    if llm_request.use_fallback and ModelTier.FALLBACK in there:
        wanted = (ModelTier.FALLBACK,)
    return tuple(tier for tier in wanted if tier in there)
