"""Splits a configuration file of any common syntax into statements. No I/O.

It needs no grammar, because the files that an undo replaces are often invalid.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

MAX_DEPTH = 16
MAX_STATEMENT_CHARS = 4_096
"""A longer statement is split, which bounds the cost of each pattern."""
_COMMENT = re.compile(r"^\s*+(?:;|//).*|(?:^|\s)#.*")
_PIECE = re.compile(
    r"""(?:"[^"]*+"|'[^']*+'|[$%]?\{[\w.$:-]++\}|,(?!\s*+"[^"]*+":)|[^;{},])+|[{}]"""
)
_HAPROXY_RULE = re.compile(r"\s(?:if|unless)\s[^{(]{0,200}\{ [^}]{1,4096} \}")
_SECTION = re.compile(r"\[+[^\]]+\]+$|(?:frontend|backend|userlist|listen) [a-z][\w.-]*$")
_WORD_BREAK = re.compile(r"(?<=[a-z])(?=[A-Z])")
_SEPARATORS = re.compile(r"""(?:=>|:(?=[\s"']|$)(?<!::)|(?<=["']):|[\s"'`=,()\[\]<>])+""")


class Statement(NamedTuple):
    """One directive, setting or list item, in lower case and without punctuation."""

    parents: tuple[str, ...]
    """The statements that open the blocks around it, outermost first."""
    text: str
    """An underscore separates the words of a name: ``AuthType Basic`` is ``auth_type basic``."""


def statements_of(content: bytes, *, keeps_case: bool = False) -> Iterator[Statement]:
    """Yield the statements outside comments. With ``keeps_case``, their words stay as written."""
    section, blocks, keys, last = "", list[str](), list[tuple[int, str]](), ""
    for written in content.decode(errors="replace").splitlines():
        if not (line := _COMMENT.sub("", written).strip()):
            continue
        # The items of a YAML list may have the indentation of their key.
        indent = len(written) - len(written.lstrip(" \t-"))
        keys = [it for it in keys[:MAX_DEPTH] if it[0] < indent]
        if not (indent or blocks) and _SECTION.match(line):
            section = normalized(line[:MAX_STATEMENT_CHARS])
            continue
        for piece in _pieces(line):
            if piece == "{":
                blocks.append(last)
            elif piece == "}":
                del blocks[-1:]
            elif text := _without_punctuation(piece) if keeps_case else normalized(piece):
                parents = (section, *(it for _, it in keys), *blocks[-MAX_DEPTH:])
                for start in range(0, len(text), MAX_STATEMENT_CHARS):
                    last = text[start : start + MAX_STATEMENT_CHARS]
                    yield Statement(tuple(filter(None, parents)), last)
        if line.endswith((":", "[", "(")):
            keys.append((indent, last))


def normalized(text: str) -> str:
    """Return ``text`` in the form of ``Statement.text``."""
    return _without_punctuation(_WORD_BREAK.sub("_", text)).lower()


def _without_punctuation(text: str) -> str:
    return _SEPARATORS.sub(" ", text).strip().removeprefix("- ")


def _pieces(line: str) -> list[str]:
    """Split a line into statements and braces. Apache's tags count as braces."""
    if line.startswith("</"):
        return ["}"]
    if line[0] == "<" and line[1:2].isalpha() and "</" not in line and not line.endswith("/>"):
        return [line, "{"]
    return [line] if _HAPROXY_RULE.search(line) else _PIECE.findall(line)
