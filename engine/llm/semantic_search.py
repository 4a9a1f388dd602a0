"""Semantic runbook search, using a knowledge base or re-ranking keyword results by embeddings.

The caller already has keyword results, so each provider is tried only once, within the shared LLM
budget. If none answers in time, the error is reported and the keyword ranking is kept.
"""

import asyncio
import secrets
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from hashlib import blake2b
from typing import Any, Protocol

import aiohttp

from engine.core.clock import Clock
from engine.llm.budget import LlmCall, LlmCallOutcome, LlmCostStore
from engine.llm.credentials import read_key
from engine.llm.knowledge_base import KnowledgeBase
from engine.llm.model import EmbeddingResult, LlmCallError, TokenUsage
from engine.llm.openai_model import OpenAiModel
from engine.llm.prices import KNOWLEDGE_BASE, price_of
from engine.llm.prompt import sanitize_text
from engine.llm.ranking import rerank_candidates
from engine.llm.search_request import (
    SemanticSearchHit,
    SemanticSearchRequest,
    SemanticSearchResponse,
)
from engine.llm.settings import LlmConfig
from engine.llm.titan import TitanEmbeddingProvider

SEARCH_TIMEOUT_S = 3.0
"""Timeout for one provider. Better ranking is not worth a longer wait."""
FAILURE_COOLDOWN_MS = 60_000
"""A provider that failed is skipped for this long, so that an on-call user does not wait for it twice."""
TASK = "find"
MAX_QUERY_CHARACTERS = 1_000
"""Maximum length of a query. A knowledge base accepts no more."""
MAX_RUNBOOK_CHARACTERS = 4_000
"""Maximum number of characters of a runbook that are embedded."""
MAX_CANDIDATES = 20
PASSAGES_PER_DOCUMENT = 3
"""Approximate number of passages requested per wanted document, since a knowledge base returns passages."""
MAX_CONCURRENT_EMBEDDINGS = 8
MAX_CACHED_VECTORS = 5_000
"""Maximum number of embeddings cached in memory, so that each runbook is paid for only once."""


class EmbeddingProvider(Protocol):
    """A remote service that computes text embeddings."""

    name: str

    async def embed(self, text: str) -> EmbeddingResult:
        """Return the embedding of ``text``. Raise ``LlmCallError`` on failure."""
        ...


class OpenAiEmbeddingProvider:
    """An embedding model on the user's OpenAI-compatible server."""

    def __init__(self, name: str, model: OpenAiModel) -> None:
        self.name = name
        self._model = model

    async def embed(self, text: str) -> EmbeddingResult:
        """Return the embedding of ``text``."""
        return await self._model.embed(text)


class SemanticSearcher:
    """Semantic runbook search within the LLM budget. A provider that fails is skipped for a while."""

    def __init__(
        self,
        llm: LlmConfig,
        accounts: LlmCostStore,
        clock: Clock,
        base: KnowledgeBase | None = None,
        titan: EmbeddingProvider | None = None,
    ) -> None:
        """Set up the semantic search providers.

        The Bedrock knowledge base is tried first. If it is absent or fails, the embedding provider is used.
        """
        self._llm_config = llm
        self._accounts = accounts
        self._clock = clock
        self._base = base
        self._titan = titan
        self._resting: dict[str, tuple[int, str]] = {}
        """The end of the cooldown and the last error of each failed provider, by name."""
        self._vectors: OrderedDict[bytes, tuple[float, ...]] = OrderedDict()

    async def poll(self, lookup: SemanticSearchRequest) -> SemanticSearchResponse:
        """Return the runbooks that match a semantic search request, or the reason why the search failed."""
        text = sanitize_text(lookup.text)[:MAX_QUERY_CHARACTERS].strip()
        why = ""
        if self._base is not None and text:
            found = await self._run_search(
                self._base.name, partial(self._in_base, self._base, text, lookup.limit)
            )
            if found.hits:
                return found
            why = found.why
        if self._titan is not None and text and lookup.candidates:
            found = await self._run_search(
                self._titan.name, partial(self._by_vectors, self._titan, text, lookup)
            )
            return (
                found
                if found.hits or not why
                else SemanticSearchResponse(by=found.by, why=f"{why}; {found.why}")
            )
        return SemanticSearchResponse(by=self._base.name if self._base is not None else "", why=why)

    async def _run_search(
        self, name: str, work: Callable[[], Awaitable[Sequence[SemanticSearchHit]]]
    ) -> SemanticSearchResponse:
        """Run one provider's search with a timeout.

        After a failure, skip the provider for a while.
        """
        rests_until_ms, why = self._resting.get(name, (0, ""))
        if self._clock.unix_ms() < rests_until_ms:
            return SemanticSearchResponse(by=name, why=f"{name}: {why}")
        try:
            async with asyncio.timeout(SEARCH_TIMEOUT_S):
                hits = tuple(await work())
        except (LlmCallError, TimeoutError) as error:
            why = str(error) or f"no answer within {SEARCH_TIMEOUT_S:.0f} s"
            self._resting[name] = self._clock.unix_ms() + FAILURE_COOLDOWN_MS, why
            return SemanticSearchResponse(by=name, why=f"{name}: {why}")
        return SemanticSearchResponse(hits, name, "" if hits else f"{name}: nothing matches")

    # --- knowledge base ---------------------------------------------------------------------------

    async def _in_base(
        self, base: KnowledgeBase, text: str, limit: int
    ) -> Sequence[SemanticSearchHit]:
        # The knowledge base reports no usage, so the reserved cost remains. It is small because
        # queries are short.
        hits = await self._paid(
            KNOWLEDGE_BASE,
            [text],
            lambda: base.passages(text, limit * PASSAGES_PER_DOCUMENT),
            lambda _: None,
        )
        best: dict[str, SemanticSearchHit] = {}
        for hit in hits:
            best.setdefault(hit.location, hit)
        return list(best.values())[:limit]

    # --- embeddings -------------------------------------------------------------------------------

    async def _by_vectors(
        self, titan: EmbeddingProvider, text: str, lookup: SemanticSearchRequest
    ) -> Sequence[SemanticSearchHit]:
        candidates = lookup.candidates[:MAX_CANDIDATES]
        texts = [text, *(sanitize_text(it.text)[:MAX_RUNBOOK_CHARACTERS] for it in candidates)]
        question, *vectors = await self._vectors_of(titan, texts)
        ranking = rerank_candidates([it.score for it in candidates], question, vectors)
        return [
            SemanticSearchHit(candidates[index].location, "", score)
            for index, score in ranking[: lookup.limit]
        ]

    async def _vectors_of(
        self, titan: EmbeddingProvider, texts: Sequence[str]
    ) -> list[tuple[float, ...]]:
        keys = [blake2b(it.encode(), digest_size=16).digest() for it in texts]
        known = {key: self._vectors[key] for key in keys if key in self._vectors}
        new = {key: it for key, it in zip(keys, texts, strict=True) if key not in known}

        async def embed_all() -> list[EmbeddingResult]:
            semaphore = asyncio.Semaphore(MAX_CONCURRENT_EMBEDDINGS)

            async def embed(it: str) -> EmbeddingResult:
                async with semaphore:
                    return await titan.embed(it)

            tasks = [asyncio.ensure_future(embed(it)) for it in new.values()]
            try:
                return await asyncio.gather(*tasks)
            finally:
                for it in tasks:
                    it.cancel()

        if new:
            made = await self._paid(
                titan.name,
                [*new.values()],
                embed_all,
                lambda them: TokenUsage(sum(it.tokens for it in them)),
            )
            known |= zip(new, (it.vector for it in made), strict=True)
            self._vectors.update(known)
            while len(self._vectors) > MAX_CACHED_VECTORS:
                self._vectors.popitem(last=False)
        return [known[key] for key in keys]

    # --- cost accounting --------------------------------------------------------------------------

    async def _paid[T](
        self,
        name: str,
        texts: Sequence[str],
        work: Callable[[], Awaitable[T]],
        used: Callable[[T], TokenUsage | None],
    ) -> T:
        """Run the given paid API call within the LLM budget.

        The call's worst-case cost is reserved first, and its actual cost is recorded afterwards.
        """
        price = price_of(name, self._llm_config.price, is_here=self._llm_config.embeds_here)
        if price is None:
            raise LlmCallError(
                f'the model\'s price is unknown; set it: [llm.price] "{name}" = {{ input '
                "= 0.1, output = 0 }"
            )
        worst = price.cost(TokenUsage(sum(64 + len(it.encode()) // 3 for it in texts)))
        call = LlmCall(secrets.token_hex(8), "", TASK, TASK, name, worst)
        number = self._accounts.reserve(call, self._llm_config.budget, self._clock.unix_ms())
        if isinstance(number, str):
            raise LlmCallError(number)
        try:
            done = await work()
        except LlmCallError as error:
            # If there were several calls, some may have been billed.
            usage = None if error.may_be_billed or len(texts) > 1 else TokenUsage()
            self._accounts.settle(number, LlmCallOutcome("failed", f"{name}: {error}", usage))
            raise
        except asyncio.CancelledError:
            self._accounts.settle(number, LlmCallOutcome("failed", f"{name}: no answer in time"))
            raise
        usage = used(done)
        cost = price.cost(usage) if usage is not None else worst
        self._accounts.settle(
            number, LlmCallOutcome("accepted", "", usage, cost, fallback_cost=cost)
        )
        return done


def create_semantic_searcher(
    llm: LlmConfig,
    accounts: LlmCostStore,
    clock: Clock,
    session: aiohttp.ClientSession | None = None,
) -> SemanticSearcher:
    """Create the semantic runbook search from the LLM settings.

    ``session`` is the HTTP session for a self-hosted embedding server.
    """

    def client(service: str) -> Any:  # noqa: ANN401 - boto3 makes its classes at run time
        from engine.core.aws.clients import client

        return client(service, int(SEARCH_TIMEOUT_S), llm.profile, attempts=1)

    base: KnowledgeBase | None = None
    titan: EmbeddingProvider | None = None
    if llm.knowledge_base:
        base = KnowledgeBase(llm.knowledge_base, client)
    if llm.embedding and not llm.bedrock and session is not None:
        key = partial(read_key, llm)
        server = OpenAiModel(llm.url, llm.embedding, key, session, SEARCH_TIMEOUT_S)
        titan = OpenAiEmbeddingProvider(llm.embedding, server)
    elif llm.embedding and llm.bedrock:
        titan = TitanEmbeddingProvider(llm.embedding, partial(client, "bedrock-runtime"))
    return SemanticSearcher(llm, accounts, clock, base, titan)
