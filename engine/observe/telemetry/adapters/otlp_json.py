"""Conversion of OTLP's JSON encoding to protobuf messages. No I/O.

OTLP encodes trace and span IDs in hexadecimal, unlike protobuf's standard JSON mapping. The
protobuf library's JSON parser also takes a millisecond per span, and would block for eight seconds
on one collector batch.
"""

import base64
import binascii
from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any, NamedTuple

from google.protobuf.descriptor import Descriptor, EnumDescriptor, FieldDescriptor

from engine.core.codec import Malformed

_IDS = frozenset({"trace_id", "span_id", "parent_span_id"})
_INTEGER_TYPES = frozenset(
    {
        *(FieldDescriptor.TYPE_INT32, FieldDescriptor.TYPE_INT64, FieldDescriptor.TYPE_UINT32),
        *(FieldDescriptor.TYPE_UINT64, FieldDescriptor.TYPE_SINT32, FieldDescriptor.TYPE_SINT64),
        *(FieldDescriptor.TYPE_FIXED32, FieldDescriptor.TYPE_FIXED64),
        *(FieldDescriptor.TYPE_SFIXED32, FieldDescriptor.TYPE_SFIXED64),
    }
)
_FLOAT_TYPES = frozenset({FieldDescriptor.TYPE_FLOAT, FieldDescriptor.TYPE_DOUBLE})


# ``Any`` is used here and below because message constructors accept fields of every type.
class _Field(NamedTuple):
    name: str
    value_of: Callable[[Any], Any] | None
    """Converter for the field's value, or None if the JSON value can be used as it is."""


class _MessageSchema(dict[str, _Field]):
    """The fields of one message type, by JSON name and by protobuf name."""


def fields_of(kind: Descriptor, found: object) -> dict[str, Any]:
    """Convert a decoded JSON object to constructor arguments for the given protobuf message type.

    Unknown fields are ignored. The caller must limit the nesting depth.

    Raises:
        Malformed: The input is not a JSON object, or a value has the wrong type.
    """
    return _object(_schema_of(kind), found)


def _object(form: _MessageSchema, found: object) -> dict[str, Any]:
    if not isinstance(found, dict):
        raise Malformed("the request and each of its parts must be JSON objects")
    fields = {}
    for key, value in found.items():
        if value is not None and key in form:
            name, value_of = form[key]
            fields[name] = value_of(value) if value_of is not None else value
    return fields


@lru_cache(maxsize=8)
def _schema_of(kind: Descriptor) -> _MessageSchema:
    """Build the schema of a message type and its nested types, which may be recursive."""
    forms, todo = {kind.full_name: _MessageSchema()}, [kind]
    while todo:
        outer = todo.pop()
        for field in outer.fields:
            part = field.message_type
            if part is not None and part.full_name not in forms:
                forms[part.full_name] = _MessageSchema()
                todo.append(part)
            value_of = (
                _reader_of(field) if part is None else partial(_object, forms[part.full_name])
            )
            if field.is_repeated:
                value_of = partial(_each, value_of, field.name)
            known = _Field(field.name, value_of)
            forms[outer.full_name] |= {field.name: known, field.json_name: known}
    return forms[kind.full_name]


def _reader_of(field: FieldDescriptor) -> Callable[[Any], Any] | None:
    if field.enum_type is not None:
        return partial(_parse_enum, field.enum_type)
    if field.type == FieldDescriptor.TYPE_BYTES:
        return _id if field.name in _IDS else _bytes
    if field.type in _INTEGER_TYPES:
        return _parse_integer
    return float if field.type in _FLOAT_TYPES else None


def _each(value_of: Callable[[Any], Any] | None, name: str, values: object) -> list[Any]:
    if not isinstance(values, list):
        raise Malformed(f"{name} must be a list")
    if value_of is not None:
        # Convert in place to save memory.
        for index, value in enumerate(values):
            values[index] = value_of(value)
    return values


def _parse_integer(value: object) -> int:
    """Parse an integer. Protobuf's JSON mapping encodes 64-bit integers as strings."""
    if type(value) is int or isinstance(value, str):
        return int(value)
    if isinstance(value, float) and value.is_integer():
        return int(value)
    raise Malformed(f"{str(value)[:40]!r} is not an integer")


def _parse_enum(kind: EnumDescriptor, value: object) -> int:
    """Parse an enum value by number or by name. An unknown name gives 0 (unspecified)."""
    if isinstance(value, str):
        known = kind.values_by_name.get(value)
        return known.number if known is not None else 0
    return _parse_integer(value)


def _bytes(value: str) -> bytes:
    return base64.urlsafe_b64decode(value + "=" * (-len(value) % 4))


def _id(value: object) -> bytes:
    try:
        return bytes.fromhex(str(value))
    except binascii.Error, ValueError:
        raise Malformed(f"the id {str(value)[:40]!r} is not hexadecimal") from None
