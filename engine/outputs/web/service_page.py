"""The service page: charts with changes, findings, routes, replicas, dependencies and log. No I/O."""

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo
from html import escape
from typing import NamedTuple

from msgspec.structs import replace

from engine.outputs.web.chart import (
    change_markers,
    error_series,
    latency_series,
    render_chart,
    traffic_series,
)
from engine.outputs.web.exchange import Page
from engine.outputs.web.incident_page import incident_rows
from engine.outputs.web.layout import (
    MAX_TEXT_CHARACTERS,
    NOT_MEASURED,
    attribute,
    card,
    code,
    format_latency,
    format_percent,
    format_rate,
    format_time,
    health_badge,
    items,
    paragraph,
    service_link,
    table,
    text,
    verbatim,
)
from engine.outputs.web.overview_page import change_list, incident_card, traffic_figures
from engine.stream.findings import ShownFinding
from engine.stream.log_repeats import collapse_repeats
from engine.stream.queries import LogEntry, LogPage, ServiceDetails
from engine.stream.service_names import service_label
from engine.stream.state import ChangeRow, LinkRow, ScreenState, ServiceRow

MAX_FILTER_CHARACTERS = 100
_LEVEL_TONES = {"err": "broken", "cri": "broken", "fat": "broken", "war": "warn"}
_PYTHON_FRAME = re.compile(r'\s*File "[^"]+", line \d+')
_CARETS = re.compile(r"\s*[~^]+")


class ServiceView(NamedTuple):
    """What the service page displays in addition to the engine's state."""

    row: ServiceRow
    details: ServiceDetails
    changes: Sequence[ChangeRow]
    log: LogPage
    log_filter: str = ""
    problem: str = ""
    """Why ``details`` could not be loaded. Empty if they were."""
    buttons: str = ""
    """The HTML that leads to the service's processes and sessions."""


def service_page(
    view: ServiceView, state: ScreenState, zone: tzinfo | None, warning: str = ""
) -> Page:
    """Lay out one service."""
    row, details = view.row, view.details
    facts = (
        row.worked_on or row.note,
        *(f"{label} {it}" for label, it in traffic_figures(state, row) if it != NOT_MEASURED),
        row.release and f"release {row.release}",
        row.managed_by and f"managed by {row.managed_by}",
        row.role,
        f"on node {row.node_name}" if row.node_name and not row.service else "",
    )
    incidents = (
        incident_card(it, state, zone)
        for it in incident_rows(state)
        if not it.closed_ms and row.name in (it.suspect, it.target)
    )
    routes = ((text(it.route), *_traffic(it.rate, it.errors, it.p95_ms)) for it in details.routes)
    replicas = (
        (f"{text(it.name)}<small>{text(it.note)}</small>", health_badge(it.health))
        for it in details.replicas
    )
    links = state.links.values()
    calls = (_link(it.callee, it, state) for it in links if it.caller == row.name)
    callers = (_link(it.caller, it, state) for it in links if it.callee == row.name)
    gaps = (
        paragraph(it.summary) + paragraph(it.remedy, "hint")
        for it in state.gaps.values()
        if it.service == row.name
    )
    parts = {
        "heading": f"<h1>{text(row.label)} {health_badge(row.health)}</h1>"
        + paragraph(" · ".join(filter(None, facts)), "hint")
        + paragraph(details.note, "hint")
        + paragraph(view.problem and f"Some details are missing: {view.problem}", "banner warn"),
        "incidents": "".join(incidents),
        "charts": card("Traffic", _charts(view, state, zone)),
        "primary": card("Findings", items(map(_finding, details.findings)))
        + card("Routes", table(("Route", "Traffic", "Errors", "p95"), routes))
        + card(
            "Dependencies",
            table(("Calls", "Traffic", "Errors", "Latency"), calls)
            + table(("Called by", "Traffic", "Errors", "Latency"), callers),
        ),
        "secondary": card("Replicas", table(("Replica", "Health"), replicas))
        + card("Processes and sessions" if details.may_have_sessions else "Processes", view.buttons)
        + card("Changes", change_list(view.changes, zone))
        + card("Not monitored", items(gaps)),
        "log": card("Log", _log(view, zone)),
    }
    return Page(row.label, "service", parts, warning)


def _charts(view: ServiceView, state: ScreenState, zone: tzinfo | None) -> str:
    trend, charts = state.trends.get(view.row.name), ""
    if trend is not None:
        markers = change_markers(view.changes)
        series = (traffic_series(trend), error_series(trend), latency_series(trend))
        # The newest interval lags behind the health and the figures in the heading.
        charts = "".join(render_chart(it, markers, zone, with_latest=False) for it in series)
    if not charts:
        return paragraph("No requests to this service were measured.", "hint")
    return f'<div class="charts">{charts}</div>'


def _traffic(rate: float, errors: float, latency_ms: float | None) -> tuple[str, ...]:
    share = format_percent(errors) if rate else NOT_MEASURED
    return tuple(map(escape, (format_rate(rate), share, format_latency(latency_ms))))


def _link(other: str, link: LinkRow, state: ScreenState) -> tuple[str, ...]:
    name = (
        service_link(other, service_label(state, other)) if other in state.services else text(other)
    )
    if link.health is not None:
        probe = f"{name} {health_badge(link.health)}<small>probe: {text(link.note)}</small>"
        return probe, NOT_MEASURED, NOT_MEASURED, NOT_MEASURED
    if not link.rate:  # A configured call has a row even if nothing counts it.
        return name, NOT_MEASURED, NOT_MEASURED, NOT_MEASURED
    return name, *_traffic(link.rate, link.errors, link.p95_ms or link.mean_ms)


def _finding(finding: ShownFinding) -> str:
    tone, word = ("broken", "critical") if finding.is_critical else ("warn", "warning")
    return (
        f'<p><span class="badge {tone}">{word}</span> {text(finding.statement)}</p>'
        f"{items(map(text, finding.details), 'bullets')}{code(finding.next_command)}"
    )


def _log(view: ServiceView, zone: tzinfo | None) -> str:
    empty = view.log.empty_reason or ("No line matches." if view.log_filter else "No lines yet.")
    # Lines that match a filter need not be adjacent in the log.
    entries = view.log.lines if view.log_filter else tuple(_with_traceback_levels(view.log.lines))
    lines = "".join(_log_line(it, zone) for _, it in collapse_repeats(entries))
    lines = lines or paragraph(empty, "hint")
    return (
        '<form class="filter" role="search" action="service#log">'
        f'<input type="hidden" name="name" value="{escape(view.row.name)}">'
        f'<input type="search" id="filter" name="filter" value="{attribute(view.log_filter)}" '
        f'maxlength="{MAX_FILTER_CHARACTERS}" placeholder="Filter" aria-label="Filter the log">'
        '<button type="button" id="pause">Pause</button></form>'
        '<div class="log" id="lines" tabindex="0" role="region" aria-label="Log lines">'
        f"<div>{lines}</div></div>"
    )


def _with_traceback_levels(lines: Iterable[LogEntry]) -> Iterator[LogEntry]:
    """Give the source line of a Python traceback's frame, and the carets below it, the frame's level."""
    level, follows_frame = "", False
    for line in lines:
        if _PYTHON_FRAME.match(line.text):
            level, follows_frame = line.level, True
            yield line
            continue
        if not (follows_frame or _CARETS.fullmatch(line.text)):
            level = ""
        follows_frame = False
        yield replace(line, level=level) if level and line.level == "info" else line


def _log_line(line: LogEntry, zone: tzinfo | None) -> str:
    tone = _LEVEL_TONES.get(line.level[:3].lower(), "unknown")
    cut = "…" if len(line.text) > MAX_TEXT_CHARACTERS else ""
    return (
        f'<p><time>{format_time(line.at_ms, zone)}</time> <b class="{tone}">{attribute(line.level)}'
        f"</b> {verbatim(line.text[:MAX_TEXT_CHARACTERS])}{cut}</p>"
    )
