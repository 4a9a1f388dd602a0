"""Parsing of durations such as ``90s``, ``30m`` and ``1h30m``. No I/O."""

import re

from engine.core.codec import Malformed

__all__ = ["UNITS_S", "parse_duration_s"]

UNITS_S = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def parse_duration_s(text: str) -> int:
    """Return the number of seconds in a duration such as ``90m``, ``1h`` or ``1h30m``.

    Raises:
        Malformed: The text is not a duration.
    """
    if not re.fullmatch(r"(\d{1,7}[smhd])+", text):
        raise Malformed(f"{text!r} is not a duration. Use a form such as 30m, 1h or 1h30m.")
    return sum(int(n) * UNITS_S[unit] for n, unit in re.findall(r"(\d+)([smhd])", text))
