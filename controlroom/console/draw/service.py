"""Text rendering of the Service view: the list of services and one service's details and log."""

from collections.abc import Sequence
from datetime import tzinfo
from functools import lru_cache
from itertools import pairwise

from controlroom.console.draw.changes import verdict_span
from controlroom.console.draw.charts import (
    CHANGE_MARK,
    chart_group,
    error_series,
    latency_series,
    markers_of,
    traffic_series,
)
from controlroom.console.draw.paragraphs import paragraph, pending_lines, section
from controlroom.console.draw.text import (
    GLYPHS,
    ROLES,
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    clock,
    columns_that_fit,
    fit_to_width,
    header_line,
    health_span,
    percent,
    table_line,
    wrap_exact,
)
from controlroom.shared.log_tail import LogTail, TailLine
from engine.core.quantities import format_milliseconds, pluralize
from engine.stream.changes import with_short_paths
from engine.stream.findings import ShownFinding
from engine.stream.log_repeats import collapse_repeats
from engine.stream.queries import Diagnostics, RouteTraffic, ServiceDetails
from engine.stream.service_status import service_traffic
from engine.stream.state import NO_DATA, Health, LinkRow, ScreenState, ServiceRow

_WORST_FIRST = (Health.BROKEN, Health.WARN, Health.UNKNOWN, Health.OK)
_ROUTE_COLUMNS = (
    Column("route", 0, 9),
    Column("req/s", 6, 5, right=True),
    Column("errors", 6, 7, right=True),
    Column("p95", 7, 4, right=True),
)
_LEVEL_ROLES = {
    **dict.fromkeys(("error", "critical", "fatal"), TextRole.BROKEN),
    **dict.fromkeys(("warn", "warning"), TextRole.WARN),
}
_SHORT_LEVELS = {"warning": "WARN", "critical": "CRIT", "notice": "NOTE", "unknown": ""}
CHANGE_KEY, CALLS_KEY, CALLER_KEY = "change", "calls", "called by"
"""The kinds of the selectable details that link elsewhere. An item's key is ``KIND:ID``."""


def _symbol(health: Health) -> TextSpan:
    return TextSpan(f"{GLYPHS[health]} ", ROLES[health])


@lru_cache(maxsize=1024)
def _service_line(name: str, label: str, health: Health) -> StyledLine:
    return StyledLine(name, (_symbol(health), TextSpan(clean(label))))


def service_lines(state: ScreenState) -> list[StyledLine]:
    """Return one line for each service, the least healthy first."""
    rows = sorted(state.services.values(), key=lambda it: (_WORST_FIRST.index(it.health), it.name))
    return [_service_line(row.name, row.label, row.health) for row in rows]


def status_line(row: ServiceRow, width: int) -> StyledLine:
    """Return a service's health, followed by its status text, release, node and orchestrator."""
    facts = (
        row.note,
        row.worked_on,
        row.release and f"release {row.release}",
        row.role,
        f"on {row.node_name}" if row.node_name and not row.service else "",
        "monitored only" if row.managed_by == "" else row.managed_by,
    )
    health = health_span(row.health)
    rest = clean("".join(f" · {fact}" for fact in facts if fact))
    return StyledLine("", (health, TextSpan(fit_to_width(rest, width - len(health.text)))))


def trend_lines(
    state: ScreenState, service: str, width: int, height: int, zone: tzinfo | None
) -> list[StyledLine]:
    """Chart a service's traffic, errors and latency, with its changes and the incidents marked."""
    trend = state.trends.get(service)
    if trend is None:
        return paragraph("no traffic has been measured for this service", width, TextRole.DIM)
    errors = error_series(trend)
    if (row := state.services.get(service)) is not None:
        # The newest interval lags behind, and would contradict the service's health.
        share = service_traffic(state, row).errors
        errors = errors._replace(current=NO_DATA if share is None else 1_000 * share)
    group = (traffic_series(trend), errors, latency_series(trend))
    return chart_group(group, width, height, markers_of(state, service), zone)


def route_lines(routes: Sequence[RouteTraffic], width: int) -> list[StyledLine]:
    """Return the table of routes with its header, or nothing if there are no routes."""
    columns = columns_that_fit(_ROUTE_COLUMNS, width)
    lines = [
        table_line(
            f"route:{it.route}",
            {
                "route": TextSpan(clean(it.route)),
                "req/s": TextSpan(f"{it.rate:.1f}"),
                "errors": _error_span(it.errors),
                "p95": TextSpan("–" if it.p95_ms is None else format_milliseconds(it.p95_ms)),
            },
            columns,
            width,
        )
        for it in routes
    ]
    return [header_line(columns, width), *lines] if lines else []


def _error_span(share: float) -> TextSpan:
    return TextSpan(percent(share), TextRole.STRONG if share else TextRole.DIM)


def _finding_lines(finding: ShownFinding, width: int) -> list[StyledLine]:
    key = f"finding:{finding.id}"
    lead = _symbol(Health.BROKEN if finding.is_critical else Health.WARN)
    prompt = TextSpan("  $ ", TextRole.DIM)
    return [
        *paragraph(finding.statement, width, key=key, lead=lead),
        *paragraph(finding.next_command, width, TextRole.DIM, key=key, lead=prompt),
    ]


def _link_line(kind: str, other: str, link: LinkRow, state: ScreenState, width: int) -> StyledLine:
    if link.health is not None:
        figures = f"probe: {clean(link.note)}"
    elif not link.rate:
        figures = "no calls measured"
    else:
        latency = link.p95_ms or link.mean_ms
        figures = f"{link.rate:.1f}/s, {percent(link.errors)} errors"
        figures += f", {format_milliseconds(latency)}" if latency else ""
    row = state.services.get(other)
    name = fit_to_width(clean(other), max(8, min(20, width - 32)))
    return StyledLine(
        f"{kind}:{other}",
        (
            _symbol(row.health) if row is not None else TextSpan("  "),
            TextSpan(f"{name} "),
            TextSpan(figures, TextRole.PLAIN if link.errors else TextRole.DIM),
        ),
    )


def detail_lines(
    state: ScreenState,
    details: ServiceDetails,
    width: int,
    zone: tzinfo | None,
    routes: Sequence[StyledLine] = (),
) -> list[StyledLine]:
    """Return a service's findings, changes, ``routes``, replicas, dependencies and monitoring gaps."""
    name = details.service
    findings = [line for it in details.findings for line in _finding_lines(it, width)]
    changes = [
        line
        for it in sorted(state.changes.values(), key=lambda it: -it.at_ms)
        if it.service == name
        for line in paragraph(
            f"{with_short_paths(it.summary)} ({verdict_span(it).text})",
            width,
            key=f"{CHANGE_KEY}:{it.id}",
            lead=TextSpan(f"{CHANGE_MARK} {clock(it.at_ms, zone)} ", TextRole.WARN),
        )
    ]
    known = {health.value: health for health in Health}
    replicas = [
        line
        for it in details.replicas
        for line in paragraph(
            f"{it.name}  {it.note}",
            width,
            key=f"replica:{it.name}",
            lead=_symbol(known.get(it.health, Health.UNKNOWN)),
        )
    ]
    links = state.links.values()
    calls = [
        _link_line(CALLS_KEY, it.callee, it, state, width) for it in links if it.caller == name
    ]
    callers = [
        _link_line(CALLER_KEY, it.caller, it, state, width) for it in links if it.callee == name
    ]
    gaps = [
        line
        for it in state.gaps.values()
        if it.service == name
        for text, role in ((it.summary, TextRole.PLAIN), (it.remedy, TextRole.DIM))
        for line in paragraph(text, width, role, key=f"gap:{it.id}")
    ]
    return [
        *section("findings", findings),
        *section("changes in the last 24 h", changes),
        *routes,
        *section("replicas", replicas),
        *section(CALLS_KEY, calls),
        *section(CALLER_KEY, callers),
        *section("not monitored", gaps),
    ]


@lru_cache(maxsize=2048)
def _log_line(line: TailLine, zone: tzinfo | None) -> StyledLine:
    entry = line.entry
    level = clean(entry.level.lower())
    role = _LEVEL_ROLES.get(level, TextRole.DIM)
    return StyledLine(
        str(line.number),
        (
            TextSpan(f"{clock(entry.at_ms, zone)} ", TextRole.DIM),
            TextSpan(f"{_SHORT_LEVELS.get(level, level.upper())[:5]:5} ", role),
            TextSpan(clean(entry.text.replace("\t", "  "))),
        ),
    )


def log_lines(tail: LogTail, contains: str, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return the log's lines with repeats folded, and a notice wherever lines were skipped."""
    lines = []
    starts = [index for index, it in enumerate(tail.lines) if it.skipped_before or not index]
    for start, end in pairwise((*starts, len(tail.lines))):
        part = tail.lines[start:end]
        if part[0].skipped_before:
            notice = f"── {pluralize(part[0].skipped_before, 'line')} skipped ──"
            lines.append(StyledLine("", (TextSpan(notice, TextRole.WARN),)))
        lines += (
            _log_line(part[index]._replace(entry=entry), zone)
            for index, entry in collapse_repeats(it.entry for it in part)
        )
    nothing = f"no recent line contains “{contains}”" if contains else "no recent log lines"
    return lines or paragraph(tail.empty_reason or nothing, width, TextRole.DIM)


def diagnostic_lines(answer: Diagnostics, width: int) -> list[StyledLine]:
    """Return warnings about what could not be read, and then the answer with its indentation."""
    lines = [line for it in answer.missing for line in pending_lines(it, width)]
    for number, text in enumerate(answer.lines):
        body = text.lstrip(" ")
        indent = " " * min(len(text) - len(body), width // 4)
        lines += (
            StyledLine(str(number), (TextSpan(f"{indent}{'  ' if index else ''}{part}"),))
            for index, part in enumerate(wrap_exact(clean(body), width - len(indent) - 2))
        )
    return lines or paragraph("the answer is empty", width, TextRole.DIM)


def log_title(shown: LogTail, newest: LogTail, *, is_paused: bool) -> str:
    """Return the log's title, with the number of lines that were skipped or wait behind a pause."""
    title = (
        f"log  ‖ paused, {pluralize(newest.total - shown.total, 'line')} new"
        if is_paused
        else "log"
    )
    return f"{title}  ({pluralize(shown.skipped, 'line')} skipped)" if shown.skipped else title
