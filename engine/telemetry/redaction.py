"""The earlier place of these functions, until their importers have switched."""

from engine.core.redaction import MAX_CHARACTERS, redact, redact_export

__all__ = ["MAX_CHARACTERS", "redact", "redact_export"]
