"""Applies the output redactor to every field of a value. No I/O."""

import copy
from collections.abc import Callable
from typing import Any, cast

import msgspec

from engine.core.redaction import redact_output


def redact_fields[Value](value: Value) -> Value:
    """Return ``value`` with every text in it redacted. Bytes, such as signed data, stay as they are."""
    return FieldRedactor().redact(value)


class FieldRedactor:
    """Redacts successive versions of an immutable value, and skips the parts that have not changed."""

    def __init__(
        self,
        keeps: Callable[[msgspec.Struct], bool] = lambda _: False,
        edit: Callable[[str], str] = redact_output,
    ) -> None:
        """``keeps`` selects the structs that must stay exact, such as the target of a fix."""
        self._keeps, self._edit = keeps, edit
        self._clean: object = None

    def redact[Value](self, value: Value) -> Value:
        """Return the redacted value. A part without secrets stays the same object."""
        self._clean = self._visit(value, self._clean)
        return cast("Value", self._clean)

    def _visit(self, value: Any, clean: Any) -> object:  # noqa: ANN401 - Any field.
        """Redact ``value``, given the result for the same field of the previous version."""
        kind: type[Any] = value.__class__
        if kind is str:
            return value if (text := self._edit(value)) == value else text
        if (
            kind is int
            or kind is float
            or value is None
            or (kind is clean.__class__ and value == clean)
        ):
            return value
        if issubclass(kind, msgspec.Struct):
            return value if self._keeps(value) else self._struct(value, clean)
        if issubclass(kind, dict):
            earlier: Any = clean if kind is clean.__class__ else {}
            rows = {
                self._visit(k, None): self._visit(it, earlier.get(k)) for k, it in value.items()
            }
            return value if rows == value else rows
        if issubclass(kind, tuple | list | frozenset):
            before: Any = iter(clean if kind is clean.__class__ else ())
            items = [self._visit(it, next(before, None)) for it in value]
            return (
                value if items == list(value) else getattr(value, "_make", value.__class__)(items)
            )
        return value

    def _struct(self, value: msgspec.Struct, clean: object) -> msgspec.Struct:
        result = value
        for name in value.__struct_fields__:
            old = getattr(value, name)
            if (new := self._visit(old, getattr(clean, name, None))) is not old:
                result = copy.copy(value) if result is value else result
                msgspec.structs.force_setattr(result, name, new)
        return result
