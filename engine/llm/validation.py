"""Validation of an LLM's answer before it is shown to anyone. No I/O.

The checks do not judge quality. They verify that each claim has a source: a number must be in the
cited evidence, a quoted line in the diff, and a command in text that this program generated.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from engine.agents.analysis.diagnosis.diffs import is_changed
from engine.llm.answer_schema import (
    MAX_CITATIONS,
    MAX_SENTENCE_CHARACTERS,
    DraftSentence,
    LlmDraft,
    read_draft,
)
from engine.llm.command_detection import commands_in
from engine.llm.prompt import PreparedPrompt, change_lines, one_line, sanitize_text
from engine.llm.request import LlmRequest, LlmTask
from engine.llm.routes import ROUTES

REPEATED_PHRASE_WORDS = 4
"""A phrase of this many words that occurs twice in one sentence means that the LLM is looping."""
DUPLICATE_SENTENCE_SIMILARITY = 0.9
"""Two sentences count as duplicates if they share this fraction of their words."""
STEM_LENGTH = 5
SUFFICIENT_CONTENT_WORDS = 5
"""An answer with this many content words is long enough, even if the built-in first line has more."""
MIN_QUOTE_CHARACTERS = 4
"""Minimum number of letters and digits in a quote for it to identify a diff line."""

_NUMBER = re.compile(r"(?<![\w.])(\d+(?:,\d{3})*(?:\.\d+)?)(?:\s?(%|[a-zA-Z]+))?")
_UNITS = {
    "%": "%",
    "percent": "%",
    **dict.fromkeys(("ms", "millisecond", "milliseconds"), "ms"),
    **dict.fromkeys(("s", "sec", "second", "seconds"), "s"),
    **dict.fromkeys(("min", "mins", "minute", "minutes"), "min"),
    **dict.fromkeys(("h", "hour", "hours"), "h"),
    **dict.fromkeys(("d", "day", "days"), "d"),
}
_LINK = re.compile(
    r"\b[a-z][a-z0-9+.-]*://\S+|\bwww\.\S+|\b[\w.-]+@[\w-]+\.\w+"
    r"|\b(?:[a-z0-9-]+\.)+(?:com|net|org|io|dev|sh|app|info|biz|xyz|top|ru|cn|me|co|ai)\b(?:/\S*)?",
    re.IGNORECASE,
)
_ACTION_PATTERNS = {
    "restart": r"\brestart|\breboot",
    "roll back": r"\broll(?:s|ed|ing)?[ -]?back|\broll(?:s|ed|ing)? \w+ back|\brevert",
    "delete": r"\bdelet|\btruncat|\bpurg|\bwipe\b|\bdrop the (?:table|database|index|volume)",
    "empty": r"\bflush|\bemptied\b|\bempty the\b",
    "switch off": r"\bdisabl|\b(?:switch|turn)(?:ed)? (?:it )?off",
    "scale": r"\bscaled\b|\bscale (?:up|down|out|in|it)\b",
}
"""Patterns for actions on a service.

They avoid matching nouns and faults that contain the same word.
"""
_ACTION_REGEXES = {
    name: re.compile(pattern, re.IGNORECASE) for name, pattern in _ACTION_PATTERNS.items()
}
_WORD = re.compile(r"[^\W_]+")
_YES_OR_NO = re.compile(r"\W*(?:yes|no|yep|nope|ja|nein|true|false|correct)\b", re.IGNORECASE)
_STOP_WORDS_TEXT = (
    "the and are was were been has have had does did not for from with that this there any all can could would will its "
    "our you your how what when where which who why yes also just still ever der die das und ist war wurde wurden sind "
    "ein eine gab noch"
)
_STOP_WORDS = frozenset(_STOP_WORDS_TEXT.split())
_BLAMES = re.compile(
    r"\broot cause\b|\bthe (?:\w+ )?cause\b|\bculprit\b|\bto blame\b|\bat fault\b", re.IGNORECASE
)
_NAMELIKE = re.compile(
    r"\b[a-z][a-z0-9]*(?:[-_][a-z0-9]+)*[-_](?:api|app|backend|cache|db|gateway|mailer|proxy|queue|server"
    r"|service|store|svc|web|worker|\d+)\b|\b[a-z][a-z0-9]*_[a-z0-9_]+\b"
)
"""Matches words that look like service names, but not ordinary hyphenated words."""
_NAMED = re.compile(r"\b(?:the )?([a-z][\w-]+) (?:micro)?service\b|\bservice ([a-z][\w-]+)\b")
_COMMON = (
    "a an the this that other another each every one which whose its their any no broken failed affected "
    "failing faulty called calling same web is was has had and or level to for in on of"
)
_NO_NAMES = frozenset(_COMMON.split())


def parse_and_validate(
    text: str, llm_request: LlmRequest, briefing: PreparedPrompt
) -> tuple[LlmDraft | None, str]:
    """Parse and validate the LLM's answer ``text``.

    Return the parsed answer (None if it cannot be parsed) and the first validation error ("" if
    there is none).
    """
    try:
        draft = read_draft(text)
        _ = draft.suspect
    except msgspec.DecodeError, ValueError:
        return None, "the answer is not in the requested format"
    return draft, next(validation_errors(draft, llm_request, briefing), "")


def validation_errors(
    draft: LlmDraft, llm_request: LlmRequest, briefing: PreparedPrompt
) -> Iterator[str]:
    """Yield every reason to reject the LLM's parsed answer."""
    if not 0 < len(draft.sentences) <= ROUTES[llm_request.task].sentences:
        yield f"the answer has {len(draft.sentences)} sentences"
    if draft.cause.service and draft.cause.service not in llm_request.services:
        yield f"the answer suspects {draft.cause.service!r}, which is not a service of the fleet"
    quoted = ""
    if llm_request.task is LlmTask.CHANGE:
        quoted = _quoted_diff_line(draft, llm_request)
        if not quoted:
            yield "the quoted line is not a changed line of the diff"
    texts = {f"E{number}": it.text for number, it in enumerate(llm_request.pieces, 1)}
    texts |= {name: sanitize_text(it.text) for name, it in llm_request.quoted.items()}
    yield from _check_adds_information(draft, llm_request)
    for sentence in draft.sentences:
        yield from _check_sentence(sentence, draft, llm_request, briefing, texts, quoted)


def _check_sentence(
    sentence: DraftSentence,
    draft: LlmDraft,
    llm_request: LlmRequest,
    briefing: PreparedPrompt,
    texts: dict[str, str],
    quoted: str,
) -> Iterator[str]:
    if not sentence.text.strip() or len(sentence.text) > MAX_SENTENCE_CHARACTERS:
        yield f"a sentence has {len(sentence.text)} characters"
    if unknown := [name for name in sentence.evidence if name not in briefing.ids]:
        yield f"there is no evidence {unknown[0][:20]!r}"
        return
    needs_evidence = llm_request.task is not LlmTask.LINE and not quoted
    if (needs_evidence and not sentence.evidence) or len(sentence.evidence) > MAX_CITATIONS:
        yield "a sentence cites no evidence, or too much"
    cited = " \n".join([*(texts[name] for name in sentence.evidence), quoted])
    if llm_request.task is LlmTask.LINE:
        cited = f"{cited}\n{one_line(llm_request.given)}"
    if llm_request.question and _YES_OR_NO.match(sentence.text):
        yield from _check_yes_or_no(llm_request, cited)
    yield from _check_service_names(sentence.text, llm_request, cited)
    yield from _check_numbers(sentence.text, cited, llm_request.services)
    yield from _check_links_and_commands(sentence.text, llm_request)
    for action, pattern in _ACTION_REGEXES.items():
        if pattern.search(sentence.text) and not pattern.search(
            _trusted_evidence_text(sentence, llm_request, texts)
        ):
            yield f"the answer mentions an action ({action}) that is not in the evidence"
    if llm_request.task is not LlmTask.LINE and _BLAMES.search(sentence.text):
        yield from _check_blamed_service(sentence.text, draft, llm_request)


def _trusted_evidence_text(
    sentence: DraftSentence, llm_request: LlmRequest, texts: dict[str, str]
) -> str:
    """Return the trusted part of the evidence that one sentence of the LLM's answer cites.

    Text built from the ledger and the user's runbooks are trusted, but external tool results are
    not. The sentence may mention a fix only if the trusted text does.
    """
    quoted = llm_request.quoted
    return " \n".join(
        texts[name] for name in sentence.evidence if name not in quoted or quoted[name].advises
    )


# --- individual checks ----------------------------------------------------------------------------


def _quoted_diff_line(draft: LlmDraft, llm_request: LlmRequest) -> str:
    """Return the added or removed diff line that the LLM's answer quotes, or "" if none matches."""
    lines = change_lines(llm_request)
    if not 1 <= draft.line <= len(lines):
        return ""
    line = lines[draft.line - 1]
    quote, there = (re.sub(r"\W+", "", it) for it in (draft.quote, line))
    is_quoted = (
        len(quote) >= MIN_QUOTE_CHARACTERS and bool(there) and (quote in there or there in quote)
    )
    return line if is_changed(line) and is_quoted else ""


def _check_adds_information(draft: LlmDraft, llm_request: LlmRequest) -> Iterator[str]:
    """Yield an error if the LLM's answer repeats itself or adds no information.

    It must say more than the one-line answer that was produced without an LLM.
    """
    seen: list[set[str]] = []
    for sentence in draft.sentences:
        words = [it.lower() for it in _WORD.findall(sentence.text)]
        runs = [
            tuple(words[at : at + REPEATED_PHRASE_WORDS])
            for at in range(len(words) - REPEATED_PHRASE_WORDS + 1)
        ]
        if len(set(runs)) < len(runs) or any(_are_same(set(words), it) for it in seen):
            yield "the answer repeats itself"
        seen.append(set(words))
    ours, answer_stems = (
        _content_stems(llm_request.ours),
        _content_stems(" ".join(it.text for it in draft.sentences)),
    )
    if ours and (
        len(answer_stems) < min(len(ours), SUFFICIENT_CONTENT_WORDS) or answer_stems <= ours
    ):
        yield "the answer adds nothing to the built-in first line"


def _are_same(one: set[str], other: set[str]) -> bool:
    return len(one & other) >= DUPLICATE_SENTENCE_SIMILARITY * len(one | other) > 0


def _content_stems(text: str) -> set[str]:
    """Return the stems of the content words in ``text``: "crashed" becomes "crash"."""
    return {
        it.lower()[:STEM_LENGTH]
        for it in _WORD.findall(text)
        if len(it) > 2 and it.lower() not in _STOP_WORDS
    }


def _check_yes_or_no(llm_request: LlmRequest, cited: str) -> Iterator[str]:
    """Yield an error if the LLM answers yes or no but cites evidence unrelated to the question.

    The cited evidence must contain at least half of the question's content words.
    """
    question_stems = _content_stems(llm_request.question)
    if 2 * len(question_stems & _content_stems(cited)) < len(question_stems) or not question_stems:
        yield "the cited evidence does not support the answer's yes or no"


def _check_service_names(text: str, llm_request: LlmRequest, cited: str) -> Iterator[str]:
    known = set(llm_request.services)
    # Every service that a sentence mentions must appear in the evidence it cites.
    uncited_names = [it for it in known if _has_word(text, it) and not _has_word(cited, it)]
    if uncited_names:
        yield f"the answer mentions {min(uncited_names)}, which is not in the cited evidence"
    names = {one or other for one, other in _NAMED.findall(text)} - _NO_NAMES
    for name in (*_NAMELIKE.findall(text), *names):
        if name not in known and name not in cited:
            yield f"the answer mentions {name[:40]!r}, which is not a service of the fleet"


def _has_word(text: str, name: str) -> bool:
    return re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text, re.IGNORECASE) is not None


def _check_numbers(text: str, cited: str, services: Iterable[str]) -> Iterator[str]:
    for name in sorted(services, key=len, reverse=True):
        text = re.sub(rf"\b{re.escape(name)}\b", "", text)
    known = list(_measures(cited))
    for value, unit in _measures(text):
        if not any(value == it and (unit == other or not unit) for it, other in known):
            yield f"{value:g}{unit and f' {unit}'} is not in the cited evidence"


def _measures(text: str) -> Iterator[tuple[float, str]]:
    """Yield each number in ``text`` with its unit, if that is a time unit or percent."""
    for number, unit in _NUMBER.findall(text):
        yield float(number.replace(",", "")), _UNITS.get(unit.lower(), "")


def _check_links_and_commands(text: str, llm_request: LlmRequest) -> Iterator[str]:
    """Yield an error for each link or command in the LLM's ``text`` that this program did not supply.

    A link or command that occurs only in a runbook or an external tool result is rejected too.
    """
    allowed: Sequence[str] = [*llm_request.commands, *(piece.text for piece in llm_request.pieces)]
    links = (it[0] for it in _LINK.finditer(text))
    for what, found in (("link", links), ("command", commands_in(text))):
        for it in found:
            words = it.strip("` .,;:)")
            if words in llm_request.services:
                continue
            if not words or not any(words in piece for piece in allowed):
                yield f"the answer has a {what} that was not in the prompt"


def _check_blamed_service(text: str, draft: LlmDraft, llm_request: LlmRequest) -> Iterator[str]:
    """Yield an error if a sentence of the LLM blames a service other than the answer's root cause."""
    cause = draft.cause.service or (
        llm_request.cause.service if llm_request.cause is not None else ""
    )
    named = [it for it in llm_request.services if _has_word(text, it)]
    if named and cause not in named:
        yield f"a sentence blames {named[0]}, but the answer's root cause is {cause or 'empty'}"
