"""Generates docs/reference/settings.md from the settings types: ``python -m tests.hygiene.settings_reference``."""

import ast
import inspect
import re
from collections.abc import Iterator, Mapping
from functools import cache
from itertools import pairwise
from pathlib import Path

import msgspec
from msgspec import inspect as types

from engine.config.loader import EngineSettings
from engine.config.services import DEFAULT_SLO, FLEET_KEYS, toml
from engine.consensus.cluster.policy import Rules
from engine.core.types import RuntimeParameterKind
from engine.migrations.settings import FileKind, Key, standard_names
from engine.observe.fleet.manifest import Manifest
from engine.observe.platforms.custom_parameters import CONFIGURABLE_PARAMETERS

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "settings.md"
COMMAND = "python -m tests.hygiene.settings_reference"
HEAD = f"""\
# Settings reference

This page lists every setting. To regenerate it, run `{COMMAND}`.

All files are TOML. A key that ends in `_s` is in seconds, and a key that ends in `_ms` is in milliseconds. `NAME` stands for a name that you choose.
Each key has its type and its default, in the column “value” or in parentheses. A key is a string unless another type or a boolean default is shown, and is empty or not set unless it has a default or is required.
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

| key | value | meaning |
| --- | --- | --- |
| `health` | | The URL of the service's health check, or `tcp://host:port`. |
| `host` | | The host name to send with the health check. |
| `log` | string, table or list | The path of a plain-text log, a table with the keys of `[[log]]`, or a list of these. |
| `resource` | table | The resource that runs the service, with the keys of `[resources.NAME]`. |
| `parameter` | list of tables | The runtime parameters, with the keys of `[[resources.NAME.parameter]]`. They need `resource`. |
| `calls` | list of strings or table | The services that this service calls. A table maps each name to its `known_by` value. |""",
}
TABLE_HEAD = "| key | value | meaning |\n| --- | --- | --- |"
AUTOMATIC = re.compile(r"(It is|They are) set automatically")
"""Marks a table that users do not write, so that the page only names its keys."""
UNIT = re.compile(r",? in (milli)?seconds(?=[.,])")
"""The unit of a key that ends in ``_s`` or ``_ms``, which the head of the page explains."""
ROW = re.compile(r"\| (`\w+`) \|([^|]*)\| (.+) \|")
MIN_ROWS = 4
"""Fewer keys are a list, so that the page does not repeat a table's head for each of them."""
MIN_SHARED_WORDS = 9
"""A shorter meaning is easier to read again than to look up."""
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
    """Return the default of ``field``, or an empty text if it is empty or not set."""
    if file == "fleet" and key in INLINE_DEFAULTS:
        return f"`{toml(INLINE_DEFAULTS[key])}` (required in a fleet file)"
    if field.required:
        return "required"
    value = field.default if field.default_factory is msgspec.NODEFAULT else field.default_factory()
    if isinstance(value, msgspec.Struct) or value is None or value is msgspec.NODEFAULT:
        return ""
    default = msgspec.to_builtins(value)
    return "" if default in ("", [], (), {}) else f"`{toml(default)}`"


def _value(field: types.Field, key: Key, file: FileKind) -> str:
    """Return the type and the default of ``field``, without what the head of the page implies."""
    kind, default = _type(field.type), _default(field, key, file)
    if kind == "string" or (kind == "boolean" and default.startswith("`")):
        return default
    return f"{kind}; {default}" if default else kind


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


def _meaning(struct: types.StructType, field: types.Field) -> str:
    """Return the docstring of ``field``, without a unit that its name gives."""
    text = meanings(struct.cls).get(field.name, "")
    return UNIT.sub("", text) if field.name.endswith(("_s", "_ms")) else text


def _has_section(field: types.Field) -> bool:
    """Check whether ``field`` holds only tables, so that their section can replace its row."""
    is_table = _type(field.type) in ("table", "list of tables", "table of tables")
    return is_table and any(_structs(field.type))


def _table(struct: types.StructType, table: Key, file: FileKind) -> Iterator[str]:
    """Yield the table of the keys that have no section."""
    rows: list[tuple[str, str, str]] = []
    for field in struct.fields:
        # A field without a docstring keeps its row, so that a test finds the empty cell.
        if _has_section(field) and _meaning(struct, field):
            continue
        key = (*table, field.encode_name)
        name = _name(key, file).rpartition(".")[2]
        rows.append((f"`{name}`", _value(field, key, file), _meaning(struct, field)))
    if len(rows) >= MIN_ROWS or not all(meaning for *_, meaning in rows):
        yield "\n".join([TABLE_HEAD, *(f"| {' | '.join(row)} |" for row in rows)])
    elif rows:
        yield "\n".join(
            f"- {name} ({value}): {meaning}" if value else f"- {name}: {meaning}"
            for name, value, meaning in rows
        )


def _keys(struct: types.StructType, table: Key, file: FileKind) -> Iterator[str]:
    """Yield the name of each key, with its range if it has one."""
    for field in struct.fields:
        name = _name((*table, field.encode_name), file).rpartition(".")[2]
        _, bracket, limits = _type(field.type).partition(" (")
        yield f"`{name}`{bracket}{limits}"


def _sections(
    struct: types.StructType, table: Key, file: FileKind, seen: dict[type, str]
) -> Iterator[str]:
    """Yield the table of ``struct`` and a section for each table below it, each type only once."""
    yield from _table(struct, table, file)
    if file == "fleet" and table in INLINE_NOTES:
        yield INLINE_NOTES[table]
    for field in struct.fields:
        introduction = _meaning(struct, field) if _has_section(field) else ""
        if introduction and field.required:
            introduction += " This table is required."
        for inner, key, is_list in _structs(field.type, (*table, field.encode_name)):
            name = f"`[[{_name(key, file)}]]`" if is_list else f"`[{_name(key, file)}]`"
            if seen.get(inner.cls) == name and struct.tag is not None:
                yield f"This type also takes {name}."
                continue
            if inner.tag is None or introduction:
                yield f"{'###' if struct.tag is None else '#####'} {name}"
            if inner.cls in seen:
                yield f"{introduction} It has the keys of {seen[inner.cls]} above.".lstrip()
            elif AUTOMATIC.search(introduction):
                yield f"{introduction} The keys are {', '.join(_keys(inner, key, file))}."
            else:
                seen[inner.cls] = name
                if introduction:
                    yield introduction
                if inner.tag is not None:
                    yield f'#### `type = "{inner.tag}"`'
                    yield _markdown(inner.cls.__doc__ or "")
                yield from _sections(inner, key, file, seen)
            introduction = ""


def _without_repeats(page: str) -> str:
    """Replace the meaning of a key with a reference, if an earlier key of that name has the same."""
    first: dict[tuple[str, str], str] = {}
    heading = ""
    lines: list[str] = []
    for line in page.splitlines():
        if line.startswith("#"):
            heading = line.partition(" ")[2]
        row = ROW.fullmatch(line)
        if row and len(row[3].split()) >= MIN_SHARED_WORDS:
            origin = first.setdefault((row[1], row[3]), heading)
            lines.append(line if origin == heading else f"| {row[1]} |{row[2]}| See {origin}. |")
        else:
            lines.append(line)
    return "\n".join(lines)


def page_text() -> str:
    """Return the whole page."""
    parts = [HEAD.rstrip()]
    seen: dict[type, str] = {}
    for file, root, introduction in FILES:
        struct = types.type_info(root)
        assert isinstance(struct, types.StructType)
        parts += [f"## {file.capitalize()} file", introduction, *_sections(struct, (), file, seen)]
    return _without_repeats("\n\n".join(parts)) + "\n"


if __name__ == "__main__":
    PAGE.write_text(page_text(), encoding="utf-8")
