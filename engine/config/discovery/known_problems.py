"""What ``connect`` prints and stores about the services that are already broken. No I/O."""

import json
import re
from collections.abc import Sequence

from engine.config.services import internal_name
from engine.core.installation import COMMAND
from engine.observe.platforms.discovered import DiscoveredService

_BROKEN = re.compile(r"(down|stopped|restarting|paused|created|dead|errored|0 of)\b")
"""The states of a service that does not work. One that is starting, unhealthy or partly ready may yet crash."""


def known_problems_text(
    services: Sequence[DiscoveredService], now_s: int, *, is_first: bool
) -> str:
    """Return the table to append to the settings for newly added ``services``, or "" if none is needed."""
    names = [internal_name(it.name) for it in services if _BROKEN.match(it.state)]
    if not (names or is_first):
        return ""
    return (
        f"\n[[known_problems]]      # what was already broken does not page; see `{COMMAND} mute`\n"
        f"at = {now_s}\n"
        + (f"services = {json.dumps(names)}\n" if names else "")
        + ("findings = true\n" if is_first else "")
    )


def known_problem_lines(services: Sequence[DiscoveredService]) -> list[str]:
    """Return the lines that list the broken ones among ``services``."""
    lines = [f"  {it.name}: {it.state}" for it in services if _BROKEN.match(it.state)]
    return lines and [
        "known problems, which cause no page and get no fix until they have recovered:",
        *lines,
        f"to treat one as a new failure, run: {COMMAND} unmute NAME",
    ]
