"""Passes the access lines of containers and systemd units to the traffic checks. No I/O.

The actuator follows each such log once. A tap takes its access lines, so that the agents and the
engine receive the failed requests and all other lines, but hardly any successful requests.
"""

import shlex
from collections.abc import Mapping, Sequence
from typing import Protocol

import msgspec

from engine.checks.traffic.streams import AccessLogStream

__all__ = ["JournalTap", "LogTap", "StreamTap", "recent_lines_command"]


class LogTap(Protocol):
    """A reader that sees the lines of a shared log before its clients do."""

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Inspect log lines, and return those that the log's clients need."""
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


class _JournalEntry(msgspec.Struct):
    message: str = msgspec.field(name="MESSAGE")
    unit: str = msgspec.field(name="_SYSTEMD_UNIT", default="")
    user_unit: str = msgspec.field(name="_SYSTEMD_USER_UNIT", default="")


_decode_entry = msgspec.json.Decoder(_JournalEntry).decode


class JournalTap:
    """A filter that passes the access log lines in ``journalctl --output=json`` to the traffic checks.

    It handles several systemd units.
    """

    def __init__(self, streams: Mapping[str, AccessLogStream]) -> None:
        """Pass the messages of each unit to its entry in ``streams``."""
        self._streams = streams

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Pass journal lines to the traffic checks, and return all except those of successful requests."""
        return [it for it in lines if self._is_needed(it)]

    def set_error(self, error: str) -> None:
        """Record why the journal cannot be followed."""
        for stream in self._streams.values():
            stream.error = error

    def _is_needed(self, line: bytes) -> bool:
        try:
            entry = _decode_entry(line)
        except (ValueError, RecursionError):
            return True
        stream = self._streams.get(entry.user_unit) or self._streams.get(entry.unit)
        return stream is None or bool(stream.feed([entry.message.encode()]))


def recent_lines_command(follow: Sequence[str]) -> str:
    """Turn a ``docker`` or ``kubectl`` command that follows a log into one that prints its end."""
    kept = (it for it in follow if it not in ("--follow", "-f"))
    return shlex.join("--tail=200" if it.startswith("--tail=") else it for it in kept)
