"""The tree of directives that the parsers build. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from engine.core.codec import Malformed

MAX_DEPTH = 32
"""The limit for blocks and includes within each other."""
MAX_STEPS = 500_000
"""The limit for the values that aliases, snippets and named conditions expand to."""
Include = Callable[[str], Iterable[str]]
"""Returns the text of each file that matches an absolute pattern."""


class Container(NamedTuple):
    """A container whose labels may configure a proxy."""

    name: str
    labels: Mapping[str, str]
    addresses: Mapping[str, str]
    """Its IP address in each network. Empty while it is stopped."""
    ports: frozenset[int]
    image: str = ""
    former_labels: Mapping[str, str] = {}


class FileQuery(NamedTuple):
    """A search for files in a directory that a proxy serves."""

    directory: str
    names: str
    """A regular expression for a file's name. It never comes from a configuration."""
    is_recursive: bool = False


HoldsFiles = Callable[[FileQuery], bool | None]
"""Checks whether a search finds a file. Returns None if that is unknown."""


class ConfigSource(NamedTuple):
    """How a proxy was started, and the access to its files."""

    main_files: Sequence[str]
    include: Include
    words: Sequence[str]
    environment: Mapping[str, str]
    directory: str
    """The directory at which relative paths start. Empty if it is compiled into the program."""
    find: Callable[[str], list[str]]
    """Returns the files that ``include`` would read for a pattern."""
    containers: Callable[[str], Sequence[Container]]
    """Returns the containers at a Docker endpoint."""
    is_lenient: bool = False
    """Whether to read on after a syntax error, to find the files of a configuration that is broken."""
    holds: HoldsFiles = lambda _: None

    def reject(self, reason: str) -> None:
        """Report a syntax error after which the parser can continue.

        Raises:
            Malformed: The source is not lenient.
        """
        if not self.is_lenient:
            raise Malformed(reason)

    def options(self, *names: str) -> list[str]:
        """Return the values of these command-line options. The case of long options is ignored."""
        words = (
            it
            for word in self.words
            for it in (word.split("=", 1) if word.startswith("-") else [word])
        )
        return [it for key, it in pairwise(words) if (key.lower() if key[2:] else key) in names]


class Directive(NamedTuple):
    """A statement or a block. Its name is in lower case."""

    name: str
    arguments: list[str]
    children: list[Directive]

    def blocks(self, name: str) -> list[Directive]:
        """Return the children with this name."""
        return [it for it in self.children if it.name == name]

    def values(self, name: str) -> list[list[str]]:
        """Return the arguments of each child with this name that has any."""
        return [it.arguments for it in self.blocks(name) if it.arguments]

    def value(self, name: str) -> str:
        """Return the first argument of the last child with this name, or an empty string."""
        return next((it[0] for it in reversed(self.values(name))), "")

    def words(self, name: str) -> list[str]:
        """Return the arguments of all children with this name."""
        return [it for each in self.values(name) for it in each]

    def at(self, *path: str) -> Directive:
        """Return one block with the children of all blocks at ``path``."""
        children = self.children
        for name in path:
            children = [it for each in children if each.name == name for it in each.children]
        return Directive("", [], children)

    def descendants(self) -> Iterator[Directive]:
        """Yield the directives at any depth below this one."""
        for it in self.children:
            yield it
            yield from it.descendants()

    def all_words(self, name: str = "") -> Iterator[str]:
        """Yield the arguments of the directives at any depth, or of those with this name."""
        for it in self.descendants():
            if name in ("", it.name):
                yield from it.arguments


def require_depth(depth: int) -> None:
    """Refuse a configuration that includes itself or is nested too deeply.

    Raises:
        Malformed: ``depth`` exceeds the limit.
    """
    if depth > MAX_DEPTH:
        raise Malformed(f"blocks or includes are nested more than {MAX_DEPTH} deep")


def require_count(counter: Iterator[int]) -> None:
    """Count one step, and refuse a configuration that expands to too many.

    Raises:
        Malformed: The count exceeds the limit.
    """
    if next(counter) > MAX_STEPS:
        raise Malformed(f"it expands to more than {MAX_STEPS:,} values")
