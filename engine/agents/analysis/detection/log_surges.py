"""Detection of sustained error-log spikes and of new error messages. No I/O.

Each time bin of a service's log is one observation (``engine.agents.analysis.detection.persistence``). It is bad if
it has more high-severity lines than usual, or a high-severity line with a new template. A bin
counts once, because a single stack trace can have fifty lines.
"""

from math import sqrt

from engine.agents.analysis.detection.cusum_table import (
    ERROR_LOG_SPIKE,
    MAX_KINDS,
    WARM_UP_S,
    CusumKey,
    CusumTable,
)
from engine.agents.analysis.diagnosis.lines import OVERDISPERSION
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.history import LogKey, key_of
from engine.observe.telemetry.records import LogRecord
from engine.observe.telemetry.severity import HIGH_SEVERITY
from engine.observe.telemetry.templates import TemplateMiner

NEW_FOR_S = 600.0
"""A log template counts as new for this long after it first appears."""
LEARNING_BINS = 10
"""Number of time bins from which a service's initial log baseline is learned."""
SMOOTHING_FACTOR = BIN_S / NEW_FOR_S
"""Weight of the latest bin in the moving average, which spans about ``NEW_FOR_S``."""
SPREADS = 3.0


class _LogCounts:
    """Log line counts and baseline of one service."""

    __slots__ = ("bins", "high_severity", "lines", "new", "usual")

    def __init__(self) -> None:
        self.lines = self.high_severity = self.new = 0
        """Counts of all, high-severity and new lines in the current bin."""
        self.bins = 0
        """Number of bins so far that contained any line."""
        self.usual = 0.0
        """Baseline number of high-severity lines per bin."""


class LogSurges:
    """Detects error-log spikes in all services. Lines must be added in time order."""

    def __init__(self, rows: CusumTable) -> None:
        self._rows = rows
        self._templates = TemplateMiner()
        self._seen_s: dict[LogKey, float] = {}
        """Time at which each high-severity template first appeared in each service."""
        self._logs: dict[str, _LogCounts] = {}
        self._bin: int | None = None
        self._first_s: float | None = None
        self.dropped = 0
        """Number of lines dropped because there were too many services or templates."""

    def add(self, line: LogRecord, times: int = 1) -> None:
        """Find the log template of a raw log line, and count the line ``times`` times.

        Use this for lines that did not come from a ``History``, which finds templates itself.
        """
        self.count(*key_of(self._templates, line), times)

    def count(self, at_s: float, key: LogKey, times: int) -> None:
        """Add log lines that share one template to their service's counts for the current time bin."""
        bin_index = int(at_s // BIN_S)
        if self._bin is None or self._first_s is None:
            self._bin, self._first_s = bin_index, at_s
        if bin_index > self._bin:
            self._close_bin(at_s)
            self._bin = bin_index
        log = self._logs.get(key.service)
        if log is None:
            if len(self._logs) >= MAX_KINDS:
                self.dropped += times
                return
            log = self._logs[key.service] = _LogCounts()
        log.lines += times
        if key.loudness == HIGH_SEVERITY:
            log.high_severity += times
            log.new += times * self._is_new(at_s, key)

    def _is_new(self, at_s: float, kind: LogKey) -> bool:
        assert self._first_s is not None
        first_s = self._seen_s.get(kind)
        if first_s is None:
            if len(self._seen_s) >= MAX_KINDS:
                self.dropped += 1
                return False
            first_s = self._seen_s[kind] = at_s
        # During warm-up every template is new, so none of them counts as new.
        return at_s - first_s < NEW_FOR_S and first_s - self._first_s >= WARM_UP_S

    def _close_bin(self, now_s: float) -> None:
        """Check each service's log counts for an error spike at the end of a time bin.

        The results are recorded in the next time bin.
        """
        for service, log in self._logs.items():
            if log.lines:
                self._judge(service, log, now_s)

    def _judge(self, service: str, log: _LogCounts, now_s: float) -> None:
        upper_bound = log.usual + SPREADS * sqrt(OVERDISPERSION * log.usual)
        log.bins += 1
        if log.bins <= LEARNING_BINS:
            log.usual += (log.high_severity - log.usual) / log.bins
        else:
            self._rows.add(
                now_s,
                CusumKey(service, ERROR_LOG_SPIKE),
                wrong=log.new > 0 or log.high_severity > upper_bound,
            )
            # Clip spikes so that they do not inflate the baseline.
            log.usual += SMOOTHING_FACTOR * (min(log.high_severity, upper_bound + 1.0) - log.usual)
        log.lines = log.high_severity = log.new = 0
