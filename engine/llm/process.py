"""The LLM worker: the only process of an Incident Commander instance that holds the LLM API key."""

import asyncio
import random
from contextlib import closing

from engine.core.aws.secret_store import AWS_SECRETS
from engine.core.clock import SystemClock
from engine.core.net.http_session import http_session
from engine.core.paths import DataPaths
from engine.core.process.instance_lock import init_locked_process
from engine.llm.budget import LlmCostStore, cost_store_path
from engine.llm.model_selection import HarnessRouting, create_model_clients, priced_models
from engine.llm.request import LlmAnswer, LlmFailure, LlmRequest
from engine.llm.request_socket import serve_requests
from engine.llm.router import LlmProgressCallback, LlmRouter
from engine.llm.routes import ModelTier
from engine.llm.semantic_search import create_semantic_searcher
from engine.llm.settings import read_worker_config
from engine.llm.turn_router import ChatOffer, TurnRouter, chat_offers


async def run_llm_worker(paths: DataPaths) -> None:
    """Run the LLM worker for the given data directory until cancelled.

    Raises:
        Malformed: Another LLM worker is running, or a file is invalid.
    """
    await init_locked_process(paths.llm_worker, "scribe")
    llm = read_worker_config(paths)
    if llm.key_variable:
        AWS_SECRETS.add_from_file(paths.settings, [llm.key_variable])
        await AWS_SECRETS.prefetch(llm.key_variable)
    with closing(LlmCostStore(cost_store_path(paths))) as accounts:
        async with http_session() as session, asyncio.TaskGroup() as tasks:
            there = create_model_clients(llm, session)
            harness = HarnessRouting(llm)
            clock = SystemClock()
            writer = LlmRouter({}, llm.budget, accounts, clock, random.Random())
            looker = create_semantic_searcher(llm, accounts, clock, session)

            async def refresh_offers() -> str:
                # The LLM server may start, or load a model, after this process has started.
                why = ""
                if len(writer.offers) < len(there):
                    writer.offers, why = await priced_models(llm, there)
                return why

            async def write(
                llm_request: LlmRequest, on_progress: LlmProgressCallback
            ) -> LlmAnswer | LlmFailure:
                if why := await refresh_offers():
                    on_progress(why)
                return (
                    await writer.write(llm_request, on_progress)
                    if writer.offers
                    else LlmFailure(why)
                )

            async def offers() -> tuple[dict[ModelTier, ChatOffer], str]:
                why = await refresh_offers()
                return harness.applied_to(chat_offers(writer.offers)), why

            tasks.create_task(writer.compare())
            turns = TurnRouter(offers, llm, accounts, clock)
            async with serve_requests(paths.llm_worker_socket, write, looker.poll, turns):
                await asyncio.Event().wait()
