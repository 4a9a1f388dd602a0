"""The layout of an incident's brief: impact, cause, changes and fix, fitted to a height. No I/O."""

from collections.abc import Iterable, Mapping
from datetime import tzinfo
from typing import NamedTuple

from controlroom.console.draw import charts
from controlroom.console.draw.changes import diff_lines
from controlroom.console.draw.text import (
    GLYPHS,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    clock,
    fit_to_width,
    wrap_exact,
)
from controlroom.shared import command_rules
from controlroom.shared.incidents import DisplayedIncident, incident_name
from engine.stream.briefs import FixStep, IncidentBrief
from engine.stream.incident_status import (
    describe_interval,
    duration_label,
    incident_trend,
    slo_trend,
)
from engine.stream.service_status import with_current_interval
from engine.stream.state import NO_DATA, Health, IncidentRow, ScreenState, TrendRow

LABEL_WIDTH = 9
MAX_CHART_WIDTH = 100
MAX_CHART_HEIGHT = 8
MAX_TEXT_WIDTH = 130
"""Longer lines are hard to read."""


class _Part(NamedTuple):
    """A piece of the brief. If space is short, the parts with the highest rank are left out."""

    label: str
    lines: list[TextSpan]
    rank: int = 0
    """0 for a part that is always shown."""


def _part(
    label: str,
    text: str,
    width: int,
    rank: int = 0,
    role: TextRole = TextRole.PLAIN,
    mark: str = "",
) -> _Part:
    rows = wrap_exact(text, width - LABEL_WIDTH - len(mark)) if text else []
    indent = " " * len(mark)
    spans = [TextSpan((indent if index else mark) + it, role) for index, it in enumerate(rows)]
    return _Part(label, spans, rank)


def _fix_parts(
    steps: Iterable[FixStep], risk: str, warnings: Iterable[str], width: int
) -> list[_Part]:
    parts = []
    for step in steps:
        where = step.host_suffix
        parts.append(_part("Fix", step.text + where, width, role=TextRole.STRONG))
        parts.append(_part("Fix", step.command, width, role=TextRole.ACCENT, mark="→ "))
    return [
        *parts,
        _part("Risk", risk, width),
        *(_part("Warning", it, width, role=TextRole.WARN, mark="▲ ") for it in warnings),
    ]


def fix_lines(steps: Iterable[FixStep], risk: str, warnings: Iterable[str]) -> list[str]:
    """Return the unwrapped lines that describe a fix in a confirmation dialog."""
    return [it.text for it in _labelled(_fix_parts(steps, risk, warnings, 1 << 20))]


def _cause_parts(it: DisplayedIncident, width: int, zone: tzinfo | None) -> list[_Part]:
    evidence = it.brief.evidence
    parts = [
        _part("Cause", it.brief.cause or "not known yet", width, role=TextRole.STRONG),
        *(
            _part("Cause", text, width, 4 if index else 1, mark="· ")
            for index, text in enumerate(evidence)
        ),
        _part("Path", "\n".join(it.brief.request_path), width, 3),
    ]
    row = it.row
    if row is None:
        return parts
    if row.log_line and not any(row.log_line in text for text in evidence):
        parts.append(_part("Log", f"{clock(row.log_ms or 0, zone)} {row.log_line}", width, 5))
    snapshot = [text for text in row.snapshot or () if text not in evidence]
    return [
        *parts,
        _part("Log", "\n".join(row.log_trace or ()), width, 9, TextRole.DIM),
        _part("Snapshot", "\n".join(snapshot), width, 8, TextRole.DIM),
    ]


def _later_parts(it: DisplayedIncident, width: int, zone: tzinfo | None) -> list[_Part]:
    brief = it.brief
    notes = [f"{clock(note.at_ms, zone)} {note.author}: {note.text}" for note in brief.notes]
    opinion = f"{brief.opinion.label}: {brief.opinion.conclusion}" if brief.opinion else ""
    diff = diff_lines(brief.diff, width - LABEL_WIDTH) if brief.diff else []
    needs_approval = it.row is not None and command_rules.awaits_approval(it.row)
    return [
        *_cause_parts(it, width, zone),
        *(_part("Changed", text, width, 1) for text in brief.what_changed[:1]),
        _Part("Changed", [it.spans[0] for it in diff], 3),
        *(_part("Changed", text, width, 6) for text in brief.what_changed[1:]),
        *_fix_parts(brief.fix, brief.risk, brief.warnings, width),
        *(_part("Proposal", text, width, 2 if at else 0) for at, text in enumerate(brief.proposal)),
        _part("Votes", brief.votes, width, 2, TextRole.DIM),
        _part("Next", brief.next_step, width, 6 if needs_approval else 0),
        _part("Next", brief.next_command, width, 6 if needs_approval else 0, TextRole.ACCENT, "$ "),
        _part("Model", opinion, width, 1),
        _part("Runbook", (it.row.runbook if it.row else "") or "", width, 3),
        *(_part("Notes", text, width, 1 if text is notes[-1] else 7) for text in notes),
    ]


def _labelled(parts: Iterable[_Part]) -> list[StyledLine]:
    lines, previous = [], ""
    for part in parts:
        for span in part.lines:
            label = "" if part.label == previous else part.label
            lines.append(StyledLine("", (TextSpan(f"{label:<{LABEL_WIDTH}}", TextRole.DIM), span)))
            previous = part.label
    return lines


def _unhealthy(state: ScreenState) -> str:
    return "  ".join(
        f"{GLYPHS[health]} {row.label}"
        for health in (Health.BROKEN, Health.WARN)
        for row in state.services.values()
        if row.health is health
    )


def _titled(series: charts.Series, trend: TrendRow, state: ScreenState) -> charts.Series:
    """Name the service and the intervals, which can differ from those of the impact above the chart."""
    row = state.services.get(trend.service)
    title = f"{clean(row.label if row else trend.service)} {series.title}"
    # The newest interval may have ended before the incident, and would contradict its impact.
    return series._replace(title=title, newest="", remark=describe_interval(trend))


def _chart_lines(
    trend: TrendRow,
    failures: TrendRow,
    state: ScreenState,
    width: int,
    height: int,
    zone: tzinfo | None,
) -> list[StyledLine]:
    """Draw the error rate and any latency side by side, as sparklines if ``height`` is below 3."""
    both = [_titled(charts.error_series(failures), failures, state)]
    if any(it != NO_DATA for it in trend.latency_ms):
        both.append(_titled(charts.latency_series(trend), trend, state))
    each = min(width - LABEL_WIDTH, MAX_CHART_WIDTH) // len(both)
    if height >= 3:
        markers = charts.markers_of(state)
        blocks = [charts.chart(it, each - 2, height, markers, zone) for it in both]
    else:
        blocks = [
            [charts.title_line(it, each - 2), StyledLine("", (charts.sparkline(it, each - 2),))]
            for it in both
        ]
    indent = TextSpan(" " * LABEL_WIDTH)
    return [StyledLine("", (indent, *it.spans)) for it in charts.side_by_side(blocks, each)]


def _headline(brief: IncidentBrief, width: int, *, is_short: bool) -> list[str]:
    """Wrap the headline. If ``is_short`` and the cause below repeats it, cut it to one line."""
    cause = brief.problem.casefold()
    if is_short and cause and cause in brief.headline.casefold():
        return [fit_to_width(clean(brief.headline), width).rstrip()]
    return wrap_exact(brief.headline, width)


def brief_lines(
    it: DisplayedIncident,
    state: ScreenState,
    width: int,
    height: int | None,
    zone: tzinfo | None = None,
) -> list[StyledLine]:
    """Lay out the brief in ``height`` lines, or in full and without a chart if that is None.

    The impact, the cause and the fix with its commands and warnings are never cut,
    so the result may be longer than ``height``.
    """
    width = width if height is None else min(width, MAX_TEXT_WIDTH)
    headline = [
        StyledLine("", (TextSpan(text, TextRole.STRONG),))
        for text in _headline(it.brief, width, is_short=height is not None)
    ]
    unhealthy = "" if it.closed_ms else _unhealthy(state)
    parts = [
        _part("Impact", it.brief.impact, width),
        _part("Services", fit_to_width(clean(unhealthy), width - LABEL_WIDTH).rstrip(), width, 4),
        *_later_parts(it, width, zone),
    ]
    if height is None:
        return [*headline, *_labelled(parts)]
    room = height - len(headline) - sum(len(part.lines) for part in parts if not part.rank)
    chart_height = 0
    kept = {index for index, part in enumerate(parts) if not part.rank}
    for rank in range(1, 10):
        for index, part in enumerate(parts):
            if part.rank == rank and len(part.lines) <= room:
                kept.add(index)
                room -= len(part.lines)
        wanted = {1: 2, 3: 4, 7: MAX_CHART_HEIGHT}.get(rank, 0) if it.trend is not None else 0
        if (grown := min(wanted, chart_height + room)) > max(1, chart_height):
            room, chart_height = room - grown + chart_height, grown
    chart: list[StyledLine] = []
    if it.trend and chart_height:
        trend = incident_trend(
            it.trend if it.closed_ms else with_current_interval(it.trend, state), it, it.brief
        )
        chart = _chart_lines(
            trend, slo_trend(state, it, it.brief) or trend, state, width, chart_height, zone
        )
    later = _labelled(parts[index] for index in sorted(kept - {0}))
    return [*headline, *_labelled(parts[:1]), *chart, *later]


def brief_title(it: DisplayedIncident, now_ms: int, zone: tzinfo | None = None) -> str:
    """Return the incident's number, severity, state, duration and responder in one line."""
    if it.closed_ms:
        lasted = f"{clock(it.started_ms, zone)}, took {duration_label(it)}"
    else:
        lasted = f"open for {duration_label(it, now_ms)}"
    brief = it.brief
    return " · ".join(
        text
        for text in (
            incident_name(it.key, brief.severity),
            brief.state,
            lasted,
            brief.acknowledged_by and f"acknowledged by {brief.acknowledged_by}",
            brief.declared_by and f"declared by {brief.declared_by}",
        )
        if text
    )


def prompt_line(
    row: IncidentRow, brief: IncidentBrief, now_ms: int, keys: Mapping[str, str]
) -> tuple[str, TextRole]:
    """Return the sentence that names the keys for an incident, and its style."""
    if row.closed_ms:
        return "", TextRole.PLAIN
    if command_rules.awaits_approval(row):
        left_ms = row.not_after_ms - now_ms
        if row.not_after_ms and left_ms < 0:
            return "▲ This fix has expired and can no longer run.", TextRole.WARN
        # "13:20 min left" would be read as a time of day.
        left = f"{left_ms // 60_000} min" if left_ms >= 120_000 else f"{max(0, left_ms) // 1_000} s"
        text = f"▲ Press {keys['approve']} to approve this fix or {keys['refuse']} to reject it"
        return f"{text} ({left} until it expires).", TextRole.WARN
    if brief.acknowledged_by:
        text = f"Press {keys['note']} to add a note, or {keys['resolve']} when you have fixed it."
        return text, TextRole.ACCENT
    return (
        f"Press {keys['acknowledge']} to acknowledge this incident.",
        TextRole.ACCENT,
    )
