"""The LLM router: tries the cheap model, validates, falls back to the strong one, records costs."""

import asyncio
import random
import re
import secrets
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

import structlog

from engine.core.clock import Clock
from engine.llm.answer_schema import LlmDraft
from engine.llm.budget import LlmCall, LlmCallOutcome, LlmCostStore
from engine.llm.model import LanguageModel, LlmCallError, LlmReply, TokenUsage, short_name
from engine.llm.prices import NANO, Price
from engine.llm.prompt import (
    MAX_PROMPT_CHARACTERS,
    PreparedPrompt,
    build_prompt,
    one_line,
    sanitize_text,
)
from engine.llm.request import CitedSentence, LlmAnswer, LlmFailure, LlmRequest, LlmTask
from engine.llm.routes import ModelTier, tiers_of
from engine.llm.settings import LlmBudget
from engine.llm.validation import parse_and_validate

COMPARISON_SAMPLE_RATE = 0.05
"""Fraction of the cheap model's valid answers that are also requested from the fallback model to measure quality."""
MAX_CONCURRENT_REQUESTS = 2
MAX_QUEUED_REQUESTS = 8
MAX_ATTEMPTS = 3
"""Maximum number of attempts with one model, for example while it is rate-limited."""
MAX_RETRY_DELAY_S = 20.0
REASONING_TOKENS = 4_000
"""Extra token allowance for models that reason before answering, as the fallback models do."""
COPIED_PHRASE_WORDS = 5
"""An answer that repeats this many consecutive words of an external text counts as relying on it."""
MIN_PROMPT_CHARACTERS = 2_000
"""A model whose context holds fewer characters than this is not retried."""

log = structlog.get_logger()
LlmProgressCallback = Callable[[str], None]


class PricedModel(NamedTuple):
    """An available model with its name and price."""

    model: LanguageModel
    name: str
    price: Price


class _ModelAttempt(NamedTuple):
    """The result of asking one model, including retries."""

    draft: LlmDraft | None
    briefing: PreparedPrompt | None
    why: str
    is_too_dear: bool = False


class _ComparisonSample(NamedTuple):
    """A request that the cheap model answered validly, queued for comparison with the fallback model."""

    request: LlmRequest
    request_id: str


class LlmRouter:
    """Router that sends each request to the models in order until one gives a valid answer."""

    def __init__(
        self,
        offers: Mapping[ModelTier, PricedModel],
        budget: LlmBudget,
        accounts: LlmCostStore,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        """Store the available models to which requests are routed, and the spending limits."""
        self.offers = offers
        self._budget = budget
        self._accounts = accounts
        self._clock = clock
        self._rng = rng
        self._semaphore = asyncio.Semaphore(MAX_CONCURRENT_REQUESTS)
        self._to_compare: asyncio.Queue[_ComparisonSample] = asyncio.Queue(MAX_QUEUED_REQUESTS)
        self._waiting = 0
        self._room: dict[str, int] = {}
        """Maximum prompt length in characters for each model that has reported a context limit."""
        self._thinkers: set[str] = set()
        """Models that have hit the token limit and therefore get extra tokens for reasoning."""

    async def write(
        self, llm_request: LlmRequest, on_progress: LlmProgressCallback
    ) -> LlmAnswer | LlmFailure:
        """Send an LLM request to each model in turn, and return the first valid answer or a failure.

        Progress messages go to the given callback.
        """
        if self._waiting >= MAX_QUEUED_REQUESTS:
            return LlmFailure("too many LLM requests are queued; try again in a minute")
        self._waiting += 1
        try:
            async with self._semaphore:
                return await self._write(llm_request, on_progress)
        finally:
            self._waiting -= 1

    async def _write(
        self, llm_request: LlmRequest, on_progress: LlmProgressCallback
    ) -> LlmAnswer | LlmFailure:
        request_id, why = secrets.token_hex(8), "no model is available"
        tiers = list(tiers_of(llm_request, self.offers))
        for tier in tiers:
            offer = self.offers[tier]
            name = short_name(offer.name)
            on_progress(f"{name} is writing")
            tried = await self._try(llm_request, tier, request_id)
            cost = self._accounts.cost_of(request_id)
            log.info(
                "llm_called", task=llm_request.task, model=offer.name, nano_usd=cost, why=tried.why
            )
            if tried.draft is not None and tried.briefing is not None and not tried.why:
                self._choose(_ComparisonSample(llm_request, request_id), offer)
                return _to_answer(tried.draft, llm_request, tried.briefing, offer.name, cost)
            why = f"{name}: {tried.why}"
            on_progress(why)
            if (
                tried.is_too_dear
                and ModelTier.CHEAP in self.offers
                and ModelTier.CHEAP not in tiers
            ):
                tiers.append(ModelTier.CHEAP)
        return LlmFailure(why)

    # --- quality comparison with the fallback model -----------------------------------------------

    def _choose(self, good: _ComparisonSample, offer: PricedModel) -> None:
        fallback_model = self.offers.get(ModelTier.FALLBACK)
        if fallback_model is None or fallback_model.name == offer.name or self._to_compare.full():
            return
        if self._rng.random() < COMPARISON_SAMPLE_RATE:
            self._to_compare.put_nowait(good)

    async def compare(self) -> None:
        """Measure the cheap model's quality by repeating a sample of its requests with the fallback model.

        This runs until cancelled. The fallback model's answers are not shown to the user.
        """
        while True:
            await self.compare_next()

    async def compare_next(self) -> None:
        """Wait for the next request sampled for a quality comparison, and send it to the fallback model."""
        good = await self._to_compare.get()
        await self._try(good.request, ModelTier.FALLBACK, good.request_id, compares=True)

    # --- calling one model ------------------------------------------------------------------------

    async def _try(
        self, llm_request: LlmRequest, tier: ModelTier, request_id: str, *, compares: bool = False
    ) -> _ModelAttempt:
        offer, why = self.offers[tier], ""
        for _ in range(MAX_ATTEMPTS):
            thinks = tier is ModelTier.FALLBACK or offer.name in self._thinkers
            briefing = build_prompt(
                llm_request,
                secrets.token_hex(6),
                self._room.get(offer.name, MAX_PROMPT_CHARACTERS),
                REASONING_TOKENS if thinks else 0,
            )
            worst = offer.price.worst(briefing.prompt)
            call = LlmCall(
                request_id,
                llm_request.incident,
                llm_request.task,
                tier,
                offer.name,
                worst,
                compares,
            )
            number = self._accounts.reserve(call, self._budget, self._clock.unix_ms())
            if isinstance(number, str):
                return _ModelAttempt(None, None, number, is_too_dear=True)
            try:
                reply = await offer.model.write(briefing.prompt)
            except LlmCallError as error:
                why = str(error)
                self._accounts.settle(number, failed_outcome(error))
                if error.context_tokens and self._makes_room(offer, briefing, error.context_tokens):
                    continue
                if not error.again_s or error.again_s > MAX_RETRY_DELAY_S:
                    return _ModelAttempt(None, None, why)
                await asyncio.sleep(error.again_s)
                continue
            draft, why = (
                parse_and_validate(reply.text, llm_request, briefing)
                if reply.is_whole
                else (None, reply.why_not)
            )
            self._accounts.settle(number, self._settled(offer, reply, draft, why))
            if not reply.wants_room or thinks:
                return _ModelAttempt(draft, briefing, why)
            self._thinkers.add(offer.name)
        return _ModelAttempt(None, None, why)

    def _makes_room(
        self, offer: PricedModel, briefing: PreparedPrompt, context_tokens: int
    ) -> bool:
        """Record a model's context limit, and return whether a shorter prompt is worth trying."""
        prompt = briefing.prompt
        # Assume three characters per token, as the prompt's estimate does, less a 10 % margin.
        room = int(2.7 * (context_tokens - prompt.max_tokens))
        if room < MIN_PROMPT_CHARACTERS or room >= len(prompt.system) + len(prompt.user):
            return False
        self._room[offer.name] = room
        return True

    def _settled(
        self, offer: PricedModel, reply: LlmReply, draft: LlmDraft | None, why: str
    ) -> LlmCallOutcome:
        fallback_model = self.offers.get(ModelTier.FALLBACK, offer)
        usage, cause = reply.usage, ""
        if draft is not None and not why and draft.suspect is not None:
            cause = draft.suspect.in_words
        return LlmCallOutcome(
            verdict="refused" if why else "accepted",
            why=why,
            usage=usage,
            cost=offer.price.cost(usage) if usage is not None else 0,
            fallback_cost=fallback_model.price.cost(usage) if usage is not None else 0,
            cause=cause,
        )


def failed_outcome(error: LlmCallError) -> LlmCallOutcome:
    """Return the outcome that is recorded for a failed LLM call."""
    # A request rejected before it started is free. An interrupted one may have been billed in full.
    return LlmCallOutcome("failed", str(error), None if error.may_be_billed else TokenUsage())


def _to_answer(
    draft: LlmDraft, llm_request: LlmRequest, briefing: PreparedPrompt, model: str, cost: int
) -> LlmAnswer:
    sentences = tuple(
        CitedSentence(
            one_line(sentence.text),
            tuple(dict.fromkeys(briefing.ids[it] for it in sentence.evidence)),
        )
        for sentence in draft.sentences
    )
    return LlmAnswer(
        sentences=sentences,
        model=model,
        cost_usd=cost / NANO,
        marks=tuple(warnings_for(draft, llm_request)),
        line=draft.line if llm_request.task is LlmTask.CHANGE else 0,
        quote=sanitize_text(draft.quote) if llm_request.task is LlmTask.CHANGE else "",
    )


def warnings_for(draft: LlmDraft, llm_request: LlmRequest) -> list[str]:
    """Return warnings if the LLM's answer disagrees with the agents or relies on external text."""
    found, suspect = [], draft.suspect
    if suspect is not None and suspect != llm_request.cause:
        found.append(
            f"the model suspects {suspect.in_words}; the agents agreed on {llm_request.cause.in_words}"
            if llm_request.cause is not None
            else f"the model suspects {suspect.in_words}; the agents have agreed on no cause"
        )
    if llm_request.given:
        what = {LlmTask.CHANGE: "the change", LlmTask.LINE: "the log line"}.get(
            llm_request.task, "a text"
        )
        found.append(f"this answer relies on {what}, which is unverified external text")
    if whose := list(_external_sources(draft, llm_request)):
        found.append(f"this answer relies on unverified external text: {' and '.join(whose)}")
    return found


def _external_sources(draft: LlmDraft, llm_request: LlmRequest) -> Iterator[str]:
    """Yield the external sources, such as runbooks, that the LLM's answer cites or copies.

    A copied phrase does not count if it also occurs in the evidence from the ledger.
    """
    cited = {name for sentence in draft.sentences for name in sentence.evidence}
    ours = {run for it in llm_request.pieces for run in _word_ngrams(it.text)}
    sentence = {run for it in draft.sentences for run in _word_ngrams(it.text)} - ours
    for name, quote in llm_request.quoted.items():
        if name in cited or sentence & _word_ngrams(sanitize_text(quote.text)):
            yield one_line(quote.what)
    if sentence & _word_ngrams(sanitize_text(llm_request.question)):
        yield "the question"


def _word_ngrams(text: str) -> set[tuple[str, ...]]:
    """Return every sequence of ``COPIED_PHRASE_WORDS`` consecutive words in ``text``."""
    words = re.findall(r"\w+", text.lower())
    return {
        tuple(words[at : at + COPIED_PHRASE_WORDS])
        for at in range(len(words) - COPIED_PHRASE_WORDS + 1)
    }
