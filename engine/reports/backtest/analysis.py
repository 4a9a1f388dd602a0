"""Incident detection and diagnosis on past metrics, using the live detectors. No I/O."""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import NamedTuple

import msgspec
import numpy as np
from msgspec.structs import replace

from engine.agents.analysis.detection.detector import AnomalyDetector, DetectedAnomaly
from engine.agents.analysis.detection.impact_filter import ImpactFilter
from engine.agents.analysis.detection.incidents import IncidentGrouper
from engine.agents.analysis.detection.multivariate import BASELINE_DELAY_STEPS
from engine.agents.analysis.diagnosis.culprit import NONE, blame
from engine.agents.analysis.diagnosis.evidence import CauseEvidence, EvidenceKind
from engine.agents.analysis.diagnosis.families import MetricCategory
from engine.agents.analysis.diagnosis.finding import find_root_cause
from engine.agents.analysis.diagnosis.onset import onset_s
from engine.agents.symptoms.sustained_anomalies import MIN_SLOWDOWN_SHARE, has_slowed
from engine.config.services import DEFAULT_SLO_LATENCY_MS
from engine.observe.telemetry.context import ChangeEvent
from engine.observe.telemetry.history import History
from engine.observe.telemetry.rates import as_rate_series
from engine.observe.telemetry.records import LogRecord, MetricPoint
from engine.reports.backtest.responses import SampleGrid

MIN_DETECTABLE_STEPS = BASELINE_DELAY_STEPS
"""An anomaly that lasts fewer samples than this cannot be distinguished from noise."""
SETTLE_S, SETTLE_STEPS = 300.0, 5
"""Delay from an incident's start to its diagnosis; the longer of the two applies.

Recordings are evaluated the same way.
"""
LOST_MS = MIN_SLOWDOWN_SHARE * DEFAULT_SLO_LATENCY_MS
"""Extra latency per call that counts as user impact under the default SLO."""
LULL_S, LULL_STEPS = 3_600.0, 15
"""A failure that recurs within the longer of these two is the same incident, so a permanent slowdown counts once."""
MAX_SUSPECTS = 3
MAX_EVIDENCE = 3
MAX_SAMPLES = 8_000_000
"""Maximum number of samples, over all series, kept for diagnosis."""


class BacktestSuspect(msgspec.Struct, frozen=True):
    """A service that may have caused an incident detected by the backtest."""

    service: str
    percent: int
    grounds: tuple[EvidenceKind, ...]
    """The kinds of evidence against the service, strongest first."""
    evidence: tuple[str, ...]
    """Descriptions of the evidence, with the measured values."""


class BacktestIncident(msgspec.Struct, frozen=True):
    """An incident that the swarm would have opened."""

    at_s: float
    since_s: float
    """Start time of the incident according to the samples."""
    until_s: float
    """Time of the last anomaly."""
    service: str
    """The service with the first anomaly."""
    signal: str
    suspects: tuple[BacktestSuspect, ...] = ()
    """The suspected causes, most likely first. Empty if no cause was found."""
    change: str = ""
    """The release or change that probably caused the incident."""
    services: tuple[str, ...] = ()
    """All services with anomalies."""
    is_call: bool = True
    """Whether the incident affected users and would have paged someone.

    Otherwise it is only recorded.
    """
    summary: str = ""
    """One sentence on what broke."""
    symptoms: tuple[str, ...] = ()
    """Descriptions of the deviations, starting with what users saw."""
    signals: tuple[tuple[str, str], ...] = ()
    """The service and metric of each deviation, in the same order."""
    victims: tuple[str, ...] = ()
    """The affected services that depend on another affected service."""
    checks: tuple[str, ...] = ()
    """The ids of the checks that have findings about the top suspect, strongest first."""
    resources: tuple[str, ...] = ()
    """The top suspect's resource metrics that rose."""
    failed_requests: int = 0
    """The number of failed requests, beyond the usual ones, at the affected service nearest to users."""
    restart_evidence: str = ""
    """Why a restart of the top suspect would help. Empty if nothing shows that it would."""
    restart_objection: str = ""
    """Why a restart of the top suspect is impossible or would not help, if that is known."""


class _PendingIncident:
    """Mutable state of an incident whose end or cause is not yet known."""

    def __init__(self, at_s: float, since_s: float, service: str, signal: str) -> None:
        self.at_s, self.since_s, self.until_s = at_s, since_s, at_s
        self.service, self.signal = service, signal
        self.services = {service}
        self.suspects: tuple[BacktestSuspect, ...] = ()
        self.change = ""
        self.is_diagnosed = False

    def to_incident(self, *, is_call: bool) -> BacktestIncident:
        """Return the incident as an immutable result."""
        times = (self.at_s, self.since_s, self.until_s)
        return BacktestIncident(
            *times,
            self.service,
            self.signal,
            self.suspects,
            self.change,
            tuple(sorted(self.services)),
            is_call,
        )


def merge_recurrences(found: Iterable[BacktestIncident], step_s: float) -> list[BacktestIncident]:
    """Sort incidents by time and merge each quick recurrence into the earlier incident."""
    lull_s = max(LULL_S, LULL_STEPS * step_s)
    whole = list[BacktestIncident]()
    for it in sorted(found, key=lambda it: it.at_s):
        index = next(
            (
                index
                for index, before in enumerate(whole)
                if before.is_call == it.is_call
                and it.at_s - before.until_s <= lull_s
                and {it.service, *(by.service for by in it.suspects[:1])} & {*before.services}
            ),
            None,
        )
        if index is None:
            whole.append(it)
            continue
        before = whole[index]
        services = tuple(sorted({*before.services, *it.services}))
        until_s = max(before.until_s, it.until_s)
        whole[index] = replace(before, until_s=until_s, services=services)
    return whole


class CountedLogLine(NamedTuple):
    """A log record with a count of how many similar lines were logged at about the same time."""

    record: LogRecord
    times: int


class BacktestFleet(NamedTuple):
    """The services that a backtest analyzes, and their call graph."""

    services: tuple[str, ...]
    calls: tuple[tuple[str, str], ...] = ()
    rates: frozenset[str] = frozenset()
    """The metrics whose values are per-second rates."""


class _PagingFilter:
    """Filter that keeps only the signals worth paging for: significant errors and latency."""

    def __init__(self, step_s: float, rates: Collection[str], history: History) -> None:
        self._harm, self._rates, self._history = ImpactFilter(step_s), rates, history

    def wants(self, metric: str) -> bool:
        return self._harm.wants(metric)

    def of(self, point: MetricPoint, *, is_rate: bool) -> MetricPoint | None:
        return self._harm.of(point, is_rate=is_rate or point.metric in self._rates)

    def counts(self, anomaly: DetectedAnomaly) -> bool:
        """Check whether an anomaly justifies a page.

        A latency increase must also be large enough.
        """
        if self._harm.measure(anomaly.signal) is not MetricCategory.LATENCY:
            return True
        series = self._history.series.get((anomaly.service, anomaly.signal))
        return has_slowed(series, anomaly.signal, anomaly.since_s, LOST_MS)


class _DetectionTrack:
    """An anomaly detector, with the incidents that it would have opened during the backtest."""

    def __init__(
        self,
        watch: AnomalyDetector,
        incidents: IncidentGrouper,
        step_s: float,
        counts: Callable[[DetectedAnomaly], bool] | None = None,
    ) -> None:
        self._detector, self._incidents, self._counts = watch, incidents, counts
        self._lull_s = max(LULL_S, LULL_STEPS * step_s)
        self.found: list[_PendingIncident] = []

    def poll(self, at_s: float) -> None:
        """Open a new incident or extend an existing one for each anomaly at ``at_s``."""
        for anomaly in filter(
            self._counts, (*self._detector.metrics_off(), *self._detector.going_wrong(at_s))
        ):
            if self._incidents.opens(at_s, anomaly.service):
                self.found.append(
                    _PendingIncident(at_s, anomaly.since_s, anomaly.service, anomaly.signal)
                )
            elif recent := [it for it in self.found if at_s - it.until_s <= self._lull_s]:
                _extend_incident(recent, anomaly.service, at_s)
            else:
                self.found.append(
                    _PendingIncident(at_s, anomaly.since_s, anomaly.service, anomaly.signal)
                )


def detect_incidents(
    grids: Iterable[SampleGrid],
    lines: Sequence[CountedLogLine],
    fleet: BacktestFleet,
    changes: Sequence[ChangeEvent],
    step_s: float,
    from_s: float,
) -> list[BacktestIncident]:
    """Run detection on past metrics, and return the incidents that the swarm would have opened.

    Metric samples before the time ``from_s`` only establish the baseline. The log lines must be
    sorted by time. The detectors never see data from after the time being evaluated.
    """
    services, calls = fleet.services, fleet.calls
    history = History(services, calls, changes, MAX_SAMPLES)
    hurts = _PagingFilter(step_s, fleet.rates, history)
    of_harm, of_all = (
        AnomalyDetector(services, calls, step_s, hurts),
        AnomalyDetector(services, calls, step_s),
    )
    of_all.read_along(history)
    calling = _DetectionTrack(of_harm, IncidentGrouper(calls, step_s), step_s, hurts.counts)
    noting = _DetectionTrack(of_all, IncidentGrouper(calls, step_s), step_s)
    at_s, index = from_s, 0
    for grid in grids:
        for at_s, column in grid.columns():
            while index < len(lines) and lines[index].record.t <= at_s:
                history.add(*lines[index])
                index += 1
            for row in np.flatnonzero(np.isfinite(column)):
                point = MetricPoint(at_s, *grid.signals[row], float(column[row]))
                of_harm.take(point)
                history.add(point)
            for track in (calling, noting):
                track.poll(at_s)
                for it in track.found:
                    if not it.is_diagnosed and at_s >= it.since_s + max(
                        SETTLE_S, SETTLE_STEPS * step_s
                    ):
                        _diagnose_incident(it, history, at_s, fleet.rates)
    for it in (*calling.found, *noting.found):
        if not it.is_diagnosed:
            _diagnose_incident(it, history, at_s, fleet.rates)
    called = [it.to_incident(is_call=True) for it in calling.found]
    noted = [it.to_incident(is_call=False) for it in noting.found]
    own = [it for it in noted if not any(_is_same(it, call) for call in called)]
    return [it for it in (*called, *own) if it.at_s >= from_s]


def _is_same(noted: BacktestIncident, call: BacktestIncident) -> bool:
    """Check whether a non-paging incident overlaps a paging one in time."""
    return noted.since_s <= call.until_s and call.since_s <= noted.until_s


def _extend_incident(found: Sequence[_PendingIncident], service: str, at_s: float) -> None:
    """Add an anomaly of ``service`` to the newest incident that includes that service.

    If no incident includes the service, add the anomaly to the newest incident.
    """
    mine = next((it for it in reversed(found) if service in it.services), found[-1])
    mine.services.add(service)
    mine.until_s = at_s


def _diagnose_incident(
    it: _PendingIncident, history: History, now_s: float, rates: Collection[str]
) -> None:
    """Diagnose an incident from the data available at ``now_s`` and store its suspects."""
    it.is_diagnosed = True
    answer = find_root_cause(history, it.since_s, now_s, None, is_onset_known=True)
    suspects = answer.ranking.suspects
    shares = sum(suspect.probability for suspect in suspects) or 1.0
    percents = [round(100 * answer.confidence), *(0 for _ in suspects[1:])]
    for index, suspect in enumerate(suspects[1:], 1):
        percents[index] = round(100 * (1 - answer.confidence) * suspect.probability / shares)
    it.suspects = tuple(
        BacktestSuspect(
            suspect.service,
            percent,
            tuple(reason.evidence_kind for reason in suspect.reasons),
            tuple(
                _describe_evidence(reason, history, it.since_s, rates) for reason in suspect.reasons
            )[:MAX_EVIDENCE],
        )
        for suspect, percent in zip(suspects[:MAX_SUSPECTS], percents, strict=False)
    )
    began_s = onset_s(history, suspects, None, answer.stretch)
    ref = blame(history, answer.ranking, None, began_s).ref
    it.change = ref if ref and ref != NONE else ""


def _describe_evidence(
    reason: CauseEvidence, history: History, since_s: float, rates: Collection[str]
) -> str:
    """Describe the measurement that supports a suspected cause: ``errors 4.2/s, usually 0.1``."""
    if reason.evidence_kind is EvidenceKind.SILENT:
        return f"{reason.signal} stopped"
    series = history.series.get((reason.witness or reason.service, reason.signal))
    series = series or history.series.get((reason.service, reason.signal))
    if series is None:
        return reason.signal
    series = as_rate_series(reason.signal, series)
    times, values = np.array(series.times_s), np.array(series.values)
    before, after = values[times < since_s], values[times >= since_s]
    if not len(before) or not len(after):
        return reason.signal
    usual = float(np.median(before))
    furthest = float(after[np.abs(after - usual).argmax()])
    unit = "/s" if reason.signal in rates else ""
    return f"{reason.signal} {_format_number(furthest)}{unit}, usually {_format_number(usual)}"


def _format_number(value: float) -> str:
    """Format a number with three significant digits and thousands separators."""
    if abs(value) >= 1_000:
        return f"{float(f'{value:.3g}'):,.0f}"
    return f"{value:.3g}"
