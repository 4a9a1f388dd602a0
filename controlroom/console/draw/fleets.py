"""Text rendering of the fleet list, worst first, and of the one-line summary of other fleets."""

from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo

from controlroom.console.draw.text import (
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    cell_width,
    clean,
    clock,
    columns_that_fit,
    fit_to_width,
    header_line,
    table_line,
)
from controlroom.shared.fleets import URGENCY_LABELS, FleetRow, FleetUrgency

_ROLES = {
    FleetUrgency.HURTS: TextRole.BROKEN,
    FleetUrgency.ASKS: TextRole.BROKEN,
    FleetUrgency.UNREACHED: TextRole.WARN,
    FleetUrgency.OPEN: TextRole.WARN,
    FleetUrgency.WARNED: TextRole.WARN,
    FleetUrgency.CONNECTING: TextRole.DIM,
    FleetUrgency.CALM: TextRole.OK,
}
MAX_NAME_WIDTH = 28
SHOW_DATE_AFTER_MS = 20 * 3_600_000
"""Age from which a timestamp includes the date, because the time of day alone would mislead."""
_KEYS = "escape: all fleets"


def fleets_lines(
    rows: Sequence[FleetRow], width: int, now_ms: int, zone: tzinfo | None = None
) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table header and one line per fleet."""
    longest = max((len(row.name) for row in rows), default=0)
    columns = columns_that_fit(
        (
            Column("status", 15, 9),
            Column("fleet", min(MAX_NAME_WIDTH, max(5, longest)), 9),
            Column("since", 11, 5),
            Column("action needed", 13, 6),
            Column("summary", 0, 8),
            Column("more", 4, 4, right=True),
            Column("unhealthy", 9, 3, right=True),
            Column("agents", 6, 2, right=True),
        ),
        width,
        min_width=24,
    )
    return header_line(columns, width), [
        table_line(row.key, _cells(row, now_ms, zone), columns, width) for row in rows
    ]


def _cells(row: FleetRow, now_ms: int, zone: tzinfo | None) -> dict[str, TextSpan]:
    calm = row.urgency is FleetUrgency.CALM
    return {
        "status": TextSpan(URGENCY_LABELS[row.urgency], _ROLES[row.urgency]),
        "fleet": TextSpan(clean(row.name), TextRole.PLAIN if calm else TextRole.STRONG),
        "since": TextSpan(_format_time(row.since_ms, now_ms, zone) if row.since_ms else ""),
        "action needed": TextSpan(clean(row.action_needed), TextRole.WARN),
        "summary": TextSpan(clean(row.what), TextRole.DIM if calm else TextRole.PLAIN),
        "more": TextSpan(f"+{row.more}" if row.more else "", TextRole.WARN),
        "unhealthy": TextSpan(
            f"{row.unhealthy}/{row.services}" if row.services else "",
            TextRole.WARN if row.unhealthy else TextRole.DIM,
        ),
        "agents": TextSpan(
            f"{row.ready}/{row.agents}" if row.agents else "",
            TextRole.DIM if row.ready == row.agents else TextRole.WARN,
        ),
    }


def _format_time(at_ms: int, now_ms: int, zone: tzinfo | None) -> str:
    if now_ms - at_ms < SHOW_DATE_AFTER_MS:
        return clock(at_ms, zone)
    return f"{datetime.fromtimestamp(at_ms / 1_000, UTC).astimezone(zone):%m-%d %H:%M}"


def fleets_top(rows: Sequence[FleetRow], left_out: int, width: int) -> StyledLine:
    """Return the top line, with the number of fleets in each status."""
    left = [
        TextSpan(f" {len(rows)} FLEET{'' if len(rows) == 1 else 'S'}", TextRole.ACCENT),
        *_status_counts(rows),
    ]
    if left_out:
        left.append(TextSpan(f"   ▲ {left_out} more not shown", TextRole.WARN))
    return StyledLine("top", (*left, TextSpan(" " * max(0, width - cell_width(left)))))


def other_fleets_line(name: str, others: Sequence[FleetRow], width: int) -> StyledLine:
    """Return the banner line shown while the fleet ``name`` is open.

    It has the fleet's name, the problems of the other fleets and the key that returns to the fleet list.
    """
    found = [row for row in others if row.urgency < FleetUrgency.WARNED]
    spans = [TextSpan(f" {clean(name)}", TextRole.STRONG)]
    spans += [TextSpan("   elsewhere:"), *_status_counts(found)] if found else []
    if found and found[0].urgency < FleetUrgency.OPEN:
        worst = f"   {clean(found[0].name)}: {clean(found[0].what)}"
        room = width - cell_width(spans) - len(_KEYS) - 4
        spans += (
            [TextSpan(fit_to_width(worst, min(room, len(worst))), TextRole.DIM)]
            if room > len(_KEYS)
            else []
        )
    gap = max(1, width - cell_width(spans) - len(_KEYS) - 1)
    return StyledLine("fleet", (*spans, TextSpan(" " * gap), TextSpan(_KEYS, TextRole.DIM)))


def _status_counts(rows: Sequence[FleetRow]) -> list[TextSpan]:
    """Return the symbol, number of fleets and label for each fleet status in ``rows``."""
    spans = []
    for urgency, count in sorted(Counter(row.urgency for row in rows).items()):
        glyph, _, words = URGENCY_LABELS[urgency].partition(" ")
        spans.append(TextSpan(f"   {glyph} {count} {words}", _ROLES[urgency]))
    return spans
