"""Converts the answers of readings to JSON values and back. No I/O.

A stored value names a class only by its bare name. The classes that may be built come from the
reading's own declaration, so a file cannot make the product import or call anything.
"""

import builtins
import dataclasses
import datetime as dt
import errno
import grp
import math
import os
import pwd
import sys
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from decimal import Decimal
from enum import Enum
from functools import cache
from pathlib import Path, PurePath
from typing import Any, cast, get_args, get_type_hints

import msgspec

from engine.migrations.tables import current_field_name, stored_field_name
from engine.observe.host.readings import Reading

Classes = Mapping[str, type]

_RECORDS: Mapping[str, Any] = {
    "status": os.stat_result,
    "statvfs": os.statvfs_result,
    "uname": os.uname_result,
    "passwd": pwd.struct_passwd,
    "group": grp.struct_group,
}
_TEXTS: Mapping[str, tuple[type, Callable[[Any], str], Callable[[str], object]]] = {
    "float": (float, repr, float),
    "bytes": (
        bytes,
        lambda it: it.decode(errors="surrogateescape"),
        lambda it: it.encode(errors="surrogateescape"),
    ),
    "path": (PurePath, str, Path),
    "decimal": (Decimal, str, Decimal),
    "datetime": (dt.datetime, dt.datetime.isoformat, dt.datetime.fromisoformat),
}
_COLLECTIONS: Mapping[str, Any] = {"tuple": tuple, "set": set, "frozenset": frozenset}
_LIBRARY_ERRORS = {
    "socket": ("gaierror", "herror"),
    "ssl": ("SSLError", "SSLCertVerificationError", "SSLEOFError"),
}


def to_json(value: Any) -> Any:  # noqa: ANN401 - Any plain data.
    """Return a JSON value from which ``from_json`` rebuilds ``value``.

    Raises:
        TypeError: The value is no plain data.
    """
    kind: type = type(cast(object, value))
    if value is None or kind in (bool, int, str) or (kind is float and math.isfinite(value)):
        return value
    if kind is list:
        return [to_json(it) for it in value]
    if isinstance(value, Enum):
        return {"enum": [kind.__name__, value.value if isinstance(value, int) else value.name]}
    if names := _fields(kind):
        fields = {stored_field_name(kind, it): to_json(getattr(value, it)) for it in names}
        return {"class": [kind.__name__, fields]}
    if isinstance(value, Mapping):
        items = cast("Mapping[object, object]", value).items()
        return {"dict": [[to_json(key), to_json(it)] for key, it in items]}
    if isinstance(value, dt.timedelta):
        return {"seconds": value.total_seconds()}
    return _tagged(bytes(value) if kind is bytearray else value)


def _tagged(value: Any) -> dict[str, Any]:  # noqa: ANN401 - Any plain data.
    for tag, kind in _RECORDS.items():
        if isinstance(value, kind):
            return {tag: to_json(list(value.__reduce__()[1]))}
    for tag, (kind, text_of, _) in _TEXTS.items():
        if isinstance(value, kind):
            return {tag: text_of(value)}
    for tag, kind in _COLLECTIONS.items():
        if isinstance(value, kind):
            items = [to_json(it) for it in value]
            return {tag: items if kind is tuple else sorted(items, key=repr)}
    raise TypeError(f"{type(value).__name__} is no plain data")


def from_json(stored: Any, classes: Classes) -> Any:  # noqa: ANN401 - Any plain data.
    """Return the value that ``to_json`` has stored. A damaged one raises any ``Exception``."""
    if isinstance(stored, list):
        return [from_json(it, classes) for it in cast("list[object]", stored)]
    if not isinstance(stored, dict):
        return stored
    ((tag, content),) = cast("dict[str, Any]", stored).items()
    if tag == "enum":
        members: Any = classes[content[0]]
        return members(content[1]) if isinstance(content[1], int) else members[content[1]]
    if tag == "class":
        kind = classes[content[0]]
        names = {stored_field_name(kind, name): name for name in _fields(kind)}
        known = names.keys() & content[1].keys()
        return kind(**{names[it]: from_json(content[1][it], classes) for it in known})
    if tag == "dict":
        return dict(from_json(content, classes))
    if tag == "seconds":
        return dt.timedelta(seconds=content)
    if tag in _RECORDS:
        return _RECORDS[tag](*from_json(content, classes))
    if tag in _TEXTS:
        return _TEXTS[tag][2](content)
    return _COLLECTIONS[tag](from_json(content, classes))


def error_to_json(error: BaseException) -> dict[str, Any]:
    """Return the classes, the arguments and the plain attributes of an exception."""
    attributes = dict(vars(error))
    if isinstance(error, OSError) and error.filename is not None:
        attributes["filename"] = error.filename
    return {
        "classes": [it.__name__ for it in type(error).__mro__[:-2]],
        "arguments": [_plain_or_text(it) for it in error.args],
        "attributes": {
            stored_field_name(type(error), name): _plain_or_text(it)
            for name, it in attributes.items()
        },
    }


def error_from_json(stored: Mapping[str, Any], classes: Classes) -> Exception:
    """Return an exception of the nearest class that is declared, built in or a socket's."""
    libraries = {
        name: getattr(sys.modules.get(module), name, None)
        for module, names in _LIBRARY_ERRORS.items()
        for name in names
    }
    known = {**vars(builtins), **libraries, **classes}
    kinds = (known.get(it) for it in stored["classes"])
    kind = next(it for it in kinds if isinstance(it, type) and issubclass(it, Exception))
    arguments = from_json(stored["arguments"], classes)
    # The constructor is not called, because its parameters may differ from the stored arguments.
    error = kind.__new__(kind, *arguments)
    error.args = tuple(arguments)
    if isinstance(error, OSError) and len(arguments) > 1 and isinstance(arguments[0], int):
        error.errno, error.strerror = arguments[:2]
    for name, it in stored["attributes"].items():
        if not name.startswith("__"):
            with suppress(KeyError):
                setattr(error, current_field_name(kind, name), from_json(it, classes))
    return error


def missing_answer() -> OSError:
    """Return the error for a question that a recording cannot answer."""
    return OSError(errno.ENODATA, "The recording has no answer to this question")


@cache
def classes_of(declared: Reading) -> Classes:
    """Return the classes that a reading's answer may contain, by name."""
    found: dict[str, type] = {}
    pending: list[Any] = [*declared.classes, *_hints(declared.function, ("return",))]
    for hint in pending:
        pending += get_args(hint)
        if isinstance(hint, type) and hint.__name__ not in found:
            if names := _fields(hint):
                pending += _hints(hint, names)
            if names or issubclass(hint, Enum | Exception):
                found[hint.__name__] = hint
    return found


def _hints(owner: object, names: Iterable[str]) -> list[object]:
    try:
        hints = get_type_hints(owner)
    except NameError:  # A name is imported only for the type checkers.
        hints = get_annotations(owner, format=Format.FORWARDREF)
    return [hints[it] for it in names if it in hints]


@cache
def _fields(kind: type) -> tuple[str, ...]:
    if issubclass(kind, msgspec.Struct):
        return kind.__struct_fields__
    if dataclasses.is_dataclass(kind):
        return tuple(it.name for it in dataclasses.fields(kind) if it.init)
    return getattr(kind, "_fields", ()) if tuple in kind.__mro__ else ()


def _plain_or_text(value: object) -> object:
    try:
        return to_json(value)
    except TypeError:
        return str(value)
