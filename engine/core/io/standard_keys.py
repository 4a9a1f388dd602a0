"""JSON output that has a standard key beside each released key with a former name. No I/O.

A released field cannot be renamed, because it is stored and other programs read it. Its struct
instead maps it to a standard name in the class variable ``STANDARD_KEYS``. Only output for users
and clients goes through this module, so nothing that is stored, signed or hashed has these keys.
"""

from typing import Any

import msgspec

_CONTAINERS = (dict, list, tuple)


def with_standard_keys(value: object) -> object:
    """Return ``msgspec.to_builtins(value)`` with each standard key directly after its former name."""
    return _add_keys(value, msgspec.to_builtins(value))


def _add_keys(value: object, plain: Any) -> object:  # noqa: ANN401 -- it has the shape of ``value``
    if isinstance(value, msgspec.Struct) and isinstance(plain, dict):
        return _struct_fields(value, plain)
    if isinstance(value, dict):
        return dict(
            zip(plain, map(_add_keys, value.values(), plain.values(), strict=False), strict=True)
        )
    if isinstance(value, list | tuple):
        return list(map(_add_keys, value, plain, strict=False))
    return plain


def _struct_fields(value: msgspec.Struct, plain: dict[str, object]) -> dict[str, object]:
    standard_keys: dict[str, str] = getattr(value, "STANDARD_KEYS", {})
    fields = {}
    for key, item in plain.items():
        if item and isinstance(item, _CONTAINERS):
            attribute = value.__struct_fields__[value.__struct_encode_fields__.index(key)]
            fields[key] = _add_keys(getattr(value, attribute), item)
        else:
            fields[key] = item
        if key in standard_keys:
            fields[standard_keys[key]] = fields[key]
    return fields
