"""The earlier place of these functions, until their importers have switched."""

from engine.core.redaction import ADDRESS, printable, redact_configuration, redact_example

__all__ = ["ADDRESS", "printable", "redact_configuration", "redact_example"]
