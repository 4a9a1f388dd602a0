"""Edits of a user's TOML that keep its comments, order, quotes and line endings. No I/O."""

import tomllib
from collections.abc import Iterator, MutableMapping, MutableSequence
from typing import Any

import tomlkit
from tomlkit.container import Container
from tomlkit.exceptions import TOMLKitError
from tomlkit.items import InlineTable, Item, String, Table

from engine.core.codec import Malformed
from engine.core.io.toml_files import BOM, parse_toml, styled_like

Row = MutableMapping[str, Any]


class EditableToml:
    """An editable TOML file, split at its table headers into separate tomlkit documents.

    In a single document tomlkit would move all ``[[service]]`` tables together, away from their comments.
    """

    def __init__(self, text: str) -> None:
        """Parse ``text``.

        Raises:
            Malformed: The text is not TOML, or is too large.
        """
        self._original = text
        plain = text.removeprefix(BOM).replace("\r\n", "\n")
        parse_toml(plain)
        try:
            self.sections = [tomlkit.parse(it) for it in _sections(plain)]
        except TOMLKitError as error:
            raise Malformed(f"the TOML cannot be edited: {error}. Change it by hand") from None
        self._unchanged = self._plain()

    def rows(self, name: str) -> Iterator[Row]:
        """Yield each ``[[name]]`` table of the file. Subtables with their own header are not included."""
        for section in self.sections:
            rows = section.get(name)
            if isinstance(rows, MutableSequence):
                yield from (it for it in rows if isinstance(it, MutableMapping))

    def text(self) -> str:
        """Return the edited text."""
        plain = self._plain()
        return self._original if plain == self._unchanged else styled_like(plain, self._original)

    def _plain(self) -> str:
        return "".join(it.as_string() for it in self.sections)


def string_like(value: str, original: object) -> String:
    """Return ``value`` as a TOML string, with the same kind of quotes as ``original`` if possible."""
    is_literal = isinstance(original, String) and original.as_string().startswith("'")
    return tomlkit.string(value, literal=is_literal and value.isprintable() and "'" not in value)


def add_key(table: Row, key: str, value: Item) -> None:
    """Add a key at the end of ``table``, indented like its first key."""
    first = next(iter(table.values()), None)
    table[key] = value
    if isinstance(table, Table) and isinstance(first, Item) and "\n" not in first.trivia.indent:
        value.trivia.indent = first.trivia.indent


def rename_key(table: Row, old: str, new: str) -> None:
    """Rename the key ``old`` of a TOML table to ``new``, keeping its position in the file.

    Only the table's text output is updated, so ``table`` must not be edited afterwards.
    """
    container = table.value if isinstance(table, Table | InlineTable) else table
    assert isinstance(container, Container)
    # tomlkit has no public way to rename. Removing and adding the key would move it to the end.
    index = next(at for at, (key, _) in enumerate(container.body) if key == old)
    item = container.body[index][1]
    if isinstance(item, Table):
        item.invalidate_display_name()
    container.body[index] = (tomlkit.key(new), item)


def _sections(text: str) -> Iterator[str]:
    """Split TOML text into one section per table header.

    The comments and blank lines above a header belong to that header's section.
    """
    lines = [f"{it}\n" for it in text.split("\n")]
    lines[-1] = lines[-1].removesuffix("\n")
    start = content_end = 0
    for number, line in enumerate(lines):
        stripped = line.strip()
        # A line in a multi-line list or string can look like a header. In that case the text before
        # it does not parse.
        if stripped.startswith("[") and _is_complete(section := "".join(lines[start:content_end])):
            yield section
            start = content_end
        if stripped and (not stripped.startswith("#") or stripped.endswith(('"""', "'''"))):
            content_end = number + 1
    yield "".join(lines[start:])


def _is_complete(text: str) -> bool:
    try:
        tomllib.loads(text)
    except tomllib.TOMLDecodeError:
        return False
    return True
