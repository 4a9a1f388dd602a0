"""Text rendering of the History view (past incidents and reliability) and of the playback bar."""

from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo

from controlroom.console.draw.charts import DAY_MS, Series, chart_group
from controlroom.console.draw.paragraphs import paragraph
from controlroom.console.draw.text import (
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    clock,
    columns_that_fit,
    header_line,
    table_line,
)
from controlroom.shared.playback import Playback
from controlroom.shared.store import LinkStatus, ScreenStore
from engine.core.quantities import format_time_span, pluralize
from engine.stream.briefs import SEVERITY_NAMES
from engine.stream.incident_status import duration_label
from engine.stream.labels import status_label
from engine.stream.past_incidents import PastIncident
from engine.stream.queries import IncidentDetails, IncidentHistory
from engine.stream.state import NO_DATA

_COLUMNS = (
    Column("#", 5, 9, right=True),
    Column("sev", 4, 7),
    Column("started", 12, 6),
    Column("duration", 11, 5, right=True),
    Column("status", 18, 7),
    Column("title", 0, 8),
    Column("fix", 30, 3),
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
    columns = columns_that_fit(_COLUMNS, width, min_width=20 if width < 100 else 50)
    return header_line(columns, width), [
        table_line(row.key, _cells(row, zone), columns, width) for row in rows
    ]


def _cells(row: PastIncident, zone: tzinfo | None) -> dict[str, TextSpan]:
    began = datetime.fromtimestamp(row.opened_ms / 1_000, UTC).astimezone(zone)
    took = duration_label(row) if row.closed_ms else "open"
    role = TextRole.OK if row.shown_status in _RESOLVED_STATUSES else TextRole.BROKEN
    return {
        "#": TextSpan(clean(row.number)),
        "sev": TextSpan(SEVERITY_NAMES.get(row.severity, "–"), TextRole.STRONG),
        "started": TextSpan(f"{began:%b %d %H:%M}", TextRole.DIM),
        "duration": TextSpan(took),
        "status": TextSpan(
            f"{'●' if role is TextRole.OK else '■'} {clean(status_label(row.shown_status))}", role
        ),
        "title": TextSpan(clean(row.title), TextRole.STRONG),
        "fix": TextSpan(clean(row.done), TextRole.PLAIN if row.repair else TextRole.DIM),
    }


def reliability_text(history: IncidentHistory, zone: tzinfo | None = None) -> str:
    """Return the number of incidents, the MTTR and the availability of the whole period."""
    count = sum(day.incidents for day in history.days)
    mttr = "–" if history.mttr_ms is None else format_time_span(history.mttr_ms)
    # Rounded down, so that a period with an outage never reads 100%.
    share = history.availability
    available = "not measured" if share is None else f"{int(share * 1e5 + 1e-6) / 1e3:g}%"
    if share is not None and history.recorded_since_ms:
        began = datetime.fromtimestamp(history.recorded_since_ms / 1_000, UTC).astimezone(zone)
        available += f" since {began:%b %d %H:%M}"
    return f"{pluralize(count, 'incident')}, MTTR {mttr}, availability {available}"


def _short_duration(ms: float) -> str:
    if ms < 1_000_000:
        return f"{ms / 1000:.0f} s"
    return f"{ms / 60_000:.0f} min" if ms < 5_970_000 else f"{ms / 3_600_000:.3g} h"


def reliability_lines(
    history: IncidentHistory, width: int, height: int, zone: tzinfo | None
) -> list[StyledLine]:
    """Chart each day's incidents, MTTR and downtime, above the method of measurement.

    Downtime is charted instead of availability, because bars of 99% and 100% look the same.
    """
    days = history.days
    if not days:
        return paragraph(history.method or "no day has been measured yet", width, TextRole.DIM)
    counts = Series(
        "incidents",
        [day.incidents for day in days],
        days[-1].start_ms + DAY_MS,
        DAY_MS,
        lambda value: f"{value:.0f}",
        newest="today",
    )
    mttr = counts._replace(
        title="MTTR",
        values=[NO_DATA if day.mttr_ms is None else day.mttr_ms for day in days],
        label=_short_duration,
        min_top=10_000,
    )
    downtime = counts._replace(
        title="downtime",
        values=[NO_DATA if it.availability is None else 100 * (1 - it.availability) for it in days],
        label=lambda value: f"{value:.{0 if value >= 10 or not value else 2}f}%",
        min_top=0.1,
        role=TextRole.BROKEN,
    )
    method = paragraph(history.method, width, TextRole.DIM)[:2] if height > 4 else []
    return [*chart_group((counts, mttr, downtime), width, height - len(method), (), zone), *method]


def brief_lines(details: IncidentDetails, width: int) -> list[StyledLine]:
    """Return a summary of a past incident, for a console that cannot read the postmortem."""
    brief = details.brief
    facts = (
        ("Impact", [brief.impact]),
        ("Cause", [brief.cause, *brief.evidence]),
        ("Path", list(brief.request_path)),
        ("Changed", brief.what_changed),
        ("Diff", brief.diff),
        ("Fix", [step.text for step in brief.fix]),
        ("Note", [f"{note.author}: {note.text}" for note in brief.notes]),
    )
    lines = paragraph(brief.headline, width, TextRole.STRONG)
    for label, texts in facts:
        for index, text in enumerate(filter(None, texts)):
            lead = TextSpan(("" if index else label).ljust(9), TextRole.DIM)
            lines += paragraph(text, width, lead=lead)
    return lines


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
        f"now: ✖ {clean(incident.title)} ({clean(status_label(incident.shown_status))})",
        TextRole.BROKEN,
    )


def scrub_lines(
    playback: Playback, store: ScreenStore, width: int, zone: tzinfo | None = None
) -> list[StyledLine]:
    """Return the playback bar with its key hints, plus a line about the live incident, if any."""
    glyph = "▶" if playback.playing else "‖"
    at = clock(playback.shown.at_ms, zone)
    label = f" {glyph} PAST  {at}  {playback.index + 1}/{playback.last + 1}  "
    keys = next((it for it in _KEYS if len(label) + len(it) + 20 <= width), "")
    size = max(4, min(60, width - len(label) - len(keys) - 3))
    here = round((size - 1) * playback.index / max(1, playback.last))
    bar = "━" * here + "●" + "─" * (size - 1 - here)
    lines = [
        StyledLine(
            "scrub",
            (TextSpan(label, TextRole.ACCENT), TextSpan(bar), TextSpan(f"  {keys}", TextRole.DIM)),
        )
    ]
    now = now_span(store)
    if now.role is TextRole.BROKEN:
        lines.append(StyledLine("now", (TextSpan(" "), now)))
    return lines
