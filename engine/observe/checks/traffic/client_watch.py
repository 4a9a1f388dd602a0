"""Counts the requests of single clients, which shows whether a block has ended them. No I/O."""

from collections.abc import Sequence
from typing import NamedTuple

from engine.observe.checks.traffic.clients import is_from
from engine.observe.checks.traffic.log_fields import Request

MAX_WATCHED = 10
WATCHED_MS = 120_000
"""How long a client is watched, which is longer than a block is verified."""


class ClientCount(NamedTuple):
    """The running totals of one watched client."""

    since_ms: int
    requests: int = 0
    readings: int = 0
    """How often the log that showed the flood was read. Without a new reading, an unchanged count proves nothing."""


class ClientWatch:
    """The clients whose requests are counted."""

    def __init__(self) -> None:
        self._counts: dict[str, ClientCount] = {}
        self._now_ms = 0
        self._flooded_logs: dict[str, object] = {}

    def count(self, address: str) -> ClientCount:
        """Return the totals of a client. The first call starts to watch the client."""
        if address not in self._counts and len(self._counts) >= MAX_WATCHED:
            del self._counts[next(iter(self._counts))]
        return self._counts.setdefault(address, ClientCount(self._now_ms))

    def note_flood(self, address: str, log: object) -> None:
        """Take note of the log that shows a client's flood. Only that log can show its end."""
        if address not in self._flooded_logs and len(self._flooded_logs) >= MAX_WATCHED:
            del self._flooded_logs[next(iter(self._flooded_logs))]
        self._flooded_logs[address] = log

    def add(self, now_ms: int, requests: Sequence[Request], log: object) -> None:
        """Count the new lines of one log, except for requests that began before the watch."""
        self._now_ms = now_ms
        self._counts = {
            address: ClientCount(
                since_ms,
                earlier
                + sum(
                    it.duration_ms <= now_ms - since_ms and is_from(it, address) for it in requests
                ),
                readings + (self._flooded_logs.get(address, log) == log),
            )
            for address, (since_ms, earlier, readings) in self._counts.items()
            if 0 <= now_ms - since_ms < WATCHED_MS
        }
