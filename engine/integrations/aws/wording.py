"""The quotes and times in sentences about AWS. No I/O."""

from engine.core.quantities import format_duration
from engine.core.redaction import redact_example

MAX_QUOTE_CHARS = 220


def quoted(text: str) -> str:
    """Return a text of AWS or of an application as one redacted line in quotation marks."""
    line = " ".join(redact_example(text).split())
    return f"“{line[:MAX_QUOTE_CHARS]}{'…' if line[MAX_QUOTE_CHARS:] else ''}”"


def ago(at_ms: int, now_ms: int) -> str:
    """Return the age of an event, such as ``6 min ago``."""
    return f"{format_duration(max(2_000, now_ms - at_ms))} ago"
