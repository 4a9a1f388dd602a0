"""Reads this package's tables, and looks up the stored spellings of classes and fields."""

from functools import cache
from pathlib import Path


@cache
def read_rows(name: str) -> list[list[str]]:
    """Return the words of each row of a table in this directory."""
    lines = Path(__file__).with_name(name).read_text(encoding="utf-8").splitlines()
    return [line.split() for line in lines if line and not line.startswith("#")]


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


@cache
def _stored_field_names(owner: type) -> dict[str, str]:
    owners = {base.__name__ for base in owner.__mro__}
    rows = read_rows("stored_field_names.txt")
    return {name: stored for row_owner, stored, name in rows if row_owner in owners}


def stored_field_name(owner: type, name: str) -> str:
    """Return the spelling by which snapshots and recordings name an attribute of ``owner``."""
    return _stored_field_names(owner).get(name, name)


def current_field_name(owner: type, stored: str) -> str:
    """Return the current name of the attribute of ``owner`` that is stored as ``stored``."""
    return next((name for name, it in _stored_field_names(owner).items() if it == stored), stored)
