"""Text rendering of the fleet list, worst first, and of the one-line summary of other fleets."""

from collections import Counter
from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo

from controlroom.console.draw.text import (
    Column,
    Line,
    Role,
    Span,
    clean,
    clock,
    fitted,
    fitting,
    head_line,
    length_of,
    table_line,
)
from controlroom.shared.fleets import WORDS, FleetRow, Standing

__all__ = ["elsewhere_line", "fleets_lines", "fleets_top"]

_ROLES = {
    Standing.HURTS: Role.BROKEN,
    Standing.ASKS: Role.BROKEN,
    Standing.UNREACHED: Role.WARN,
    Standing.OPEN: Role.WARN,
    Standing.WARNED: Role.WARN,
    Standing.LOOKED_FOR: Role.DIM,
    Standing.CALM: Role.OK,
}
LONGEST_NAME = 28
DAY_MS = 20 * 3_600_000
"""Age from which a timestamp includes the date, because the time of day alone would mislead."""
_KEYS = "escape: all fleets"


def fleets_lines(
    rows: Sequence[FleetRow], width: int, now_ms: int, zone: tzinfo | None = None
) -> tuple[Line, list[Line]]:
    """Return the table header and one line per fleet."""
    longest = max((len(row.name) for row in rows), default=0)
    columns = fitting(
        (
            Column("stands", 15, 9),
            Column("fleet", min(LONGEST_NAME, max(5, longest)), 9),
            Column("since", 11, 5),
            Column("asks you", 13, 6),
            Column("what", 0, 8),
            Column("more", 4, 4, right=True),
            Column("ailing", 7, 3, right=True),
            Column("agents", 6, 2, right=True),
        ),
        width,
        least=24,
    )
    return head_line(columns, width), [
        table_line(row.key, _cells(row, now_ms, zone), columns, width) for row in rows
    ]


def _cells(row: FleetRow, now_ms: int, zone: tzinfo | None) -> dict[str, Span]:
    calm = row.standing is Standing.CALM
    return {
        "stands": Span(WORDS[row.standing], _ROLES[row.standing]),
        "fleet": Span(clean(row.name), Role.PLAIN if calm else Role.STRONG),
        "since": Span(_moment(row.since_ms, now_ms, zone) if row.since_ms else ""),
        "asks you": Span(clean(row.asked), Role.WARN),
        "what": Span(clean(row.what), Role.DIM if calm else Role.PLAIN),
        "more": Span(f"+{row.more}" if row.more else "", Role.WARN),
        "ailing": Span(
            f"{row.ailing}/{row.services}" if row.services else "",
            Role.WARN if row.ailing else Role.DIM,
        ),
        "agents": Span(
            f"{row.ready}/{row.agents}" if row.agents else "",
            Role.DIM if row.ready == row.agents else Role.WARN,
        ),
    }


def _moment(at_ms: int, now_ms: int, zone: tzinfo | None) -> str:
    if now_ms - at_ms < DAY_MS:
        return clock(at_ms, zone)
    return f"{datetime.fromtimestamp(at_ms / 1_000, UTC).astimezone(zone):%m-%d %H:%M}"


def fleets_top(rows: Sequence[FleetRow], left_out: int, width: int) -> Line:
    """Return the top line, with the number of fleets in each status."""
    left = [
        Span(f" {len(rows)} FLEET{'' if len(rows) == 1 else 'S'}", Role.ACCENT),
        *_counted(rows),
    ]
    if left_out:
        left.append(Span(f"   ▲ {left_out} more are not looked at", Role.WARN))
    return Line("top", (*left, Span(" " * max(0, width - length_of(left)))))


def elsewhere_line(name: str, others: Sequence[FleetRow], width: int) -> Line:
    """Return a line with the open fleet's name, the problems of the ``others`` and the back key."""
    found = [row for row in others if row.standing < Standing.WARNED]
    told = [Span(f" {clean(name)}", Role.STRONG)]
    told += [Span("   elsewhere:"), *_counted(found)] if found else []
    if found and found[0].standing < Standing.OPEN:
        worst = f"   {clean(found[0].name)}: {clean(found[0].what)}"
        room = width - length_of(told) - len(_KEYS) - 4
        told += [Span(fitted(worst, min(room, len(worst))), Role.DIM)] if room > len(_KEYS) else []
    gap = max(1, width - length_of(told) - len(_KEYS) - 1)
    return Line("fleet", (*told, Span(" " * gap), Span(_KEYS, Role.DIM)))


def _counted(rows: Sequence[FleetRow]) -> list[Span]:
    """Return the symbol, count and label of each status that occurs in ``rows``."""
    spans = []
    for standing, count in sorted(Counter(row.standing for row in rows).items()):
        glyph, _, words = WORDS[standing].partition(" ")
        spans.append(Span(f"   {glyph} {count} {words}", _ROLES[standing]))
    return spans
