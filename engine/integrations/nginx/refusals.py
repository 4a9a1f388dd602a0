"""Reads from nginx's log that it has refused a configuration. No I/O."""

import re

from engine.observe.walk.model import Refusal
from engine.observe.walk.refusals import RefusalFormat

_EMERGENCY = re.compile(r"(?:nginx:|[\d/]+ [\d:]+) \[emerg\] (?:\d+#\d+: )?(.+)")


def _parse(line: str) -> Refusal | None:
    return Refusal(found[1]) if (found := _EMERGENCY.match(line)) else None


REFUSALS = RefusalFormat(_parse)
