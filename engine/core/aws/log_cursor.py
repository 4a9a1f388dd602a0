"""Read position in a CloudWatch log group, and the next request to send. No I/O.

``FilterLogEvents`` returns pages of up to 10,000 events. A page may be empty although more follow,
and an event may become visible some time after its timestamp (CloudWatch Logs API reference). Each
time range is therefore read to its last page, and the next range overlaps it.
"""

from collections.abc import Mapping
from typing import Any

MAX_LOOKBACK_MS = 600_000
"""Maximum time range that is requested after an outage."""
LATE_MS = 60_000
"""How long after its timestamp an event may become visible."""
MAX_SEEN = 500_000
"""Maximum number of event IDs kept for deduplication: about 50 MB, or a minute at 8,000 lines/s."""


class LogGroupCursor:
    """The read position in one log group."""

    def __init__(self, group: str) -> None:
        self._group = group
        self._read_to_ms = 0
        self._span_ms = (0, 0)
        """The time range that is being read."""
        self._token = ""
        """Token of the next page. Empty after the last page."""
        self._seen: dict[str, int] = {}
        """Timestamps, by event ID, of events that were returned and may appear again."""

    @property
    def has_more(self) -> bool:
        """Whether the current time range has more pages."""
        return bool(self._token)

    def question(self, now_ms: int) -> dict[str, Any]:
        """Return the arguments for the next CloudWatch ``FilterLogEvents`` request.

        Pass the response to ``news_in()`` to advance the read position.
        """
        if not self._token:
            begin_ms = max(self._read_to_ms - LATE_MS, now_ms - MAX_LOOKBACK_MS)
            self._span_ms = (begin_ms, now_ms)
            self._seen = {event: at_ms for event, at_ms in self._seen.items() if at_ms >= begin_ms}
        begin_ms, end_ms = self._span_ms
        request = {"logGroupName": self._group, "startTime": begin_ms, "endTime": end_ms}
        return {**request, "nextToken": self._token} if self._token else request

    def news_in(self, page: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Return the events in ``page`` that were not returned before, and advance the position."""
        news = []
        for event in page.get("events", ()):
            identity = str(event.get("eventId"))
            if identity not in self._seen:
                self._seen[identity] = int(event.get("timestamp", 0))
                news.append(dict(event))
        while len(self._seen) > MAX_SEEN:
            del self._seen[next(iter(self._seen))]
        self._token = str(page.get("nextToken") or "")
        if not self._token:
            self._read_to_ms = self._span_ms[1]
        return news

    def forget_page(self) -> None:
        """Drop the page token, which CloudWatch no longer accepts, and read the time range again."""
        self._token = ""
