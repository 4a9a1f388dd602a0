"""Renders document blocks as Markdown for GitHub and GitLab. No I/O."""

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
from engine.reports.incidents.postmortem.escaping import escape_cell, escape_markdown, plain
from engine.reports.incidents.postmortem.plots import sparkline


def render(blocks: Iterable[Block]) -> str:
    """Render ``blocks`` as Markdown, separated by blank lines."""
    return "\n\n".join(filter(None, map(_block, blocks)))


def _block(block: Block) -> str:
    match block:
        case Paragraph(text):
            return escape_markdown(text)
        case Code(code_lines):
            fence = "```"
            while any(fence in it for it in code_lines):
                fence += "`"
            return "\n".join([f"{fence}text", *map(plain, code_lines), fence])
        case TableBlock(titles, rows):
            return _table(titles, rows)
        case ListBlock(items, to_do):
            box = "[ ] " if to_do else ""
            return "\n".join(f"- {box}{_item(text, command)}" for text, command in items)
        case Plot(title, lines):
            drawn = (f"- {escape_markdown(line.name)}: `{sparkline(line)}`" for line in lines)
            return "\n".join([f"{escape_markdown(title)}, from 0 to 100%:\n", *drawn])
        case CollapsibleBlock(title, inner):
            return f"<details><summary>{escape_markdown(title)}</summary>\n\n{render(inner)}\n\n</details>"
        case _:
            return ""  # Markdown cannot embed attached files.


def _item(text: str, command: str) -> str:
    return f"{escape_markdown(text)} {code(command)}" if command else escape_markdown(text)


def code(text: str) -> str:
    """Format ``text`` as inline code, with enough backticks to enclose any that it contains."""
    fence = "`"
    while fence in text:
        fence += "`"
    space = " " if "`" in text else ""
    return f"{fence}{space}{plain(text)}{space}{fence}"


def _table(titles: tuple[str, ...], rows: tuple[tuple[str, ...], ...]) -> str:
    width = len(titles) or max((len(row) for row in rows), default=1)
    head = titles or ("",) * width
    lines = [head, ("---",) * width]
    # Cells are escaped so that a spreadsheet does not read them as formulas.
    escaped_rows = [tuple(escape_markdown(escape_cell(it)) for it in row) for row in rows]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in (*lines, *escaped_rows))
