"""Reads and replaces single sections of an INI file that defines several services. No I/O."""

import re

_HEADER = re.compile(r"^\[([^\]\n]+)\]", re.MULTILINE)


def sections_of(text: str) -> dict[str, str]:
    """Return the text of each section by name, without the blank lines and comments that follow it."""
    return {name: text[start:end] for name, (start, end) in _spans(text).items()}


def replace_section(text: str, section: str, content: str) -> str:
    """Return a file's text with one section replaced by ``content``, or added if it is missing."""
    if span := _spans(text).get(section):
        return text[: span[0]] + content + text[span[1] :]
    return f"{text}\n{content}\n"


def _spans(text: str) -> dict[str, tuple[int, int]]:
    headers = list(_HEADER.finditer(text))
    ends = [*(it.start() for it in headers[1:]), len(text)]
    spans: dict[str, tuple[int, int]] = {}
    for header, end in zip(headers, ends, strict=False):
        lines = text[header.start() : end].split("\n")
        while lines[-1].strip()[:1] in ("", ";", "#"):
            lines.pop()
        spans[header[1].strip()] = (header.start(), header.start() + len("\n".join(lines)))
    return spans
