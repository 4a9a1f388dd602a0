"""Attribution of upstream error output in a proxy's log to the upstream service. No I/O.

nginx logs an upstream's stderr between quotes, over several lines. If such a stack trace counted
for the proxy, both services would show an error-log spike and diagnosis could not tell which one
failed.
"""

from collections.abc import Mapping

from engine.core.truncate import is_upstream_error
from engine.core.types import ServiceName

OPENS, CLOSES = ' sent in stderr: "', '" while '
MAX_CHARACTERS = 2_048
"""nginx truncates a message at this length, without a closing quote."""


class UpstreamLineTracker:
    """Tracks quoted upstream output in proxy logs. Each log's lines must be passed in order."""

    def __init__(self, behind: Mapping[str, ServiceName]) -> None:
        """Create a tracker, given a mapping from each proxy to its only upstream service."""
        self._behind = behind
        self._left: dict[str, int] = {}
        """For each proxy, the number of characters that may still follow in an open quote."""

    def speaker(self, service: ServiceName, line: str) -> ServiceName:
        """Return the service that produced ``line`` in the log of ``service``.

        That is the upstream service if ``service`` is a proxy that is quoting its error output.
        """
        behind = self._behind.get(service)
        if behind is None:
            return service
        is_opened = is_upstream_error(line)
        left = MAX_CHARACTERS if is_opened and OPENS in line else self._left.get(service, 0)
        is_inside = is_opened or 0 < len(line) <= left
        closes = CLOSES in (line.partition(OPENS)[2] if is_opened else line)
        self._left[service] = max(0, left - len(line)) if is_inside and not closes else 0
        return behind if is_inside else service
