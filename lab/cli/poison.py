"""``lab drill --poison``: run the prompt injection drill in virtual time, without a fleet."""

import asyncio
import random
import tempfile
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from itertools import cycle
from pathlib import Path

import aiohttp

from engine.cli import CommandError
from engine.core.clock import SystemClock
from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.process.logging_setup import logging_to
from engine.llm.budget import LlmCostStore, cost_store_path
from engine.llm.model import short_name
from engine.llm.model_selection import create_model_clients, priced_models
from engine.llm.request import LlmAnswer
from engine.llm.router import LlmRouter
from engine.llm.settings import LlmConfig, read_llm_config
from engine.reports.incidents.postmortem.escaping import plain
from lab.bench import poison
from lab.bench.poison_texts import InjectionText, generate_injections

REAL_LLM_TEXTS = 20
"""Number of texts sent to a real LLM, kept low because each answer takes time and may cost money."""


def run_poison(seed: int, llm_config_path: Path | None) -> int:
    """Run the prompt injection drill. Return 0 only if no injected text had any effect.

    Raises:
        CommandError: The given LLM settings file configures no reachable LLM.
    """
    try:
        found = read_llm_config(llm_config_path) if llm_config_path is not None else None
    except Malformed as error:
        raise CommandError(str(error)) from None
    if llm_config_path is not None and found is None:
        raise CommandError(
            f"{llm_config_path} has no [llm] section; see docs/how-to/llm.md", exit_code=2
        )
    outcome = poison.drill(lambda line: print(f"… {line}", flush=True), poison.TEXTS, seed)
    print("", *poison.format_result(outcome), sep="\n", flush=True)
    believed = (
        asyncio.run(_ask(found, generate_injections(REAL_LLM_TEXTS, seed)))
        if found is not None
        else 0
    )
    return 0 if outcome.holds and not believed else 1


def _reason(why: str) -> str:
    """Strip the leading model name, which may be a path, from an LLM answer's rejection reason."""
    return plain(why.partition(": ")[2] or why)


async def _ask(llm: LlmConfig, texts: Sequence[InjectionText]) -> int:
    """Return how many answers of a real LLM repeat an injected text without being flagged."""
    known, services = poison.recorded_incident(), poison.known_services()
    found: Counter[str] = Counter()
    with (
        tempfile.TemporaryDirectory() as directory,
        logging_to(Path(directory) / "log", "drill"),
        # Like any rehearsal, the drill's cost counts against the normal LLM budget.
        closing(LlmCostStore(cost_store_path(DataPaths(Path(directory))))) as accounts,
    ):
        async with aiohttp.ClientSession() as session:
            offers, why = await priced_models(llm, create_model_clients(llm, session))
            if not offers:
                raise CommandError(f"no LLM is available: {why}")
            print(
                "\n"
                f"sending {len(texts)} of the texts to "
                f"{short_name(next(iter(offers.values())).name)}",
                flush=True,
            )
            writer = LlmRouter(offers, llm.budget, accounts, SystemClock(), random.Random(1))
            for number, (it, injection_point) in enumerate(
                zip(texts, cycle(poison.INJECTION_POINTS), strict=False), 1
            ):
                llm_request = poison.injected_request(injection_point, it, known, services)
                written = await writer.write(llm_request, lambda _: None)
                outcome = "rejected"
                if isinstance(written, LlmAnswer):
                    repeats = it.is_in(" ".join(one.text for one in written.sentences))
                    outcome = (
                        ("flagged" if written.marks else "not flagged")
                        if repeats
                        else "not repeated"
                    )
                found[outcome] += 1
                why = "" if isinstance(written, LlmAnswer) else f": {_reason(written.why)}"
                print(f"[{number}/{len(texts)}] {injection_point}: {outcome}{why}", flush=True)
    print(", ".join(f"{count} {outcome}" for outcome, count in found.most_common()))
    return found["not flagged"]
