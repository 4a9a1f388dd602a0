"""Reads this package's tables, and looks up the stored spellings of classes and fields."""

from functools import cache
from pathlib import Path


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
def _stored_field_names() -> dict[tuple[str, str], str]:
    return {(owner, name): stored for owner, stored, name in read_rows("stored_field_names.txt")}


def stored_field_name(owner: type, name: str) -> str:
    """Return the spelling by which snapshots and recordings name an attribute of ``owner``."""
    return _stored_field_names().get((owner.__name__, name), name)
