"""Wrapped paragraphs and section headings for the console's views."""

from rich.cells import cell_len

from controlroom.console.draw.text import StyledLine, TextRole, TextSpan, clean, wrapped

BLANK = StyledLine("", ())
_NO_LEAD = TextSpan("")


def paragraph(
    text: str,
    width: int,
    role: TextRole = TextRole.PLAIN,
    *,
    key: str = "",
    lead: TextSpan = _NO_LEAD,
) -> list[StyledLine]:
    """Wrap untrusted ``text`` behind ``lead``, with a hanging indent. An empty text has no lines."""
    if not text:
        return []
    indent = TextSpan(" " * cell_len(lead.text))
    return [
        StyledLine(key, (indent if index else lead, TextSpan(part, role)))
        for index, part in enumerate(wrapped(clean(text), width - len(indent.text)))
    ]


def section(title: str, lines: list[StyledLine]) -> list[StyledLine]:
    """Return ``lines`` below a heading, or nothing if there are no lines."""
    return [StyledLine("", (TextSpan(title, TextRole.HEAD),)), *lines] if lines else []


def pending_lines(error: str, width: int) -> list[StyledLine]:
    """Return the placeholder for an answer that has not arrived: its error, or that it is loading."""
    if error:
        return paragraph(error, width, TextRole.WARN, lead=TextSpan("▲ ", TextRole.WARN))
    return paragraph("loading …", width, TextRole.DIM)


def outdated_lines(error: str, width: int) -> list[StyledLine]:
    """Return a warning for an answer whose refresh has failed, or nothing if ``error`` is empty."""
    return pending_lines(f"not up to date: {error}", width) if error else []
