"""Keeps service names unique across the nodes of a fleet. No I/O.

If another node already has a service of the same name, the local one is renamed ``SERVICE-NODE``.
It gets its original name back if the other service is moved to this node.
"""

from collections.abc import Mapping, MutableMapping, MutableSequence

from engine.config.services import internal_name
from engine.core.io.toml_editing import EditableToml, Row, rename_key, string_like
from engine.core.types import ServiceName

_NAMES_SERVICE = ("caller", "callee", "service")
_BY_SERVICE = ("calls", "expect", "health", "host", "resources")
"""The settings tables whose keys are service names."""


def unique_service_name(name: str, node: str, taken: Mapping[ServiceName, str]) -> str:
    """Return a name for a service on the node ``node`` that no other node uses.

    This is ``name`` if it is free, otherwise ``NAME-NODE``. ``taken`` maps the service names in use
    to their nodes.
    """
    return name if taken.get(ServiceName(internal_name(name)), node) == node else f"{name}-{node}"


def resolve_name_conflicts(text: str, node: str, taken: Mapping[ServiceName, str]) -> str:
    """Return a node's settings ``text`` with services renamed to avoid clashes with other nodes.

    ``node`` is the node's name, and ``taken`` maps the service names in use to their nodes.
    """
    written = [str(it.get("name", "")) for it in EditableToml(text).rows("service")]
    inside = {internal_name(name) for name in written}
    for name in written:
        first = name.removesuffix(f"-{node}")
        has_moved_here = taken.get(ServiceName(internal_name(first))) == node
        if first != name and has_moved_here and internal_name(first) not in inside:
            text = _rename_service(text, name, first)
        elif (other := unique_service_name(name, node, taken)) != name:
            text = _rename_service(text, name, other)
    return text


def _rename_service(text: str, old: str, new: str) -> str:
    """Return ``text`` with the service ``old`` and all references to it renamed to ``new``."""
    document = EditableToml(text)
    for row in document.rows("service"):
        if row.get("name") == old:
            row["name"] = string_like(new, row["name"])
    for section in document.sections:
        _rename_references(section, old, new)
    return document.text()


def _rename_references(table: Row, old: str, new: str) -> None:
    for key, value in list(table.items()):
        if key in _NAMES_SERVICE and value == old:
            table[key] = string_like(new, value)
        elif isinstance(value, MutableSequence):
            for index, item in enumerate(value):
                if isinstance(item, MutableMapping):
                    _rename_references(item, old, new)
                elif key == "calls" and item == old:
                    value[index] = string_like(new, item)
        elif isinstance(value, MutableMapping) and key != "resource":
            # Inside a resource, "service" is the orchestrator's own name for it.
            if key != "resources":
                _rename_references(value, old, new)
            if key in _BY_SERVICE and old in value:
                rename_key(value, old, new)
