"""Parsing of user-written values in Kubernetes objects: quantities and config files. No I/O."""

import re
from functools import lru_cache

import msgspec

MAX_CHARACTERS = 65_536
"""A longer file is not parsed and is assumed to be valid."""
MAX_FILES = 256
"""Number of files whose result is cached between polls."""
_QUANTITY = re.compile(r"(\d{1,18}(?:\.\d{1,9})?)(\w{0,2})")
_UNITS = {"": 1.0, "m": 0.001, "k": 1_000.0}
_UNITS |= {it: 1_000.0**power for power, it in enumerate("KMGTPE", 1)}
_UNITS |= {f"{it}i": 1_024.0**power for power, it in enumerate("KMGTPE", 1)}
_TEMPLATE_MARKER = re.compile(r"\{\{|\$\{|<%|\{%|@@|__[A-Z_]{1,60}__")
"""Matches the markers of a template, which is rendered before it is parsed."""
_COMMENT_LINE = re.compile(r"(?m)^[ \t]*(?://|/\*|#)")
"""Matches a comment. It is not valid JSON, but many programs accept it."""


def parse_quantity(quantity: str) -> float:
    """Return the value of a quantity such as ``500m``, ``2`` or ``8Gi``, or 0 if it is invalid."""
    found = _QUANTITY.fullmatch(quantity)
    return float(found[1]) * _UNITS.get(found[2], 0.0) if found else 0.0


@lru_cache(MAX_FILES)
def has_valid_syntax(name: str, text: str) -> bool:
    """Check whether a JSON or YAML file parses. Files of other types are assumed to be valid."""
    if not text.strip() or len(text) > MAX_CHARACTERS or _TEMPLATE_MARKER.search(text):
        return True
    if name.endswith(".json"):
        return bool(_COMMENT_LINE.search(text)) or _is_json(text)
    return not name.endswith((".yaml", ".yml")) or _is_yaml(text)


def _is_json(text: str) -> bool:
    try:
        msgspec.json.decode(text)
    except msgspec.DecodeError, RecursionError:
        return False
    return True


def _is_yaml(text: str) -> bool:
    """Check YAML syntax without building the document, so that aliases cannot expand."""
    import yaml  # Needed only when a workload is failing.

    # The pure Python loader takes a second for a long file, which would delay the actuator.
    quick = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    try:
        for _ in yaml.parse(text, quick):
            pass
    except yaml.YAMLError, RecursionError:
        return False
    return True
