"""Semantic runbook search through the real adapters and a fake Bedrock, including its failures."""

import asyncio
from collections.abc import Generator
from functools import partial
from pathlib import Path

import aiohttp
import pytest

from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.llm.budget import LlmCostStore
from engine.llm.knowledge_base import KnowledgeBase
from engine.llm.prices import NANO, Price
from engine.llm.request_socket import serve_requests
from engine.llm.search_request import RunbookCandidate, SemanticSearchRequest
from engine.llm.semantic_search import SemanticSearcher, create_semantic_searcher
from engine.llm.settings import LlmBudget, LlmConfig
from engine.llm.titan import TitanEmbeddingProvider
from engine.reports.incidents.runbooks.entry import RunbookQuery, SearchEntrySource, SearchMatch
from engine.reports.incidents.runbooks.instance_search import InstanceRunbookSearch
from engine.reports.incidents.runbooks.keyword_search import RunbookSearch
from engine.reports.incidents.runbooks.remote_search import LlmWorkerFinder
from engine.reports.incidents.runbooks.search_index import SearchIndex
from tests.bedrock_server import BedrockServer, bedrock_server
from tests.model_server import open_model_server

TITAN = "amazon.titan-embed-text-v2:0"
RUNBOOKS = {
    "disk.md": "# A disk is full\n\nDelete old journals.",
    "payments/latency.md": "# Payments answers late\n\nIts latency grows with its pool.",
    "orders/queue.md": "# The queue of orders grows\n\nA slow consumer, or none: restart it.",
}
BUCKET = "s3://ic-dev-archive/runbooks/"


@pytest.fixture
def server() -> Generator[BedrockServer]:
    with bedrock_server() as it:
        it.documents = {BUCKET + name: text for name, text in RUNBOOKS.items()}
        yield it


class Room:
    """A runbook index and a semantic searcher with its cost records."""

    def __init__(self, directory: Path, server: BedrockServer) -> None:
        self.directory = directory / "runbooks"
        for name, text in RUNBOOKS.items():
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / name).write_text(text)
        self.near = RunbookSearch(SearchIndex(), ("payments", "orders"))
        self.near.take_runbooks(self.directory)
        self.accounts = LlmCostStore(directory / "models.sqlite")
        self.server = server

    def looker(self, llm: LlmConfig | None = None, *, base: bool = False) -> SemanticSearcher:
        llm = llm or LlmConfig(bedrock=True)
        return SemanticSearcher(
            llm,
            self.accounts,
            SystemClock(),
            KnowledgeBase("KB12345678", self.server.client) if base else None,
            TitanEmbeddingProvider(TITAN, partial(self.server.client, "bedrock-runtime")),
        )

    def by_meaning(self, looker: SemanticSearcher) -> LlmWorkerFinder:
        return LlmWorkerFinder(self.near, lambda lookup: asyncio.run(looker.poll(lookup)))


@pytest.fixture
def room(tmp_path: Path, server: BedrockServer, monkeypatch: pytest.MonkeyPatch) -> Room:
    # A busy machine may take seconds to load the modules for the first query.
    monkeypatch.setattr("engine.llm.semantic_search.SEARCH_TIMEOUT_S", 60.0)
    return Room(tmp_path, server)


def keys(found: list[SearchMatch]) -> list[str]:
    return [it.entry.key for it in found]


def test_a_knowledge_base_finds_what_no_word_does(room: Room) -> None:
    question = RunbookQuery("ssd", source=SearchEntrySource.RUNBOOK)
    finder = room.by_meaning(room.looker(base=True))

    assert room.near.find(question) == []
    [found] = finder.find(question, 1)

    assert found.entry == room.near.runbook_at(["disk.md"])
    assert "Delete old journals." in found.excerpt
    assert finder.status_text == "KB12345678"
    assert 0 < room.accounts.spent_usd(0) < 0.0001


def test_a_runbook_without_a_local_copy_is_read_from_the_knowledge_base(room: Room) -> None:
    address = "https://wiki.example.com/dns"
    room.server.documents = {address: "# Names are not found\n\nAsk the resolver."}

    [found] = room.by_meaning(room.looker(base=True)).find(RunbookQuery("resolver"))

    assert (found.entry.key, found.entry.title) == (address, "Names are not found")


def test_a_base_answers_for_one_service_too(room: Room) -> None:
    found = room.by_meaning(room.looker(base=True)).find(RunbookQuery("slow", "payments"))

    assert keys(found) == ["payments/latency.md"]


def test_vectors_rerank_the_keyword_results(room: Room) -> None:
    question = RunbookQuery("slow payments orders", source=SearchEntrySource.RUNBOOK)
    looker = room.looker()
    finder = room.by_meaning(looker)

    found = finder.find(question)
    request_count = len(room.server.requests)

    assert sorted(keys(found)) == ["orders/queue.md", "payments/latency.md"]
    assert finder.status_text == TITAN
    assert request_count == 3
    # Each runbook is embedded and billed only once.
    finder.find(RunbookQuery("payments orders slow slow", source=SearchEntrySource.RUNBOOK))
    assert len(room.server.requests) == request_count + 1
    words = sum(len(str(body["inputText"]).split()) for _, body in room.server.requests)
    assert round(room.accounts.spent_usd(0) * NANO) == words * 20


@pytest.mark.parametrize(
    ("status", "code", "expected"),
    [
        (403, "AccessDeniedException", "allow bedrock:Retrieve"),
        (404, "ResourceNotFoundException", "no such knowledge base"),
        (429, "ThrottlingException", "ThrottlingException"),
    ],
)
def test_a_failing_knowledge_base_falls_back_to_keywords_and_is_reported(
    room: Room, status: int, code: str, expected: str
) -> None:
    room.server.faults = [(status, code)] * 2
    looker = room.looker(base=True)
    looker_without_titan = SemanticSearcher(
        LlmConfig(bedrock=True), room.accounts, SystemClock(), looker._base
    )
    finder = room.by_meaning(looker_without_titan)

    assert keys(finder.find(RunbookQuery("disk full"))) == ["disk.md"]
    assert expected in finder.status_text


def test_a_response_without_a_vector_is_ignored(room: Room) -> None:
    room.server.without_vector = True
    finder = room.by_meaning(room.looker())

    assert keys(finder.find(RunbookQuery("disk full"))) == ["disk.md"]
    assert "returned no embedding" in finder.status_text


def test_reranking_has_a_short_timeout(room: Room, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engine.llm.semantic_search.SEARCH_TIMEOUT_S", 0.05)
    room.server.silent.set()
    finder = room.by_meaning(room.looker())

    assert keys(finder.find(RunbookQuery("disk full"))) == ["disk.md"]
    assert "no answer within" in finder.status_text
    assert room.accounts.spent_usd(0) > 0, "what broke off counts in full"


def test_nothing_is_asked_beyond_the_budget_or_without_a_price(room: Room) -> None:
    poor = LlmConfig(bedrock=True, budget=LlmBudget(day=0.0))
    unknown = LlmConfig(bedrock=True, price={TITAN: Price(0.02, 0.0)})
    finder = room.by_meaning(room.looker(poor))

    assert keys(finder.find(RunbookQuery("disk full"))) == ["disk.md"]
    assert "raise day in [llm.budget_usd]" in finder.status_text
    assert room.server.requests == []
    looker = SemanticSearcher(
        unknown, room.accounts, SystemClock(),
        titan=TitanEmbeddingProvider("nobodys.model", partial(room.server.client, "bedrock-runtime")),
    )  # fmt: skip
    finder = room.by_meaning(looker)
    finder.find(RunbookQuery("disk full"))
    assert "price is unknown" in finder.status_text


def test_a_secret_in_a_question_or_a_runbook_stays_here(room: Room) -> None:
    token = "ghp_" + "a1B2" * 9
    (room.directory / "disk.md").write_text(f"# A disk is full\n\ncurl -H 'Authorization: {token}'")
    room.near.take_runbooks(room.directory)

    room.by_meaning(room.looker()).find(RunbookQuery(f"disk full {token}"))

    assert room.server.requests
    assert token not in str(room.server.requests)


async def test_a_server_of_ones_own_serves_as_well(room: Room) -> None:
    async with open_model_server() as server, aiohttp.ClientSession() as session:
        llm = LlmConfig(url=server.url, embedding="minilm")
        looker = create_semantic_searcher(llm, room.accounts, SystemClock(), session)
        candidates = (
            RunbookCandidate("queue.md", "The consumer waits", 1.0),
            RunbookCandidate("disk.md", "The disk is full of journals " * 100, 1.0),
        )

        hits = await looker.poll(SemanticSearchRequest("ssd full of journals", 2, candidates))

    assert (hits.by, hits.why) == ("minilm", "")
    assert [it.location for it in hits.hits] == ["disk.md", "queue.md"]
    assert {str(it["model"]) for it in server.requests} == {"minilm"}
    assert room.accounts.spent_usd(0) == 0, "a server on this machine bills nothing"


async def test_an_instance_searches_through_its_llm_worker(
    room: Room, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("platformdirs.user_cache_path", lambda _: tmp_path / "cache")
    paths = DataPaths(tmp_path / "run")
    paths.root.mkdir()
    found: list[str] = []

    def search() -> str:
        runbook_search = InstanceRunbookSearch(paths.root / "ledger.sqlite", room.directory)
        try:
            found[:] = keys(runbook_search.find(RunbookQuery("disk is full of storage")))
            return runbook_search.status_text
        finally:
            runbook_search.close()

    async def write(*_: object) -> None:
        raise AssertionError("nothing is to be written")

    assert await asyncio.to_thread(search) == ""
    async with serve_requests(paths.llm_worker_socket, write, room.looker(base=True).poll):
        assert await asyncio.to_thread(search) == "KB12345678"
        assert found[0] == "disk.md"
    # A searcher without a configured backend reports nothing.
    nobody = create_semantic_searcher(
        LlmConfig(url="http://127.0.0.1:1/v1"), room.accounts, SystemClock()
    )
    async with serve_requests(paths.llm_worker_socket, write, nobody.poll):
        assert await asyncio.to_thread(search) == ""
        assert found == ["disk.md"]
    paths.llm_worker_socket.touch()
    assert await asyncio.to_thread(search) == "the LLM worker does not respond"
    assert found == ["disk.md"]


async def test_what_is_not_asked_costs_nothing(room: Room) -> None:
    looker = room.looker()

    assert (await looker.poll(SemanticSearchRequest("", 5))).hits == ()
    assert (await looker.poll(SemanticSearchRequest("disk", 5))).hits == ()
    assert room.server.requests == []
