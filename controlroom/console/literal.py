"""Escaping of untrusted text, since Textual parses markup and passes on terminal escape codes."""

from textual.content import Content

from controlroom.console.draw.text import clean


def plain_lines(text: str) -> str:
    """Replace the unprintable characters in ``text``, but keep its line breaks."""
    return "\n".join(map(clean, text.split("\n")))


def literal(text: str) -> Content:
    """Return widget content that displays ``text`` literally, without parsing markup."""
    return Content(plain_lines(text))
