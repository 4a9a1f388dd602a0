"""Handling of unexpected tool output, which fails one query but not the process. No I/O."""

import msgspec

PARSE_ERRORS = (msgspec.DecodeError, ValueError, LookupError, TypeError, RecursionError)
"""The exceptions that parsers raise on unexpected output."""


def describe_parse_error(error: Exception) -> str:
    """Return a human-readable message for a parse error."""
    why = f"the field {error} is missing" if isinstance(error, KeyError) else str(error)
    return f"cannot parse the output: {why}"
