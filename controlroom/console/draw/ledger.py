"""The console's ledger panel: the most recent batches of operations that the agents agreed on."""

from collections import Counter
from collections.abc import Sequence
from datetime import tzinfo
from itertools import groupby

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
from controlroom.shared.row_accessors import parse_operation
from engine.stream.labels import author_label, event_label
from engine.stream.listed_operations import operation_in
from engine.stream.state import LedgerRow

_COLUMNS = (
    Column("batch", 7, 9),
    Column("time", 8, 3),
    Column("view", 4, 1, right=True),
    Column("operations", 0, 8),
    Column("chain", 12, 2),
)
_ROUTINE_TAGS = frozenset({"probed", "elapsed", "entry-times"})


def ledger_lines(
    rows: tuple[LedgerRow, ...], width: int, zone: tzinfo | None = None
) -> tuple[StyledLine, list[StyledLine]]:
    """Return the table header and one line per ledger entry (a batch of operations), newest last.

    Consecutive entries with only routine operations, such as time ticks, are collapsed into one line.
    """
    columns = columns_that_fit(_COLUMNS, width, min_width=24)
    lines = []
    for brings_news, found in groupby(rows, _is_notable):
        batches = list(found)
        if brings_news:
            summaries = [(row, TextSpan(_operations(row.operations))) for row in batches]
        else:
            count = f"{len(batches)} entries" if len(batches) > 1 else "1 entry"
            summaries = [(batches[0], TextSpan(f"{count}, routine only", TextRole.DIM))]
        lines += [_line(row, summary, columns, width, zone) for row, summary in summaries]
    return header_line(columns, width), lines


def _line(
    row: LedgerRow, summary: TextSpan, columns: Sequence[Column], width: int, zone: tzinfo | None
) -> StyledLine:
    cells = {
        "batch": TextSpan(f"#{row.sequence_number}"),
        "time": TextSpan(clock(row.at_ms, zone), TextRole.DIM),
        "view": TextSpan(str(row.view), TextRole.DIM),
        "operations": summary,
        "chain": TextSpan(clean(row.chain), TextRole.DIM),
    }
    return table_line(str(row.sequence_number), cells, columns, width)


def _is_notable(row: LedgerRow) -> bool:
    """Check whether a ledger entry deserves its own line in the ledger panel.

    It does unless all its operations are probe results, time ticks or were ignored.
    """
    listed = map(operation_in, row.operations)
    return any(it.tag not in _ROUTINE_TAGS and not it.is_ignored for it in listed)


def _operations(operations: tuple[str, ...]) -> str:
    """Summarize the operations of a ledger entry, with a count and the authors for each type.

    An example is ``assessed ×2 by detection-1, …``.
    """
    authors: dict[str, list[str]] = {}
    for operation in operations:
        author, tag = parse_operation(operation)
        authors.setdefault(clean(event_label(tag)), []).append(clean(author_label(author)))
    parts = []
    for tag, whose in authors.items():
        counted = Counter(whose)
        times = f" ×{counted.total()}" if counted.total() > 1 else ""
        parts.append(f"{tag}{times} by {', '.join(counted)}")
    return "; ".join(parts)
