"""Size limits for the output of external commands, checked before parsing. No I/O."""

import json
from typing import Any

from engine.core.io.bounded_json import gc_paused

MAX_BYTES = 64 << 20
"""Maximum output size: enough for a namespace with a few thousand pods."""
MAX_OBJECTS = 1_000_000
"""Maximum number of JSON objects and arrays.

A few thousand pods have a few hundred thousand, and an empty one takes thirty times its text size in memory.
"""


def output_size_error(text: str) -> str:
    """Return an error message if ``text`` has too many objects to parse, or else an empty string."""
    count = text.count("{") + text.count("[")
    if count > MAX_OBJECTS:
        return (
            f"the output is too large: {count:,} objects, and the limit is {MAX_OBJECTS:,}. "
            "Narrow the query"
        )
    return ""


@gc_paused()
def parse_json_output(text: str | bytes) -> Any:  # noqa: ANN401 -- as other programs print it
    """Parse a command's JSON output.

    Raises:
        ValueError: The output is not JSON, is nested too deeply, or is too large.
    """
    if isinstance(text, bytes):
        text = text.decode()
    objection = output_size_error(text)
    if objection:
        raise ValueError(objection)
    try:
        return json.loads(text)
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None
