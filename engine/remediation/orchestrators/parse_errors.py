"""Handling of unexpected tool output, which fails one query but not the process. No I/O."""

import msgspec

__all__ = ["MISREAD", "misread"]

MISREAD = (msgspec.DecodeError, ValueError, LookupError, TypeError, RecursionError)
"""The exceptions that parsers raise on unexpected output."""


def misread(error: Exception) -> str:
    """Return a human-readable message for a parse error."""
    why = f"it has no {error}" if isinstance(error, KeyError) else str(error)
    return f"what it prints cannot be read: {why}"
