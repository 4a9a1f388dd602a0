"""Parsing of a fleet that is defined inline in the settings file, with the user's own service names.

A ``[[service]]`` table fully describes one service. In addition to the manifest fields, it has the
service's telemetry (``health``, ``log``), what runs it (``resource``), its runtime parameters
(``parameter``) and its dependencies (``calls``).
"""

import hashlib
import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.migrations.settings import AliasedToml, read_aliased_toml
from engine.observe.fleet.manifest import (
    _PATTERN,
    MAX_SERVICES,
    Manifest,
    _invalid_names_error,
    _manifest_error,
    _suggest_name,
    read_manifest,
)
from engine.observe.telemetry.service_names import ServiceNames

FLEET_KEYS = ("name", "earns_trust", "objective", "service", "call")
"""The manifest keys that a settings file may contain instead of referring to a manifest file."""
SUBJECT = "customers"
DEFAULT_SLO_LATENCY_MS = 1_000
DEFAULT_SLO = {
    "subject": SUBJECT,
    "availability_permille": 990,
    "latency_ms": DEFAULT_SLO_LATENCY_MS,
    "hold_ms": 5_000,
}
"""The default SLO: 99 % of requests succeed within one second."""
Tables = dict[str, Any]


def internal_name(written: str) -> str:
    """Return the normalized service name that is used in incident keys, files and messages.

    ``OrderService`` becomes ``order-service``. A name without any Latin letter or digit gets a
    stable generated name.
    """
    if re.match(_PATTERN, written):
        return written
    digest = hashlib.sha256(written.encode("utf-8", "surrogatepass")).hexdigest()
    return _suggest_name(written) or f"service-{digest[:6]}"


def take_fleet(found: Tables, default_name: str) -> tuple[Manifest | None, Tables]:
    """Split the parsed settings ``found`` into the inline fleet and the remaining settings.

    The fleet is None if the settings refer to a manifest file instead.

    Raises:
        Malformed: The settings have both an inline fleet and a manifest file, neither, or an invalid fleet.
    """
    here = [key for key in FLEET_KEYS if key in found]
    if "fleet" in found:
        if here:
            raise Malformed(
                f"{here[0]!r} cannot be set here, because fleet refers to a separate file; "
                "remove one of the two"
            )
        return None, found
    if "service" not in found:
        raise Malformed(
            f"no services are defined. Add a [[service]] with a name, or run: {COMMAND} connect"
        )
    rest = {key: value for key, value in found.items() if key not in FLEET_KEYS}
    rows = [
        _table(f"service {number}", row) for number, row in enumerate(_list(found, "service"), 1)
    ]
    if len(rows) > MAX_SERVICES:
        raise Malformed(f"{len(rows)} services are listed; a fleet has 1 to {MAX_SERVICES}")
    calls = [_table(f"call {number}", row) for number, row in enumerate(_list(found, "call"), 1)]
    for number, row in enumerate(rows, 1):
        name = row.get("name")
        if not isinstance(name, str) or not name.strip():
            raise Malformed(f'service {number} has no name. Add one, such as name = "orders"')
        calls += _calls_of(name, row.pop("calls", []))
        _put(rest, "resources", name, _resource_with_parameters(name, row))
        _put(rest, "health", name, row.pop("health", None))
        _put(rest, "host", name, row.pop("host", None))
        _put(rest, "expect", name, row.pop("expect", None))
        logs = row.pop("log", [])
        for log in logs if isinstance(logs, list) else [logs]:
            table = {"path": log, "format": "plain"} if isinstance(log, str) else _table("log", log)
            rest["log"] = [*_list(rest, "log"), {**table, "service": name}]
    return _manifest(found, rows, calls, default_name), rest


def _resource_with_parameters(service: str, row: Tables) -> object:
    """Remove the resource and the runtime parameters from a ``[[service]]`` table (``row``).

    Return them combined as one ``[resources]`` entry.
    """
    resource, parameters = row.pop("resource", None), row.pop("dial", None)
    if parameters is None:
        return resource
    if resource is None:
        raise Malformed(
            f"service {service!r} has a parameter but no resource. Define both in its "
            f"[[service]], or both under [resources.{service}]"
        )
    return {**_table("resource", resource), "dial": parameters}


def _calls_of(caller: str, callees: object) -> list[Tables]:
    """Convert a service's ``calls`` setting to ``[[call]]`` tables.

    The setting is a list of service names, or a table that maps each name to how the call was discovered.
    """
    if isinstance(callees, dict):
        return [{"caller": caller, "callee": it, "known_by": how} for it, how in callees.items()]
    if not isinstance(callees, list):
        raise Malformed('calls must be a list, such as calls = ["NAME"]')
    return [{"caller": caller, "callee": it} for it in callees]


class ServiceNameMatcher(ServiceNames):
    """Finds a fleet's services by any spelling of their names and aliases."""

    def __init__(self, services: Iterable[tuple[str, Iterable[str]]]) -> None:
        """Index ``services``, given as (name, aliases) pairs."""
        known = {name: tuple(aliases) for name, aliases in services}
        super().__init__(known, known.items())


def read_fleet(path: Path) -> Manifest:
    """Read a manifest file, normalizing any names that are not in the internal form.

    Raises:
        Malformed: The file is missing or invalid. The message gives the file, the location and the fix.
    """
    file = AliasedToml({}, "fleet")
    with suppress(OSError, Malformed):
        file = read_aliased_toml(path, "fleet")
    if not _invalid_names_error(file.tables):
        return read_manifest(path)
    try:
        manifest, rest = take_fleet(file.tables, path.stem)
    except Malformed as error:
        raise Malformed(f"{path}: {file.as_written(error)}") from None
    if manifest is None or rest:
        raise Malformed(
            f"{path}: a fleet file may contain only "
            f"{', '.join(map(file.key, FLEET_KEYS))}; remove {next(iter(rest))!r}"
        )
    return manifest


def _manifest(found: Tables, rows: list[Tables], calls: list[Tables], name: str) -> Manifest:
    services = [{"kind": "http", "release": "1", **_named(row)} for row in rows]
    spellings = ServiceNameMatcher((it["name"], it["aliases"]) for it in services)

    def known(text: object) -> object:
        return (isinstance(text, str) and spellings.match(text)) or _internal(text)

    edges = [{**it, **{end: known(it.get(end)) for end in ("caller", "callee")}} for it in calls]
    slo = {**DEFAULT_SLO, **_table("objective", found.get("objective", {}))}
    tables = {
        "name": _internal(found.get("name", name)),
        "earns_trust": found.get("earns_trust", False),
        "objective": {**slo, "subject": _internal(slo["subject"])},
        "service": services,
        "call": edges,
    }
    try:
        manifest = msgspec.convert(tables, Manifest)
    except msgspec.ValidationError as error:
        raise Malformed(f"{error}; see docs/how-to/operations.md for the format") from None
    objection = _manifest_error(manifest)
    if objection:
        raise Malformed(objection)
    return manifest


def _named(row: Tables) -> Tables:
    """Return a ``[[service]]`` table with its name normalized and the original kept as an alias."""
    written, aliases = row["name"], _list(row, "aliases")
    name = internal_name(written)
    if written != name and written not in aliases:
        aliases = [written, *aliases]
    return {**row, "name": name, "aliases": aliases}


def _internal(name: object) -> object:
    return internal_name(name) if isinstance(name, str) and name.strip() else name


def _put(rest: Tables, table: str, service: str, value: object) -> None:
    """Move a service's setting into the section ``[table]`` of the parsed settings ``rest``.

    ``value`` is stored under the key ``service``, as if the user had written it there.
    """
    if value is None:
        return
    there = _table(table, rest.get(table, {}))
    if service in there:
        raise Malformed(
            f"{table} of {service!r} is set both in its [[service]] and in [{table}]; "
            "remove one of the two"
        )
    rest[table] = {**there, service: value}


def _list(found: Mapping[str, Any], key: str) -> list[Any]:
    value = found.get(key, [])
    if not isinstance(value, list):
        form = 'aliases = ["NAME"]' if key == "aliases" else f"[[{key}]]"
        raise Malformed(f"{key} must be a list; use {form}")
    return value


def _table(key_path: str, value: object) -> Tables:
    if not isinstance(value, dict):
        raise Malformed(f"{key_path} must be a table; see docs/how-to/operations.md for the format")
    return dict(value)


def manifest_text(manifest: Manifest) -> str:
    """Return ``manifest`` as TOML that ``read_manifest`` reads back as the same value."""
    found: Tables = msgspec.to_builtins(manifest)
    lines = _pairs(
        {key: it for key, it in found.items() if not isinstance(it, dict | list | tuple)}
    )
    lines += ["", "[slo]", *_pairs(found["objective"])]
    for table in ("service", "call", "watch"):
        for row in found.get(table, ()):
            lines += ["", f"[[{table}]]", *_pairs(row)]
    return "\n".join([*lines, ""])


def _pairs(table: Tables) -> list[str]:
    return [f"{key} = {toml(it)}" for key, it in table.items() if it is not None]


def _key(name: str) -> str:
    return name if re.fullmatch(r"[A-Za-z0-9_-]+", name) else toml(name)


def toml(value: object) -> str:
    """Format a string, number, list or table as an inline TOML value."""
    if isinstance(value, Mapping):
        return f"{{ {', '.join(f'{_key(key)} = {toml(it)}' for key, it in value.items())} }}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(toml, value))}]"
    # The syntax is that of JSON, except that TOML requires DEL to be escaped.
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")
