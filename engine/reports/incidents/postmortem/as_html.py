"""Renders document blocks as self-contained HTML. No I/O."""

from base64 import b64encode
from collections.abc import Iterable
from html import escape

from engine.core.installation import COMMAND
from engine.reports.incidents.postmortem.blocks import (
    AttachmentsBlock,
    Block,
    Code,
    CollapsibleBlock,
    ListBlock,
    Paragraph,
    Plot,
    TableBlock,
)
from engine.reports.incidents.postmortem.escaping import escape_cell, plain
from engine.reports.incidents.postmortem.plots import svg

SHORT = 12
STYLE = """\
body { font: 16px/1.5 system-ui, sans-serif; color: #24292F; background: #FFF; max-width: 60rem; margin: 2rem auto; padding: 0 1rem }
h1 { line-height: 1.2; margin-bottom: 0 } h2 { margin-top: 2.2rem; border-bottom: 1px solid #D0D5DB } .date { color: #57606A; margin-top: .3rem }
.summary { font-size: 1.2rem } .account table { font-size: 1.05rem } .account td:first-child { color: #57606A; white-space: nowrap }
h2 + table { font-size: 1rem; width: 100% }
.rest { margin-top: 2.5rem } .rest > summary { color: #57606A } table { border-collapse: collapse; font-size: .9rem; margin: 1rem 0 }
td, th { text-align: left; vertical-align: top; padding: .3rem .8rem .3rem 0; border-bottom: 1px solid #E6E9ED; overflow-wrap: break-word }
.short, th { white-space: nowrap }
code { font: .9em ui-monospace, monospace; background: #F3F5F7; padding: .1em .3em }
svg { width: 100%; height: auto } .todo { list-style: "☐ " } summary { cursor: pointer } figure { margin: 1rem 0 }
@media print { body { margin: 0; max-width: none } details { display: none } tr, figure { break-inside: avoid } }"""
PAGE = """\
<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>{title}</title>
<style>
{style}
</style>
</head>
<body>
<h1>{title}</h1>
{body}
</body>
</html>
"""
"""The HTML page that wraps a document."""


def text(raw: str) -> str:
    """Escape a text so that HTML shows it literally."""
    return escape(plain(raw))


def render(blocks: Iterable[Block]) -> str:
    """Render ``blocks`` as HTML."""
    return "\n".join(map(_block, blocks))


def _block(block: Block) -> str:
    match block:
        case Paragraph(line_text):
            return f"<p>{text(line_text)}</p>"
        case Code(code):
            return '<pre style="white-space: pre-wrap">' + "\n".join(map(text, code)) + "</pre>"
        case TableBlock(titles, rows):
            return _table(titles, rows)
        case ListBlock(items, to_do):
            mark = ' class="todo"' if to_do else ""
            lines = "".join(
                f"<li>{text(line_text)}{_command(command)}</li>" for line_text, command in items
            )
            return f"<ul{mark}>{lines}</ul>"
        case Plot(title):
            return f"<figure><figcaption>{text(title)}</figcaption>{svg(block)}</figure>"
        case AttachmentsBlock(files):
            return "".join(f"<p>{_file(name, content)}</p>" for name, content in files)
        case CollapsibleBlock(title, inner):
            return f"<details><summary>{text(title)}</summary>{render(inner)}</details>"
        case _:
            return ""


def _command(command: str) -> str:
    return f" <code>{text(command)}</code>" if command else ""


def _file(name: str, content: str) -> str:
    """Return a download link that embeds the file, followed by the command that verifies it."""
    data = b64encode(content.encode()).decode()
    link = f'<a download="{text(name)}" href="data:application/json;base64,{data}">{text(name)}</a>'
    return f"{link} <code>{COMMAND} admin verify {text(name)}</code>"


def _table(titles: tuple[str, ...], rows: tuple[tuple[str, ...], ...]) -> str:
    head = "".join(f"<th>{text(it)}</th>" for it in titles)
    lines = [f"<tr>{head}</tr>"] if titles else []
    # Cells are escaped so that a spreadsheet does not read them as formulas.
    lines += [f"<tr>{''.join(map(_cell, row))}</tr>" for row in rows]
    return f"<table>{''.join(lines)}</table>"


def _cell(content: str) -> str:
    """Render a table cell. Short text, such as a time or a number, does not wrap."""
    short = ' class="short"' if len(content) <= SHORT else ""
    return f"<td{short}>{escape(escape_cell(content))}</td>"
