"""The ledger panel: the most recent batches of operations."""

from collections import Counter
from collections.abc import Sequence
from datetime import tzinfo
from itertools import groupby

from controlroom.console.draw.text import (
    Column,
    Line,
    Role,
    Span,
    clean,
    clock,
    fitting,
    head_line,
    table_line,
)
from controlroom.shared.row_accessors import ordered_in
from engine.stream.state import LedgerRow

_COLUMNS = (
    Column("batch", 7, 9),
    Column("time", 8, 3),
    Column("view", 4, 1, right=True),
    Column("operations", 0, 8),
    Column("chain", 12, 2),
)
_NO_NEWS = frozenset({"probed", "elapsed"})
_IGNORED = " (ignored)"


def ledger_lines(
    rows: tuple[LedgerRow, ...], width: int, zone: tzinfo | None = None
) -> tuple[Line, list[Line]]:
    """Return the table header and one line per batch, newest last.

    Consecutive batches with only routine operations are collapsed into one line.
    """
    columns = fitting(_COLUMNS, width, least=24)
    lines = []
    for brings_news, found in groupby(rows, _brings_news):
        batches = list(found)
        if brings_news:
            told = [(row, Span(_operations(row.operations))) for row in batches]
        else:
            count = f"{len(batches)} entries" if len(batches) > 1 else "1 entry"
            told = [(batches[0], Span(f"{count}, nothing new", Role.DIM))]
        lines += [_line(row, said, columns, width, zone) for row, said in told]
    return head_line(columns, width), lines


def _line(
    row: LedgerRow, said: Span, columns: Sequence[Column], width: int, zone: tzinfo | None
) -> Line:
    cells = {
        "batch": Span(f"#{row.sequence_number}"),
        "time": Span(clock(row.at_ms, zone), Role.DIM),
        "view": Span(str(row.view), Role.DIM),
        "operations": said,
        "chain": Span(clean(row.chain), Role.DIM),
    }
    return table_line(str(row.sequence_number), cells, columns, width)


def _brings_news(row: LedgerRow) -> bool:
    """Check whether a batch has any operation other than probe results, time ticks or ignored ones."""
    tags = [ordered_in(it).tag for it in row.operations]
    return any(it not in _NO_NEWS and not it.endswith(_IGNORED) for it in tags)


def _operations(operations: tuple[str, ...]) -> str:
    """Summarize a batch's operations by type, for example ``assessed ×2 by detection-1, …``."""
    authors: dict[str, list[str]] = {}
    for operation in operations:
        author, tag = ordered_in(operation)
        authors.setdefault(clean(tag), []).append(clean(author))
    said = []
    for tag, whose in authors.items():
        counted = Counter(whose)
        times = f" ×{counted.total()}" if counted.total() > 1 else ""
        said.append(f"{tag}{times} by {', '.join(counted)}")
    return "; ".join(said)
