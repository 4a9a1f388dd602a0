"""Passes the access lines of containers and systemd units to the traffic checks. No I/O.

The actuator follows each such log once. A tap takes its access lines, so that the agents and the
engine receive the failed requests and all other lines, but hardly any successful requests.
"""

import shlex
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Protocol

from engine.observe.checks.traffic.batches import Runner, in_batches, parse_journal_lines, run_here
from engine.observe.checks.traffic.streams import AccessLogStream


class LogTap(Protocol):
    """A reader that sees the lines of a shared log before its clients do."""

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Inspect log lines, and return those that the log's clients need. This call may block."""
        ...

    def set_error(self, error: str) -> None:
        """Record why the log cannot be followed. An empty string means that it can."""
        ...


class StreamTap:
    """A filter that passes one service's access log lines to the traffic checks."""

    def __init__(self, stream: AccessLogStream) -> None:
        self._stream = stream

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Pass log lines to the traffic checks, and return all except those of successful requests."""
        return self._stream.feed(lines)

    def set_error(self, error: str) -> None:
        """Record why the log cannot be followed."""
        self._stream.error = error


class JournalTap:
    """A filter that passes the access log lines in ``journalctl --output=json`` to the traffic checks.

    It handles several systemd units.
    """

    def __init__(self, streams: Mapping[str, AccessLogStream], run: Runner = run_here) -> None:
        """Pass the messages of each unit to its entry in ``streams``. ``run`` parses the journal."""
        self._run = run
        self._streams = streams

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Pass journal lines to the traffic checks, and return all except those of successful requests."""
        successes = set[int]()
        for stream, texts in self._messages_by_stream(lines).items():
            found = stream.find_successes(list(texts.values()))
            successes.update(position for at, position in enumerate(texts) if at in found)
        return [it for position, it in enumerate(lines) if position not in successes]

    def set_error(self, error: str) -> None:
        """Record why the journal cannot be followed."""
        for stream in self._streams.values():
            stream.error = error

    def _messages_by_stream(
        self, lines: Sequence[bytes]
    ) -> dict[AccessLogStream, dict[int, bytes]]:
        """Return the texts for each stream, by the positions of their lines."""
        found = defaultdict[AccessLogStream, dict[int, bytes]](dict)
        messages = (
            it for batch in in_batches(lines) for it in self._run(parse_journal_lines, batch)
        )
        try:
            for position, it in enumerate(messages):
                if stream := self._streams.get(it.user_unit) or self._streams.get(it.unit):
                    found[stream][position] = it.text
        except OSError as error:
            for stream in self._streams.values():
                stream.parse_error = error.strerror or str(error)
        return found


def recent_lines_command(follow: Sequence[str]) -> str:
    """Turn a ``docker`` or ``kubectl`` command that follows a log into one that prints its end."""
    kept = (it for it in follow if it not in ("--follow", "-f"))
    return shlex.join("--tail=200" if it.startswith("--tail=") else it for it in kept)
