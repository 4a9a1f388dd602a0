"""The ``[models]`` checks of ``main.py doctor``: which LLMs are used and their prices.

The checks do not generate any text.
"""

import asyncio
from collections.abc import Iterator

import aiohttp

from engine.cli.finding import Finding, Status
from engine.core.codec import Malformed
from engine.llm.credentials import read_key
from engine.llm.model_selection import models_in, offers_of
from engine.llm.prices import KNOWLEDGE_BASE, price_of
from engine.llm.settings import Models


def examine_models(models: Models) -> Iterator[Finding]:
    """Check the API key, and report each model with its price."""
    try:
        read_key(models)
    except Malformed as error:
        yield Finding("models", Status.MISSING, str(error), "see docs/models.md")
        return
    yield from asyncio.run(_offers(models))
    yield from _finders(models)


def _finders(models: Models) -> Iterator[Finding]:
    """Report the models that are used for semantic runbook search."""
    for who, priced in (
        (models.knowledge_base, KNOWLEDGE_BASE),
        (models.embedding, models.embedding),
    ):
        if not who:
            continue
        price = price_of(priced, models.price, is_here=models.embeds_here)
        if price is None:
            detail = f"nobody knows what {who} costs, so runbooks are found by words alone"
            remedy = f'[models.price] "{who}" = {{ input = 0.1, output = 0 }}'
            yield Finding("models, runbooks", Status.MISSING, detail, remedy)
        else:
            detail = f"{who}: {price.input:g} dollars a million tokens"
            yield Finding("models, runbooks", Status.OK, detail)


async def _offers(models: Models) -> list[Finding]:
    async with aiohttp.ClientSession() as session:
        offers, why = await offers_of(models, models_in(models, session))
    found = [
        Finding(
            f"models, {tier}",
            Status.OK,
            f"{it.name}: {it.price.input:g} and {it.price.output:g} dollars a million tokens",
        )
        for tier, it in offers.items()
    ]
    if why:
        detail = f"{why}; until then answers come in our own words"
        found.append(Finding("models", Status.MISSING, detail, "edit [models]: docs/models.md"))
    return found
