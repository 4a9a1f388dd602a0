"""One detector over all that a system tells: metrics of any name, spans and log lines (pure).

Live and recorded, it reads along with a history. It says which signs of trouble there are, and how sure they
are; whether that opens an incident is for whoever asks.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

from engine.detection.crowd import Standout
from engine.detection.log_surges import LogSurges
from engine.detection.metric_groups import Judged, MetricGroups
from engine.detection.persistence import THRESHOLD
from engine.detection.requests import Requests
from engine.detection.rows import Rows
from engine.telemetry.bins import BIN_S
from engine.telemetry.history import History, Reader
from engine.telemetry.rates import MOST_SIGNALS, Rates
from engine.telemetry.records import LogRecord, Point, Span

if TYPE_CHECKING:
    from engine.detection.gathering import Signal

CROWD_NATS = 7.0
"""Of the metrics of a service, three steps at the least. Passed 0.005 times a service-day on the
pasts of another system's recordings, as 6 nats are; 5 nats 0.02 times (``docs/detection.md``)."""

LEAST_STEP_S = BIN_S
"""Metrics that come more often are looked at so often: what lasts for seconds is for quicker senses."""
NEARLY = 0.75


class Sign(NamedTuple):
    """Something that speaks for trouble at one service."""

    service: str
    signal: str
    """A metric's name, or in words what goes wrong."""
    nats: float
    """How much more "broken" explains it than habit does."""
    since_s: float
    """When it began, as far as can be told."""
    detail: str = ""
    """Tells signs of one kind apart."""
    strength: float = 1.0
    """Of its nats, in those from which on a sign of its kind counts."""


class Choice(Protocol):
    """Chooses among the samples of metrics, and how each is judged."""

    def wants(self, metric: str) -> bool:
        """Whether a metric of this name is judged at all."""
        ...

    def of(self, point: Point, *, is_rate: bool) -> Point | None:
        """The sample as it is to be judged; ``is_rate`` says that it was counted, and is a second's."""
        ...


class Detector:
    """Everything that one system tells, judged together."""

    def __init__(
        self,
        services: Sequence[str],
        calls: Iterable[tuple[str, str]],
        step_s: float,
        choice: Choice | None = None,
        enough: float = 1.0,
    ) -> None:
        """``step_s`` is how often metrics come, and ``calls`` are (caller, callee) where known.

        Without a ``choice``, all metrics are judged as they are. ``enough`` is the strength from
        which on a sign is told.
        """
        self._enough = enough
        self._step_s = max(step_s, LEAST_STEP_S)
        self._rows = Rows(enough)
        self._requests, self._surges = Requests(self._rows), LogSurges(self._rows)
        self._rates = Rates()
        self._choice = choice
        self._taken_s: dict[Signal, float] = {}
        """When the last sample of each signal was taken."""
        self._overflowed = 0
        self.follow(services, calls)

    def follow(self, services: Sequence[str], calls: Iterable[tuple[str, str]]) -> None:
        """Watch these from now on; what metrics usually are is learnt anew."""
        self._services = frozenset(services)
        self._metrics = MetricGroups(services, calls, self._step_s)

    @property
    def dropped(self) -> int:
        """Spans, lines and samples that were too many, or of too many kinds."""
        found = self._requests.dropped + self._surges.dropped + self._rows.dropped
        return found + self._metrics.dropped + self._overflowed

    def read_along(self, history: History) -> None:
        """Judge all that ``history`` takes in from now on, by its templates and its joined spans."""
        history.tell(Reader(self._take_sample, self._surges.count, self._requests))

    def take(self, record: Point | LogRecord | Span, times: int = 1) -> None:
        """Without a history: take one record in, or a log line that came so many times."""
        if isinstance(record, Span):
            self._requests.add(record)
        elif isinstance(record, LogRecord):
            self._surges.add(record, times)
        else:
            self._take_sample(record)

    def _take_sample(self, point: Point) -> None:
        if self._choice is not None and not self._choice.wants(point.metric):
            return
        rated = self._rates.of(point) if self._is_due(point) else None
        if rated is not None and self._choice is not None:
            rated = self._choice.of(rated, is_rate=rated is not point)
        if rated is not None:
            self._metrics.add(rated.t, (rated.service, rated.metric), rated.value)

    def _is_due(self, point: Point) -> bool:
        """Whether the signal's last sample is a step old; clocks and scrapers are not quite regular."""
        signal = (point.service, point.metric)
        last_s = self._taken_s.get(signal)
        if last_s is None and len(self._taken_s) >= MOST_SIGNALS:
            self._overflowed += 1
            return False
        if last_s is not None and 0.0 <= point.t - last_s < NEARLY * LEAST_STEP_S:
            return False
        self._taken_s[signal] = point.t
        return True

    def metrics_judged(self, most: int | None = None) -> Iterator[Judged]:
        """What stands out in the rows of samples that have come to be whole, at most so many parts."""
        return self._metrics.judged(most)

    def metrics_off(self) -> Iterator[Sign]:
        """Services whose metrics are off, row by row."""
        for judged in self.metrics_judged():
            for found in judged.standouts:
                if found.nats >= self._enough * CROWD_NATS:
                    yield self.sign_of(found, judged.at_s)

    def sign_of(self, found: Standout, row_s: float) -> Sign:
        """A service that stands out in a row of samples, as a sign of trouble."""
        # A sample speaks of the step before it: on average trouble began in its middle.
        since_s = row_s - (found.steps - 0.5) * self._step_s
        strength = found.nats / CROWD_NATS
        return Sign(found.service, found.metric, found.nats, since_s, strength=strength)

    def going_wrong(self, now_s: float) -> Iterator[Sign]:
        """Services whose requests or logs go wrong now, surest first."""
        for row, nats, since_s in self._rows.broken(now_s):
            # Spans and lines may name anybody; asked is about those who are watched.
            if row.service in self._services:
                yield Sign(
                    row.service, row.signal, nats, since_s, row.other, strength=nats / THRESHOLD
                )


SystemWatch = Detector
"""Its former name."""
