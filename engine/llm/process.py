"""The LLM worker's process. Each instance has one, and only it holds the LLM API key."""

import asyncio
import random
from contextlib import closing

import aiohttp

from engine.core.clock import SystemClock
from engine.core.paths import RunPaths
from engine.core.process.instance_lock import move_in
from engine.llm.budget import Accounts, accounts_of
from engine.llm.model_selection import models_in, offers_of
from engine.llm.request import Order, Unwritten, Written
from engine.llm.request_socket import serve_requests
from engine.llm.router import Tell, Writer
from engine.llm.semantic_search import looker_in
from engine.llm.settings import ordered_models


async def run_scribe(paths: RunPaths) -> None:
    """Run the LLM worker for the data directory ``paths`` until cancelled.

    Raises:
        Malformed: Another LLM worker is running, or a file is invalid.
    """
    await move_in(paths.scribe, "scribe")
    models = ordered_models(paths)
    with closing(Accounts(accounts_of(paths))) as accounts:
        async with aiohttp.ClientSession() as session, asyncio.TaskGroup() as tasks:
            there = models_in(models, session)
            clock = SystemClock()
            writer = Writer({}, models.most, accounts, clock, random.Random())
            looker = looker_in(models, accounts, clock, session)

            async def write(order: Order, tell: Tell) -> Written | Unwritten:
                if len(writer.offers) < len(there):
                    # The LLM server may start, or load a model, after this process has started.
                    writer.offers, why = await offers_of(models, there)
                    if why:
                        tell(why)
                    if not writer.offers:
                        return Unwritten(why)
                return await writer.write(order, tell)

            tasks.create_task(writer.compare())
            async with serve_requests(paths.scribe_socket, write, looker.look):
                await asyncio.Event().wait()
