"""Reads settings under their current and their former names.

The structs' encoded fields have the former names, because they are signed and stored.
"""

import re
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any, Literal

from engine.core.codec import Malformed
from engine.core.io.toml_files import read_toml
from engine.migrations.tables import read_rows

FileKind = Literal["settings", "fleet", "policy", "soak"]
Key = tuple[str, ...]

_MESSAGE_PART = re.compile(
    r"""
      (?P<keys>(?<=\bat\ )`[^`]*` | (?<=required\ field\ )`\w+`
        | (?<=did\ you\ mean\ )'\w+' | (?<=unknown\ field\ )'\w+' | '\w+'(?=\ stands\ here\ too))
    | '[^']*' | "[^"]*" | `[^`]*` | resources\.[\w-]+ | [\w.-]*/[\w./-]*  # Values, not keys.
    | (?P<word>(?<![\w-])(?:dial(?=s?\b)|(?:knob|objective|within_s|most_replicas)\b)
        | (?:^|(?<=[:,]\ ))\w+(?=[:,]|\ is\ |\ has\ |\ must\ |\ begins\ ))
    """,
    re.VERBOSE,
)
"""The parts of a validation error. A key that is also an English word counts only at the start of a clause."""


@cache
def standard_names(kind: FileKind) -> dict[Key, dict[str, str]]:
    """Return, for each table of a kind of file, the standard name of each renamed field."""
    found: dict[Key, dict[str, str]] = {}
    for row_kind, key, name in read_rows("renamed_settings.txt"):
        if row_kind == kind:
            *table, field = key.split(".")
            found.setdefault(tuple(table), {})[field] = name
    return found


class AliasedToml:
    """A parsed file whose keys are mapped to the struct fields, and the spellings that its author used."""

    def __init__(self, written: Mapping[str, Any], kind: FileKind) -> None:
        """Map the keys of ``written``.

        Raises:
            Malformed: The file has both spellings of a key.
        """
        self._renamed = standard_names(kind)
        self._names = {old: new for it in self._renamed.values() for old, new in it.items()}
        self._tables = {it[:end] for it in self._renamed for end in range(len(it) + 1)}
        # By field: the first place where the file has its old name, and its standard name.
        self._old: dict[str, str] = {}
        self._new: dict[str, str] = {}
        self.tables: dict[str, Any] = self._mapped(written, (), "")
        for field, key_path in self._old.items():
            if field in self._new:
                raise Malformed(
                    f"{key_path} and {self._new[field]} are two spellings of one setting. "
                    f"Use only {self._names[field]} in this file"
                )

    @property
    def old_names(self) -> dict[str, str]:
        """The old names that the file uses, each with its standard name."""
        return {field: self._names[field] for field in self._old}

    def key(self, field: str) -> str:
        """Return the file's spelling of ``field``.

        A field that the file lacks gets its standard name, unless the file uses old names.
        """
        is_standard = field in self._new or not self._old
        return self._names.get(field, field) if is_standard else field

    def as_written(self, error: object) -> str:
        """Return the text of a validation error with each key spelled as in the file."""

        def respelled(part: re.Match[str]) -> str:
            if part.lastgroup is None:
                return part[0]
            return re.sub(r"\w+", lambda word: self.key(word[0]), part[0])

        return _MESSAGE_PART.sub(respelled, str(error))

    def _mapped(self, value: Any, table: Key, key_path: str) -> Any:  # noqa: ANN401 -- whatever TOML can hold
        if table not in self._tables:
            return value
        if isinstance(value, list):
            return [
                self._mapped(it, table, key_path) if isinstance(it, dict) else it for it in value
            ]
        if not isinstance(value, Mapping):
            return value
        renamed = self._renamed.get(table, {})
        fields = {new: old for old, new in renamed.items()}
        mapped = {}
        for key, item in value.items():
            field: str = fields.get(key) or key
            if field in renamed:
                (self._old if key == field else self._new).setdefault(field, f"{key_path}{key}")
            inner = (*table, "*") if (*table, "*") in self._tables else (*table, field)
            mapped[field] = self._mapped(item, inner, f"{key_path}{key}.")
        return mapped


def read_aliased_toml(path: Path, kind: FileKind) -> AliasedToml:
    """Read a TOML file that may use standard names and old names.

    Raises:
        OSError: The file cannot be read.
        Malformed: The file is not TOML, or has both spellings of a key.
    """
    written = read_toml(path)
    try:
        return AliasedToml(written, kind)
    except Malformed as error:
        raise Malformed(f"{path}: {error}") from None
