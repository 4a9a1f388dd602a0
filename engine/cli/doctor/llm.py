"""The ``[llm]`` checks of ``doctor``: which LLMs are used and their prices.

The checks do not generate any text.
"""

import asyncio
from collections.abc import Iterator

from engine.cli.common.finding import DoctorFinding, DoctorStatus
from engine.core.codec import Malformed
from engine.core.net.http_session import http_session
from engine.llm.credentials import read_key
from engine.llm.model_selection import create_model_clients, priced_models
from engine.llm.prices import KNOWLEDGE_BASE, price_of
from engine.llm.settings import LlmConfig


def examine_llm(llm: LlmConfig) -> Iterator[DoctorFinding]:
    """Check the API key, and report each model with its price."""
    try:
        read_key(llm)
    except Malformed as error:
        yield DoctorFinding("LLM", DoctorStatus.MISSING, str(error), "see docs/how-to/llm.md")
        return
    yield from asyncio.run(_check_chat_models(llm))
    yield from _check_search_models(llm)


def _check_search_models(llm: LlmConfig) -> Iterator[DoctorFinding]:
    """Report the models that are used for semantic runbook search."""
    for who, priced in (
        (llm.knowledge_base, KNOWLEDGE_BASE),
        (llm.embedding, llm.embedding),
    ):
        if not who:
            continue
        price = price_of(priced, llm.price, is_here=llm.embeds_here)
        if price is None:
            detail = f"the price of {who} is unknown, so runbook search uses keywords only"
            remedy = f'[llm.price] "{who}" = {{ input = 0.1, output = 0 }}'
            yield DoctorFinding("LLM, runbooks", DoctorStatus.MISSING, detail, remedy)
        else:
            detail = f"{who}: ${price.input:g} per million tokens"
            yield DoctorFinding("LLM, runbooks", DoctorStatus.OK, detail)


async def _check_chat_models(llm: LlmConfig) -> list[DoctorFinding]:
    async with http_session() as session:
        offers, why = await priced_models(llm, create_model_clients(llm, session))
    found = [
        DoctorFinding(
            f"LLM, {'fallback' if tier == 'strong' else tier}",
            DoctorStatus.OK,
            f"{it.name}: ${it.price.input:g} (input) and ${it.price.output:g} (output) "
            "per million tokens",
        )
        for tier, it in offers.items()
    ]
    if why:
        detail = f"{why}; until this is fixed, answers are written without an LLM"
        found.append(
            DoctorFinding("LLM", DoctorStatus.MISSING, detail, "edit [llm]: docs/how-to/llm.md")
        )
    return found
