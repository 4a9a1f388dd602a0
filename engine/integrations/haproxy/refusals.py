"""Reads from HAProxy's log that it has refused a configuration. No I/O."""

import re

from engine.observe.walk.model import Refusal
from engine.observe.walk.refusals import RefusalFormat

_ALERT = re.compile(r"\[ALERT\] +\(\d+\) : config : (?!Fatal errors found|Error\(s\) found)(.+)")
"""The two excepted lines only close a list of errors."""


def _parse(line: str) -> Refusal | None:
    return Refusal(found[1]) if (found := _ALERT.match(line)) else None


REFUSALS = RefusalFormat(_parse)
