"""From a request to validated text, through the real adapter and a server that simulates failures."""

import random
from collections.abc import AsyncGenerator
from pathlib import Path

import aiohttp
import pytest

from engine.core.clock import SystemClock
from engine.core.types import FaultKind
from engine.llm.budget import LlmCostStore
from engine.llm.model_selection import create_model_clients, priced_models
from engine.llm.prices import NANO, Price
from engine.llm.request import (
    LlmAnswer,
    LlmFailure,
    LlmRequest,
    LlmTask,
    PromptEvidence,
    ServiceFault,
)
from engine.llm.router import LlmRouter
from engine.llm.routes import ModelTier
from engine.llm.settings import LlmBudget, LlmConfig
from tests.model_server import REFUSED_SCHEMAS, TOO_LONG, ModelServer, answer, open_model_server

pytestmark = pytest.mark.usefixtures("fast_time")
REQUEST = LlmRequest(
    task=LlmTask.EXPLAIN,
    pieces=(
        PromptEvidence("7:9", "the agents agree on the cause: payments crashed, 98 % sure"),
        PromptEvidence("7", "checkout failed for users for 4.0 s"),
        PromptEvidence("7:20", "the agents decided to restart payments; applied, and it helped"),
    ),
    services=("gateway", "orders", "payments"),
    cause=ServiceFault("payments", FaultKind.CRASH),
    incident="cluster shop/payments#7",
)
PAID = {"cheap-1": Price(1.0, 5.0), "strong-1": Price(10.0, 50.0)}


class Never(random.Random):
    def random(self) -> float:
        return 0.99


class Always(random.Random):
    def random(self) -> float:
        return 0.0


@pytest.fixture
async def server() -> AsyncGenerator[ModelServer]:
    async with open_model_server() as it:
        yield it


class Room:
    """An LLM router and its cost records for one test."""

    def __init__(self, directory: Path) -> None:
        self.accounts = LlmCostStore(directory / "models.sqlite")
        self.warnings: list[str] = []

    async def write(
        self, llm: LlmConfig, llm_request: LlmRequest = REQUEST, *, compares: bool = False
    ) -> object:
        async with aiohttp.ClientSession() as session:
            offers, why = await priced_models(llm, create_model_clients(llm, session))
            self.warnings += [why] if why else []
            rng = Always(1) if compares else Never(1)
            writer = LlmRouter(offers, llm.budget, self.accounts, SystemClock(), rng)
            written = await writer.write(llm_request, self.warnings.append)
            if compares:
                await writer.compare_next()
            return written

    @property
    def spent(self) -> int:
        return round(self.accounts.spent_usd(0) * NANO)


@pytest.fixture
def room(tmp_path: Path) -> Room:
    return Room(tmp_path)


def one(server: ModelServer, **more: object) -> LlmConfig:
    return LlmConfig(url=server.url, **more)  # type: ignore[arg-type]


def two(server: ModelServer, **more: object) -> LlmConfig:
    server.models = ["cheap-1", "strong-1"]
    return one(server, model="cheap-1", fallback_model="strong-1", price=PAID, **more)


async def test_one_line_of_settings_is_enough(server: ModelServer, room: Room) -> None:
    written = await room.write(one(server))

    assert isinstance(written, LlmAnswer)
    assert written.sentences[0].evidence == ("7:9",)
    assert (written.model, written.cost_usd, written.marks) == ("little-1", 0.0, ())


@pytest.mark.parametrize(
    ("fault", "request_count"),
    [
        *[("busy", 2), ("breaks-off", 2), ("newer", 2), ("cut-off", 2), ("no-options", 2)],
        *[(name, 2) for name in REFUSED_SCHEMAS],
    ],
)
async def test_a_transient_failure_is_retried(
    server: ModelServer, room: Room, fault: str, request_count: int
) -> None:
    server.faults.append(fault)

    assert isinstance(await room.write(one(server)), LlmAnswer)
    assert len(server.requests) == request_count


@pytest.mark.parametrize(
    ("fault", "why"),
    [
        ("cut-off", "the answer was cut off (length)"),
        ("truncates", "the LLM server read only 50 tokens of the prompt"),
        ("hangs", "no complete answer within 5 s"),
    ],
)
async def test_half_an_answer_is_none(
    server: ModelServer, room: Room, fault: str, why: str
) -> None:
    server.faults.extend([fault] * 2)

    written = await room.write(one(server, timeout_s=5))

    assert isinstance(written, LlmFailure)
    assert why in written.why


async def test_a_server_without_credit_is_not_reported_as_busy(
    server: ModelServer, room: Room
) -> None:
    server.faults.append("no-money")

    written = await room.write(one(server))

    assert isinstance(written, LlmFailure)
    assert "payment is required" in written.why
    assert len(server.requests) == 1


@pytest.mark.parametrize(
    ("speaks_as", "in_stream"),
    [*((name, False) for name in TOO_LONG), ("LM Studio", True), ("newer LM Studio", True)],
)
async def test_a_briefing_that_is_too_long_is_shortened_from_its_end(
    server: ModelServer, room: Room, speaks_as: str, *, in_stream: bool
) -> None:
    server.speaks_as, server.fails_in_stream = speaks_as, in_stream
    more = tuple(PromptEvidence(f"7:{number}", "a word " * 60) for number in range(100, 160))
    llm_request = LlmRequest(
        LlmTask.EXPLAIN, (*REQUEST.pieces, *more), REQUEST.services, REQUEST.cause
    )

    written = await room.write(one(server), llm_request)

    assert isinstance(written, LlmAnswer)
    assert written.sentences[0].evidence == ("7:9",)
    assert len(server.requests) == 2


async def test_the_fallback_model_is_called_once_when_a_check_fails(
    server: ModelServer, room: Room
) -> None:
    wrong = answer(("checkout failed for 99 minutes", ["E2"]))
    right = answer(("payments crashed", ["E1"]))
    server.writer = lambda _: wrong if server.requests[-1]["model"] == "cheap-1" else right

    written = await room.write(two(server))

    assert isinstance(written, LlmAnswer)
    assert written.model == "strong-1"
    assert [it["model"] for it in server.requests] == ["cheap-1", "strong-1"]
    assert "99 min is not in the cited evidence" in " ".join(room.warnings)
    assert written.cost_usd == pytest.approx(room.spent / NANO)


async def test_the_built_in_text_stays_when_both_models_fail(
    server: ModelServer, room: Room
) -> None:
    server.writer = lambda _: {"sentences": []}

    assert isinstance(await room.write(two(server)), LlmFailure)
    assert len(server.requests) == 2


# --- cost -----------------------------------------------------------------------------------------


async def test_a_model_of_unknown_price_is_not_asked(server: ModelServer, room: Room) -> None:
    llm = LlmConfig(bedrock=True, model="eu.new-model-9", fallback_model="eu.new-model-9")

    written = await room.write(llm)

    assert isinstance(written, LlmFailure)
    assert "eu.new-model-9 is not used because its price is unknown" in room.warnings[0]


async def test_the_worst_case_of_the_model_that_bills_is_reserved_first(
    server: ModelServer, room: Room
) -> None:
    server.writer = lambda _: {"sentences": []}

    written = await room.write(two(server, budget=LlmBudget(incident=0.01)))

    assert isinstance(written, LlmFailure)
    assert "dollars per incident are spent or reserved, and strong-1 may cost" in written.why
    assert [it["model"] for it in server.requests] == ["cheap-1"]


async def test_the_cheap_model_writes_if_the_fallback_model_is_too_expensive(
    server: ModelServer, room: Room
) -> None:
    llm_request = LlmRequest(
        LlmTask.EXPLAIN, REQUEST.pieces, REQUEST.services, REQUEST.cause, "7", use_fallback=True
    )

    written = await room.write(two(server, budget=LlmBudget(incident=0.01)), llm_request)

    assert isinstance(written, LlmAnswer)
    assert written.model == "cheap-1"


async def test_an_interrupted_call_is_billed_at_its_worst_case(
    server: ModelServer, room: Room
) -> None:
    server.faults.extend(["breaks-off"] * 3)
    llm = one(server, price={"little-1": Price(1.0, 5.0)})

    assert isinstance(await room.write(llm), LlmFailure)
    assert room.spent > 3 * 900 * 5 * 1_000


async def test_good_answers_are_compared_with_those_of_the_fallback_model(
    server: ModelServer, room: Room
) -> None:
    written = await room.write(two(server), compares=True)

    assert isinstance(written, LlmAnswer)
    assert [it["model"] for it in server.requests] == ["cheap-1", "strong-1"]
    assert room.accounts.comparison(0).fallback_accepted == 1
    (line,) = room.accounts.lines(0)
    assert (line.models, line.accepted) == ("cheap-1", 1)
    assert line.fallback_usd == pytest.approx(10 * line.cost_usd)


def test_tiers_of_bedrock_alone() -> None:
    there = create_model_clients(LlmConfig(bedrock=True), None)  # type: ignore[arg-type]  # nobody is asked

    assert set(there) == set(ModelTier)
