"""The pages with a service's processes or database sessions, and their buttons. No I/O."""

from collections.abc import Callable, Mapping
from html import escape
from urllib.parse import quote

from engine.core.installation import COMMAND
from engine.outputs.web.exchange import Page, Session
from engine.outputs.web.layout import paragraph, service_link, text, verbatim
from engine.stream.queries import (
    DiagnosticQuery,
    Diagnostics,
    ServiceDetails,
    SessionsQuery,
    SnapshotQuery,
)
from engine.stream.state import ServiceRow

TOPICS: Mapping[str, Callable[[str], DiagnosticQuery]] = {
    "processes": SnapshotQuery,
    "sessions": SessionsQuery,
}
"""The query for a service, by the name of the page's route."""
NEEDS_OPERATOR = (
    "Only an operator may read processes and database sessions, and a login link does not "
    f"identify one. Enrol this browser with: {COMMAND} access add-device"
)
MAX_INDENT = 2


def is_operator(session: Session | None) -> bool:
    """Check whether a browser may read the monitored system, as an operator of any role may.

    The engine cannot check this, because all browsers share the web server's token.
    """
    return session is not None and bool(session.device)


def diagnostic_buttons(session: Session | None, details: ServiceDetails) -> str:
    """Render the buttons that open a service's pages, or the reason why the viewer has none."""
    if not is_operator(session):
        return paragraph(NEEDS_OPERATOR, "hint")
    topics = (it for it in TOPICS if it != "sessions" or details.may_have_sessions)
    forms = "".join(_button(it, details.service, f"Show {it}") for it in topics)
    return f'<div class="buttons">{forms}</div>'


def diagnostics_page(
    topic: str, row: ServiceRow, answer: Diagnostics | None, requested_at: str = ""
) -> Page:
    """Lay out an answer, or only the button that requests it. The page does not update itself."""
    title = f"{topic.capitalize()} of"
    note = f"Requested at {requested_at}. This page does not update itself." if answer else ""
    button = _button(topic, row.name, "Refresh" if answer else f"Show {topic}")
    parts = {
        "heading": f"<h1>{title} {service_link(row.name, row.label)}</h1>"
        + paragraph(note, "hint")
        + f'<div class="buttons">{button}</div>',
        "answer": _answer(answer) if answer else "",
    }
    return Page(f"{title} {row.label}", "diagnostics", parts, is_live=False)


def _button(topic: str, service: str, label: str) -> str:
    # A POST, because a stack tool can pause processes, and browsers fetch links without a click.
    action = f"{topic}?name={quote(service, safe='')}"
    return f'<form method="post" action="{action}"><button>{escape(label)}</button></form>'


def _answer(answer: Diagnostics) -> str:
    missing = "".join(f'<p class="banner warn">{text(it)}</p>' for it in answer.missing)
    if not answer.lines:
        return missing or paragraph("The answer is empty.", "hint")
    return f'{missing}<section class="card output">{"".join(map(_line, answer.lines))}</section>'


def _line(line: str) -> str:
    """Render a line whose indentation also applies to its wrapped parts."""
    body = line.lstrip(" ")
    return f'<p class="indent{min((len(line) - len(body)) // 2, MAX_INDENT)}">{verbatim(body)}</p>'
