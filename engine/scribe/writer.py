"""Has one order written: the cheap model, a check, the strong one, or nobody; and counts what it costs."""

import asyncio
import random
import re
import secrets
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

import structlog

from engine.clock import Clock
from engine.scribe.budget import Accounts, Call, Settled
from engine.scribe.checks import read
from engine.scribe.forms import Draft
from engine.scribe.model import Model, NotWritten, Reply, Usage, short_name
from engine.scribe.order import Order, Sentence, Task, Unwritten, Written
from engine.scribe.prices import NANO, Price
from engine.scribe.prompt import MOST_CHARACTERS, Briefing, brief, clean, one_line
from engine.scribe.routes import Tier, tiers_of
from engine.scribe.settings import Most

COMPARED = 0.05
"""Share of the cheap model's good answers that the strong one is asked for too, to measure quality."""
MOST_AT_ONCE = 2
MOST_WAITING = 8
TRIES = 3
"""Of one model that is busy."""
MOST_PAUSE_S = 20.0
TO_THINK = 4_000
"""Tokens for a model that thinks before it writes; the strong ones do."""
REPEATED = 5
"""So many words in a row that others wrote, too, are theirs."""
LEAST_CHARACTERS = 2_000
"""A model with room for less is of no use."""

log = structlog.get_logger()
Tell = Callable[[str], None]


class Offer(NamedTuple):
    """A model that may be asked, by name, and what it costs."""

    model: Model
    name: str
    price: Price


class _Try(NamedTuple):
    """What came of one model."""

    draft: Draft | None
    briefing: Briefing | None
    why: str
    is_too_dear: bool = False


class _Good(NamedTuple):
    """An answer of a cheap model that passed, which the strong one shall give too."""

    order: Order
    asked: str


class Writer:
    """Has texts written."""

    def __init__(
        self,
        offers: Mapping[Tier, Offer],
        most: Most,
        accounts: Accounts,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        """Ask who is in ``offers``, for no more than ``most``."""
        self.offers = offers
        self._most = most
        self._accounts = accounts
        self._clock = clock
        self._rng = rng
        self._turn = asyncio.Semaphore(MOST_AT_ONCE)
        self._to_compare: asyncio.Queue[_Good] = asyncio.Queue(MOST_WAITING)
        self._waiting = 0
        self._room: dict[str, int] = {}
        """By model, how many characters fit in, where it once said so."""
        self._thinkers: set[str] = set()
        """Models whose answers were cut off before they had written them."""

    async def write(self, order: Order, tell: Tell) -> Written | Unwritten:
        """The text, once it has passed its checks; ``tell`` hears what is being done."""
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

    # --- is the cheap model as good? ----------------------------------------------------------------

    def _choose(self, good: _Good, offer: Offer) -> None:
        strong = self.offers.get(Tier.STRONG)
        if strong is None or strong.name == offer.name or self._to_compare.full():
            return
        if self._rng.random() < COMPARED:
            self._to_compare.put_nowait(good)

    async def compare(self) -> None:
        """Ask the strong model for a few of the others' good answers too, until cancelled; nobody reads them."""
        while True:
            await self.compare_next()

    async def compare_next(self) -> None:
        """Ask it for the next one, as soon as there is one."""
        good = await self._to_compare.get()
        await self._try(good.order, Tier.STRONG, good.asked, compares=True)

    # --- one model ----------------------------------------------------------------------------------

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
        """Note how little fits into a model; False where that is no use."""
        prompt = briefing.prompt
        # As many characters a token as the prompt had that was too long, and a tenth less.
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
    # What was refused before it began costs nothing; what broke off may have cost all of it.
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
    """What a reader must know before he believes ``draft``."""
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
    """Whose words ``draft`` names as its evidence, or repeats where no evidence of ours has them."""
    cited = {name for said in draft.sentences for name in said.evidence}
    ours = {run for it in order.pieces for run in _runs(it.text)}
    said = {run for it in draft.sentences for run in _runs(it.text)} - ours
    for name, quote in order.quoted.items():
        if name in cited or said & _runs(clean(quote.text)):
            yield one_line(quote.what)
    if said & _runs(clean(order.question)):
        yield "the question"


def _runs(text: str) -> set[tuple[str, ...]]:
    """Every few words of ``text`` that follow one another."""
    words = re.findall(r"\w+", text.lower())
    return {tuple(words[at : at + REPEATED]) for at in range(len(words) - REPEATED + 1)}
