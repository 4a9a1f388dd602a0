"""The tree of directives that the parsers build. No I/O."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from engine.core.codec import Malformed

MAX_DEPTH = 32
"""The limit for blocks and includes within each other."""
Include = Callable[[str], Iterable[str]]
"""Returns the text of each file that matches an absolute pattern."""


class ConfigSource(NamedTuple):
    """How a proxy was started, and the access to its files."""

    main_files: Sequence[str]
    include: Include
    words: Sequence[str]
    environment: Mapping[str, str]
    directory: str
    """The directory at which relative paths start. Empty if it is compiled into the program."""


class Directive(NamedTuple):
    """A statement or a block. Its name is in lower case."""

    name: str
    arguments: list[str]
    children: list["Directive"]

    def blocks(self, name: str) -> list["Directive"]:
        """Return the children with this name."""
        return [it for it in self.children if it.name == name]

    def values(self, name: str) -> list[list[str]]:
        """Return the arguments of each child with this name that has any."""
        return [it.arguments for it in self.blocks(name) if it.arguments]

    def value(self, name: str) -> str:
        """Return the first argument of the last child with this name, or an empty string."""
        return next((it[0] for it in reversed(self.values(name))), "")

    def descendants(self) -> Iterator["Directive"]:
        """Yield the directives at any depth below this one."""
        for it in self.children:
            yield it
            yield from it.descendants()


def require_depth(depth: int) -> None:
    """Refuse a configuration that includes itself or is nested too deeply.

    Raises:
        Malformed: ``depth`` exceeds the limit.
    """
    if depth > MAX_DEPTH:
        raise Malformed(f"blocks or includes are nested more than {MAX_DEPTH} deep")
