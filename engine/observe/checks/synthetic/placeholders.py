"""The ``${name}`` placeholders in the steps of a flow. No I/O."""

import re
from collections.abc import Mapping
from typing import Any

_PLACEHOLDER = re.compile(r"\$(\$?)\{([\w-]+)\}")


def names_in(text: str) -> set[str]:
    """Return the names of the placeholders in ``text``. ``$${name}`` is not a placeholder."""
    return {name for escape, name in _PLACEHOLDER.findall(text) if not escape}


def filled(template: Any, values: Mapping[str, str]) -> Any:  # noqa: ANN401 - Any TOML value.
    """Return ``template`` with the placeholders in all its strings replaced by ``values``."""
    if isinstance(template, str):
        return _PLACEHOLDER.sub(
            lambda it: it[0][1:] if it[1] else values.get(it[2], it[0]), template
        )
    if isinstance(template, dict):
        return {key: filled(it, values) for key, it in template.items()}
    if isinstance(template, list | tuple):
        return [filled(it, values) for it in template]
    return template
