"""Edits each text in the JSON values of a machine's recording, also inside JSON documents. No I/O."""

import json
import re
import zlib
from collections.abc import Callable
from typing import Any, NamedTuple, cast

from engine.observe.host.recording import StoredAnswer

MAX_UNPACKED_BYTES = 4 << 20
VARIABLE = "$"
"""Precedes a name that a user has chosen: that of a variable, a label or a tag."""
LOG_LINE = re.compile(
    r"\[?(?:\d{4}[-/]\d\d|\d\d?[-/ ][A-Z][a-z]{2}\b|[A-Z][a-z]{2} [A-Z \d][a-z\d]+ |\d+:[A-Z] \d\d |\d\d:\d\d:\d\d )"
    r"|\S+(?: \S+){2,3} \[\d\d/"
)
_VARIABLE_GROUPS = ("env", "environment", "variables", "labels", "annotations", "options", "tags")
_GZIP_MAGIC, _GZIP = b"\x1f\x8b", 16 + zlib.MAX_WBITS


class TextEditor(NamedTuple):
    """What is done to the texts of a value."""

    text: Callable[[str, str], str]
    """Takes a text, and the name of the field, variable or header that has it."""
    content: Callable[[str, str], str] | None = None
    """Replaces ``text`` for bytes."""
    words: Callable[[list[str]], list[str]] = list
    """Takes each list of texts first, because it may be a command."""

    def value(self, stored: Any, name: str = "") -> Any:  # noqa: ANN401 - A JSON value.
        """Return an edited copy of a value from ``engine.observe.host.values``."""
        match stored:
            case str():
                return self.text(stored, name)
            case list():
                return [self.value(it, name) for it in self._items(stored)]
            case {"enum": _}:
                return cast(object, stored)
            case {"class": [str(kind), dict(fields)]}:
                named = cast("dict[str, object]", fields).items()
                return {"class": [kind, {key: self.value(it, key) for key, it in named}]}
            case {"bytes": str(content)}:
                return {"bytes": self._bytes(content, name)}
            case {"tuple": [str(key), str(it)]} if not key.startswith("-"):
                return {"tuple": self._pair(key, it, key)}
            case {"dict": list(pairs)}:
                rows = cast("list[list[object]]", pairs)
                label = next((it for key, it in rows if key in ("name", "Key")), None)
                return {
                    "dict": [self._pair(key, it, _name_of(key, name, label)) for key, it in rows]
                }
            case dict():
                return {
                    key: self.value(it, name)
                    for key, it in cast("dict[str, object]", stored).items()
                }
            case _:
                return stored

    def document(self, text: str) -> str | None:
        """Return a JSON document with its texts edited, or None if ``text`` is none."""
        if text[:1] not in ("{", "["):
            return None
        try:
            found = json.loads(text)
            edited = self.member(found)
        except ValueError, RecursionError:
            return None
        return text if edited == found else json.dumps(edited) + "\n" * text.endswith("\n")

    def member(self, found: Any, name: str = "") -> Any:  # noqa: ANN401 - A JSON value.
        """Return an edited copy of plain JSON."""
        match found:
            case str():
                return self.text(found, name)
            case list():
                return [self.member(it, name) for it in self._items(found)]
            case dict():
                members = cast("dict[str, object]", found)
                label = members.get("name")
                return {
                    key: self.member(it, _name_of(key, name, label)) for key, it in members.items()
                }
            case int() if found > 99:
                return found if (edited := self.text(str(found), name)) == str(found) else edited
            case _:
                return found

    def _bytes(self, content: str, name: str) -> str:
        """Edit bytes. A compressed page is stored without compression, so that a person can read it."""
        edit, packed = self.content or self.text, content.encode(errors="surrogateescape")
        if not packed.startswith(_GZIP_MAGIC):
            return edit(content, name)
        reader, writer = zlib.decompressobj(_GZIP), zlib.compressobj(0, wbits=_GZIP)
        try:
            text = reader.decompress(packed, MAX_UNPACKED_BYTES).decode(errors="surrogateescape")
        except zlib.error:
            return (_GZIP_MAGIC + bytes(16)).decode(errors="surrogateescape")  # It stays invalid.
        stored = writer.compress(edit(text, name).encode(errors="surrogateescape"))
        stored += writer.flush(zlib.Z_FINISH if reader.eof else zlib.Z_SYNC_FLUSH)
        return stored.decode(errors="surrogateescape")

    def _items(self, items: Any) -> list[Any]:  # noqa: ANN401 - A JSON list.
        return self.words(items) if all(isinstance(it, str) for it in items) else list(items)

    def _pair(self, key: object, value: object, name: str) -> list[object]:
        return [self.value(key), self.value(value, name)]


def _name_of(key: object, parent: str, label: object) -> str:
    """Return the name by which a member is judged. In a list of variables, each has a ``label`` and a value."""
    if parent.lower().endswith(("passwords", "secrets", "tokens")) and key not in (
        "name",
        "valueFrom",
    ):
        return parent
    if isinstance(label, str) and key in ("value", "Value"):
        return VARIABLE + label
    return (
        VARIABLE * parent.lower().endswith(_VARIABLE_GROUPS) + key if isinstance(key, str) else ""
    )


def path_of(answer: StoredAnswer) -> str:
    """Return the first argument of a reading, which is the path for the readings of files."""
    match answer.subject:
        case [{"path": path}, *_] | [path, *_]:
            return str(cast(object, path))
        case _:
            return ""
