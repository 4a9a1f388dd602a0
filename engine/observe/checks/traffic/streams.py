"""Access lines from a log that another component follows, such as a container's output. No I/O."""

import re
import threading
from collections.abc import Sequence

from engine.observe.checks.traffic.batches import (
    Runner,
    StreamBatch,
    in_batches,
    parse_stream_lines,
    run_here,
)
from engine.observe.checks.traffic.formats import FormatState
from engine.observe.checks.traffic.log_fields import Request

MAX_WAITING = 10_000
"""Lines of one stream that are parsed between two runs of the collector. The rest are counted."""

_REQUEST_AND_STATUS = re.compile(r'"[A-Z]{3,7} [^" ]++ HTTP/[\d.]{1,3}"(?: \d{3}\b|$)')


def is_access_line(text: str) -> bool:
    """Check whether ``text`` is a line of an access log, with any status."""
    return _REQUEST_AND_STATUS.search(text, 0, 2_048) is not None


class AccessLogStream:
    """Parses the lines of one followed log, and keeps its requests for the collector.

    ``feed`` and ``drain`` may be called from different threads.
    """

    def __init__(self, service: str, command: str, run: Runner = run_here) -> None:
        """Parse a log of ``service`` through ``run``. The shell ``command`` prints the end of that log."""
        self.service = service
        self.command = command
        self.error = ""
        """Why the log cannot be followed at present. The component that follows it sets this."""
        self.limit = MAX_WAITING
        """The number of requests to keep until the next ``drain``."""
        self.parse_error = ""
        """Why lines were lost without being parsed. The collector clears this."""
        self._run = run
        self._state = FormatState()
        self._lock = threading.Lock()
        self._requests: list[Request] = []
        self._skipped = 0

    @property
    def has_format(self) -> bool:
        """Whether the log has contained an access line."""
        return self._state.has_format

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Store the requests found in ``lines``, and return all lines except those of successful requests."""
        successes = self.find_successes(lines)
        return [it for position, it in enumerate(lines) if position not in successes]

    def find_successes(self, lines: Sequence[bytes]) -> set[int]:
        """Store the requests found in ``lines``, and return the positions of the successful ones."""
        successes, start = set[int](), 0
        with self._lock:
            for batch in in_batches(lines):
                room = self.limit - len(self._requests)
                try:
                    found = self._run(parse_stream_lines, StreamBatch(batch, self._state, room))
                except OSError as error:
                    self.parse_error = error.strerror or str(error)
                    break
                self._requests += found.requests[: max(0, room)]
                self._state, self._skipped = found.state, self._skipped + found.skipped
                successes.update(start + it for it in found.successes)
                start += len(batch)
        return successes

    def drain(self) -> tuple[list[Request], int]:
        """Return the requests since the last call, and the number of lines that were skipped."""
        with self._lock:
            taken = self._requests, self._skipped
            self._requests, self._skipped = [], 0
        return taken
