"""The messages with which an investigation uses the LLM worker's models. No I/O.

The investigating process has the tools and no API key. The LLM worker has the key and no tools.
"""

from typing import Protocol

import msgspec

from engine.llm.chat import Turn, TurnReply
from engine.llm.prices import Price
from engine.llm.routes import ModelTier
from engine.llm.settings import InvestigationConfig


class ModelListRequest(msgspec.Struct, frozen=True, tag="list-models"):
    """A request for the models that can investigate."""


class AvailableModel(msgspec.Struct, frozen=True):
    """A model that can investigate."""

    tier: ModelTier
    name: str
    price: Price
    may_receive_logs: bool


class ModelList(msgspec.Struct, frozen=True, tag="models"):
    """The models in the order in which to try them, and the limits of an investigation."""

    models: tuple[AvailableModel, ...]
    config: InvestigationConfig
    why: str = ""
    """Why a configured model is missing from the list."""


class TurnRequest(msgspec.Struct, frozen=True, tag="turn"):
    """A request for one turn of a model."""

    investigation: str
    """The id under which the costs of all turns are added up."""
    incident: str
    """The key of the incident whose budget is charged. Empty for a free question."""
    tier: ModelTier
    turn: Turn


class TurnResponse(msgspec.Struct, frozen=True, tag="turn-response"):
    """A model's reply, or the reason why there is none."""

    reply: TurnReply | None
    cost: int = 0
    """The cost of the whole investigation so far, in billionths of a dollar."""
    why: str = ""
    is_too_long: bool = False
    """Whether the conversation does not fit into the model's context."""


class ReportVerdict(msgspec.Struct, frozen=True, tag="verdict"):
    """Whether a model's last turn gave a valid report. It is recorded for ``admin llm-usage``."""

    investigation: str
    why_not: str


class ModelGateway(Protocol):
    """Access to the configured models within the budget. No method raises an exception."""

    async def list_models(self) -> ModelList:
        """Return the models that can investigate now."""
        ...

    async def take_turn(self, request: TurnRequest) -> TurnResponse:
        """Send one turn to a model."""
        ...

    async def record_verdict(self, verdict: ReportVerdict) -> None:
        """Record whether the model of the last turn gave a valid report."""
        ...
