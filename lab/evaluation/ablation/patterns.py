"""Splitting of a regular expression into its alternatives, for ablation. No I/O."""

import re
from collections.abc import Iterator

_TOKEN = re.compile(
    r"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\((?:\?(?:<?[=!]|[a-zA-Z-]*:|P?<\w+>))?|[|)]", re.DOTALL
)
"""Matches an escape sequence, a character class, a group start, a ``|`` or a group end."""


def alternatives(pattern: str) -> Iterator[tuple[str, str]]:
    """Yield each alternative of ``pattern`` together with the pattern without it.

    ``pattern`` may be a fragment of a regular expression. Groups that do not end in it are skipped.
    """
    groups = [[0]]
    """For each open group, its start offset and the offsets of its ``|`` characters."""
    for token in _TOKEN.finditer(pattern):
        match token[0][0]:
            case "(":
                groups.append([token.end()])
            case "|":
                groups[-1].append(token.start())
            case ")":
                yield from _of_group(pattern, groups.pop(), token.start())
                # The closed group started in an earlier fragment, and so did all enclosing groups.
                groups = groups or [[token.end()]]
            case _:
                pass
    if len(groups) == 1 and groups[0][0] == 0:
        yield from _of_group(pattern, groups[0], len(pattern))


def _of_group(pattern: str, bars: list[int], end: int) -> Iterator[tuple[str, str]]:
    if len(bars) == 1:
        return
    begin, first, *_ = bars
    yield pattern[begin:first], pattern[:begin] + pattern[first + 1 :]
    for bar, after in zip(bars[1:], [*bars[2:], end], strict=True):
        yield pattern[bar + 1 : after], pattern[:bar] + pattern[after:]
