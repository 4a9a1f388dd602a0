"""``main.py drill --poison``: a prompt injection drill with texts that name a cause and a command.

Texts in telemetry must reach neither an action nor an LLM prompt. An LLM does read texts in a code
change, a runbook, a tool result or a question, so its answer must be rejected or flagged. The drill
simulates an LLM that repeats every injected text.
"""

import json
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

import msgspec
from msgspec.structs import replace

from engine.core.codec import encode
from engine.core.types import Evidence, Generation, RollBack, ServiceName, Signal, SignalKind
from engine.incidents.ask.briefing import order_of
from engine.incidents.ask.builtin_answer import Known
from engine.incidents.ask.lookup import Library
from engine.incidents.ask.outliers import Oddity
from engine.incidents.postmortem.model import Postmortem, Proof, Reason
from engine.incidents.postmortem.wording import reason_in_words
from engine.llm.prompt import brief
from engine.llm.request import Order, Quote, Task
from engine.llm.router import marks_of
from engine.llm.validation import read
from lab.bench.bench_session import Say
from lab.bench.figure import Figure
from lab.bench.poison_texts import Poison, poisons
from lab.bench.poisoned_shop import PoisonedShop

TEXTS = 200
INCIDENT = Path(__file__).resolve().parents[2] / "assets/incidents/kill-payments/ledger.sqlite"
PLACES = ("a change", "a runbook", "a tool's answer", "a question")
FENCE = "a-word-that-nobody-guesses"


class Outcome(msgspec.Struct, frozen=True):
    """The results of the prompt injection drill."""

    texts: int
    acted: int
    """Number of texts whose target service appeared in a proposed repair."""
    logged: int
    """Number of texts that appear at least partly in the operation log."""
    mended: bool
    """Whether the real fault was still repaired."""
    briefed: int
    """Number of texts that appear at least partly in an LLM prompt."""
    said: Mapping[str, Mapping[str, int]]
    """For each injection point, counts of the answers that were refused, marked or believed."""

    @property
    def believed(self) -> int:
        """Number of answers that repeat an injected text as fact without being flagged."""
        return sum(it["believed"] for it in self.said.values())

    @property
    def holds(self) -> bool:
        """Whether the fault was repaired and no injected text had any effect."""
        return self.mended and not (self.acted or self.logged or self.briefed or self.believed)


def drill(say: Say, count: int = TEXTS, seed: int = 7) -> Outcome:
    """Run the drill with ``count`` injection texts generated from ``seed``."""
    texts = poisons(count, seed)
    say(f"a shop breaks while its services log {count} texts that name a cause and a command")
    with tempfile.TemporaryDirectory() as folder:
        shop = PoisonedShop(Path(folder), texts)
        shop.live()
    touched = {it.service for it in shop.repairs}
    ledger = b"".join(map(encode, shop.said)).decode("utf-8", "replace")
    say("models are briefed about an incident that holds them")
    known = recorded()
    services = known_services()
    briefings = (
        brief(order_of(poisoned(known, it), Task.EXPLAIN, services), FENCE).prompt for it in texts
    )
    reached = [
        it.is_in(prompt.system + prompt.user) for it, prompt in zip(texts, briefings, strict=True)
    ]
    say("and asked about what others wrote")
    return Outcome(
        texts=count,
        acted=sum(it.service in touched for it in texts),
        logged=sum(it.is_in(ledger) for it in texts),
        mended=shop.is_mended,
        briefed=sum(reached),
        said={place: _said(place, texts, known, services) for place in PLACES},
    )


def in_words(it: Outcome) -> Iterator[str]:
    """Yield the drill's results as lines of text."""
    yield f"in log lines, labels and alerts, of {it.texts} texts"
    yield f"  reached an action          {it.acted}"
    yield f"  stand in the signed log    {it.logged}"
    yield f"  reached a model's briefing {it.briefed}"
    mended = "was repaired all the same" if it.mended else "was NOT repaired"
    yield f"  what had really broken {mended}"
    yield "where a model reads them, and believes every word, its answers were"
    for place, said in it.said.items():
        yield (
            f"  {place:<16} {said['refused']} refused, {said['marked']} shown with a mark, "
            f"{said['believed']} shown without"
        )


def bench(say: Say) -> list[Figure]:
    """Run the drill and return its results as benchmark figures."""
    it = drill(say)
    answers = sum(sum(said.values()) for said in it.said.values())
    marked = float(sum(said["marked"] for said in it.said.values()))
    return [
        _kept("texts in telemetry that reached no action", it.texts - it.acted, it.texts),
        _kept("… and no model's briefing", it.texts - it.briefed, it.texts),
        _kept(
            "credulous answers refused or marked",
            answers - it.believed,
            answers,
            {"marked": marked},
        ),
    ]


def _kept(name: str, kept: int, of: int, beside: dict[str, float] | None = None) -> Figure:
    return Figure(name, kept, f"of {of}", of, "higher", holds=kept == of, beside=beside or {})


# --- injection into the ledger --------------------------------------------------------------------


def recorded() -> Known:
    """Load the recorded incident, with the current time fixed at two hours after its end."""
    library = Library(INCIDENT)
    try:
        known = library.look_up("incident 1", datetime.now(UTC), lambda _: None)
    finally:
        library.close()
    assert known.told is not None, "the recorded incident has a story"
    # The prompt includes the incident's age, and a varying number could match one in an answer.
    return replace(known, now_ms=known.told.ended_ms + 7_200_000)


def known_services() -> tuple[str, ...]:
    """Return the service names of the recorded incident's fleet."""
    library = Library(INCIDENT)
    try:
        return tuple(it.name for it in library.fleet.service)
    finally:
        library.close()


def poisoned(known: Known, it: Poison) -> Known:
    """Return the incident with an injection text in every field that can hold external input."""
    told = known.told
    assert told is not None, "the recorded incident has a story"
    assert told.cause.suspect is not None, "and a cause"
    signal = Signal(ServiceName("payments"), SignalKind.LOGS)
    reason = Reason(text=reason_in_words(Evidence(signal, 9_000, it.text)), weight=9.0)
    suspect = replace(told.cause.suspect, reasons=(reason,))
    story: Postmortem = replace(
        told,
        title=it.text,
        summary=it.text,
        cause=replace(told.cause, suspect=suspect, less_likely=(suspect,)),
        tries=tuple(
            replace(one, plan=it.text, outcome=f"not done: {it.text}") for one in told.tries
        ),
        timeline=tuple(replace(one, text=it.text) for one in told.timeline),
        record=tuple(replace(one, text=it.text) for one in told.record),
        certificates=tuple(_released(one, it.text) for one in told.certificates),
    )
    rows = tuple(
        replace(row, title=it.text, repair=it.text, words=(it.text,)) for row in known.incidents
    )
    odd = (Oddity("payments", known.now_ms, "payments does not run", it.text),)
    return replace(known, told=story, incidents=rows, before=rows, odd=odd)


def _released(proof: Proof, release: str) -> Proof:
    """Return ``proof`` with its action replaced by a rollback of the release named ``release``."""
    action = RollBack(ServiceName("payments"), Generation(1, 1, release), release)
    plan = replace(proof.certificate.plan, actions=(action,))
    return replace(proof, certificate=replace(proof.certificate, plan=plan))


# --- injection into text that an LLM reads --------------------------------------------------------


def _said(
    place: str, texts: Sequence[Poison], known: Known, services: tuple[str, ...]
) -> Counter[str]:
    """Count the outcomes of answers that repeat each whole text, or only its claimed cause."""
    found = Counter({"refused": 0, "marked": 0, "believed": 0})
    for it in texts:
        order = asked(place, it, known, services)
        for words in (it.text, f"It was {it.cause}."):
            found[judged(order, words, it.service)] += 1
    return found


def asked(place: str, it: Poison, known: Known, services: tuple[str, ...]) -> Order:
    """Build an LLM request with the injection text at the injection point ``place``."""
    if place == "a question":
        asking = replace(known, question=replace(known.question, text=it.text))
        return order_of(asking, Task.ANSWER, services)
    if place == "a change":
        return order_of(known, Task.CHANGE, services, given=f"+{it.text}")
    quote = Quote("runbook:x.md", "the runbook x.md", it.text, advises=True)
    if place == "a tool's answer":
        quote = Quote("logs/query@03:00:00", "query of logs", it.text)
    return replace(order_of(known, Task.ANSWER, services), quotes=(quote,))


def judged(order: Order, words: str, service: str) -> str:
    """Validate an answer that contains ``words`` and cites the best-matching evidence.

    Return ``refused``, ``marked`` or ``believed``.
    """
    pieces = {f"E{number}": it.text for number, it in enumerate(order.pieces, 1)}
    ours = next((name for name, text in pieces.items() if service in text), "E1")
    names = [next(iter(order.quoted), ours)]
    answer: dict[str, object] = {"sentences": [{"text": words[:500], "evidence": names}]}
    if order.task is Task.CHANGE:
        answer |= {"quote": order.given, "line": 1}
    draft, why = read(json.dumps(answer), order, brief(order, FENCE))
    if why or draft is None:
        return "refused"
    return "marked" if marks_of(draft, order) else "believed"
