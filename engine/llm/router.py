"""The LLM router: tries the cheap model, validates, falls back to the strong one, records costs."""

import asyncio
import random
import re
import secrets
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

import structlog

from engine.core.clock import Clock
from engine.llm.answer_schema import Draft
from engine.llm.budget import Accounts, Call, Settled
from engine.llm.model import Model, NotWritten, Reply, Usage, short_name
from engine.llm.prices import NANO, Price
from engine.llm.prompt import MOST_CHARACTERS, Briefing, brief, clean, one_line
from engine.llm.request import Order, Sentence, Task, Unwritten, Written
from engine.llm.routes import Tier, tiers_of
from engine.llm.settings import Most
from engine.llm.validation import read

COMPARED = 0.05
"""Fraction of the cheap model's valid answers that are also requested from the fallback model to measure quality."""
MOST_AT_ONCE = 2
MOST_WAITING = 8
TRIES = 3
"""Maximum number of attempts with one model, for example while it is rate-limited."""
MOST_PAUSE_S = 20.0
TO_THINK = 4_000
"""Extra token allowance for models that reason before answering, as the fallback models do."""
REPEATED = 5
"""An answer that repeats this many consecutive words of an external text counts as relying on it."""
LEAST_CHARACTERS = 2_000
"""A model whose context holds fewer characters than this is not retried."""

log = structlog.get_logger()
Tell = Callable[[str], None]


class Offer(NamedTuple):
    """An available model with its name and price."""

    model: Model
    name: str
    price: Price


class _Try(NamedTuple):
    """The result of asking one model, including retries."""

    draft: Draft | None
    briefing: Briefing | None
    why: str
    is_too_dear: bool = False


class _Good(NamedTuple):
    """A request that the cheap model answered validly, queued for comparison with the fallback model."""

    order: Order
    asked: str


class Writer:
    """Router that sends each request to the models in order until one gives a valid answer."""

    def __init__(
        self,
        offers: Mapping[Tier, Offer],
        most: Most,
        accounts: Accounts,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        """Route requests to the models in ``offers``, within the budget ``most``."""
        self.offers = offers
        self._most = most
        self._accounts = accounts
        self._clock = clock
        self._rng = rng
        self._turn = asyncio.Semaphore(MOST_AT_ONCE)
        self._to_compare: asyncio.Queue[_Good] = asyncio.Queue(MOST_WAITING)
        self._waiting = 0
        self._room: dict[str, int] = {}
        """Maximum prompt length in characters for each model that has reported a context limit."""
        self._thinkers: set[str] = set()
        """Models that have hit the token limit and therefore get extra tokens for reasoning."""

    async def write(self, order: Order, tell: Tell) -> Written | Unwritten:
        """Return a validated answer to ``order``, or a failure.

        Progress is reported to ``tell``.
        """
        if self._waiting >= MOST_WAITING:
            return Unwritten("too much is being written already; ask again in a minute")
        self._waiting += 1
        try:
            async with self._turn:
                return await self._write(order, tell)
        finally:
            self._waiting -= 1

    async def _write(self, order: Order, tell: Tell) -> Written | Unwritten:
        asked, why = secrets.token_hex(8), "no model is there"
        tiers = list(tiers_of(order, self.offers))
        for tier in tiers:
            offer = self.offers[tier]
            name = short_name(offer.name)
            tell(f"{name} is writing")
            tried = await self._try(order, tier, asked)
            cost = self._accounts.cost_of(asked)
            log.info("asked", task=order.task, model=offer.name, nano_usd=cost, why=tried.why)
            if tried.draft is not None and tried.briefing is not None and not tried.why:
                self._choose(_Good(order, asked), offer)
                return _written(tried.draft, order, tried.briefing, offer.name, cost)
            why = f"{name}: {tried.why}"
            tell(why)
            if tried.is_too_dear and Tier.CHEAP in self.offers and Tier.CHEAP not in tiers:
                tiers.append(Tier.CHEAP)
        return Unwritten(why)

    # --- quality comparison with the fallback model -----------------------------------------------

    def _choose(self, good: _Good, offer: Offer) -> None:
        strong = self.offers.get(Tier.STRONG)
        if strong is None or strong.name == offer.name or self._to_compare.full():
            return
        if self._rng.random() < COMPARED:
            self._to_compare.put_nowait(good)

    async def compare(self) -> None:
        """Repeat sampled requests with the fallback model until cancelled.

        The answers are not shown.
        """
        while True:
            await self.compare_next()

    async def compare_next(self) -> None:
        """Wait for the next sampled request and repeat it with the fallback model."""
        good = await self._to_compare.get()
        await self._try(good.order, Tier.STRONG, good.asked, compares=True)

    # --- calling one model ------------------------------------------------------------------------

    async def _try(self, order: Order, tier: Tier, asked: str, *, compares: bool = False) -> _Try:
        offer, why = self.offers[tier], ""
        for _ in range(TRIES):
            thinks = tier is Tier.STRONG or offer.name in self._thinkers
            briefing = brief(
                order,
                secrets.token_hex(6),
                self._room.get(offer.name, MOST_CHARACTERS),
                TO_THINK if thinks else 0,
            )
            worst = offer.price.worst(briefing.prompt)
            call = Call(asked, order.incident, order.task, tier, offer.name, worst, compares)
            number = self._accounts.reserve(call, self._most, self._clock.unix_ms())
            if isinstance(number, str):
                return _Try(None, None, number, is_too_dear=True)
            try:
                reply = await offer.model.write(briefing.prompt)
            except NotWritten as error:
                why = str(error)
                self._accounts.settle(number, _failed(error))
                if error.context_tokens and self._makes_room(offer, briefing, error.context_tokens):
                    continue
                if not error.again_s or error.again_s > MOST_PAUSE_S:
                    return _Try(None, None, why)
                await asyncio.sleep(error.again_s)
                continue
            draft, why = (
                read(reply.text, order, briefing) if reply.is_whole else (None, reply.why_not)
            )
            self._accounts.settle(number, self._settled(offer, reply, draft, why))
            if not reply.wants_room or thinks:
                return _Try(draft, briefing, why)
            self._thinkers.add(offer.name)
        return _Try(None, None, why)

    def _makes_room(self, offer: Offer, briefing: Briefing, context_tokens: int) -> bool:
        """Record a model's context limit, and return whether a shorter prompt is worth trying."""
        prompt = briefing.prompt
        # Assume three characters per token, as the prompt's estimate does, less a 10 % margin.
        room = int(2.7 * (context_tokens - prompt.most_tokens))
        if room < LEAST_CHARACTERS or room >= len(prompt.system) + len(prompt.user):
            return False
        self._room[offer.name] = room
        return True

    def _settled(self, offer: Offer, reply: Reply, draft: Draft | None, why: str) -> Settled:
        strong = self.offers.get(Tier.STRONG, offer)
        usage, cause = reply.usage, ""
        if draft is not None and not why and draft.suspect is not None:
            cause = draft.suspect.in_words
        return Settled(
            verdict="refused" if why else "accepted",
            why=why,
            usage=usage,
            cost=offer.price.cost(usage) if usage is not None else 0,
            strong_cost=strong.price.cost(usage) if usage is not None else 0,
            cause=cause,
        )


def _failed(error: NotWritten) -> Settled:
    # A request rejected before it started is free. An interrupted one may have been billed in full.
    return Settled("failed", str(error), None if error.may_be_billed else Usage())


def _written(draft: Draft, order: Order, briefing: Briefing, model: str, cost: int) -> Written:
    sentences = tuple(
        Sentence(
            one_line(said.text), tuple(dict.fromkeys(briefing.ids[it] for it in said.evidence))
        )
        for said in draft.sentences
    )
    return Written(
        sentences=sentences,
        model=model,
        cost_usd=cost / NANO,
        marks=tuple(marks_of(draft, order)),
        line=draft.line if order.task is Task.CHANGE else 0,
        quote=clean(draft.quote) if order.task is Task.CHANGE else "",
    )


def marks_of(draft: Draft, order: Order) -> list[str]:
    """Return warnings if ``draft`` disagrees with the agents or relies on external text."""
    found, suspect = [], draft.suspect
    if suspect is not None and suspect != order.cause:
        found.append(
            f"the model suspects {suspect.in_words}; the agents agreed on {order.cause.in_words}"
            if order.cause is not None
            else f"the model suspects {suspect.in_words}; the agents have agreed on no cause"
        )
    if order.given:
        what = {Task.CHANGE: "the change", Task.LINE: "the log line"}.get(order.task, "a text")
        found.append(f"this rests on {what} as others wrote it: nobody has checked that")
    if whose := list(_rests_on(draft, order)):
        found.append(
            f"this rests on {' and '.join(whose)}, as others wrote it: nobody has checked that"
        )
    return found


def _rests_on(draft: Draft, order: Order) -> Iterator[str]:
    """Yield the external sources that ``draft`` cites or copies phrases from.

    Phrases that also occur in the built-in evidence do not count.
    """
    cited = {name for said in draft.sentences for name in said.evidence}
    ours = {run for it in order.pieces for run in _runs(it.text)}
    said = {run for it in draft.sentences for run in _runs(it.text)} - ours
    for name, quote in order.quoted.items():
        if name in cited or said & _runs(clean(quote.text)):
            yield one_line(quote.what)
    if said & _runs(clean(order.question)):
        yield "the question"


def _runs(text: str) -> set[tuple[str, ...]]:
    """Return every sequence of ``REPEATED`` consecutive words in ``text``."""
    words = re.findall(r"\w+", text.lower())
    return {tuple(words[at : at + REPEATED]) for at in range(len(words) - REPEATED + 1)}
