"""A lexer that masks the literals in SQL statements and summarises statements. No I/O.

Servers cut long statements, so a string or comment may be unterminated. It is then masked up to the
end of the text.
"""

import re
from collections.abc import Iterator

MAX_STATEMENT_CHARS = 1_024
"""Characters of a statement that are read. PostgreSQL keeps as many by default."""
MASK = "?"

_COMMON = r"""
    | (?P<space>\s+)
    | (?P<number>0[xXbBoO]\w+|(?:\d[\d_]*\.?[\d_]*|\.\d+)(?:[eE][-+]?\d+)?)
    | (?P<word>\$\d+|[^\W\d][\w$]*)
    | (?P<symbol>.)
"""
_POSTGRES = re.compile(
    r"""(?P<comment>--[^\n\r]*) | (?P<block>/\*)
    | (?P<escaped>[eE]'(?:[^'\\]|\\.?|''|'\s*\n\s*')*(?:'|\Z))
    | (?P<string>(?:[bBxXnN]|[uU]&)?'(?:[^']|'')*(?:'|\Z))
    | (?P<dollar>(?P<tag>\$(?:[^\W\d]\w*)?\$).*?(?:(?P=tag)|\Z))
    | (?P<name>"(?:[^"]|"")*(?:"|\Z))"""
    + _COMMON,
    re.VERBOSE | re.DOTALL,
)
_MYSQL = re.compile(
    r"""(?P<comment>(?:--(?=\s|\Z)|\#)[^\n]*|/\*.*?(?:\*/|\Z))
    | (?P<string>[bBxXnN]?'(?:[^'\\]|\\.?|'')*(?:'|\Z)|"(?:[^"\\]|\\.?|"")*(?:"|\Z))
    | (?P<name>`(?:[^`]|``)*(?:`|\Z))"""
    + _COMMON,
    re.VERBOSE | re.DOTALL,
)
_COMMENT_MARK = re.compile(r"/\*|\*/")
_MASK_LIST = re.compile(r"\?(?: ?, ?\?)+")
_NAME = r"""(?:"[^"]*"|`[^`]*`|[\w$]+)"""
_TABLE = re.compile(
    rf"\b(FROM|INTO|TABLES?|UPDATE|INDEX|VIEW|TRUNCATE|COPY|LOCK)\s+"
    rf"(?:(?:ONLY|IF|NOT|EXISTS|CONCURRENTLY|TABLES?|ON)\s+)*({_NAME}(?:\.{_NAME})?)",
    re.IGNORECASE,
)
_VERB = re.compile(r"[\s(]*([A-Za-z]+)")


def mask_literals(statement: str, *, mysql: bool = False) -> str:
    """Return the statement on one line, with ``?`` for strings and numbers, and without comments."""
    tokens = _masked_tokens(statement[:MAX_STATEMENT_CHARS], _MYSQL if mysql else _POSTGRES)
    return _MASK_LIST.sub(MASK, " ".join("".join(tokens).split()))


def _masked_tokens(text: str, lexer: re.Pattern[str]) -> Iterator[str]:
    position = 0
    while token := lexer.match(text, position):
        kind, position = token.lastgroup, token.end()
        if kind == "block":
            position = _end_of_nested_comment(text, position)
        if kind in ("comment", "block", "space"):
            yield " "
        elif kind in ("word", "name", "symbol"):
            yield token.group()
        else:
            yield MASK
            # Whether a backslash escapes a quote depends on the session's settings, so the end of
            # this string is unknown.
            if kind == "string" and ("\\'" in token.group() or '\\"' in token.group()):
                return


def _end_of_nested_comment(text: str, position: int) -> int:
    depth = 1
    for mark in _COMMENT_MARK.finditer(text, position):
        depth += 1 if mark.group() == "/*" else -1
        if not depth:
            return mark.end()
    return len(text)


def _main_statement(masked: str) -> str:
    """Return the first statement of a batch that does not merely prepare a transaction."""
    parts = (it for it in masked.split(";") if (word := _VERB.match(it)) and _is_work(word[1]))
    return next(parts, masked)


def _is_work(word: str) -> bool:
    return word.upper() not in ("BEGIN", "START", "SET")


def verb_of(masked: str) -> str:
    """Return the first keyword of a masked statement in upper case, such as ``ALTER``."""
    word = _VERB.match(_main_statement(masked))
    return word[1].upper() if word else ""


def summarise(masked: str) -> str:
    """Return the verb and the table of a masked statement, such as ``ALTER TABLE issues``."""
    verb, table = verb_of(masked), _TABLE.search(_main_statement(masked))
    if table is None:
        return verb
    keyword, name = table[1].upper(), table[2].replace('"', "").replace("`", "")
    return f"{verb} {name}" if keyword == verb else f"{verb} {keyword} {name}"
