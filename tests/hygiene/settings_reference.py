"""Generates docs/reference/settings.md from the settings types: ``python -m tests.hygiene.settings_reference``."""

import ast
import inspect
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import pairwise
from pathlib import Path

import msgspec
from msgspec import inspect as types

from engine._compat.settings import FileKind, Key, standard_names
from engine.config.loader import EngineSettings
from engine.config.services import DEFAULT_SLO, FLEET_KEYS, toml
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.cluster.policy import Rules
from engine.core.types import RuntimeParameterKind
from engine.platforms.custom_parameters import CONFIGURABLE_PARAMETERS

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "settings.md"
COMMAND = "python -m tests.hygiene.settings_reference"
HEAD = f"""\
# Settings reference

This page lists every setting with its type, default and meaning. It is generated from the settings types, so do not edit it by hand.
To regenerate it, run `{COMMAND}` in the repository.

All files are TOML. A key that ends in `_s` is in seconds, and a key that ends in `_ms` is in milliseconds. `NAME` stands for a name that you choose.
Setting names from earlier releases still work, and `incident-commander doctor --config FILE` lists those in your files.
A file that has both the old and the new name of a setting is rejected.
"""
INLINE_KEYS = ", ".join(f"`{standard_names('fleet')[()].get(it, it)}`" for it in FLEET_KEYS)
FILES: tuple[tuple[FileKind, type, str], ...] = (
    (
        "settings",
        EngineSettings,
        "`incident-commander connect` writes this file. It defines the [fleet](#fleet-file) itself, or names a fleet file in `fleet`.",
    ),
    (
        "fleet",
        Manifest,
        f"A fleet file defines the services, their calls and the SLO. You can write these keys in the settings file instead: {INLINE_KEYS}.",
    ),
    ("policy", Rules, "The settings file names a policy file in `policy`."),
)
INLINE_DEFAULTS: Mapping[Key, object] = {
    ("service", "kind"): "http",
    ("service", "release"): "1",
    **{("objective", key): value for key, value in DEFAULT_SLO.items()},
}
"""The defaults of required fleet keys, if the fleet is in the settings file."""
INLINE_NOTES: Mapping[Key, str] = {
    (): "In the settings file, `name` defaults to the file's name, and `slo` is optional.",
    ("service",): """\
In the settings file, a `[[service]]` table also takes these keys:

| key | type | default | meaning |
| --- | --- | --- | --- |
| `health` | string | not set | The URL of the service's health check, or `tcp://host:port`. |
| `host` | string | not set | The host name to send with the health check. |
| `log` | string, table or list | not set | The path of a plain-text log, a table with the keys of `[[log]]`, or a list of these. |
| `resource` | table | not set | The resource that runs the service, with the keys of `[resources.NAME]`. |
| `parameter` | list of tables | not set | The runtime parameters, with the keys of `[[resources.NAME.parameter]]`. They need `resource`. |
| `calls` | list of strings or table | not set | The services that this service calls. A table maps each name to its `known_by` value. |""",
}
SCALARS = {
    types.StrType: "string",
    types.IntType: "integer",
    types.FloatType: "number",
    types.BoolType: "boolean",
    types.AnyType: "value",
    types.StructType: "table",
}


@cache
def meanings(struct: type) -> dict[str, str]:
    """Return the docstring of each field of ``struct`` that has one, including inherited fields."""
    found = {}
    for base in reversed(struct.__mro__):
        if base.__module__.startswith("engine."):
            definition = ast.parse(inspect.getsource(base)).body[0]
            assert isinstance(definition, ast.ClassDef)
            for pair in pairwise(definition.body):
                match pair:
                    case ast.AnnAssign(ast.Name(name)), ast.Expr(ast.Constant(str(text))):
                        found[name] = _markdown(text)
                    case _:
                        pass
    return found


def _markdown(docstring: str) -> str:
    return " ".join(docstring.split()).replace("``", "`").replace("|", "\\|")


def _type(kind: types.Type) -> str:
    match kind:
        case types.UnionType():
            named = (_type(it) for it in kind.types if not isinstance(it, types.NoneType))
            return " or ".join(dict.fromkeys(named))
        case types.CollectionType():
            return f"list of {_plural(kind.item_type)}"
        case types.DictType():
            return f"table of {_plural(kind.value_type)}"
        case types.EnumType():
            values = CONFIGURABLE_PARAMETERS if kind.cls is RuntimeParameterKind else kind.cls
            return ", ".join(f"`{it.value}`" for it in values)
        case types.LiteralType():
            return ", ".join(f"`{it}`" for it in kind.values)
        case types.IntType() | types.FloatType() if kind.ge is not None and kind.le is not None:
            return f"{SCALARS[type(kind)]} ({kind.ge:,} to {kind.le:,})"
        case _:
            return SCALARS[type(kind)]


def _plural(kind: types.Type) -> str:
    words = _type(kind).split(" ")
    nouns = {*SCALARS.values(), "list"}
    return " ".join(f"{it}s" if it in nouns else it for it in words)


def _default(field: types.Field, key: Key, file: FileKind) -> str:
    if file == "fleet" and key in INLINE_DEFAULTS:
        return f"`{toml(INLINE_DEFAULTS[key])}` (required in a fleet file)"
    if field.required:
        return "required"
    value = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
    if isinstance(value, msgspec.Struct):
        return "see its table"
    if value is None or value is msgspec.NODEFAULT or value == {}:
        return "not set"
    return f"`{toml(msgspec.to_builtins(value))}`"


def _structs(
    kind: types.Type, key: Key = (), *, is_list: bool = False
) -> Iterator[tuple[types.StructType, Key, bool]]:
    """Yield each struct that a field can hold, its key below the field, and whether it is in a list."""
    match kind:
        case types.StructType():
            yield kind, key, is_list
        case types.UnionType():
            for it in kind.types:
                yield from _structs(it, key, is_list=is_list)
        case types.CollectionType():
            yield from _structs(kind.item_type, key, is_list=True)
        case types.DictType():
            yield from _structs(kind.value_type, (*key, "*"))
        case _:
            pass


def _name(key: Key, file: FileKind) -> str:
    names = standard_names(file)
    parts = (names.get(key[:at], {}).get(part, part) for at, part in enumerate(key))
    return ".".join(parts).replace("*", "NAME")


def _sections(
    struct: types.StructType, table: Key, file: FileKind, seen: set[tuple[Key, type]]
) -> Iterator[str]:
    """Yield the Markdown table of ``struct``, and a section for each table below it."""
    rows = ["| key | type | default | meaning |", "| --- | --- | --- | --- |"]
    for field in struct.fields:
        key = (*table, field.name)
        name = _name(key, file).rpartition(".")[2]
        meaning = meanings(struct.cls).get(field.name, "")
        rows.append(
            f"| `{name}` | {_type(field.type)} | {_default(field, key, file)} | {meaning} |"
        )
    yield "\n".join(rows)
    if file == "fleet" and table in INLINE_NOTES:
        yield INLINE_NOTES[table]
    for field in struct.fields:
        for inner, key, is_list in _structs(field.type, (*table, field.name)):
            if (key, inner.cls) in seen:
                continue
            seen.add((key, inner.cls))
            header = f"[[{_name(key, file)}]]" if is_list else f"[{_name(key, file)}]"
            if inner.tag is None:
                yield f"### `{header}`"
            else:
                yield f'### `{header}` with `type = "{inner.tag}"`'
                yield _markdown(inner.cls.__doc__ or "")
            yield from _sections(inner, key, file, seen)


def _without_repeats(parts: list[str]) -> Iterator[str]:
    """Replace each table that an earlier section already has with a reference to that section."""
    first: dict[str, str] = {}
    file = heading = ""
    for part in parts:
        if part.startswith("## "):
            file = part.removeprefix("## ").lower()
        elif part.startswith("### "):
            heading = part.removeprefix("### ")
        if part in first:
            yield f"This table has the keys of {first[part]}."
            continue
        if part.startswith("| key |"):
            first[part] = f"{heading} in the {file}"
        yield part


def page_text() -> str:
    """Return the whole page."""
    parts = [HEAD.rstrip()]
    for file, root, introduction in FILES:
        struct = types.type_info(root)
        assert isinstance(struct, types.StructType)
        parts += [f"## {file.capitalize()} file", introduction, *_sections(struct, (), file, set())]
    return "\n\n".join(_without_repeats(parts)) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page_text(), encoding="utf-8")
