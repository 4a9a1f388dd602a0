"""Label selectors in the syntax of ``kubectl --selector``. No I/O."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

_KEY = r"[A-Za-z0-9][A-Za-z0-9._/-]*"
_VALUE = r"[A-Za-z0-9._-]*"
_PRESENCE = re.compile(rf"(!?) *({_KEY})")
_EQUALITY = re.compile(rf"({_KEY}) *(==?|!=) *({_VALUE})")
_SET = re.compile(rf"({_KEY}) +(in|notin) *\(([A-Za-z0-9._, -]+)\)")
_COMMA_OUTSIDE_PARENTHESES = re.compile(r",(?![^()]*\))")


class Requirement(NamedTuple):
    """One condition of a selector."""

    key: str
    values: frozenset[str] | None
    """The values to look for, or None for any value."""
    is_negated: bool


@lru_cache(256)
def parse_selector(selector: str) -> tuple[Requirement, ...]:
    """Parse a selector such as ``team=shop,tier notin (test,dev),!preview``.

    Raises:
        ValueError: The text is not a selector.
    """
    found = []
    for term in map(str.strip, _COMMA_OUTSIDE_PARENTHESES.split(selector)):
        if match := _PRESENCE.fullmatch(term):
            found.append(Requirement(match[2], None, bool(match[1])))
        elif match := _EQUALITY.fullmatch(term) or _SET.fullmatch(term):
            values = frozenset(map(str.strip, match[3].split(",")))
            found.append(Requirement(match[1], values, match[2] in {"!=", "notin"}))
        else:
            raise ValueError(
                f'{selector!r} is not a label selector. Use one like "team=shop,tier!=test"'
            )
    return tuple(found)


def matches(selector: str, labels: Mapping[str, str]) -> bool:
    """Check whether ``labels`` meet every condition of ``selector``."""
    return all(
        (it.key in labels and (it.values is None or labels[it.key] in it.values)) != it.is_negated
        for it in parse_selector(selector)
    )
