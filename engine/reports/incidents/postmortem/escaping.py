"""Escapes untrusted text, such as notes, log lines and names, for each output format. No I/O."""

import re

_SPECIAL = re.compile(r"([\\`*_{}\[\]<>#|~&!])")
"""Matches the characters that are special in Markdown."""
_LINK = re.compile(r"://|\bwww\.", re.IGNORECASE)
"""Matches text that Markdown renderers turn into a link automatically."""
_FIRST = re.compile(r"^(\d+)(?=[.)](?:\s|$))|^(?=([-+=])(?:\s|$|\2))")
"""Matches a line start that would begin a list or turn the previous line into a heading."""
_JOINER = "&#8288;"
"""A zero-width word joiner. After ``@`` it prevents mentions and email links."""
_FORMULA = "=+-@"


def plain(text: str) -> str:
    """Return ``text`` on one line, with control and other unprintable characters replaced by spaces."""
    return "".join(it if it.isprintable() else " " for it in text)


def escape_markdown(text: str) -> str:
    """Escape ``text`` so that Markdown renders it literally."""
    escaped = _SPECIAL.sub(r"\\\1", plain(text)).replace("@", f"@{_JOINER}")
    escaped = _LINK.sub(lambda it: f"\\{it[0]}" if it[0] == "://" else f"{it[0][:-1]}\\.", escaped)
    return _FIRST.sub(lambda it: f"{it[1] or ''}\\", escaped)


def escape_cell(text: str) -> str:
    """Escape ``text`` for a spreadsheet cell, with a leading apostrophe if it looks like a formula."""
    text = plain(text)
    return f"'{text}" if text[:1] and text.lstrip()[:1] in tuple(_FORMULA) else text
