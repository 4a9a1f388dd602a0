"""Renders document blocks as plain text for a terminal. No I/O."""

import textwrap
from collections.abc import Iterable

from engine.reports.incidents.postmortem.blocks import (
    Block,
    Code,
    CollapsibleBlock,
    ListBlock,
    Paragraph,
    Plot,
    TableBlock,
)
from engine.reports.incidents.postmortem.escaping import plain
from engine.reports.incidents.postmortem.plots import sparkline

WIDTH = 100
MIN_COLUMN_WIDTH = 30
"""Minimum width, in characters, of the table column that wraps."""


def render(blocks: Iterable[Block], width: int = WIDTH) -> str:
    """Render ``blocks`` as text wrapped to ``width``, separated by blank lines."""
    return "\n\n".join(filter(None, (_block(it, width) for it in blocks)))


def _block(block: Block, width: int) -> str:
    match block:
        case Paragraph(text):
            return textwrap.fill(plain(text), width)
        case Code(code):
            wrapped = (textwrap.wrap(plain(it), width - 4, subsequent_indent="  ") for it in code)
            return "\n".join(f"    {part}" for parts in wrapped for part in parts)
        case TableBlock(titles, rows):
            return _table([titles, *rows] if titles else list(rows), width)
        case ListBlock(items):
            item_texts = (
                f"{plain(text)}{f' {plain(command)}' if command else ''}" for text, command in items
            )
            return "\n".join(
                textwrap.fill(f"- {it}", width, subsequent_indent="  ") for it in item_texts
            )
        case Plot(title, lines):
            size = max(len(line.name) for line in lines)
            drawn = (f"{plain(line.name):<{size}}  {sparkline(line)}" for line in lines)
            return "\n".join([f"{plain(title)}, from 0 to 100%", *drawn])
        case CollapsibleBlock(title, inner):
            return f"{plain(title)}\n\n{render(inner, width)}"
        case _:
            return ""


def _table(rows: list[tuple[str, ...]], width: int) -> str:
    """Render a table whose columns fit their contents. The widest column wraps."""
    cells = [tuple(map(plain, row)) for row in rows]
    sizes = [max(map(len, column)) for column in zip(*cells, strict=True)]
    widest = sizes.index(max(sizes))
    rest = sum(size + 2 for index, size in enumerate(sizes) if index != widest)
    sizes[widest] = min(sizes[widest], max(MIN_COLUMN_WIDTH, width - rest))
    lines = []
    for row in cells:
        for number, part in enumerate(textwrap.wrap(row[widest], sizes[widest]) or [""]):
            others = row if number == 0 else ("",) * len(row)
            shown = (*others[:widest], part, *others[widest + 1 :])
            padded = (f"{it:<{size}}" for it, size in zip(shown, sizes, strict=True))
            lines.append("  ".join(padded).rstrip())
    return "\n".join(lines)
