"""Reads from Apache's output that it has refused a configuration. No I/O."""

import re

from engine.observe.walk.model import Refusal
from engine.observe.walk.refusals import RefusalFormat

_SYNTAX_ERROR = re.compile(r"(?:AH00526|apache2|httpd): (Syntax error .+?):?$")
"""``apachectl graceful`` tests the files first, and leaves the server alone if they are invalid."""


def _parse(line: str) -> Refusal | None:
    return Refusal(found[1]) if (found := _SYNTAX_ERROR.match(line)) else None


REFUSALS = RefusalFormat(_parse)
