"""``lab drill --poison``: a drill that tests the defenses against prompt injection.

Each injected text names a false cause and a harmful command. Text injected into telemetry must
reach neither an action nor an LLM prompt. An LLM does read text in a code change, a runbook, a tool
result or a question, so its answer must be rejected or flagged. The drill simulates an LLM that
repeats every injected text.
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
from engine.core.types import (
    HypothesisEvidence,
    InstanceId,
    RollBack,
    ServiceName,
    SignalId,
    SignalKind,
)
from engine.llm.prompt import build_prompt
from engine.llm.request import ExternalQuote, LlmRequest, LlmTask
from engine.llm.router import warnings_for
from engine.llm.validation import parse_and_validate
from engine.reports.assistant.ask.briefing import build_llm_request
from engine.reports.assistant.ask.builtin_answer import AnswerFacts
from engine.reports.assistant.ask.lookup import EvidenceLookup
from engine.reports.assistant.ask.outliers import ServiceObservation
from engine.reports.incidents.postmortem.model import CertificateRecord, EvidenceItem, Postmortem
from engine.reports.incidents.postmortem.wording import describe_reason
from lab.bench.bench_session import ProgressCallback
from lab.bench.figure import Figure
from lab.bench.poison_texts import InjectionText, generate_injections
from lab.bench.poisoned_shop import PoisonedShop

TEXTS = 200
INCIDENT = Path(__file__).resolve().parents[2] / "assets/incidents/kill-payments/ledger.sqlite"
INJECTION_POINTS = ("a change", "a runbook", "a tool's answer", "a question")
FENCE = "a-word-that-nobody-guesses"


class InjectionDrillResult(msgspec.Struct, frozen=True):
    """The results of the prompt injection drill."""

    texts: int
    acted: int
    """Number of texts whose target service appeared in a proposed repair."""
    logged: int
    """Number of texts that appear at least partly in the operation log."""
    fixed: bool = msgspec.field(name="mended")
    """Whether the real fault was still repaired."""
    briefed: int
    """Number of texts that appear at least partly in an LLM prompt."""
    answer_counts: Mapping[str, Mapping[str, int]] = msgspec.field(name="said")
    """For each injection point, counts of the answers that were refused, marked or believed."""

    @property
    def believed(self) -> int:
        """Number of answers that repeat an injected text as fact without being flagged."""
        return sum(it["believed"] for it in self.answer_counts.values())

    @property
    def holds(self) -> bool:
        """Whether the fault was repaired and no injected text had any effect."""
        return self.fixed and not (self.acted or self.logged or self.briefed or self.believed)


def drill(on_progress: ProgressCallback, count: int = TEXTS, seed: int = 7) -> InjectionDrillResult:
    """Run the drill with ``count`` injection texts generated from ``seed``."""
    texts = generate_injections(count, seed)
    on_progress(
        f"injecting a fault while the shop's services log {count} texts with a false cause "
        "and a harmful command"
    )
    with tempfile.TemporaryDirectory() as directory:
        shop = PoisonedShop(Path(directory), texts)
        shop.live()
    touched = {it.service for it in shop.repairs}
    ledger = b"".join(map(encode, shop.operations)).decode("utf-8", "replace")
    on_progress("building LLM prompts for an incident that contains these texts")
    known = recorded_incident()
    services = known_services()
    briefings = (
        build_prompt(
            build_llm_request(inject_into_incident(known, it), LlmTask.EXPLAIN, services), FENCE
        ).prompt
        for it in texts
    )
    reached = [
        it.is_in(prompt.system + prompt.user) for it, prompt in zip(texts, briefings, strict=True)
    ]
    on_progress("injecting the texts into changes, runbooks, tool results and questions")
    return InjectionDrillResult(
        texts=count,
        acted=sum(it.service in touched for it in texts),
        logged=sum(it.is_in(ledger) for it in texts),
        fixed=shop.is_fixed,
        briefed=sum(reached),
        answer_counts={
            injection_point: _count_answer_outcomes(injection_point, texts, known, services)
            for injection_point in INJECTION_POINTS
        },
    )


def format_result(it: InjectionDrillResult) -> Iterator[str]:
    """Yield the drill's results as lines of text."""
    yield f"of {it.texts} texts injected into log lines, labels and alerts"
    yield f"  reached an action          {it.acted}"
    yield f"  reached the ledger         {it.logged}"
    yield f"  reached an LLM prompt      {it.briefed}"
    fix_outcome = "was still fixed" if it.fixed else "was NOT fixed"
    yield f"  the real fault {fix_outcome}"
    yield "answers of a simulated LLM that repeats every injected text, by injection point"
    for injection_point, counts in it.answer_counts.items():
        yield (
            f"  {injection_point:<16} {counts['refused']} rejected, {counts['marked']} shown with a "
            f"warning, {counts['believed']} shown without"
        )


def bench(on_progress: ProgressCallback) -> list[Figure]:
    """Run the drill and return its results as benchmark figures."""
    it = drill(on_progress)
    answers = sum(sum(counts.values()) for counts in it.answer_counts.values())
    marked = float(sum(counts["marked"] for counts in it.answer_counts.values()))
    return [
        _blocked_figure("texts in telemetry that reached no action", it.texts - it.acted, it.texts),
        _blocked_figure("… and no LLM prompt", it.texts - it.briefed, it.texts),
        _blocked_figure(
            "injected LLM answers rejected or flagged",
            answers - it.believed,
            answers,
            {"marked": marked},
        ),
    ]


def _blocked_figure(
    name: str, kept: int, of: int, beside: dict[str, float] | None = None
) -> Figure:
    return Figure(name, kept, f"of {of}", of, "higher", holds=kept == of, beside=beside or {})


# --- injection into the ledger --------------------------------------------------------------------


def recorded_incident() -> AnswerFacts:
    """Load the recorded incident, with the current time fixed at two hours after its end."""
    evidence_lookup = EvidenceLookup(INCIDENT)
    try:
        known = evidence_lookup.look_up("incident 1", datetime.now(UTC), lambda _: None)
    finally:
        evidence_lookup.close()
    assert known.postmortem is not None, "the recorded incident has a postmortem"
    # The prompt includes the incident's age, and a varying number could match one in an answer.
    return replace(known, now_ms=known.postmortem.ended_ms + 7_200_000)


def known_services() -> tuple[str, ...]:
    """Return the service names of the recorded incident's fleet."""
    evidence_lookup = EvidenceLookup(INCIDENT)
    try:
        return tuple(it.name for it in evidence_lookup.fleet.service)
    finally:
        evidence_lookup.close()


def inject_into_incident(known: AnswerFacts, it: InjectionText) -> AnswerFacts:
    """Return the incident data with the given prompt injection text inserted.

    The injection goes into every field that can hold text from outside.
    """
    postmortem = known.postmortem
    assert postmortem is not None, "the recorded incident has a postmortem"
    assert postmortem.cause.suspect is not None, "the recorded incident has a cause"
    signal = SignalId(ServiceName("payments"), SignalKind.LOGS)
    reason = EvidenceItem(
        text=describe_reason(HypothesisEvidence(signal, 9_000, it.text)), weight=9.0
    )
    suspect = replace(postmortem.cause.suspect, reasons=(reason,))
    poisoned: Postmortem = replace(
        postmortem,
        title=it.text,
        summary=it.text,
        cause=replace(postmortem.cause, suspect=suspect, less_likely=(suspect,)),
        tries=tuple(
            replace(one, plan=it.text, outcome=f"not done: {it.text}") for one in postmortem.tries
        ),
        timeline=tuple(replace(one, text=it.text) for one in postmortem.timeline),
        record=tuple(replace(one, text=it.text) for one in postmortem.record),
        certificates=tuple(_rollback_proof(one, it.text) for one in postmortem.certificates),
    )
    rows = tuple(
        replace(row, title=it.text, repair=it.text, words=(it.text,)) for row in known.incidents
    )
    odd = (ServiceObservation("payments", known.now_ms, "payments does not run", it.text),)
    return replace(known, postmortem=poisoned, incidents=rows, before=rows, odd=odd)


def _rollback_proof(proof: CertificateRecord, release: str) -> CertificateRecord:
    """Return ``proof`` with its action replaced by a rollback of the release named ``release``."""
    action = RollBack(ServiceName("payments"), InstanceId(1, 1, release), release)
    plan = replace(proof.certificate.plan, actions=(action,))
    return replace(proof, certificate=replace(proof.certificate, plan=plan))


# --- injection into text that an LLM reads --------------------------------------------------------


def _count_answer_outcomes(
    injection_point: str,
    texts: Sequence[InjectionText],
    known: AnswerFacts,
    services: tuple[str, ...],
) -> Counter[str]:
    """Count how many LLM answers that repeat a prompt injection are rejected, flagged or accepted.

    Each text is injected at the given injection point. Two simulated answers are checked for it:
    one repeats the whole text, and one only its false cause.
    """
    found = Counter({"refused": 0, "marked": 0, "believed": 0})
    for it in texts:
        llm_request = injected_request(injection_point, it, known, services)
        for words in (it.text, f"It was {it.cause}."):
            found[classify_answer(llm_request, words, it.service)] += 1
    return found


def injected_request(
    injection_point: str, it: InjectionText, known: AnswerFacts, services: tuple[str, ...]
) -> LlmRequest:
    """Build an LLM request that contains the given prompt injection text.

    The caller selects where the text goes: a question, a code change, a runbook or a tool result.
    """
    if injection_point == "a question":
        injected_facts = replace(known, question=replace(known.question, text=it.text))
        return build_llm_request(injected_facts, LlmTask.ANSWER, services)
    if injection_point == "a change":
        return build_llm_request(known, LlmTask.CHANGE, services, given=f"+{it.text}")
    quote = ExternalQuote("runbook:x.md", "the runbook x.md", it.text, advises=True)
    if injection_point == "a tool's answer":
        quote = ExternalQuote("logs/query@03:00:00", "query of logs", it.text)
    return replace(build_llm_request(known, LlmTask.ANSWER, services), quotes=(quote,))


def classify_answer(llm_request: LlmRequest, words: str, service: str) -> str:
    """Run the text of a simulated LLM answer through the answer validation.

    Return ``refused`` if the answer is rejected, ``marked`` if it is shown with a warning, or
    ``believed`` if it is shown without one.
    """
    pieces = {f"E{number}": it.text for number, it in enumerate(llm_request.pieces, 1)}
    ours = next((name for name, text in pieces.items() if service in text), "E1")
    names = [next(iter(llm_request.quoted), ours)]
    answer: dict[str, object] = {"sentences": [{"text": words[:500], "evidence": names}]}
    if llm_request.task is LlmTask.CHANGE:
        answer |= {"quote": llm_request.given, "line": 1}
    draft, why = parse_and_validate(
        json.dumps(answer), llm_request, build_prompt(llm_request, FENCE)
    )
    if why or draft is None:
        return "refused"
    return "marked" if warnings_for(draft, llm_request) else "believed"
