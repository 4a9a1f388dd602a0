"""The type of a command's SERVICE argument, and the entry of the fleet that it stands for."""

import re
import sys
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from engine.observe.fleet.manifest import Manifest

_SPELLING = re.compile(r"[\w.@ -]*\w[\w.@ -]*")
_MACHINE = re.compile(r"host-[A-Za-z0-9][A-Za-z0-9_-]{0,63}")
"""The subject of a node's incidents, which some commands accept in place of a service."""


def service_argument(typed: str) -> str:
    """Return the name of the service that the settings may spell as ``typed``, such as ``php8.2-fpm``.

    Any other text, such as a pattern, is returned unchanged, so that the command rejects it.
    """
    from engine.config.services import internal_name

    if _MACHINE.fullmatch(typed):
        return typed
    return internal_name(typed) if len(typed) <= 200 and _SPELLING.fullmatch(typed) else typed


def entry_for(fleet: Manifest, name: str, node: str = "") -> str:
    """Return the entry that ``name`` stands for on ``node``, where a plain name means the local instance.

    An unknown name is returned unchanged, so that the command rejects it.
    """
    from engine.observe.fleet.instances import entry_named

    local = entry_named(fleet, f"{name}@{node}") if node else None
    found = local or entry_named(fleet, name)
    return found.name if found is not None else name


def selected_entry(fleet: Manifest, name: str, node: str = "") -> str:
    """Return the result of ``entry_for``, and print a note if the order of joining has decided it."""
    from engine.observe.fleet.instances import label_of, namesakes_of, service_name
    from engine.outputs.summary.names import command_name

    entry = entry_for(fleet, name, node)
    others = [it.name for it in namesakes_of(fleet, entry) if it.name != entry]
    spec = fleet.spec(entry)
    is_local = bool(node) and spec is not None and spec.node == node
    if name == service_name(fleet, entry) and not is_local:
        print_selection(name, label_of(fleet, entry), (command_name(fleet, it) for it in others))
    return entry


def print_selection(name: str, label: str, others: Iterable[str]) -> None:
    """Print to standard error which instance a plain name selects, if there are ``others``."""
    if listed := ", ".join(sorted(others)):
        print(f"Note: {name} selects only {label}. Not included: {listed}.", file=sys.stderr)
