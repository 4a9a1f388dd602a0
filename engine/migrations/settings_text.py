"""Rewrites a TOML file's text with the current names of its settings. No I/O."""

from collections.abc import Mapping
from contextlib import suppress

from tomlkit.container import Container
from tomlkit.items import InlineTable, Table

from engine.core.codec import Malformed
from engine.core.io.toml_editing import EditableToml, rename_key
from engine.core.io.toml_files import parse_toml
from engine.migrations.settings import AliasedToml, FileKind, Key, standard_names


def with_current_names(text: str, kind: FileKind) -> str:
    """Return TOML ``text`` with the current name of each setting, keeping its comments and order.

    Raises:
        Malformed: The text is not TOML, or cannot be rewritten without changing its meaning.
    """
    former = AliasedToml(parse_toml(text), kind)
    if not former.old_names:
        return text
    document = EditableToml(text)
    for section in document.sections:
        _rename_keys(section, (), standard_names(kind))
    rewritten = document.text()
    with suppress(Malformed):
        current = AliasedToml(parse_toml(rewritten), kind)
        if not current.old_names and current.tables == former.tables:
            return rewritten
    renames = ", ".join(f"{old} to {new}" for old, new in former.old_names.items())
    raise Malformed(f"the TOML cannot be edited. Rename {renames} by hand")


def _rename_keys(value: object, table: Key, names: Mapping[Key, Mapping[str, str]]) -> None:
    """Rename the keys in ``value``, a part of a tomlkit document whose former path is ``table``."""
    if isinstance(value, list):
        for row in value:
            _rename_keys(row, table, names)
    if not isinstance(value, Container | Table | InlineTable):
        return  # A value, or a table made of several dotted keys, which tomlkit cannot edit.
    if isinstance(value, Table):
        value.display_name = None  # Otherwise tomlkit keeps the header as it was written.
    renamed = names.get(table, {})
    fields = {new: old for old, new in renamed.items()}
    for key, item in list(value.items()):
        field = "*" if (*table, "*") in names else fields.get(key) or key
        _rename_keys(item, (*table, field), names)
    for key in renamed.keys() & value.keys():
        rename_key(value, key, renamed[key])
