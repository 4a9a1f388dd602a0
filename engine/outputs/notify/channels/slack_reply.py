"""Rendering of an answer as Slack rich text, with no links, mentions or injected markup. No I/O."""

from collections.abc import Iterable, Iterator

from engine.core.installation import COMMAND
from engine.core.redaction import redact_export
from engine.core.redaction.prose import edit_quotations, without_free_text
from engine.outputs.notify.ask_subprocess import AskOutput, AskStatement
from engine.outputs.notify.channels.slack import MAX_TEXT, escape
from engine.outputs.notify.message import to_plain_line

MAX_STATEMENT_CHARACTERS = 600
"""Maximum length of one statement."""
EVIDENCE_HINT = "To see a piece of evidence, send me its ID from the brackets."
_QUIET = {"parse": "none", "unfurl_links": False, "unfurl_media": False}

Element = dict[str, object]


def render_slack_answer(reply: AskOutput) -> dict[str, object]:
    """Render the answer to a user's question as a Slack message, with a plain-text fallback.

    Statements beyond Slack's size limit are left out, and their number is shown.
    """
    room = [MAX_TEXT]
    lead = [_text(f"▲ {_safe(mark)}\n") for mark in reply.marks]
    if reply.understood:
        lead.insert(0, _text(f"{_safe(reply.understood)}\n", italic=True))
    for statement in reply.lead:
        lead += _render_statement(statement, room)
        lead.append(_text(" "))
    elements, left_out = [_section(lead)], 0
    for part in reply.parts:
        fitting = [
            it
            for statement in _without_repeated_evidence(part.statements)
            if (it := _render_statement(statement, room))
        ]
        left_out += len(part.statements) - len(fitting)
        if fitting and part.heading:
            elements.append(_section([_text(f"\n{_safe(part.heading)}", bold=True)]))
        if fitting:
            items = [_section(it) for it in fitting]
            elements.append({"type": "rich_text_list", "style": "bullet", "elements": items})
    elements.append(_section([_text(line, italic=True) for line in _footer_lines(reply, left_out)]))
    text = " ".join(_safe(it.text) for it in reply.lead) or "see below"
    return {
        "text": escape(text[:MAX_TEXT]),
        "blocks": [{"type": "rich_text", "elements": elements}],
        **_QUIET,
    }


def render_answer_error(why: str) -> dict[str, object]:
    """Render the reason why a question could not be answered."""
    return {"text": escape(_safe(why)), **_QUIET}


def _footer_lines(reply: AskOutput, left_out: int) -> Iterator[str]:
    if left_out:
        yield f"\n{left_out} more not shown; run {COMMAND} ask in a terminal."
    if any(it.evidence for it in _all(reply)):
        yield f"\n{EVIDENCE_HINT}"
    if reply.written_by:
        yield f"\n— {_safe(reply.written_by)}"


def _all(reply: AskOutput) -> Iterable[AskStatement]:
    return (*reply.lead, *(it for part in reply.parts for it in part.statements))


def _without_repeated_evidence(statements: Iterable[AskStatement]) -> Iterator[AskStatement]:
    """Yield the statements, omitting evidence ids that repeat those of the previous one."""
    before: tuple[str, ...] = ()
    for it in statements:
        yield it if it.evidence != before else AskStatement(it.text)
        before = it.evidence


def _render_statement(statement: AskStatement, room: list[int]) -> list[Element]:
    """Render one statement of an answer, with its evidence ids, as Slack rich text.

    The statement's length is deducted from the characters left in the message (``room[0]``). Return
    nothing if the statement does not fit.
    """
    text, names = _safe(statement.text), ", ".join(map(_safe, statement.evidence))
    room[0] -= len(text) + len(names)
    if room[0] < 0:
        return []
    return [_text(text), *([_text(f" [{names}]", code=True)] if names else [])]


def _section(elements: list[Element]) -> Element:
    return {"type": "rich_text_section", "elements": elements or [_text(" ")]}


def _text(text: str, **style: bool) -> Element:
    return {"type": "text", "text": text, **({"style": style} if style else {})}


def _safe(text: str) -> str:
    return to_plain_line(
        edit_quotations(redact_export(text), without_free_text), MAX_STATEMENT_CHARACTERS
    )
