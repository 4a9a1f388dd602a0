"""Validation of ``[resources]`` in the settings. Each error gives its location and fix. No I/O."""

import shlex
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from typing import get_args

import msgspec

from engine.core.codec import Malformed
from engine.observe.platforms.base_binding import OrchestratorBinding
from engine.observe.platforms.custom_parameters import (
    CONFIGURABLE_PARAMETERS,
    MAX_CUSTOM_PARAMETERS,
    CustomParameter,
)
from engine.remediation.resources.bindings import Binding

_KINDS: dict[str, type[Binding]] = {str(it.__struct_config__.tag): it for it in get_args(Binding)}


def read_resources(tables: object) -> dict[str, dict[str, object]]:
    """Validate the resource tables and return them in the form that ``msgspec.convert`` takes.

    Raises:
        Malformed: A table is invalid.
    """
    if not isinstance(tables, Mapping):
        raise Malformed("resources must be a table; write [resources.NAME] for each service")
    return {str(service): _checked(f"resources.{service}", it) for service, it in tables.items()}


def _checked(key_path: str, table: object) -> dict[str, object]:
    if not isinstance(table, Mapping):
        raise Malformed(f"{key_path} must be a table; write [{key_path}]")
    tag = str(table.get("type", "")).strip().lower()
    kind = _KINDS.get(tag)
    if kind is None:
        problem = f"type {table['type']!r} is unknown" if "type" in table else "type is missing"
        raise Malformed(f"{key_path}: {problem}; use one of {', '.join(sorted(_KINDS))}")
    _refuse_unknown(key_path, tag, table, ("type", *kind.__struct_encode_fields__))
    if issubclass(kind, OrchestratorBinding):
        _reject_shell_strings(key_path, table, kind.command_fields)
    _check_parameters(key_path, table.get("dial", []))
    checked = {**table, "type": tag}
    _convert(key_path, checked, kind)
    return checked


def _check_parameters(key_path: str, rows: object) -> None:
    """Validate each runtime parameter separately, so that an error can name its position.

    Errors use the struct's field names. ``AliasedToml.as_written`` spells them as the file does.
    """
    if not isinstance(rows, list) or not all(isinstance(it, Mapping) for it in rows):
        raise Malformed(
            f"{key_path}: dial must be a list of tables; write [[{key_path}.dial]] for each"
        )
    titles = []
    for number, row in enumerate(rows, 1):
        where = f"{key_path}: dial {number}"
        _refuse_unknown(where, "a parameter", row, CustomParameter.__struct_encode_fields__)
        _reject_shell_strings(where, row, ("read", "turn"))
        parameter_name = row.get("knob")
        if parameter_name not in CONFIGURABLE_PARAMETERS:
            problem = f"knob {parameter_name!r} is unknown" if parameter_name else "knob is missing"
            raise Malformed(f"{where}: {problem}; use one of {', '.join(CONFIGURABLE_PARAMETERS)}")
        titles.append(_convert(where, row, CustomParameter).title)
    twice = next((it for it in titles if titles.count(it) > 1), "")
    if twice:
        raise Malformed(f"{key_path}: the parameter {twice} is defined twice; remove one")
    if len(titles) > MAX_CUSTOM_PARAMETERS:
        raise Malformed(
            f"{key_path}: {len(titles)} parameters are defined; the limit is {MAX_CUSTOM_PARAMETERS}"
        )


def _convert[T](key_path: str, table: Mapping[str, object], kind: type[T]) -> T:
    try:
        return msgspec.convert(table, kind)
    except msgspec.ValidationError as error:
        why = str(error).replace("`$.", "`").replace("Object missing", "missing")
        raise Malformed(
            f"{key_path}: {why}; see docs/how-to/operations.md for the format"
        ) from None


def _refuse_unknown(
    key_path: str, what: str, table: Mapping[str, object], known: Sequence[str]
) -> None:
    fields = [it for it in known if it != "type"]
    for field in table:
        if field not in known:
            near = get_close_matches(field, fields, 1)
            meant = f"did you mean {near[0]!r}? " if near else ""
            takes = f"{what} takes {', '.join(fields)}"
            raise Malformed(f"{key_path}: unknown field {field!r}; {meant}{takes}")


def _reject_shell_strings(
    key_path: str, table: Mapping[str, object], fields: Sequence[str]
) -> None:
    """Reject a command that is written as a shell string, and show the list form to use."""
    for field in fields:
        line = table.get(field)
        if isinstance(line, str):
            try:
                words = shlex.split(line)
            except ValueError:
                words = line.split()
            form = msgspec.json.encode(words).decode()
            raise Malformed(
                f"{key_path}: {field} must be a list of arguments, because it runs without a "
                f"shell; write {form}"
            )
