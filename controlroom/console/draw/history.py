"""Text rendering of the History mode: the list of past incidents and the playback bar."""

from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo

from controlroom.console.draw.text import (
    Column,
    Line,
    Role,
    Span,
    clean,
    clock,
    fitting,
    head_line,
    length_of,
    span_of_time,
    table_line,
)
from controlroom.shared.playback import Playback
from controlroom.shared.store import LinkStatus, Store
from engine.stream.past_incidents import PastIncident

_COLUMNS = (
    Column("#", 5, 9, right=True),
    Column("began", 16, 6),
    Column("took", 9, 5, right=True),
    Column("status", 13, 7),
    Column("what", 0, 8),
    Column("repair", 26, 3),
)
_WELL = frozenset({"recovered", "subsided", "ended by people", "ended by itself or by people"})
_KEYS = ("[ ] moment   { } event   p plays   escape: the list", "[ ] { } move, p plays", "[ ] move")
"""Key hints, longest first. The longest one that fits is shown."""


def past_lines(
    rows: Sequence[PastIncident], width: int, zone: tzinfo | None = None
) -> tuple[Line, list[Line]]:
    """Return the table header and one line per incident."""
    columns = fitting(_COLUMNS, width, least=20)
    return head_line(columns, width), [
        table_line(row.key, _cells(row, zone), columns, width) for row in rows
    ]


def _cells(row: PastIncident, zone: tzinfo | None) -> dict[str, Span]:
    began = datetime.fromtimestamp(row.opened_ms / 1_000, UTC).astimezone(zone)
    took = span_of_time(row.closed_ms - row.opened_ms) if row.closed_ms else "open"
    role = Role.OK if row.status in _WELL else Role.BROKEN
    return {
        "#": Span(clean(row.number)),
        "began": Span(f"{began:%Y-%m-%d %H:%M}", Role.DIM),
        "took": Span(took),
        "status": Span(f"{'●' if role is Role.OK else '■'} {clean(row.status)}", role),
        "what": Span(clean(row.title), Role.STRONG),
        "repair": Span(clean(row.done), Role.PLAIN if row.repair else Role.DIM),
    }


def now_span(store: Store) -> Span:
    """Return the live incident status to show in the History mode. Empty during a replay."""
    if store.status(0) is LinkStatus.REPLAY:
        return Span("")
    incident = store.live.incident
    if incident is None or incident.closed_ms:
        return Span("now: ● no incident", Role.OK)
    return Span(f"now: ✖ {clean(incident.title)} is {clean(incident.status)}", Role.BROKEN)


def list_top(found: int, of: int, said: str, store: Store, width: int) -> Line:
    """Return the top line with the incident count, or with the progress message ``said`` if set."""
    count = f"{of} incident{'' if of == 1 else 's'}"
    count = count if found == of else f"{found} of {count}"
    left = (Span(" HISTORY  ", Role.ACCENT), Span(said or count))
    right = now_span(store)
    gap = max(1, width - length_of((*left, right)) - 1)
    return Line("top", (*left, Span(" " * gap), right))


def scrub_lines(
    playback: Playback, store: Store, width: int, zone: tzinfo | None = None
) -> list[Line]:
    """Return the playback bar with its key hints, plus a line about the live incident, if any."""
    glyph = "▶" if playback.playing else "‖"
    at = clock(playback.shown.at_ms, zone)
    told = f" {glyph} PAST  {at}  {playback.place + 1}/{playback.last + 1}  "
    keys = next((it for it in _KEYS if len(told) + len(it) + 20 <= width), "")
    size = max(4, min(60, width - len(told) - len(keys) - 3))
    here = round((size - 1) * playback.place / max(1, playback.last))
    bar = "━" * here + "●" + "─" * (size - 1 - here)
    lines = [Line("scrub", (Span(told, Role.ACCENT), Span(bar), Span(f"  {keys}", Role.DIM)))]
    now = now_span(store)
    if now.role is Role.BROKEN:
        lines.append(Line("now", (Span(" "), now)))
    return lines
