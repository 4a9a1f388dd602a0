"""The tables that the lab's commands print. No I/O."""

from collections.abc import Iterable, Sequence


def format_table(rows: Iterable[Sequence[str]], *, markdown: bool = False) -> list[str]:
    """Return the lines of a table with aligned columns, or of one in Markdown.

    In Markdown, the first row holds the headings.
    """
    rows = list(rows)
    if markdown:
        rows.insert(1, ["---"] * len(rows[0]))
        return [f"| {' | '.join(row)} |" for row in rows]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths, strict=True)).rstrip() for row in rows]
