"""Creation of LLM clients from the settings. Models with an unknown price are excluded."""

from collections.abc import Mapping
from functools import partial
from typing import Any

import aiohttp

from engine.core.codec import Malformed
from engine.llm.converse_model import ConverseModel
from engine.llm.credentials import read_key
from engine.llm.harness_model import HarnessClient, HarnessModel
from engine.llm.model import LanguageModel, LlmCallError
from engine.llm.openai_model import OpenAiModel
from engine.llm.prices import FREE, GUARDRAIL, Price, price_of
from engine.llm.router import PricedModel
from engine.llm.routes import ModelTier
from engine.llm.settings import LlmConfig
from engine.llm.turn_router import ChatOffer


def create_model_clients(
    llm: LlmConfig, session: aiohttp.ClientSession
) -> Mapping[ModelTier, tuple[LanguageModel, bool]]:
    """Return the client for each model tier, and whether that model is free of charge."""
    found: dict[ModelTier, tuple[LanguageModel, bool]] = {}
    timeout_s = float(llm.timeout_s)
    if llm.url:

        def at_url(model: str) -> tuple[LanguageModel, bool]:
            key = partial(read_key, llm)
            it = OpenAiModel(llm.url, model, key, session, timeout_s, llm.extra_body)
            return it, llm.is_here

        found[ModelTier.CHEAP] = found[ModelTier.SLOW] = at_url(llm.model)
        if llm.fallback_model and not llm.bedrock:
            found[ModelTier.FALLBACK] = at_url(llm.fallback_model)
    if llm.bedrock:
        client = partial(_client, llm, "bedrock-runtime")

        def on_bedrock(
            model: str, *, is_slow: bool = False, thinks: bool = False
        ) -> tuple[LanguageModel, bool]:
            it = ConverseModel(
                model, client, timeout_s, llm.guardrail, is_slow=is_slow, thinks=thinks
            )
            return it, False

        cheap, fallback_model = llm.on_bedrock(_region(llm))
        if cheap:
            found[ModelTier.CHEAP] = on_bedrock(cheap)
            found[ModelTier.SLOW] = on_bedrock(cheap, is_slow=True)
        found[ModelTier.FALLBACK] = on_bedrock(fallback_model, thinks=True)
    return found


async def priced_models(
    llm: LlmConfig, there: Mapping[ModelTier, tuple[LanguageModel, bool]]
) -> tuple[dict[ModelTier, PricedModel], str]:
    """Look up the price of each configured model, and drop models that are unreachable or unpriced.

    Return the remaining models by tier, and the reason why the first one was dropped, or "" if none was.
    """
    found: dict[ModelTier, PricedModel] = {}
    why = ""
    for tier, (model, is_here) in there.items():
        try:
            name = await model.name()
        except (LlmCallError, Malformed) as error:
            why = why or str(error)
            continue
        price = price_of(name, llm.price, is_here=is_here)
        if price is None:
            why = why or (
                f"{name} is not used because its price is unknown; set it in dollars per "
                f'million tokens: [llm.price] "{name}" = {{ input = 1.0, output = 5.0 }}'
            )
            continue
        if isinstance(model, ConverseModel) and llm.guardrail:
            price = price.beside(_guardrail_price(llm))
        found[tier] = PricedModel(model, name, price)
    return found, why


class HarnessRouting:
    """Moves the investigations of the Bedrock models into the configured AgentCore harness."""

    def __init__(self, config: LlmConfig) -> None:
        self._config = config
        self._harness = HarnessClient(config.harness, config.guardrail, partial(_client, config))
        self._models: dict[str, HarnessModel] = {}
        """The client of each model, which remembers the sessions between turns."""

    def applied_to(self, offers: Mapping[ModelTier, ChatOffer]) -> dict[ModelTier, ChatOffer]:
        """Return ``offers`` with each Bedrock model in the harness, or unchanged without a harness."""
        return {tier: self._in_harness(it) for tier, it in offers.items()}

    def _in_harness(self, offer: ChatOffer) -> ChatOffer:
        config = self._config
        if not config.harness or not isinstance(offer.model, ConverseModel):
            return offer
        if offer.name not in self._models:
            self._models[offer.name] = HarnessModel(offer.name, self._harness, config.timeout_s)
        # A harness always has a guardrail, whose price is already included if [llm] names one.
        price = offer.price if config.guardrail else offer.price.beside(_guardrail_price(config))
        return offer._replace(model=self._models[offer.name], price=price)


def _guardrail_price(llm: LlmConfig) -> Price:
    return price_of(GUARDRAIL, llm.price, is_here=False) or FREE


def _region(llm: LlmConfig) -> str:
    """Return the AWS region for Bedrock, or "" if it is irrelevant or unknown."""
    if llm.fallback_model and (llm.model or llm.url):
        return ""
    try:
        from engine.core.aws.clients import region_of
    except ImportError:
        return ""  # The first request will report the missing package.
    return region_of(llm.profile)


def _client(llm: LlmConfig, service: str) -> Any:  # noqa: ANN401 - boto3 makes its classes at run time
    from engine.core.aws.clients import client

    # Every attempt may be billed, so retries are left to the router.
    return client(service, llm.timeout_s, llm.profile, attempts=1)
