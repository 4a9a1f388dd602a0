"""The LLM worker's side of an investigation: budget, retries and the rule for log lines."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple

from engine.core.clock import Clock
from engine.core.codec import Malformed
from engine.llm.budget import LlmCall, LlmCallOutcome, LlmCostStore
from engine.llm.chat import ChatModel, TurnReply
from engine.llm.model import LlmCallError
from engine.llm.prices import NANO, Price
from engine.llm.router import (
    MAX_ATTEMPTS,
    MAX_CONCURRENT_REQUESTS,
    MAX_QUEUED_REQUESTS,
    MAX_RETRY_DELAY_S,
    PricedModel,
    failed_outcome,
)
from engine.llm.routes import INVESTIGATION_TASK, INVESTIGATION_TIERS, ModelTier
from engine.llm.settings import LlmConfig
from engine.llm.turn_request import (
    AvailableModel,
    ModelList,
    ReportVerdict,
    TurnRequest,
    TurnResponse,
)


class ChatOffer(NamedTuple):
    """A model that can call tools, with its name and price."""

    model: ChatModel
    name: str
    price: Price


ChatOfferSource = Callable[[], Awaitable[tuple[Mapping[ModelTier, ChatOffer], str]]]
"""A function that returns the available models, and why a configured model is missing."""


def chat_offers(priced: Mapping[ModelTier, PricedModel]) -> dict[ModelTier, ChatOffer]:
    """Return the models that can call tools, by tier."""
    return {
        tier: ChatOffer(it.model, it.name, it.price)
        for tier, it in priced.items()
        if isinstance(it.model, ChatModel)
    }


class TurnRouter:
    """The ``ModelGateway`` of the LLM worker. Its queue is separate, so ``ask`` never waits for it."""

    def __init__(
        self, offers: ChatOfferSource, config: LlmConfig, costs: LlmCostStore, clock: Clock
    ) -> None:
        self._offers = offers
        self._config = config
        self._costs = costs
        self._clock = clock
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_REQUESTS)
        self._waiting = 0

    async def list_models(self) -> ModelList:
        """Return the models that can investigate now, the cheap one first."""
        offers, why = await self._offers()
        models = (
            AvailableModel(tier, it.name, it.price, self._config.send_logs)
            for tier in INVESTIGATION_TIERS
            if (it := offers.get(tier)) is not None
        )
        return ModelList(tuple(models), self._config.investigation, why)

    async def take_turn(self, request: TurnRequest) -> TurnResponse:
        """Send one turn to the model of the requested tier, if the budget and the settings allow it."""
        offers, why = await self._offers()
        offer = offers.get(request.tier)
        if offer is None:
            return self._failure(request, why or "no model is available")
        has_logs = any(it.may_contain_logs for it in request.turn.tools)
        if has_logs and not self._config.send_logs:
            return self._failure(
                request, "this model may not receive log lines; see send_logs in [llm]"
            )
        if self._waiting >= MAX_QUEUED_REQUESTS:
            return self._failure(request, "too many LLM requests are queued; try again in a minute")
        self._waiting += 1
        try:
            async with self._slots:
                return await self._send(request, offer, offers.get(ModelTier.FALLBACK, offer).price)
        finally:
            self._waiting -= 1

    async def record_verdict(self, verdict: ReportVerdict) -> None:
        """Record whether the model of the last turn gave a valid report."""
        self._costs.record_verdict(verdict.investigation, verdict.why_not)

    async def _send(
        self, request: TurnRequest, offer: ChatOffer, fallback_price: Price
    ) -> TurnResponse:
        why = ""
        for _ in range(MAX_ATTEMPTS):
            number = self._reserve(request, offer)
            if isinstance(number, str):
                return self._failure(request, number)
            try:
                reply = await offer.model.take_turn(request.turn)
            except Malformed as error:  # The API key cannot be read.
                self._costs.settle(number, failed_outcome(LlmCallError(str(error))))
                return self._failure(request, str(error))
            except LlmCallError as error:
                why = str(error)
                self._costs.settle(number, failed_outcome(error))
                if not 0 < error.again_s <= MAX_RETRY_DELAY_S:
                    return self._failure(request, why, is_too_long=error.context_tokens > 0)
                await asyncio.sleep(error.again_s)
                continue
            self._costs.settle(number, self._outcome(request, reply, offer.price, fallback_price))
            return TurnResponse(reply, self._costs.cost_of(request.investigation))
        return self._failure(request, why)

    def _reserve(self, request: TurnRequest, offer: ChatOffer) -> int | str:
        """Reserve the worst-case cost of a turn. Return the call's id, or why it is too expensive."""
        worst = offer.price.worst(request.turn.as_prompt())
        limit = self._config.investigation.max_cost_usd
        if worst and self._costs.cost_of(request.investigation) + worst > limit * NANO:
            return (
                f"the next step could exceed the limit of {limit:g} dollars; raise max_cost_usd "
                "in [llm.investigation]"
            )
        call = LlmCall(
            *(request.investigation, request.incident, INVESTIGATION_TASK),
            *(request.tier, offer.name, worst),
        )
        return self._costs.reserve(call, self._config.budget, self._clock.unix_ms())

    def _outcome(
        self, request: TurnRequest, reply: TurnReply, price: Price, fallback_price: Price
    ) -> LlmCallOutcome:
        if reply.usage is None:
            return LlmCallOutcome("step")
        # The usage report takes a request's highest figure, so each turn includes the earlier ones.
        earlier = self._costs.fallback_cost_of(request.investigation, request.tier)
        return LlmCallOutcome(
            "step",
            "",
            reply.usage,
            price.cost(reply.usage),
            earlier + fallback_price.cost(reply.usage),
        )

    def _failure(
        self, request: TurnRequest, why: str, *, is_too_long: bool = False
    ) -> TurnResponse:
        return TurnResponse(None, self._costs.cost_of(request.investigation), why, is_too_long)
