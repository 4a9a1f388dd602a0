"""Styled text lines and tables for the console. Tables drop columns to fit the terminal."""

import textwrap
from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, tzinfo
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

from rich.cells import cell_len, chop_cells, set_cell_size

from engine.stream.state import Health


class TextRole(StrEnum):
    """The style of a piece of text, such as dim or warning. The theme maps each style to a colour."""

    PLAIN = "plain"
    DIM = "dim"
    STRONG = "strong"
    ACCENT = "accent"
    HEAD = "head"
    OK = "ok"
    WARN = "warn"
    BROKEN = "broken"


class TextSpan(NamedTuple):
    """A piece of text in a single style."""

    text: str
    role: TextRole = TextRole.PLAIN


class StyledLine(NamedTuple):
    """One line of styled text.

    Lines with the same ``key`` belong to one list item, and the user selects them together.
    """

    key: str
    spans: tuple[TextSpan, ...]

    @property
    def text(self) -> str:
        """The line's text without styling."""
        return "".join(span.text for span in self.spans)


_EMPTY = TextSpan("")
GLYPHS = {Health.OK: "●", Health.WARN: "▲", Health.BROKEN: "✖", Health.UNKNOWN: "○"}
ROLES = {
    Health.OK: TextRole.OK,
    Health.WARN: TextRole.WARN,
    Health.BROKEN: TextRole.BROKEN,
    Health.UNKNOWN: TextRole.DIM,
}


ENGINE = "engine"
"""Display name of the node on which the engine runs."""


def health_span(health: Health) -> TextSpan:
    """Render a health status as a coloured symbol and word."""
    return TextSpan(f"{GLYPHS[health]} {health.value}", ROLES[health])


def clean(text: str) -> str:
    """Replace unprintable characters in ``text``, so that it cannot inject terminal escape codes."""
    if text.isprintable():
        return text
    return "".join(letter if letter.isprintable() else "·" for letter in text)


def fit_to_width(text: str, width: int, *, right: bool = False) -> str:
    """Pad or truncate ``text`` to exactly ``width`` cells. Truncated text ends in an ellipsis."""
    if width <= 0:
        return ""
    length = cell_len(text)
    if length > width:
        return set_cell_size(text, width - 1) + "…"
    padding = " " * (width - length)
    return padding + text if right else text + padding


def wrapped(text: str, width: int) -> list[str]:
    """Wrap ``text`` to lines of at most ``width`` cells. Returns at least one line."""
    lines = textwrap.wrap(text, max(8, width), break_on_hyphens=False) or [""]
    return [
        fit_to_width(line, width).rstrip() if cell_len(line) > width else line for line in lines
    ]


def wrap_exact(text: str, width: int) -> list[str]:
    """Clean ``text`` and wrap it to lines of at most ``width`` cells, without losing a character.

    A line ends after a space if possible, so joining the lines gives the original line again.
    """
    width, lines = max(2, width), []
    for rest in map(clean, text.split("\n")):
        while cell_len(rest) > width:
            head = chop_cells(rest[: 2 * width], width)[0]
            end = head.rfind(" ", width // 2) + 1 or max(1, len(head))
            lines.append(rest[:end])
            rest = rest[end:]
        lines.append(rest)
    return lines


def note_line(text: str) -> StyledLine:
    """Return a dim line that cannot be selected, such as the reason why a list is empty."""
    return StyledLine("", (TextSpan(clean(text), TextRole.DIM),))


def wrap_and_elide(text: str, width: int, max_lines: int) -> list[str]:
    """Wrap ``text`` to at most the given number of lines.

    Text that is too long is cut in the middle, because an error's reason is usually at the end.
    """
    lines, room = wrapped(text, width), width * max_lines
    while len(lines) > max_lines and room > width // 2:
        room -= max(1, width // 8)
        head = room // 3
        shorter = f"{text[:head].rstrip()} … {text[len(text) - room + head :].lstrip()}"
        lines = wrapped(shorter, width)
    return lines[:max_lines]


def cut_at_word(text: str, width: int, suffix: str = "") -> str:
    """Return as many of the first words of ``text`` as fit into ``width`` cells, then ``suffix``."""
    if cell_len(text + suffix) <= width:
        return text + suffix
    room = width - cell_len(f" …{suffix}")
    if room < width // 3:
        return fit_to_width(text, width).rstrip()
    return f"{wrapped(text, room)[0].rstrip()} …{suffix}"


def cell_width(spans: Iterable[TextSpan]) -> int:
    """Return the total width of ``spans`` in terminal cells."""
    return sum(cell_len(span.text) for span in spans)


class Column(NamedTuple):
    """One column of a table."""

    title: str
    width: int
    """Width in cells. A column of width 0 takes the remaining space."""
    rank: int
    """Priority. The lowest rank is dropped first if the table is too wide; 9 is never dropped."""
    right: bool = False


def columns_that_fit(columns: Sequence[Column], width: int, min_width: int = 10) -> list[Column]:
    """Return the columns that fit into ``width``, dropping the least important ones first.

    Args:
        columns: The columns in display order.
        width: Line width in cells.
        min_width: Minimum width in cells of a flexible column (one with width 0).
    """
    kept = list(columns)
    while len(kept) > 1:
        taken = sum((column.width or min_width) + 1 for column in kept) - 1
        loosest = min(kept, key=lambda column: column.rank)
        if taken <= width or loosest.rank >= 9:
            break
        kept.remove(loosest)
    return kept


def header_line(columns: Sequence[Column], width: int) -> StyledLine:
    """Return the header line with the titles of ``columns``."""
    cells = {column.title: TextSpan(column.title, TextRole.HEAD) for column in columns}
    return table_line("", cells, columns, width)


def table_line(
    key: str, cells: dict[str, TextSpan], columns: Sequence[Column], width: int
) -> StyledLine:
    """Lay out one table row. ``cells`` maps column titles to their content."""
    fixed = sum(column.width for column in columns) + len(columns) - 1
    spare, last = max(0, width - fixed), len(columns) - 1
    spans = [
        _fitted(cells.get(it.title, _EMPTY), it.width or spare, it.right, " " * (index < last))
        for index, it in enumerate(columns)
    ]
    return StyledLine(key, tuple(spans))


@lru_cache(maxsize=2_048)  # Few cells of a table change from one frame to the next.
def _fitted(cell: TextSpan, width: int, right: bool, gap: str) -> TextSpan:
    return TextSpan(fit_to_width(cell.text, width, right=right) + gap, cell.role)


def clock(at_ms: int, zone: tzinfo | None = None) -> str:
    """Format a timestamp as ``HH:MM:SS`` in ``zone``, or in local time by default."""
    return datetime.fromtimestamp(at_ms / 1000, UTC).astimezone(zone).strftime("%H:%M:%S")


def format_short_duration(ms: int) -> str:
    """Format a duration compactly for the top line: ``41 s``, ``2:05 min`` or ``1:02 h``."""
    seconds = max(0, ms) // 1000
    if seconds < 100:
        return f"{seconds} s"
    if seconds < 6000:
        return f"{seconds // 60}:{seconds % 60:02} min"
    return f"{seconds // 3600}:{seconds // 60 % 60:02} h"


def percent(share: float) -> str:
    """Format a fraction as a percentage, such as ``62 %``.

    Values close to 0 % or 100 % get one decimal: ``0.4 %``, ``99.6 %``.
    """
    value = 100 * share
    if value in (0.0, 100.0) or 1 <= value < 99:
        return f"{value:.0f}%"
    return f"{value:.1f}%"
