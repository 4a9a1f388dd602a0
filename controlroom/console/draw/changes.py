"""Text rendering of the Changes view: the change log, and one change's verdict and diff."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo
from functools import lru_cache

from rich.cells import chop_cells

from controlroom.console.draw.paragraphs import paragraph
from controlroom.console.draw.text import (
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    columns_that_fit,
    fit_to_width,
    header_line,
    table_line,
)
from engine.stream.changes import MAX_PATH_CHARS, with_short_paths
from engine.stream.queries import ChangeDetails
from engine.stream.state import ChangeRow

_COLUMNS = (
    Column("when", 12, 8),
    Column("verdict", 14, 9),
    Column("kind", 11, 3),
    Column("change", 0, 9),
    Column("author", 18, 4),
    Column("id", 8, 2),
)
_VERDICTS = {
    "healthy": ("●", TextRole.OK),
    "unhealthy": ("✖", TextRole.BROKEN),
    "pending": ("…", TextRole.ACCENT),
}
_VERSIONS = re.compile(r"(?: from|(?= \S+ → ))( \S+ (?:to|→) \S+)$")
_NO_UNDO = TextSpan("No undo: ", TextRole.DIM)
_DIFF_ROLES = (
    (("+++", "---", "diff "), TextRole.STRONG),
    (("@@",), TextRole.ACCENT),
    (("+",), TextRole.OK),
    (("-",), TextRole.BROKEN),
)


def verdict_span(row: ChangeRow) -> TextSpan:
    """Render a change's verdict as a symbol and a word, or that the change was undone."""
    if row.reverted_ms:
        return TextSpan("↩ undone", TextRole.WARN)
    glyph, role = _VERDICTS.get(row.verdict, ("○", TextRole.DIM))
    return TextSpan(f"{glyph} {clean(row.verdict)}", role)


def change_summary(row: ChangeRow, width: int) -> str:
    """Return what changed. If that exceeds ``width``, cut paths and words before any versions."""
    text = clean(row.summary)
    for max_chars in (MAX_PATH_CHARS, 0):
        text = text if len(text) <= width else with_short_paths(clean(row.summary), max_chars)
    versions = _VERSIONS.search(text)
    if len(text) <= width or versions is None or len(versions[1]) > width * 2 // 3:
        return text
    return fit_to_width(text[: versions.start(1)], width - len(versions[1])) + versions[1]


def _when(at_ms: int, zone: tzinfo | None) -> str:
    return f"{datetime.fromtimestamp(at_ms / 1000, UTC).astimezone(zone):%b %d %H:%M}"


@lru_cache(maxsize=512)
def _change_line(row: ChangeRow, width: int, zone: tzinfo | None) -> StyledLine:
    columns = columns_that_fit(_COLUMNS, width, min_width=44)
    room = width - sum(it.width + 1 for it in columns if it.width)
    cells = {
        "when": TextSpan(_when(row.at_ms, zone), TextRole.DIM),
        "verdict": verdict_span(row),
        "kind": TextSpan(clean(row.kind)),
        "change": TextSpan(change_summary(row, room)),
        "author": TextSpan(clean(row.author)),
        "id": TextSpan(clean(row.id[:8]), TextRole.DIM),
    }
    return table_line(row.id, cells, columns, width)


def change_lines(
    rows: Sequence[ChangeRow], width: int, zone: tzinfo | None
) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table header and one line for each change."""
    head = header_line(columns_that_fit(_COLUMNS, width, min_width=44), width)
    return head, [_change_line(row, width, zone) for row in rows]


def describe_change(row: ChangeRow, zone: tzinfo | None) -> str:
    """Return a change's id, time and author in one line."""
    author = f" by {row.author}" if row.author else ""
    return f"{row.kind} {row.id[:8]}, {_when(row.at_ms, zone)}{author}"


def verdict_lines(details: ChangeDetails, width: int, zone: tzinfo | None) -> list[StyledLine]:
    """Return what changed, the measurements behind the verdict, and what prevents an undo."""
    row = details.change
    return [
        *paragraph(row.summary, width, TextRole.STRONG),
        *paragraph(describe_change(row, zone), width, TextRole.DIM),
        *(line for text in details.verdict_lines for line in paragraph(text, width)),
        *paragraph(details.no_undo_reason, width, TextRole.DIM, lead=_NO_UNDO),
    ]


def diff_lines(diff: Sequence[str], width: int) -> list[StyledLine]:
    """Return the lines of a diff. A long line is continued on the next row, so nothing is hidden."""
    lines = []
    for text in diff:
        role = next((it for starts, it in _DIFF_ROLES if text.startswith(starts)), TextRole.PLAIN)
        parts = chop_cells(clean(text.expandtabs(4)), max(8, width - 2)) or [""]
        lines += [
            StyledLine("", (TextSpan(f"↪ {part}" if index else part, role),))
            for index, part in enumerate(parts)
        ]
    return lines or paragraph("no diff was recorded for this change", width, TextRole.DIM)
