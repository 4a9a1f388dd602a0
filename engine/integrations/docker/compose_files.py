"""Finds the services in a project's Compose files, and the line of each of their settings. No I/O.

Compose's own ``config`` command gives no line numbers. ``include`` and ``extends`` are not followed.
"""

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from yaml import Node

MAX_FILES, MAX_SERVICES, MAX_ENTRIES, MAX_MERGES = 16, 128, 512, 32
_ASSIGNMENT = re.compile(r"\s*(?:export\s+)?([\w.]+)\s*=(.*)")
_REFERENCE = re.compile(r"\$(?:\$|(\w+)|\{(\w+)(?::?-([^{}]*)|:?\?[^{}]*)?\})")


class DefinedService(NamedTuple):
    """What the files state about one service."""

    positions: dict[str, str]
    labels: dict[str, str]
    container_name: str = ""
    image: str = ""
    is_optional: bool = False
    """Whether ``up`` may create no container for it."""


class _Entry(NamedTuple):
    text: str
    position: str


def defined_services(
    directory: str, files: Sequence[str], env_files: Sequence[str], read: Callable[[str], str]
) -> dict[str, DefinedService]:
    """Return a project's services. ``read`` returns a file's text, or "" if it is unreadable."""

    def variables(names: Sequence[str]) -> dict[str, _Entry]:
        return {
            found[1]: _Entry(found[2].partition(" #")[0].strip().strip("\"'"), f"{path}:{number}")
            for path in (
                posixpath.normpath(posixpath.join(directory, it)) for it in names[:MAX_FILES]
            )
            for number, line in enumerate(read(path).splitlines(), 1)
            if (found := _ASSIGNMENT.match(line))
        }

    merged: dict[str, dict[str, _Entry]] = {}
    for path in (posixpath.join(directory, it) for it in files[:MAX_FILES]):
        for name, entries in _services(path, read(path)).items():
            merged.setdefault(name, {}).update(entries)
    shared, services = variables(env_files), dict[str, DefinedService]()
    for name, entries in merged.items():
        values = {key: _interpolated(it, shared) for key, it in entries.items()}
        own = variables(
            [it.text for key, it in values.items() if key.startswith("env_file") and it.text]
        )
        values = {f"environment/{key}": it for key, it in own.items()} | values
        texts = {key: it.text for key, it in values.items()}
        services[name] = DefinedService(
            {key: it.position for key, it in values.items()},
            {key.partition("/")[2]: it for key, it in texts.items() if key.startswith("labels/")},
            texts.get("container_name", ""),
            texts.get("image", ""),
            "profiles" in texts
            or "extends" in texts
            or "0" in (texts.get("scale"), texts.get("deploy/replicas")),
        )
    return services


def _interpolated(entry: _Entry, variables: Mapping[str, _Entry]) -> _Entry:
    """Substitute the variables, and add their positions. One from the user's shell stays as it is."""
    positions = [entry.position]

    def value(found: re.Match[str]) -> str:
        if known := variables.get(found[1] or found[2] or ""):
            positions.append(known.position)
            return known.text
        return "$" if found[0] == "$$" else found[3] or found[0]

    text = _REFERENCE.sub(value, entry.text)
    return _Entry(text, ", ".join(list(dict.fromkeys(positions))[:3]))


@lru_cache(maxsize=128)
def _services(path: str, text: str) -> Mapping[str, Mapping[str, _Entry]]:
    import yaml  # Slow to import, and most machines have no Compose project.

    try:
        root = yaml.compose(text, yaml.BaseLoader)
    except yaml.YAMLError, RecursionError:
        return {}
    sections = (it for key, it in _members(root) if key.value == "services")
    return {
        name.value: {
            key: _Entry(value, f"{path}:{node.start_mark.line + 1}")
            for key, value, node in (("", "", name), *islice(_settings(service), MAX_ENTRIES))
        }
        for name, service in _members(next(sections, None))[:MAX_SERVICES]
    }


def _settings(service: Node) -> Iterator[tuple[str, str, Node]]:
    """Yield each key of a service and each entry below it, with its text and its node."""
    for key, value in _members(service):
        yield key.value, _text(value), key
        for name, it in _members(value):
            yield f"{key.value}/{name.value}", _text(it), name
        for item in _items(value):
            fields = {name.value: _text(it) for name, it in _members(item)}
            text = _text(item) or fields.get("target") or fields.get("path", "")
            if key.value in ("labels", "environment"):
                entry, _, text = text.partition("=")
                yield f"{key.value}/{entry}", text, item
            elif key.value in ("volumes", "networks", "env_file"):
                # A mount is known by its path in the container.
                paths = re.findall(r":(/[^:]*)", text)
                yield f"{key.value}/{(text, *paths)[-1].rstrip('/')}", text, item


def _members(node: Node | None) -> list[tuple[Node, Node]]:
    """Return the keys and values of a mapping, including those that ``<<`` merges into it."""
    found: dict[str, tuple[Node, Node]] = {}
    pending = [node]
    for it in islice(pending, MAX_MERGES):
        for key, value in (
            it.value[:MAX_ENTRIES] if it and getattr(it, "id", "") == "mapping" else ()
        ):
            if key.value == "<<":
                pending += _items(value) or [value]
            elif _text(key):
                found.setdefault(key.value, (key, value))
    return list(found.values())


def _items(node: Node) -> list[Node]:
    return list(node.value[:MAX_ENTRIES]) if getattr(node, "id", "") == "sequence" else []


def _text(node: Node) -> str:
    return node.value if isinstance(node.value, str) else ""
