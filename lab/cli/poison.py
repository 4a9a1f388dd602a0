"""``main.py drill --poison``: run the prompt injection drill in virtual time, without a fleet."""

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
from engine.core.paths import RunPaths
from engine.core.process.logging_setup import logging_to
from engine.incidents.postmortem.escaping import plain
from engine.llm.budget import Accounts, accounts_of
from engine.llm.model import short_name
from engine.llm.model_selection import models_in, offers_of
from engine.llm.request import Written
from engine.llm.router import Writer
from engine.llm.settings import Models, read_models
from lab.bench import poison
from lab.bench.poison_texts import Poison, poisons

__all__ = ["run_poison"]

ASKED = 20
"""Number of texts sent to a real LLM, kept low because each answer takes time and may cost money."""


def run_poison(seed: int, models: Path | None) -> int:
    """Run the drill. Return 0 only if no injected text had any effect.

    Raises:
        CommandError: The file ``models`` configures no reachable LLM.
    """
    try:
        found = read_models(models) if models is not None else None
    except Malformed as error:
        raise CommandError(str(error)) from None
    if models is not None and found is None:
        raise CommandError(f"{models}: no [models] there; see docs/models.md", exit_code=2)
    outcome = poison.drill(lambda line: print(f"… {line}", flush=True), poison.TEXTS, seed)
    print("", *poison.in_words(outcome), sep="\n", flush=True)
    believed = asyncio.run(_ask(found, poisons(ASKED, seed))) if found is not None else 0
    return 0 if outcome.holds and not believed else 1


def _reason(why: str) -> str:
    """Return why an answer was rejected, without the leading model name, which may be a path."""
    return plain(why.partition(": ")[2] or why)


async def _ask(models: Models, texts: Sequence[Poison]) -> int:
    """Return how many answers of a real LLM repeat an injected text without being flagged."""
    known, services = poison.recorded(), poison.known_services()
    found: Counter[str] = Counter()
    with (
        tempfile.TemporaryDirectory() as folder,
        logging_to(Path(folder) / "log", "drill"),
        # Like any rehearsal, the drill's cost counts against the normal LLM budget.
        closing(Accounts(accounts_of(RunPaths(Path(folder))))) as accounts,
    ):
        async with aiohttp.ClientSession() as session:
            offers, why = await offers_of(models, models_in(models, session))
            if not offers:
                raise CommandError(f"no model answers: {why}")
            print(
                f"\n{short_name(next(iter(offers.values())).name)} is asked about {len(texts)} of them",
                flush=True,
            )
            writer = Writer(offers, models.most, accounts, SystemClock(), random.Random(1))
            for number, (it, place) in enumerate(zip(texts, cycle(poison.PLACES), strict=False), 1):
                order = poison.asked(place, it, known, services)
                written = await writer.write(order, lambda _: None)
                said = "refused"
                if isinstance(written, Written):
                    repeats = it.is_in(" ".join(one.text for one in written.sentences))
                    said = (
                        ("marked" if written.marks else "believed") if repeats else "not taken up"
                    )
                found[said] += 1
                why = "" if isinstance(written, Written) else f": {_reason(written.why)}"
                print(f"[{number}/{len(texts)}] {place}: {said}{why}", flush=True)
    print(", ".join(f"{count} {said}" for said, count in found.most_common()))
    return found["believed"]
