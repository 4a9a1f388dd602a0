"""Which services' logs cry out for some time: louder than their habit, or in words never heard (pure).

One bin of one service's log is one trial (``engine.detection.persistence``): it goes wrong when it
holds more loud lines than such bins usually do, or a loud line of a kind that is new. Lines of one
bin are one witness: a stack trace has fifty.
"""

from math import sqrt

from engine.detection.rows import MOST_KINDS, OUTCRY, WARM_UP_S, Row, Rows
from engine.diagnosis.lines import OVERDISPERSION
from engine.telemetry.bins import BIN_S
from engine.telemetry.history import LogKey, key_of
from engine.telemetry.loudness import LOUD
from engine.telemetry.records import LogRecord
from engine.telemetry.templates import TemplateMiner

NEW_FOR_S = 600.0
"""A kind of line is new for so long after it was first seen."""
LEARNING_BINS = 10
"""Of one service's log, by which its habit is first known."""
RATE = BIN_S / NEW_FOR_S
"""Of the newest bin in the habit, which is of about as long."""
SPREADS = 3.0


class _Log:
    """One service's log."""

    __slots__ = ("bins", "lines", "loud", "new", "usual")

    def __init__(self) -> None:
        self.lines = self.loud = self.new = 0
        """Of the open bin."""
        self.bins = 0
        """That held any line, so far."""
        self.usual = 0.0
        """Loud lines of a bin."""


class LogSurges:
    """All logs of one system; lines come in the order of time."""

    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self._templates = TemplateMiner()
        self._seen_s: dict[LogKey, float] = {}
        """When a service first said a kind of loud line."""
        self._logs: dict[str, _Log] = {}
        self._bin: int | None = None
        self._first_s: float | None = None
        self.dropped = 0
        """Lines of services, and kinds of lines, beyond the most that are kept."""

    def add(self, line: LogRecord, times: int = 1) -> None:
        """Take one line in, which came so many times and which no history has read."""
        self.count(*key_of(self._templates, line), times)

    def count(self, at_s: float, key: LogKey, times: int) -> None:
        """Take so many lines of one kind in."""
        place = int(at_s // BIN_S)
        if self._bin is None or self._first_s is None:
            self._bin, self._first_s = place, at_s
        if place > self._bin:
            self._turn(at_s)
            self._bin = place
        log = self._logs.get(key.service)
        if log is None:
            if len(self._logs) >= MOST_KINDS:
                self.dropped += times
                return
            log = self._logs[key.service] = _Log()
        log.lines += times
        if key.loudness == LOUD:
            log.loud += times
            log.new += times * self._is_new(at_s, key)

    def _is_new(self, at_s: float, kind: LogKey) -> bool:
        assert self._first_s is not None
        first_s = self._seen_s.get(kind)
        if first_s is None:
            if len(self._seen_s) >= MOST_KINDS:
                self.dropped += 1
                return False
            first_s = self._seen_s[kind] = at_s
        # In the first minutes of a log every kind of line is new, and none counts as such.
        return at_s - first_s < NEW_FOR_S and first_s - self._first_s >= WARM_UP_S

    def _turn(self, now_s: float) -> None:
        """Judge the bin that is over; its trials count in the one that begins."""
        for service, log in self._logs.items():
            if log.lines:
                self._judge(service, log, now_s)

    def _judge(self, service: str, log: _Log, now_s: float) -> None:
        most = log.usual + SPREADS * sqrt(OVERDISPERSION * log.usual)
        log.bins += 1
        if log.bins <= LEARNING_BINS:
            log.usual += (log.loud - log.usual) / log.bins
        else:
            self._rows.add(now_s, Row(service, OUTCRY), wrong=log.new > 0 or log.loud > most)
            # An outburst teaches no more than a loud bin does.
            log.usual += RATE * (min(log.loud, most + 1.0) - log.usual)
        log.lines = log.loud = log.new = 0


Outcry = LogSurges
"""Its former name."""
