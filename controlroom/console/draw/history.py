"""Text rendering of the history screen: the list of past incidents and the playback bar."""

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
    format_short_duration,
    header_line,
    table_line,
)
from controlroom.shared.playback import Playback
from controlroom.shared.store import LinkStatus, ScreenStore
from engine.stream.labels import status_label
from engine.stream.past_incidents import PastIncident

_COLUMNS = (
    Column("#", 5, 9, right=True),
    Column("started", 16, 6),
    Column("duration", 9, 5, right=True),
    Column("status", 21, 7),
    Column("title", 0, 8),
    Column("fix", 26, 3),
)
_RESOLVED_STATUSES = frozenset(
    {"recovered", "subsided", "ended by people", "ended by itself or by people"}
)
_KEYS = ("[ ] moment   { } event   p plays   escape: the list", "[ ] { } move, p plays", "[ ] move")
"""Key hints, longest first. The longest one that fits is shown."""


def past_lines(
    rows: Sequence[PastIncident], width: int, zone: tzinfo | None = None
) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table header and one line per incident."""
    columns = columns_that_fit(_COLUMNS, width, least=20)
    return header_line(columns, width), [
        table_line(row.key, _cells(row, zone), columns, width) for row in rows
    ]


def _cells(row: PastIncident, zone: tzinfo | None) -> dict[str, TextSpan]:
    began = datetime.fromtimestamp(row.opened_ms / 1_000, UTC).astimezone(zone)
    took = format_short_duration(row.closed_ms - row.opened_ms) if row.closed_ms else "open"
    role = TextRole.OK if row.status in _RESOLVED_STATUSES else TextRole.BROKEN
    return {
        "#": TextSpan(clean(row.number)),
        "started": TextSpan(f"{began:%Y-%m-%d %H:%M}", TextRole.DIM),
        "duration": TextSpan(took),
        "status": TextSpan(
            f"{'●' if role is TextRole.OK else '■'} {clean(status_label(row.status))}", role
        ),
        "title": TextSpan(clean(row.title), TextRole.STRONG),
        "fix": TextSpan(clean(row.done), TextRole.PLAIN if row.repair else TextRole.DIM),
    }


def now_span(store: ScreenStore) -> TextSpan:
    """Return the current incident's status, shown while the user browses past incidents.

    The text is empty if the console plays a recording instead of showing a live engine.
    """
    if store.status(0) is LinkStatus.REPLAY:
        return TextSpan("")
    incident = store.live.incident
    if incident is None or incident.closed_ms:
        return TextSpan("now: ● no incident", TextRole.OK)
    return TextSpan(
        f"now: ✖ {clean(incident.title)} ({clean(status_label(incident.status))})", TextRole.BROKEN
    )


def list_top(found: int, of: int, said: str, store: ScreenStore, width: int) -> StyledLine:
    """Return the history screen's top line, which shows how many of all incidents match the search.

    If a progress message is given, it replaces the count.
    """
    count = f"{of} incident{'' if of == 1 else 's'}"
    count = count if found == of else f"{found} of {count}"
    left = (TextSpan(" HISTORY  ", TextRole.ACCENT), TextSpan(said or count))
    right = now_span(store)
    gap = max(1, width - cell_width((*left, right)) - 1)
    return StyledLine("top", (*left, TextSpan(" " * gap), right))


def scrub_lines(
    playback: Playback, store: ScreenStore, width: int, zone: tzinfo | None = None
) -> list[StyledLine]:
    """Return the playback bar with its key hints, plus a line about the live incident, if any."""
    glyph = "▶" if playback.playing else "‖"
    at = clock(playback.shown.at_ms, zone)
    told = f" {glyph} PAST  {at}  {playback.place + 1}/{playback.last + 1}  "
    keys = next((it for it in _KEYS if len(told) + len(it) + 20 <= width), "")
    size = max(4, min(60, width - len(told) - len(keys) - 3))
    here = round((size - 1) * playback.place / max(1, playback.last))
    bar = "━" * here + "●" + "─" * (size - 1 - here)
    lines = [
        StyledLine(
            "scrub",
            (TextSpan(told, TextRole.ACCENT), TextSpan(bar), TextSpan(f"  {keys}", TextRole.DIM)),
        )
    ]
    now = now_span(store)
    if now.role is TextRole.BROKEN:
        lines.append(StyledLine("now", (TextSpan(" "), now)))
    return lines
