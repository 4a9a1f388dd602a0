"""Whether text can be read as what its file's name says, and whether it says one thing twice (pure)."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any

import msgspec

from engine._compat.kept.former_judge.references import MAX_DEPTH
from engine.core.io.toml_files import parse_toml

_TEMPLATE = re.compile(r"\{\{|\$\{|<%|\{%|@@|__[A-Z_]{1,60}__")
"""What somebody fills in before it is read."""
_JSON = re.compile(r"(?s)\s*\{\s*\"[^\"\n]{1,200}\"\s*:.*\}\s*\Z")
_COMMENT = re.compile(r"^[ \t]*(?://|/\*|#)", re.MULTILINE)
REMARK = re.compile(r"(?m)(?:^|[ \t])(?:#|//).*$|^[ \t]*;.*$")
"""What no program reads."""
_UNIQUE = {
    "groups": "name",
    "receivers": "name",
    "datasources": "name",
    "scrape_configs": "job_name",
}
"""By which field programs tell things of a list apart, and end where they cannot; many lists may name one twice."""
_CHOSEN = "isDefault"
"""Of which a list has one."""
_Open = list[tuple[dict[str, object] | list[object], str | None]]
"""What of a document is open, each with the key that waits for its value."""


@lru_cache
def reads(name: str, text: str) -> list[object] | None:
    """What a file says, for as far as that is known of its kind; None where nothing could read it.

    It is remembered, as the same is asked at each look.
    """
    if not text.strip():
        return []
    if _TEMPLATE.search(text):
        # Many only mean words that a program fills in later, and can be read all the same.
        with suppress(ValueError, RecursionError):
            return list(_documents(text)) if name.endswith((".yaml", ".yml")) else []
        return []
    try:
        if name.endswith(".json") or ("." not in name and _JSON.match(text)):
            return [] if _COMMENT.search(text) else [msgspec.json.decode(text)]
        if name.endswith((".yaml", ".yml", "mongod.conf")):
            return list(_documents(text))
        if name.endswith(".toml"):
            return [parse_toml(text)]
    except (ValueError, RecursionError):
        return None
    return []


def _documents(text: str) -> Iterator[object]:
    """Each document of YAML, without a look at what its tags mean.

    Raises:
        ValueError: it is none, or gives one key twice.
    """
    import yaml  # Only where something is ill.

    made: _Open = []
    try:
        for it in yaml.parse(text, Loader=getattr(yaml, "CBaseLoader", yaml.BaseLoader)):
            if isinstance(it, yaml.MappingStartEvent | yaml.SequenceStartEvent):
                made.append(({} if isinstance(it, yaml.MappingStartEvent) else [], None))
                if len(made) > 4 * MAX_DEPTH:
                    return  # Nobody writes such, and it takes long to read.
                continue
            if isinstance(it, yaml.ScalarEvent):
                value: object = it.value
            elif isinstance(it, yaml.AliasEvent):
                value = f"*{it.anchor}"
            elif isinstance(it, yaml.MappingEndEvent | yaml.SequenceEndEvent):
                value = made.pop()[0]
            else:
                continue
            if not made:
                yield value
                continue
            _put(made, value)
    except yaml.YAMLError:
        raise ValueError from None  # Its own words have a part of the text.


def _put(made: _Open, value: object) -> None:
    """Add a value to what is open."""
    holder, key = made[-1]
    if isinstance(holder, list):
        holder.append(value)
    elif key is None:
        made[-1] = (holder, str(value))
    else:
        if key in holder and key != "<<":
            raise ValueError
        holder[key] = value
        made[-1] = (holder, None)


def names_twice(told: Iterable[object]) -> bool:
    """Whether a list has two things of a name that only one may have, or two are the default of one list."""
    defaults: dict[str, int] = {}
    return any(_names_twice(it, "", defaults, 0) for it in told)


def _names_twice(value: object, key: str, defaults: dict[str, int], depth: int) -> bool:
    if depth > MAX_DEPTH:
        return False
    if isinstance(value, Mapping):
        return any(_names_twice(it, str(at), defaults, depth + 1) for at, it in value.items())
    if not isinstance(value, list):
        return False
    items: Sequence[Mapping[str, Any]] = [it for it in value if isinstance(it, Mapping)]
    names = [str(it[_UNIQUE[key]]) for it in items if _UNIQUE.get(key) in it]
    defaults[key] = defaults.get(key, 0) + sum(
        str(it.get(_CHOSEN)).lower() == "true" for it in items
    )
    if len(names) > len(set(names)) or defaults[key] > 1:
        return True
    return any(_names_twice(it, key, defaults, depth + 1) for it in items)
