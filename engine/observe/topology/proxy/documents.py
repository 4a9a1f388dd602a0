"""Converts JSON, YAML, TOML and dotted keys to a tree of directives. No I/O.

A key is a directive, scalars are its arguments, and a list of objects repeats the directive.
"""

import json
import tomllib
from collections.abc import Iterable, Iterator
from itertools import count

from engine.core.codec import Malformed
from engine.observe.topology.proxy.directives import (
    MAX_DEPTH,
    Directive,
    require_count,
    require_depth,
)

MAX_DOCUMENT_CHARS = 1 << 20


def parse_document(path: str, text: str) -> Directive:
    """Parse a file in the format that its name shows.

    Raises:
        Malformed: The syntax is invalid, or the document exceeds a limit.
    """
    import yaml  # Slow to import, and most proxies do not use it.

    if len(text) > MAX_DOCUMENT_CHARS:
        raise Malformed(f"a file is larger than {MAX_DOCUMENT_CHARS >> 20} MiB")
    try:
        if path.endswith((".yml", ".yaml")):
            value = yaml.load(text, yaml.BaseLoader)  # noqa: S506 -- builds only texts, lists and maps
        else:
            value = tomllib.loads(text) if path.endswith(".toml") else json.loads(text)
    except ValueError, RecursionError, yaml.YAMLError:
        # The parser's message may quote a password.
        raise Malformed("its syntax is invalid, or it is a template") from None
    return Directive("", [], list(_directives("<<", value, count(), 0)))


def _directives(
    name: str, value: object, counter: Iterator[int], depth: int
) -> Iterator[Directive]:
    require_depth(depth)
    require_count(counter)
    if isinstance(value, list):
        for it in value:
            yield from _directives(name, it, counter, depth + isinstance(it, list))
    elif isinstance(value, dict):
        children = [
            it
            for key, each in value.items()
            for it in _directives(str(key).lower(), each, counter, depth + 1)
        ]
        yield from children if name == "<<" else [Directive(name, [], children)]
    elif value is not None:
        yield Directive(name, [str(value).lower() if isinstance(value, bool) else str(value)], [])


def parse_keys(pairs: Iterable[tuple[str, str]]) -> Directive:
    """Return the tree of settings such as ``entrypoints.web.address`` with their values."""
    nodes: dict[tuple[str, ...], Directive] = {(): Directive("", [], [])}
    for key, value in pairs:
        path: tuple[str, ...] = ()
        for step in key.lower().split(".", MAX_DEPTH):
            if (path := (*path, step)) not in nodes:
                nodes[path] = Directive(step, [], [])
                nodes[path[:-1]].children.append(nodes[path])
        nodes[path].arguments[:] = [value]
    return nodes[()]
