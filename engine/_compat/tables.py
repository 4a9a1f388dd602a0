"""The tables of moved modules, renamed names and stored class names."""

from functools import cache
from pathlib import Path


def read_rows(name: str) -> list[list[str]]:
    """Return the words of each row of a table in this directory."""
    lines = Path(__file__).with_name(name).read_text(encoding="utf-8").splitlines()
    return [line.split() for line in lines if line and not line.startswith("#")]


@cache
def renamed_names() -> dict[str, list[tuple[str, str]]]:
    """Return, for each released name, the modules that had it and what each calls it now."""
    found: dict[str, list[tuple[str, str]]] = {}
    for module, released, current in read_rows("renamed_names.txt"):
        found.setdefault(released, []).append((module, current))
    return found


@cache
def moved_names() -> dict[tuple[str, str], str]:
    """Return the module that defines each name that has left its module, by that module and name."""
    return {(module, name): home for module, name, home in read_rows("moved_names.txt")}


@cache
def _current_class_names() -> dict[str, str]:
    return {row[0]: row[1] for row in read_rows("stored_class_names.txt")}


@cache
def _stored_class_names() -> dict[str, str]:
    return {current: stored for stored, current in _current_class_names().items()}


def current_class_name(stored: str) -> str:
    """Return the current ``module:class`` of a class that a snapshot names."""
    return _current_class_names().get(stored, stored)


def stored_class_name(current: str) -> str:
    """Return the ``module:class`` by which snapshots name a class."""
    return _stored_class_names().get(current, current)
