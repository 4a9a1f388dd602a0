"""Edits each text in the JSON values of a machine's recording, also inside JSON documents. No I/O."""

import json
import zlib
from collections.abc import Callable
from typing import Any, NamedTuple, cast

from engine.host.recording import StoredAnswer

MAX_UNPACKED_BYTES = 4 << 20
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
        """Return an edited copy of a value from ``engine.host.values``."""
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
                return {"tuple": self._pair(key, it)}
            case {"dict": list(pairs)}:
                return {"dict": [self._pair(*it) for it in cast("list[list[object]]", pairs)]}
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
        except (ValueError, RecursionError):
            return None
        return text if edited == found else json.dumps(edited) + "\n" * text.endswith("\n")

    def member(self, found: Any, name: str = "") -> Any:  # noqa: ANN401 - A JSON value.
        """Return an edited copy of plain JSON. The members of an object such as ``passwords`` keep its name."""
        match found:
            case str():
                return self.text(found, name)
            case list():
                return [self.member(it, name) for it in self._items(found)]
            case dict():
                is_group = name.lower().endswith(("passwords", "secrets", "tokens"))
                members = cast("dict[str, object]", found)
                # In a list of variables, each has the members "name" and "value".
                names = {"value": own} if isinstance(own := members.get("name"), str) else {}
                return {
                    key: self.member(it, name if is_group else names.get(key, key))
                    for key, it in members.items()
                }
            case int() if "passw" in name.lower() and found > 99:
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

    def _pair(self, key: object, value: object) -> list[object]:
        return [self.value(key), self.value(value, key if isinstance(key, str) else "")]


def path_of(answer: StoredAnswer) -> str:
    """Return the first argument of a reading, which is the path for the readings of files."""
    match answer.subject:
        case [{"path": path}, *_] | [path, *_]:
            return str(cast(object, path))
        case _:
            return ""
