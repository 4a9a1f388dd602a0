"""The tables of the Overview: services, open incidents, hosts, warnings, changes and gaps. No I/O."""

from collections.abc import Sequence
from datetime import tzinfo
from functools import lru_cache

from controlroom.console.draw import charts
from controlroom.console.draw.changes import change_summary
from controlroom.console.draw.text import (
    ENGINE,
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
from controlroom.shared.incidents import brief_of, name_of, open_incidents
from engine.core.quantities import format_milliseconds
from engine.stream.incident_status import duration_label
from engine.stream.mutes import describe_mute, labelled_mute
from engine.stream.service_status import host_health, service_traffic
from engine.stream.state import NO_DATA, Health, HostRow, ScreenState, ServiceRow, TrendRow

MAX_NAME_WIDTH = 24
MAX_SPARKLINE_WIDTH = 30
_ORDER = {Health.BROKEN: 0, Health.WARN: 1, Health.UNKNOWN: 2, Health.OK: 3}
_HEADROOM = 1.4
"""Keeps the sparklines of steady services in adjacent rows from merging into one block."""
_NOTHING = TextSpan("·", TextRole.DIM)
_NOT_MEASURED = TextSpan("not measured", TextRole.DIM)
_TRENDS = (" ", "  ", "   ")
"""The blank titles of the sparkline columns. A table finds its cells by title."""


def _service_columns(state: ScreenState, width: int, has_notes: bool) -> tuple[Column, ...]:
    labels = (it.label for it in state.services.values())
    name = min(MAX_NAME_WIDTH, max(len("service"), *map(len, labels), 0))
    node = max((len(row.node_name) for row in state.services.values()), default=0)
    nodes = [Column("node", min(16, max(node, len(ENGINE))), 1)] if node else []
    note = max(16, width // 5) if has_notes else 0
    spare = width - name - note - 36 - sum(it.width + 1 for it in nodes)
    spark = max(6, min(MAX_SPARKLINE_WIDTH, spare // 3))
    columns = [
        Column("service", name, 9),
        Column("health", 9, 9),
        Column("req/s", 5, 5, right=True),
        Column(_TRENDS[0], spark, 2),
        Column("errors", 6, 7, right=True),
        Column(_TRENDS[1], spark, 4),
        Column("latency", 7, 6, right=True),
        Column(_TRENDS[2], spark, 3),
        *nodes,
        *([Column("status", 0, 8)] if has_notes else []),
    ]
    shown = [it for it in columns if state.trends or it.title not in _TRENDS]
    return tuple(columns_that_fit(shown, width, min_width=note))


def services_in_order(state: ScreenState) -> list[ServiceRow]:
    """Return the services, least healthy first and then by name."""
    return sorted(state.services.values(), key=lambda row: (_ORDER[row.health], row.name))


def service_lines(
    state: ScreenState, width: int, visible: range | None = None
) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table of services. Rows outside ``visible`` are placeholders, to save CPU time."""
    suspects = {row.suspect for row in open_incidents(state)} & state.services.keys()
    has_notes = bool(suspects) or any(it.note or it.worked_on for it in state.services.values())
    columns = _service_columns(state, width, has_notes)
    lines = [
        _service_line(row, state, row.name in suspects, columns, width)
        if visible is None or index in visible
        else StyledLine(row.name, ())
        for index, row in enumerate(services_in_order(state))
    ]
    return header_line(columns, width), lines


@lru_cache(maxsize=512)
def _sparklines(trend: TrendRow, width: int) -> dict[str, TextSpan]:
    lines = []
    for of in (charts.traffic_series, charts.error_series, charts.latency_series):
        series = of(trend)
        top = max(series.min_top, _HEADROOM * max(series.values, default=0))
        lines.append(charts.sparkline(series._replace(min_top=top), width))
    return dict(zip(_TRENDS, lines, strict=True))


def _service_line(
    row: ServiceRow, state: ScreenState, is_suspect: bool, columns: Sequence[Column], width: int
) -> StyledLine:
    spark = max((it.width for it in columns if it.title in _TRENDS), default=0)
    trend, note = state.trends.get(row.name), clean(row.worked_on or row.note)
    rate, errors, latency_ms = service_traffic(state, row)
    error_role = TextRole.BROKEN if row.health is Health.BROKEN else TextRole.WARN
    cells = {
        "service": TextSpan(clean(row.label)),
        "health": health_span(row.health),
        "req/s": _NOTHING if rate is None else TextSpan(f"{rate:.{0 if rate >= 100 else 1}f}"),
        "errors": _NOTHING
        if errors is None
        else TextSpan(percent(errors), error_role if errors else TextRole.DIM),
        "latency": TextSpan(format_milliseconds(latency_ms)) if latency_ms else _NOTHING,
        "node": TextSpan(clean(row.node_name) or ENGINE, TextRole.DIM),
        "status": TextSpan(f"◆ {note or 'likely cause'}", TextRole.BROKEN)
        if is_suspect
        else TextSpan(note, TextRole.DIM),
        **(_sparklines(trend, spark) if trend is not None and spark else {}),
    }
    if rate is None and trend is None and spark >= len(_NOT_MEASURED.text):
        cells[_TRENDS[0]] = _NOT_MEASURED
    return table_line(row.name, cells, columns, width)


def health_counts(state: ScreenState) -> str:
    """Return the number of services in each state of health, such as ``1 broken, 7 ok``."""
    healths = [row.health for row in state.services.values()]
    return ", ".join(f"{healths.count(it)} {it.value}" for it in _ORDER if it in healths)


def incident_lines(state: ScreenState, width: int) -> list[StyledLine]:
    """Return one line for each open incident."""
    rows = open_incidents(state)
    columns = columns_that_fit(
        (
            Column("name", max((len(name_of(it)) + 2 for it in rows), default=0), 9),
            Column("headline", 0, 9),
            Column("state", min(22, max((len(brief_of(it).state) for it in rows), default=0)), 5),
            Column("age", 11, 3, right=True),
        ),
        width,
        min_width=44,
    )
    return [
        table_line(
            row.key,
            {
                "name": TextSpan(f"✖ {clean(name_of(row))}", TextRole.BROKEN),
                "headline": TextSpan(clean(brief_of(row).headline)),
                "state": TextSpan(clean(brief_of(row).state), TextRole.WARN),
                "age": TextSpan(duration_label(row, state.at_ms), TextRole.DIM),
            },
            columns,
            width,
        )
        for row in rows
    ]


def _usage(label: str, value: int) -> TextSpan:
    return TextSpan(f"{label} {'·' if value == NO_DATA else f'{value}%':>4}")


def _host_cells(row: HostRow, health: Health) -> dict[str, TextSpan]:
    if row.is_unmeasured:
        note = TextSpan(f"{GLYPHS[health]} {clean(row.note)}", ROLES[health])
        return {"host": TextSpan(clean(row.name)), "note": note}
    mount = f"({row.disk_mount})" if row.disk_mount not in ("", "/") else ""
    return {
        "host": TextSpan(clean(row.name)),
        "health": health_span(row.health),
        "cpu": _usage("CPU", row.cpu),
        "memory": _usage(" memory", row.memory),
        "disk": _usage(" disk", row.disk),
        "note": TextSpan(" " + clean(f"{mount} {row.note}".strip()), TextRole.DIM),
    }


def host_lines(state: ScreenState, width: int) -> list[StyledLine]:
    """Return one line for each host, least healthy first."""
    rows = sorted(state.hosts.values(), key=lambda row: (_ORDER[host_health(row, state)], row.name))
    name = min(MAX_NAME_WIDTH, max((len(row.name) for row in rows), default=1))
    columns = columns_that_fit(
        (
            Column("host", name, 9),
            Column("health", 9, 9),
            Column("cpu", 8, 4),
            Column("memory", 12, 5),
            Column("disk", 10, 6),
            Column("note", 0, 3),
        ),
        width,
    )
    without_usage = (Column("host", name, 9), Column("note", 0, 9))
    return [
        table_line(
            row.name,
            _host_cells(row, host_health(row, state)),
            without_usage if row.is_unmeasured else columns,
            width,
        )
        for row in rows
    ]


def _item(key: str, health: Health, text: str, advice: str, width: int) -> list[StyledLine]:
    marks = TextSpan(f"{GLYPHS[health]} ", ROLES[health]), TextSpan("  ")
    spans = [
        *(TextSpan(it) for it in wrap_exact(text, width - 2)),
        *(TextSpan(it, TextRole.DIM) for it in wrap_exact(advice, width - 2) if advice),
    ]
    return [StyledLine(key, (marks[index > 0], it)) for index, it in enumerate(spans)]


def warning_lines(state: ScreenState, width: int) -> list[StyledLine]:
    """Return the warnings, newest first, each with the command to run next."""
    return [
        line
        for row in sorted(state.unmuted_warnings, key=lambda it: -it.since_ms)
        for line in _item(
            row.id,
            Health.WARN,
            row.statement + (row.mute_id and f" (id {row.mute_id})"),
            row.next_command and f"$ {row.next_command}",
            width,
        )
    ]


def mute_lines(state: ScreenState, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return the mutes and the known problems, each with its reason and its end."""
    return [
        line
        for row in state.mutes.values()
        for line in _item(
            row.target,
            Health.UNKNOWN,
            labelled_mute(row, state).statement,
            describe_mute(row, zone),
            width,
        )
    ]


def gap_lines(state: ScreenState, width: int) -> list[StyledLine]:
    """Return what is not monitored, each item with its remedy."""
    gaps = [(it.id, it.summary, it.remedy) for it in state.gaps.values()]
    gaps += [(it, it, "") for it in (state.map.omissions if state.map else ())]
    return [
        line
        for key, summary, remedy in gaps
        for line in _item(key, Health.UNKNOWN, summary, remedy, width)
    ]


def change_lines(state: ScreenState, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return one line for each recent change, newest first."""
    lines = []
    for row in sorted(state.changes.values(), key=lambda it: -it.at_ms):
        verdict = "undone" if row.reverted_ms else clean(row.verdict)
        role = {"healthy": TextRole.OK, "unhealthy": TextRole.BROKEN}.get(verdict, TextRole.DIM)
        room = width - 10 - len(verdict)
        spans = (
            TextSpan(f"{clock(row.at_ms, zone)} ", TextRole.DIM),
            TextSpan(fit_to_width(change_summary(row, room), room)),
            TextSpan(f" {verdict}", role),
        )
        lines.append(StyledLine(row.id, spans))
    return lines
