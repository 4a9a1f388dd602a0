"""Parses the syntax of a Caddyfile, with its variables, snippets and imports. No I/O.

``caddy adapt`` is not used, because the program may belong to another user or to a container.
"""

import posixpath
import re
from collections.abc import Iterator
from itertools import count

from engine.observe.topology.proxy.directives import (
    ConfigSource,
    Directive,
    require_count,
    require_depth,
)

MAX_VALUE_CHARS, MAX_ARGUMENTS = 1_024, 64
_VARIABLE = re.compile(r"\{\$(\w+)(?::([^{}]*))?\}")
_ARGUMENT = re.compile(r"\{args[.\[](\d{1,2})\]?\}")
_TOKEN = re.compile(
    r'#[^\n]*|\\\r?\n|\n|"(?:[^"\\]|\\.)*+"?|`[^`]*+`?|<<([\w-]+)\r?\n.*?(?:\n[ \t]*\1|\Z)|\S+',
    re.DOTALL,
)


class Caddyfile:
    """The reader of one Caddyfile and its imports."""

    def __init__(self, source: ConfigSource) -> None:
        self._source = source
        self._snippets: dict[str, list[Directive]] = {}
        self._counter = count()
        self._variables = dict(source.environment)
        for path in source.options("--envfile"):
            for text in source.include(posixpath.join(source.directory, path)):
                for name, value in re.findall(r"(?m)^(?:export )?(\w+)=(.*)", text):
                    self._variables.setdefault(name, value.strip("\"' \r"))

    def blocks(self, path: str, text: str) -> list[Directive]:
        """Return the blocks of the sites, and that of the global options, which has no name.

        Raises:
            Malformed: The syntax is invalid.
        """
        found = list(self._expand(self._parse(text), path, [], 0))
        start = int(bool(found) and not found[0].name)
        if found[start:] and not found[start].children:  # A single site needs no braces.
            return [*found[:start], found[start]._replace(children=found[start + 1 :])]
        return found

    def _parse(self, text: str) -> list[Directive]:
        text = _VARIABLE.sub(
            lambda it: self._variables.get(it[1], it[2] or "")[:MAX_VALUE_CHARS], text
        )
        stack, words = [list[Directive]()], list[str]()
        for token in (it[0] for it in _TOKEN.finditer(text + "\n")):
            require_count(self._counter)
            if token.startswith(("#", "\\\n", "\\\r")) or (
                token.isspace() and words and words[-1].endswith(",")
            ):
                continue
            if token not in ("\n", "{", "}"):
                words.append(token[1:-1] if token[0] in '"`' else token)
                continue
            _end_line(stack, words, token, self._source)
            words = []
        if len(stack) > 1:
            self._source.reject("a block is not closed")
        return stack[0]

    def _expand(
        self, block: list[Directive], path: str, values: list[str], depth: int
    ) -> Iterator[Directive]:
        require_depth(depth)
        for it in block:
            name, *words = [*self._fill([it.name, *it.arguments], values)] or [""]
            if name.startswith(("(", "&(")):
                self._snippets[name.strip("&()")] = it.children[1:]
            elif name not in ("import", "invoke") or not words:
                yield Directive(
                    name, words, list(self._expand(it.children, path, values, depth + 1))
                )
            elif words[0] in self._snippets or name == "invoke":
                yield from self._expand(
                    self._snippets.get(words[0], []), path, words[1:], depth + 1
                )
            else:
                pattern = posixpath.join(posixpath.dirname(path), words[0])
                for file in self._source.find(pattern) or [pattern]:
                    for text in self._source.include(file):
                        yield from self._expand(self._parse(text), file, words[1:], depth + 1)

    def _fill(self, words: list[str], values: list[str]) -> Iterator[str]:
        for word in (it for each in words for it in (values if each == "{args[:]}" else [each])):
            require_count(self._counter)
            filled = _ARGUMENT.sub(
                lambda it: "".join(values[int(it[1]) :][:1]), word, MAX_ARGUMENTS
            )
            yield filled[:MAX_VALUE_CHARS]


def _end_line(
    stack: list[list[Directive]], words: list[str], end: str, source: ConfigSource
) -> None:
    if words or end == "{":
        stack[-1].append(Directive("".join(words[:1]), words[1:], []))
    if end == "{":
        # The placeholder tells an empty block from a line without one.
        stack.append(stack[-1][-1].children)
        stack[-1].append(Directive("{", [], []))
    elif end == "}" and len(stack) == 1:
        source.reject("a file has an unexpected '}'")
    elif end == "}":
        stack.pop()
