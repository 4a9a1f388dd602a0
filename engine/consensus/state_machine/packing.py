"""Deterministic serialization of the state machine's values for snapshots. No I/O.

Unlike ``engine.core.codec``, it preserves what the state machine depends on: the order of dicts, and
whether a value is a list, a tuple or a set. A type table lists each struct with its fields, so data
from a release with different fields is rejected instead of misread.
"""

import sys
from collections import deque
from collections.abc import Callable
from enum import Enum

import msgspec

from engine.consensus.state_machine.operation_sizes import ADDED_FIELDS
from engine.core.codec import Malformed
from engine.migrations.tables import current_class_name, stored_class_name, stored_field_name

_TUPLE, _LIST, _SET, _DICT, _DEQUE, _ENUM, _VALUE, _STATE, _NAMED = range(9)
_PLAIN = frozenset({type(None), bool, int, str, bytes, float})
_ALLOWED_MODULE_PREFIX = "engine."
"""Only classes from modules with this prefix may appear in the type table."""


class Packer:
    """Serializes any number of values with one shared type table."""

    def __init__(self) -> None:
        self.kinds: dict[str, tuple[str, ...]] = {}
        """The type table: the fields of each class by its qualified name, in order of first use."""
        self._type_indexes: dict[type, int] = {}

    def pack(self, value: object) -> object:
        """Convert ``value`` to plain values. Equal values give the same result under any hash seed.

        Raises:
            TypeError: The value contains a type that the state may not hold.
        """
        kind, pack = type(value), self.pack
        if kind in _PLAIN:
            return value
        match value:
            case Enum():
                return [_ENUM, self._type_index(kind), value.value]
            case dict():
                return [_DICT, *(pack(part) for pair in value.items() for part in pair)]
            case list():
                return [_LIST, *map(pack, value)]
            case tuple() if hasattr(value, "_fields"):
                return [_NAMED, self._type_index(kind), *map(pack, value)]
            case tuple():
                return [_TUPLE, *map(pack, value)]
            case set() | frozenset():
                return [_SET, kind is frozenset, *map(pack, sorted(value))]
            case deque():
                return [_DEQUE, value.maxlen, *map(pack, value)]
            case msgspec.Struct() if value.__struct_config__.frozen:
                return [_VALUE, self._type_index(kind), value]
            case msgspec.Struct():
                fields = (pack(getattr(value, name)) for name in value.__struct_fields__)
                return [_STATE, self._type_index(kind), *fields]
            case _:
                raise TypeError(f"a {kind.__name__} cannot be stored in a snapshot")

    def _type_index(self, kind: type) -> int:
        index = self._type_indexes.get(kind)
        if index is None:
            index = self._type_indexes[kind] = len(self.kinds)
            self.kinds[_name_of(kind)] = _fields_of(kind)
        return index


def make_unpacker(kinds: dict[str, tuple[str, ...]]) -> Callable[[object], object]:
    """Return a function that deserializes the values that a ``Packer`` serialized, given its table of types.

    Raises:
        Malformed: This release lacks one of the classes, or its fields differ.
    """
    known = [_resolve_class(name, fields) for name, fields in kinds.items()]

    def unpack(packed: object) -> object:
        if not isinstance(packed, list):
            return packed
        code, *rest = packed
        match code:
            case 0:
                return tuple(map(unpack, rest))
            case 1:
                return list(map(unpack, rest))
            case 2:
                return (frozenset if rest[0] else set)(map(unpack, rest[1:]))
            case 3:
                parts = list(map(unpack, rest))
                return dict(zip(parts[::2], parts[1::2], strict=True))
            case 4:
                return deque(map(unpack, rest[1:]), maxlen=rest[0])
            case 5:
                return known[rest[0]](rest[1])
            case 6:
                return msgspec.convert(rest[1], known[rest[0]])
            case 7 | 8:
                return known[rest[0]](*map(unpack, rest[1:]))
            case _:
                raise Malformed(f"unknown type code {code!r}")

    return unpack


def _name_of(kind: type) -> str:
    return stored_class_name(f"{kind.__module__}:{kind.__qualname__}")


def _fields_of(kind: type) -> tuple[str, ...]:
    """Return a type's fields as first released, so that an added field changes no signed digest."""
    fields = getattr(kind, "__struct_fields__", getattr(kind, "_fields", ()))
    added = ADDED_FIELDS.get(kind, ())
    return tuple(stored_field_name(kind, it) for it in fields if it not in added)


def _resolve_class(name: str, fields: tuple[str, ...]) -> type:
    """Return the already imported class with this qualified name, after checking its fields."""
    module, _, called = current_class_name(name).partition(":")
    found = (
        getattr(sys.modules.get(module), called, None)
        if module.startswith(_ALLOWED_MODULE_PREFIX)
        else None
    )
    if not isinstance(found, type) or not issubclass(found, msgspec.Struct | Enum | tuple):
        raise Malformed(f"this release has no class {name}")
    if _fields_of(found) != tuple(fields):
        raise Malformed(f"{called} has different fields in this release")
    return found
