"""The checks that a model's report must pass before anyone sees it. No I/O.

The checks prove that each quote is in a result that the model received. They cannot prove that the
conclusion follows from the quotes.
"""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from engine.llm.command_detection import commands_in, without_shell_syntax
from engine.llm.investigation.record import Citation, InvestigationReport
from engine.llm.prompt import one_line

MAX_CITATIONS = 6
MAX_TEXT_CHARACTERS = 500
MIN_QUOTE_CHARACTERS = 8
"""A shorter quote would be found in almost any result."""
MAX_LISTED_PROBLEMS = 5
LINK_MASK = "[a link]"
_LINK = re.compile(r"\b[a-z][a-z0-9+.-]{1,20}://\S+", re.IGNORECASE)
_NUMBER = re.compile(r"\d{1,30}(?:\.\d{1,30})?")
_THOUSANDS = re.compile(r"(?<=\d),(?=\d{3}\b)")


class CitableResult(NamedTuple):
    """A successful tool result that a model has received."""

    call: str
    """The tool with its arguments."""
    text: str


class RejectedReport(NamedTuple):
    """The reasons why a report is not accepted."""

    summary: str
    """The first kind of problem, without any text of the model."""
    feedback: str
    """All problems, for the model to correct. They go into a tool result, so they are facts and not instructions."""


def check_report(
    arguments: Mapping[str, object], results: Mapping[str, CitableResult], task: str
) -> InvestigationReport | RejectedReport:
    """Return the report in a model's ``arguments``, sanitized for display, or why it is rejected.

    ``results`` holds the results by id. Numbers in the model's ``task`` need no evidence.
    """
    try:
        given = {name: it for name, it in arguments.items() if it is not None}
        report = msgspec.convert(given, InvestigationReport)
    except msgspec.ValidationError as error:
        return RejectedReport("the report is not in the requested format", str(error)[:200])
    problems = list(_problems(report, results, task))[:MAX_LISTED_PROBLEMS]
    if problems:
        return RejectedReport(problems[0][0], " ".join(f"{a}: {b}." for a, b in problems))
    return replace(
        report,
        conclusion=displayable(report.conclusion),
        service=displayable(report.service),
        evidence=tuple(map(_displayable_citation, report.evidence)),
        ruled_out=tuple(map(_displayable_citation, report.ruled_out)),
        next_step=displayable(report.next_step),
    )


def displayable(text: str) -> str:
    """Return a model's ``text`` as one line without secrets, links and shell commands."""
    line = one_line(text[: 4 * MAX_TEXT_CHARACTERS]).replace("`", "")
    return without_shell_syntax(_LINK.sub(LINK_MASK, line))[:MAX_TEXT_CHARACTERS]


def _displayable_citation(it: Citation) -> Citation:
    return Citation(displayable(it.statement), it.result_id, displayable(it.quote))


def _problems(
    report: InvestigationReport, results: Mapping[str, CitableResult], task: str
) -> Iterator[tuple[str, str]]:
    """Yield each kind of problem with its details."""
    citations = (*report.evidence, *report.ruled_out)
    texts = [report.conclusion, report.service, report.next_step]
    texts += [text for it in citations for text in (it.statement, it.quote)]
    too_many = max(len(report.evidence), len(report.ruled_out)) > MAX_CITATIONS
    if too_many or max(map(len, texts)) > MAX_TEXT_CHARACTERS:
        limits = f"{MAX_CITATIONS} items in a list and {MAX_TEXT_CHARACTERS} characters in a text"
        yield "the report is too long", f"the limits are {limits}"
        return
    if not report.conclusion.strip():
        yield "the report has no conclusion", "it needs one or two sentences"
    if not (report.evidence or (report.confidence == "none" and results)):
        yield "the report cites no evidence", "it needs a quote from a tool's result"
    for citation in citations:
        yield from _citation_problems(citation, results, task)
    cited = " ".join(results[it.result_id].text for it in citations if it.result_id in results)
    if report.service and _normalized(report.service) not in _normalized(cited):
        yield "the blamed service is not in the cited results", repr(report.service[:80])
    yield from _number_problems(report.conclusion, f"{cited} {task}")
    step = report.next_step.replace("`", "")
    if found := [*_LINK.findall(step), *commands_in(step)]:
        yield "the next step contains a command or a link", repr(found[0][:60])


def _citation_problems(
    citation: Citation, results: Mapping[str, CitableResult], task: str
) -> Iterator[tuple[str, str]]:
    result, quote = results.get(citation.result_id), _normalized(citation.quote)
    if result is None:
        known = ", ".join(results) or "none"
        yield (
            "the report cites a result that does not exist",
            f"{citation.result_id[:40]!r} is not among the results ({known})",
        )
    elif quote not in _normalized(result.text):
        yield (
            "a quote is not in the cited result",
            f"{citation.quote[:60]!r} is not an exact passage of {citation.result_id}",
        )
    elif len(quote) < MIN_QUOTE_CHARACTERS or quote in _normalized(result.call):
        # A result may repeat the call's arguments, so a model could otherwise quote itself.
        yield (
            "a quote is too short or only repeats the call",
            f"a whole line of {citation.result_id} would be valid",
        )
    elif quote in _normalized(result.text.partition("\n")[0]):
        yield (
            "a quote is only the heading of a result",
            f"a line below the first line of {citation.result_id} would be valid",
        )
    else:
        yield from _number_problems(citation.statement, f"{result.text} {task}")


def _number_problems(text: str, source: str) -> Iterator[tuple[str, str]]:
    known = _numbers(source)
    known |= {round(it, digits) for it in known for digits in (0, 1)}
    for number in sorted(_numbers(text) - known):
        yield (
            "a number is not in the cited results",
            f"{number:g}",
        )


def _numbers(text: str) -> set[float]:
    return {float(it) for it in _NUMBER.findall(_THOUSANDS.sub("", text))}


def _normalized(text: str) -> str:
    return " ".join(text.casefold().split())
