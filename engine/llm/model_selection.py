"""Creation of LLM clients from the settings. Models with an unknown price are excluded."""

from collections.abc import Mapping
from functools import partial
from typing import Any

import aiohttp

from engine.core.codec import Malformed
from engine.llm.converse_model import ConverseModel
from engine.llm.credentials import read_key
from engine.llm.model import Model, NotWritten
from engine.llm.openai_model import OpenAiModel
from engine.llm.prices import FREE, GUARDRAIL, price_of
from engine.llm.router import Offer
from engine.llm.routes import Tier
from engine.llm.settings import Models


def models_in(models: Models, session: aiohttp.ClientSession) -> Mapping[Tier, tuple[Model, bool]]:
    """Return the client for each model tier, and whether that model is free of charge."""
    found: dict[Tier, tuple[Model, bool]] = {}
    within_s = float(models.within_s)
    if models.url:

        def at_url(model: str) -> tuple[Model, bool]:
            key = partial(read_key, models)
            return OpenAiModel(models.url, model, key, session, within_s), models.is_here

        found[Tier.CHEAP] = found[Tier.SLOW] = at_url(models.model)
        if models.strong and not models.bedrock:
            found[Tier.STRONG] = at_url(models.strong)
    if models.bedrock:
        client = partial(_bedrock, models)

        def on_bedrock(
            model: str, *, is_slow: bool = False, thinks: bool = False
        ) -> tuple[Model, bool]:
            it = ConverseModel(
                model, client, within_s, models.guardrail, is_slow=is_slow, thinks=thinks
            )
            return it, False

        cheap, strong = models.on_bedrock(_region(models))
        if cheap:
            found[Tier.CHEAP] = on_bedrock(cheap)
            found[Tier.SLOW] = on_bedrock(cheap, is_slow=True)
        found[Tier.STRONG] = on_bedrock(strong, thinks=True)
    return found


async def offers_of(
    models: Models, there: Mapping[Tier, tuple[Model, bool]]
) -> tuple[dict[Tier, Offer], str]:
    """Return the usable models with their prices, and the first reason for excluding one, if any."""
    found: dict[Tier, Offer] = {}
    why = ""
    for tier, (model, is_here) in there.items():
        try:
            name = await model.name()
        except (NotWritten, Malformed) as error:
            why = why or str(error)
            continue
        price = price_of(name, models.price, is_here=is_here)
        if price is None:
            why = why or (
                f"nobody knows what {name} costs, so it is not asked; say it: "
                f'[models.price] "{name}" = {{ input = 1.0, output = 5.0 }}, in dollars a million tokens'
            )
            continue
        if isinstance(model, ConverseModel) and models.guardrail:
            price = price.beside(price_of(GUARDRAIL, models.price, is_here=False) or FREE)
        found[tier] = Offer(model, name, price)
    return found, why


def _region(models: Models) -> str:
    """Return the AWS region for Bedrock, or "" if it is irrelevant or unknown."""
    if models.strong and (models.model or models.url):
        return ""
    try:
        from engine.core.aws.clients import region_of
    except ImportError:
        return ""  # The first request will report the missing package.
    return region_of(models.profile)


def _bedrock(models: Models) -> Any:  # noqa: ANN401 - boto3 makes its classes at run time
    from engine.core.aws.clients import client

    # Every attempt may be billed, so retries are left to the router.
    return client("bedrock-runtime", models.within_s, models.profile, attempts=1)
