"""The frame of every web page, and the HTML elements that the pages share. No I/O."""

import base64
import hashlib
from collections.abc import Iterable, Sequence
from datetime import datetime, tzinfo
from html import escape
from urllib.parse import quote

from engine.core.quantities import format_milliseconds
from engine.core.redaction import redact_output
from engine.outputs.notify.message import to_plain_line
from engine.outputs.web.exchange import Page, Session
from engine.outputs.web.stylesheet import STYLE
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.state import Health

MAX_TEXT_CHARACTERS = 1_200
"""Maximum length of one piece of text."""
MAX_CODE_CHARACTERS = 20_000
"""Maximum length of a command or a quoted log. An approver must see the whole command."""
NOT_MEASURED = "\N{EN DASH}"
CONTENT_SECURITY_POLICY = "; ".join(
    (
        "default-src 'none'",
        f"style-src 'sha256-{base64.b64encode(hashlib.sha256(STYLE.encode()).digest()).decode()}'",
        "script-src 'self'",
        "connect-src 'self'",
        "img-src data:",
        "form-action 'self'",
        "base-uri 'none'",
        "frame-ancestors 'none'",
    )
)
"""Allows the inline style sheet, and scripts, requests and forms of the same origin only."""
_NAVIGATION = (("overview", "./", "Overview"), ("history", "history", "History"))
_HEALTH_LABELS = {
    Health.OK: ("✓", "healthy"),
    Health.WARN: ("▲", "degraded"),
    Health.BROKEN: ("✕", "failing"),
    Health.UNKNOWN: ("?", "unknown"),
}


def text(untrusted: str) -> str:
    """Escape a text for HTML and isolate its writing direction from the surrounding text."""
    shown = to_plain_line(redact_output(untrusted), MAX_TEXT_CHARACTERS).replace(
        " %", "\N{NO-BREAK SPACE}%"
    )
    return f"<bdi>{escape(shown)}</bdi>"


def attribute(untrusted: str) -> str:
    """Escape a text for a quoted attribute or for an element that cannot contain markup."""
    return escape(to_plain_line(redact_output(untrusted), MAX_TEXT_CHARACTERS))


def verbatim(untrusted: str) -> str:
    """Escape a text for HTML, keeping its spaces and lines and spelling out invisible characters."""
    shown = "".join(
        it if it.isprintable() or it in "\n\t" else it.encode("unicode_escape").decode()
        for it in redact_output(untrusted)[:MAX_CODE_CHARACTERS]
    )
    return escape(shown) + (" … (cut off)" if len(untrusted) > MAX_CODE_CHARACTERS else "")


def code(untrusted: str) -> str:
    """Render a command or a quoted log as a block, or nothing if the text is empty."""
    return f"<pre>{verbatim(untrusted)}</pre>" if untrusted else ""


def paragraph(untrusted: str, css_class: str = "") -> str:
    """Render a text as a paragraph, or nothing if the text is empty."""
    opening = f'<p class="{css_class}">' if css_class else "<p>"
    return f"{opening}{text(untrusted)}</p>" if untrusted else ""


def items(entries: Iterable[str], css_class: str = "rows") -> str:
    """Render HTML fragments as a list, or nothing if there are none."""
    found = "".join(f"<li>{it}</li>" for it in entries)
    return f'<ul class="{css_class}">{found}</ul>' if found else ""


def card(title: str, body: str) -> str:
    """Render HTML under a heading, or nothing if ``body`` is empty."""
    return f'<section class="card"><h2>{escape(title)}</h2>{body}</section>' if body else ""


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Render rows of HTML cells as a table, or nothing if there are none."""
    body = "".join(f"<tr>{''.join(f'<td>{it}</td>' for it in row)}</tr>" for row in rows)
    head = "".join(f'<th scope="col">{escape(it)}</th>' for it in headings)
    return f"<table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table>" if body else ""


def figures(values: Iterable[tuple[str, str]]) -> str:
    """Render labelled values as a row of tiles."""
    tiles = (f"<div><dt>{escape(label)}</dt><dd>{escape(it)}</dd></div>" for label, it in values)
    return f'<dl class="figures">{"".join(tiles)}</dl>'


def health_badge(health: str, word: str = "") -> str:
    """Render a value of ``Health`` as a symbol and a word, so that colour is not the only signal."""
    known = Health(health) if health in _HEALTH_LABELS else Health.UNKNOWN
    symbol, usual = _HEALTH_LABELS[known]
    word = word or usual
    return f'<span class="badge {known}"><span aria-hidden="true">{symbol}</span> {word}</span>'


def severity_badge(severity: int) -> str:
    """Render a severity, or nothing if it is not known."""
    name = SEVERITY_NAMES.get(severity)
    return f'<span class="badge severity s{severity}">{name}</span>' if name else ""


def service_link(name: str, label: str = "") -> str:
    """Render a link to a service's page. Its text is ``label``, or else the name."""
    return f'<a href="service?name={quote(name, safe="")}">{text(label or name)}</a>'


def incident_url(key: str) -> str:
    """Return the relative URL of an incident's page."""
    return f"incident?id={quote(incident_number(key), safe='')}"


def incident_number(key: str) -> str:
    """Return the serial number in an incident's key."""
    return key.rpartition("#")[2]


def format_time(at_ms: int, zone: tzinfo | None, pattern: str = "%H:%M:%S") -> str:
    """Format a time in ``zone``, or in the machine's time zone if that is None."""
    try:
        return datetime.fromtimestamp(at_ms / 1_000, zone).astimezone(zone).strftime(pattern)
    except ValueError, OverflowError, OSError:  # A log line can carry any time.
        return NOT_MEASURED


def timed(at_ms: int, zone: tzinfo | None, body: str, pattern: str = "%H:%M:%S") -> str:
    """Render an entry of a timeline: its time, followed by the HTML ``body``."""
    return f"<time>{format_time(at_ms, zone, pattern)}</time><div>{body}</div>"


def format_percent(fraction: float) -> str:
    """Format a fraction from 0 to 1. A small share is never rounded to zero."""
    if 0 < fraction < 0.001:
        return "<0.1%"
    return f"{100 * fraction:.1f}%" if 0 < fraction < 0.1 else f"{100 * fraction:.0f}%"


def format_rate(per_second: float) -> str:
    """Format a request rate, per minute if it is below one a second."""
    if 0 < per_second < 1:
        return f"{max(1, round(60 * per_second))}/min"
    return f"{per_second:,.0f}/s"


def format_latency(milliseconds: float | None) -> str:
    """Format a latency. None and 0 mean that it is not measured."""
    if not milliseconds:
        return NOT_MEASURED
    return "<1 ms" if milliseconds < 1 else format_milliseconds(milliseconds)


def live_parts(content: Page) -> dict[str, str]:
    """Return the HTML of every element that live updates replace, by its id."""
    banner = f'<p class="banner broken" role="alert">{text(content.warning)}</p>'
    return {"warning": banner if content.warning else "", **content.parts}


def render_page(content: Page, session: Session | None = None) -> str:
    """Render a page as a complete document, which updates itself if the page is live."""
    parts = "".join(f'<div id="{key}">{it}</div>' for key, it in live_parts(content).items())
    offline = (
        '<p id="offline" class="banner broken" role="alert" hidden>No connection to Incident '
        "Commander. This page is out of date. Reconnecting…</p>"
    )
    reload = f'<noscript><meta http-equiv="refresh" content="{content.reload_s}"></noscript>'
    access = "no" if session is None else "device" if session.device else "yes"
    live = " data-live" if content.is_live else ""
    return document(
        content.title,
        f"{_header(content.name) if content.has_navigation else ''}"
        f'<main{live} data-plan="{attribute(content.plan)}">{offline}{parts}</main>'
        '<p id="result" role="status"></p>',
        f'data-page="{content.name}" data-session="{access}" '
        f'data-incident="{attribute(content.incident)}"',
        _SCRIPTS + (reload if content.reload_s else ""),
    )


def page(title: str, body: str, name: str = "") -> str:
    """Render the HTML ``body`` as a complete document with the scripts, but no live updates."""
    return document(
        title,
        f'<main class="narrow">{body}</main><p id="result" role="status"></p>',
        f'data-page="{attribute(name)}"',
        _SCRIPTS,
    )


def document(title: str, body: str, body_attributes: str = "", head: str = "") -> str:
    """Wrap the HTML ``body`` in a document with the style sheet."""
    return (
        '<!doctype html><html lang="en"><head><meta charset="utf-8">'
        '<meta name="viewport" content="width=device-width,initial-scale=1">'
        f'<meta name="robots" content="noindex">{head}<link rel="icon" href="data:,">'
        f"<title>{attribute(title)}</title><style>{STYLE}</style></head>"
        f"<body {body_attributes}>{body}</body></html>"
    )


_SCRIPTS = '<script src="app.js" defer></script><script src="device.js" defer></script>'


def _header(current: str) -> str:
    mark = ' aria-current="page"'
    links = "".join(
        f'<a href="{url}"{mark if name == current else ""}>{label}</a>'
        for name, url, label in _NAVIGATION
    )
    return (
        '<header><b>Incident Commander</b><nav aria-label="Pages">'
        f'{links}</nav><form method="post" action="logout"><button>Sign out</button></form></header>'
    )
