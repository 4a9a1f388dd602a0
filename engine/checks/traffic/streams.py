"""Access lines from a log that another component follows, such as a container's output. No I/O."""

import re
import threading
from collections.abc import Sequence

from engine.checks.traffic.formats import AccessLogParser, Request

MAX_WAITING = 10_000
"""Lines of one stream that are parsed between two runs of the collector. The rest are counted."""

_SUCCESS = re.compile(
    # The common format and Envoy, then HAProxy without a termination flag.
    rb'[^"]{0,200}+(?<=\] )"[A-Z]{3,7} [^" ]++ HTTP/[\d.]{1,3}" [23]\d\d [\d-]'
    rb'|[^"]{0,300}?/\d++ [23]\d\d \d++ \S++ \S++ --\S\S \d++/'
)
_REQUEST_AND_STATUS = re.compile(r'"[A-Z]{3,7} [^" ]++ HTTP/[\d.]{1,3}"(?: \d{3}\b|$)')
_JSON_SUCCESS = re.compile(
    # Traefik, then Caddy. A quote inside a JSON string is escaped, so a client cannot forge these.
    rb'"DownstreamStatus":[23]\d\d,|"status":[23]\d\d,"resp_headers":'
)


def is_successful_request(line: bytes) -> bool:
    """Check cheaply whether ``line`` is an access line with a 2xx or 3xx status."""
    if line.startswith(b"{"):
        return _JSON_SUCCESS.search(line) is not None
    return b" HTTP/" in line and _SUCCESS.match(line) is not None


def is_access_line(text: str) -> bool:
    """Check whether ``text`` is a line of an access log, with any status."""
    return _REQUEST_AND_STATUS.search(text, 0, 2_048) is not None


class AccessLogStream:
    """Parses the lines of one followed log, and keeps its requests for the collector.

    ``feed`` and ``drain`` may be called from different threads.
    """

    def __init__(self, service: str, command: str) -> None:
        """Parse a log of ``service``. The shell ``command`` prints the end of that log."""
        self.service = service
        self.command = command
        self.error = ""
        """Why the log cannot be followed at present. The component that follows it sets this."""
        self.limit = MAX_WAITING
        """The number of requests to keep until the next ``drain``."""
        self._parser = AccessLogParser()
        self._lock = threading.Lock()
        self._requests: list[Request] = []
        self._skipped = 0

    @property
    def has_format(self) -> bool:
        """Whether the log has contained an access line."""
        return self._parser.has_format

    def feed(self, lines: Sequence[bytes]) -> list[bytes]:
        """Store the requests found in ``lines``, and return all lines except those of successful requests."""
        rest = []
        with self._lock:
            for line in lines:
                if len(self._requests) >= self.limit:
                    self._skipped += 1
                    if not is_successful_request(line):
                        rest.append(line)
                    continue
                request = self._parser.parse(line)
                if request is not None:
                    self._requests.append(request)
                # An application's JSON line may report an error besides a successful request.
                if request is None or request.status >= 400 or b'"err' in line or b'"warn' in line:
                    rest.append(line)
        return rest

    def drain(self) -> tuple[list[Request], int]:
        """Return the requests since the last call, and the number of lines that were skipped."""
        with self._lock:
            taken = self._requests, self._skipped
            self._requests, self._skipped = [], 0
        return taken
