"""The ledger panel has about thirty lines, and uses them for entries that had an effect."""

from datetime import UTC

from controlroom.console.draw.ledger import ledger_lines
from engine.stream.state import LedgerRow

AT_MS = 1_800_000_000_000


def rendered_lines(*batches: tuple[str, ...]) -> list[str]:
    rows = tuple(LedgerRow(12 + n, 0, AT_MS, it, "0" * 12) for n, it in enumerate(batches))
    return [" ".join(it.text.split()) for it in ledger_lines(rows, 46, UTC)[1]]


def test_entries_that_bring_nothing_new_are_one_counted_line() -> None:
    lines = rendered_lines(
        *[()] * 37,
        ("detection-1: opened",),
        ("detection-1: elapsed",),
        ("resolution-1: elapsed (ignored)", "diagnosis-1: diagnosed (ignored)"),
        ("diagnosis-1: diagnosed", "prediction-1: elapsed (ignored)"),
        ("probe: probed",),
    )

    assert lines == [
        "#12 08:00:00 37 entries, routine only",
        "#49 08:00:00 detected by detection-1",
        "#50 08:00:00 2 entries, routine only",
        "#52 08:00:00 diagnosed by diagnosis-1; el…",
        "#53 08:00:00 1 entry, routine only",
    ]
