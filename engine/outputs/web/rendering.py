"""The pages behind the links in notifications. No I/O.

A link leads to the incident page of ``incident_page``, with the link's own forms. If the engine
cannot supply the incident, or the notification is not about exactly one, the page displays the
notification's content instead.
"""

from collections.abc import Iterable, Sequence
from datetime import tzinfo
from html import escape
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.installation import COMMAND
from engine.core.quantities import format_time_span
from engine.core.types import MAX_TEXT
from engine.outputs.notify.engine_status import NotificationField, NotificationStage
from engine.outputs.notify.message import (
    NotificationMessage,
    format_time_of_day,
    lines_of,
    recovery_facts,
    to_plain_line,
)
from engine.outputs.summary.formatting import (
    capitalize_first,
    describe_page,
    format_user_share,
    request_name,
)
from engine.outputs.web import layout
from engine.outputs.web.chart import render_curve_svg
from engine.outputs.web.curve import UNKNOWN
from engine.outputs.web.exchange import Page
from engine.outputs.web.incident_page import RELOAD_S, IncidentView, PageExtras, incident_page
from engine.outputs.web.layout import card, code, items, text, timed
from engine.outputs.web.page_data import IncidentPageData
from engine.stream.briefs import IncidentBrief

REFRESH_INTERVAL_S = RELOAD_S
"""Interval at which a browser without JavaScript reloads the page of an open incident."""
MAX_TEXT_CHARACTERS = layout.MAX_TEXT_CHARACTERS
CONTENT_SECURITY_POLICY = layout.CONTENT_SECURITY_POLICY
STALE_AFTER_MS = 30_000
"""The page shows a warning if the engine has not reported for this long."""


class PageViewer(NamedTuple):
    """The person viewing a page and their permission to respond."""

    person: str = ""
    """The person who may respond, or empty for a read-only view."""
    is_late: bool = False
    """Whether the viewer's permission to respond has expired."""
    fresh: str = ""
    """A nonce for the form, so that a repeated submission counts only once."""
    writes: bool = False
    """Whether the viewer is writing a note, which disables automatic reloading."""


def notification_page(
    sheet: IncidentPageData,
    reader: PageViewer,
    now_ms: int,
    zone: tzinfo | None,
    live: IncidentView | None = None,
    controls: str = "",
) -> Page:
    """Return the page of one notification. ``live`` is the engine's current view of its incident."""
    message = sheet.message
    known = [it.text for it in live.brief.notes] if live is not None else []
    notes = [it for it in sheet.notes if not any(it.text.endswith(note) for note in known)]
    extras = PageExtras(
        controls,
        _response_forms(message, reader) + ("" if live else _approval_hint(message, zone)),
        _impact_figure(sheet, zone),
        "" if live else card("Details", _facts(message, zone)),
        _timed_list("Responses", ((it.at_ms, it.text) for it in notes), zone)
        + _timed_list("Paging", ((it.at_ms, describe_page(it)) for it in sheet.called), zone),
    )
    if live is None:
        advice = message.advice.rstrip(".")
        brief = IncidentBrief(message.title, message.state, message.severity, next_step=advice)
        view = IncidentView(message.reference, brief, message.since_ms, message.ended_ms)
    else:
        # The notifier knows of acknowledgements that it is not authorized to record in the ledger.
        person = live.brief.acknowledged_by or message.acknowledged
        view = live._replace(brief=replace(live.brief, acknowledged_by=person))
    warning = "" if message.is_over or live else _stale_warning(sheet.known_ms, now_ms, zone)
    return incident_page(view, extras, now_ms, zone, warning)._replace(
        incident=incident_number_of(message),
        has_navigation=False,
        reload_s=0 if message.is_over or reader.writes else REFRESH_INTERVAL_S,
    )


def incident_number_of(message: NotificationMessage) -> str:
    """Return the number of a notification's incident, or "" unless it is about exactly one."""
    is_single = len(message.numbers) == 1 and len(message.keys) <= 1 and not message.is_test
    return str(message.numbers[0]) if is_single else ""


def notification_list_page(
    sheets: Sequence[tuple[str, IncidentPageData]],
    known_ms: int,
    person: str,
    now_ms: int,
    zone: tzinfo | None,
) -> Page:
    """Return the page that lists the open incidents, with personal links for ``person``.

    ``known_ms`` is the time of the engine's last status report.
    """
    rows = (
        f'<a class="entry card broken" href="{escape(link)}"><b>{text(it.message.title)}</b>'
        f"<small>{text(f'[{it.message.reference}] {it.message.status}')}</small></a>"
        for link, it in sheets
    )
    warning = _stale_warning(known_ms, now_ms, zone)
    title = "Open incidents" if sheets or warning else "No open incidents"
    parts = {
        "heading": f"<h1>{title}</h1>",
        "incidents": "".join(rows),
        "footer": f"<footer>{text(person)}, {format_time_of_day(now_ms, zone)}</footer>",
    }
    return Page(title, "list", parts, warning, has_navigation=False, reload_s=REFRESH_INTERVAL_S)


def render_notice_page(title: str, words: str = "") -> str:
    """Render an error page with a title and an explanation. It does not name the product."""
    return render_document(title, f"<h1>{escape(title)}</h1><p>{escape(words)}</p>")


def render_document(title: str, body: str, kind: str = "", again_s: int = 0) -> str:
    """Wrap the HTML ``body`` in a complete document without scripts."""
    again = f'<meta http-equiv="refresh" content="{again_s}">' if again_s else ""
    return layout.document(
        title, f'<main class="narrow">{body}</main>', f'class="{escape(kind)}"', again
    )


def _stale_warning(known_ms: int, now_ms: int, zone: tzinfo | None) -> str:
    """Return a warning that the page may be stale if the engine has stopped reporting."""
    if now_ms - known_ms < STALE_AFTER_MS:
        return ""
    since = f" since {format_time_of_day(known_ms, zone)}" if known_ms else ""
    return f"The engine has not reported{since}: this page may be out of date."


def _response_forms(message: NotificationMessage, reader: PageViewer) -> str:
    """Render the forms for acknowledging and adding a note. Plans cannot be approved here."""
    if message.is_over or not reader.person:
        late = (
            f"This link has expired and is now read-only. To get a new one, run {COMMAND} "
            "notify link NAME"
        )
        return f'<p class="caution">{late}</p>' if reader.is_late and not message.is_over else ""
    hidden = f'<input type="hidden" name="id" value="{escape(reader.fresh)}">'
    who = f'<p class="hint">as {text(reader.person)}</p>'
    if reader.writes:
        return (
            f'<form method="post">{hidden}<label for="text">Note for everybody</label>'
            f'<textarea id="text" name="text" maxlength="{MAX_TEXT}" required autofocus></textarea>'
            f'<div class="buttons"><button class="primary" name="do" value="note">Add the note'
            f"</button></div>{who}</form>"
        )
    acknowledge = ""
    if message.is_open_page:
        button = '<button class="primary" name="do" value="acknowledge">Acknowledge</button>'
        acknowledge = f'<form method="post">{hidden}{button}</form>'
        if message.stage is NotificationStage.ASKS:
            who += '<p class="hint">Acknowledge only stops the paging; it does not approve the plan.</p>'
    return f'<div class="buttons">{acknowledge}<a class="button" href="?note">Add a note</a></div>{who}'


def _approval_hint(message: NotificationMessage, zone: tzinfo | None) -> str:
    """Render a hint that a link cannot approve a plan, and on where that is done."""
    if message.stage is not NotificationStage.ASKS:
        return ""
    until = (
        f" by {format_time_of_day(message.waits_until_ms, zone)}" if message.waits_until_ms else ""
    )
    return f'<p class="hint">Approve or reject the plan{until} with {COMMAND} console.</p>'


def _impact_figure(sheet: IncidentPageData, zone: tzinfo | None) -> str:
    curve, message = sheet.curve, sheet.message
    if len(curve.failing) < 2 or curve.worst == UNKNOWN:
        return ""
    requests = request_name(sheet.subject)
    step = format_time_span(curve.step_ms)
    caption = f"{format_user_share(curve.worst)} of {requests} failed in the worst {step}"
    description = capitalize_first(
        to_plain_line(caption if curve.worst else f"no {requests} failed")
    )
    picture = render_curve_svg(curve, message.since_ms, message.ended_ms, description, zone)
    return f"<figure><figcaption>{text(description)}</figcaption>{picture}</figure>"


def _facts(message: NotificationMessage, zone: tzinfo | None) -> str:
    # For an open incident, the start time is already in the page header.
    facts = (
        lines_of(message, zone)
        if message.is_over
        else [*recovery_facts(message, zone), *message.facts]
    )
    rows = "".join(f"<dt>{text(it.label)}</dt><dd>{_value(it)}</dd>" for it in facts)
    return rows and f'<dl class="facts">{rows}</dl>'


def _value(fact: NotificationField) -> str:
    return code(fact.words) if fact.is_quoted or fact.is_command else text(fact.words)


def _timed_list(title: str, rows: Iterable[tuple[int, str]], zone: tzinfo | None) -> str:
    return card(title, items((timed(at_ms, zone, text(it)) for at_ms, it in rows), "timeline"))
