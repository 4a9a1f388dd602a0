"""The interface between a replay and a detection or diagnosis method, ours or a baseline."""

from collections.abc import Callable, Sequence
from typing import Protocol, runtime_checkable

import msgspec

from engine.observe.telemetry.context import ExternalPage
from engine.observe.telemetry.history import History
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording


class ReplayAlarm(msgspec.Struct, frozen=True):
    """A detector's report that it opened an incident."""

    at_s: float
    service: str
    metric: str
    score: float
    since_s: float | None = None
    """Estimated start of the fault, if there is a better estimate than ``at_s``."""


class ReplayForecast(msgspec.Struct, frozen=True):
    """A prediction that a metric will cross its limit."""

    at_s: float
    service: str
    metric: str
    eta_s: float
    """Seconds from ``at_s`` until the limit is crossed."""


class ReplayDetector(Protocol):
    """A detection and forecasting method that can be tested on recorded telemetry.

    It receives the records in the order in which they originally arrived.
    """

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Ingest the records that arrived up to ``now_s`` and return new alarms and forecasts."""
        ...

    @property
    def scores(self) -> Sequence[float]:
        """One anomaly score per sample so far, in order. Empty if the detector keeps none."""
        ...


class DiagnosisQuery(msgspec.Struct, frozen=True):
    """A request to find the root cause of a fault that started at about ``since_s``."""

    since_s: float
    """The start of the fault if it is known, or else the time of the alarm."""
    now_s: float
    is_fault_start: bool = False
    """Whether ``since_s`` is the given or estimated start of the fault, not its detection time."""
    page: ExternalPage | None = None
    alarms: tuple[ReplayAlarm, ...] = ()


class RankedService(msgspec.Struct, frozen=True):
    """A service and its score in a root cause ranking."""

    service: str
    score: float


class DiagnosisAnswer(msgspec.Struct, frozen=True):
    """The result of a diagnosis. An empty ranking means that no fault was found."""

    ranking: tuple[RankedService, ...] = ()
    confidence: float = 0.0
    """Probability that the top-ranked service is the root cause."""
    culprit_ref: str | None = None
    """The change that caused the fault, ``none`` if no change did, or None if there is no answer."""


Diagnose = Callable[[History, DiagnosisQuery], DiagnosisAnswer]


@runtime_checkable
class DiagnosingDetector(Protocol):
    """A detector that can also diagnose the root cause, from telemetry that it has stored itself."""

    def diagnose(self, history: History, question: DiagnosisQuery) -> DiagnosisAnswer:
        """Return the root cause diagnosis for ``question``."""
        ...


@runtime_checkable
class HistoryFedDetector(Protocol):
    """A detector that gets its parsed logs and traces from a shared ``History``, as in an agent."""

    def read_along(self, history: History) -> None:
        """Subscribe to a shared telemetry store, which receives each record before this detector does."""
        ...


class EvaluationMethod(msgspec.Struct, frozen=True):
    """A named detection and diagnosis method: the engine's own or a baseline."""

    name: str
    summary: str
    watch: Callable[[TelemetryRecording], ReplayDetector]
    diagnose: Diagnose
