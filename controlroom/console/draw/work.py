"""The table of workers, queues and scheduled jobs. No I/O."""

from controlroom.console.draw.text import (
    GLYPHS,
    ROLES,
    Column,
    StyledLine,
    TextRole,
    TextSpan,
    clean,
    columns_that_fit,
    header_line,
    table_line,
)
from engine.stream.state import ScreenState
from engine.stream.work import WORK_FIGURES, WORK_WORDS, work_figures, work_in_order, work_note


def work_lines(state: ScreenState, width: int) -> tuple[StyledLine, list[StyledLine]]:
    """Return the header and the rows, failing work first."""
    rows = work_in_order(state)
    wanted = (
        Column("name", min(width // 4, max([4, *(len(it.label) for it in rows)])), 9),
        Column("kind", 6, 2),
        Column("state", 9, 9),
        *(
            Column(title, size, 5, right=True)
            for title, size in zip(WORK_FIGURES, (12, 7, 10), strict=True)
        ),
        Column("status", 0, 8),
    )
    columns, lines = columns_that_fit(wanted, width, min_width=13), list[StyledLine]()
    for row in rows:
        cells = {
            "name": TextSpan(clean(row.label)),
            "kind": TextSpan(clean(row.kind), TextRole.DIM),
            "state": TextSpan(f"{GLYPHS[row.health]} {WORK_WORDS[row.health]}", ROLES[row.health]),
            "status": TextSpan(clean(work_note(row)), TextRole.DIM),
        }
        for title, figure in zip(WORK_FIGURES, work_figures(row, state.at_ms), strict=True):
            cells[title] = TextSpan(figure) if figure else TextSpan("·", TextRole.DIM)
        lines.append(table_line(row.key, cells, columns, width))
    return header_line(columns, width), lines
