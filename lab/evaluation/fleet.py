"""Replay of a live fleet's recording through the agents' detection and diagnosis. No I/O.

The records are converted back into an agent's sliding window of recent telemetry
(``engine.observe.telemetry.records_to_observations``) and evaluated once a second, as in an agent. A past
incident thereby becomes a regression test for the code that handled it.
"""

from engine.agents.diagnosis.scope import IncidentScope
from engine.agents.diagnosis.service_ranking import rank
from engine.agents.diagnosis.timing import CONCLUSIVE_PERMILLE
from engine.agents.planning.detect.detection import anomalies, has_recovered, incident_subject
from engine.agents.planning.detect.opening import FURTHER_OPENS_AFTER_MS, SETTLE_MS
from engine.agents.planning.detecting_window import create_window
from engine.agents.symptoms.recovery import MIN_RECOVERY_MS
from engine.core.types import ServiceName
from engine.observe.fleet.manifest import (
    EXTERNAL_CALLER,
    CallSpec,
    Manifest,
    ServiceSpec,
    Slo,
)
from engine.observe.telemetry.cadence import cadence_of
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording, known_at_s
from engine.observe.telemetry.records import MetricPoint, TraceSpan
from engine.observe.telemetry.records_to_observations import RecordsToObservations, is_observation
from lab.evaluation.method_types import DiagnosisAnswer, RankedService, ReplayAlarm

CHECK_EVERY_MS = 1_000
MAX_IDLE_CHECKS = 60
"""Maximum number of consecutive evaluations during a gap in the recording."""


class _Incident:
    """An incident that is open during a replay, with the services whose anomalies it explains."""

    def __init__(self, opened_ms: int, everybody: frozenset[ServiceName]) -> None:
        self.opened_ms = self.since_ms = opened_ms
        """``since_ms`` is the time of the latest diagnosis. Agents restart the recovery check from it."""
        self.is_diagnosed = False
        # Until it is diagnosed, the incident may involve any service.
        self.scope = IncidentScope(frozenset(), everybody, everybody)

    def blame(self, service: ServiceName, manifest: Manifest, now_ms: int) -> None:
        """Record ``service`` as the incident's root cause.

        From then on, the incident explains only anomalies in that service and its callers.
        """
        self.is_diagnosed, self.since_ms = True, now_ms
        shows_at = frozenset({service, *manifest.callers_of(service)})
        self.scope = IncidentScope(frozenset({service}), frozenset({service}), shows_at)


class FleetDetector:
    """A single agent's detection and diagnosis, applied to a recorded fleet."""

    def __init__(self, recording: TelemetryRecording) -> None:
        self._recording = recording
        is_rehearsal = recording.is_rehearsal
        self._converter = RecordsToObservations(
            recording.changes, recording.services, is_rehearsal=is_rehearsal
        )
        self._manifest = recording.fleet or _manifest_of(recording)
        self._window = create_window(
            self._manifest, cadence=cadence_of(is_demo=is_rehearsal), is_rehearsal=is_rehearsal
        )
        self._checked_ms = 0
        self._closed_ms = -SETTLE_MS
        self._uneasy_ms: int | None = None
        self._open: list[_Incident] = []
        self.answer: DiagnosisAnswer | None = None
        """The first conclusive diagnosis, or None until there is one."""

    def take(self, record: RecordedItem) -> list[ReplayAlarm]:
        """Advance time to ``record``, ingest it, and return the incidents opened meanwhile."""
        now_ms = round(known_at_s(record) * 1_000)
        found = self._check_until(now_ms)
        for seen in self._converter.take(record):
            self._window.add(seen)
        if not self._recording.is_rehearsal and _is_raw_record(record):
            self._window.remember(record)
        return found

    def _check_until(self, now_ms: int) -> list[ReplayAlarm]:
        """Run anomaly detection for each second up to ``now_ms``, and return the incidents opened.

        A real agent also runs detection every second, even without new data.
        """
        since_ms = max(self._checked_ms, now_ms - MAX_IDLE_CHECKS * CHECK_EVERY_MS)
        found = []
        for at_ms in range(since_ms + CHECK_EVERY_MS, now_ms + 1, CHECK_EVERY_MS):
            self._checked_ms = at_ms
            found += self._check(at_ms)
        return found

    def _check(self, now_ms: int) -> list[ReplayAlarm]:
        """Run detection, diagnosis and recovery checks once, and return any newly opened incident.

        This follows ``engine.agents.planning.planner`` but omits the steps that need other agents.
        """
        for incident in list(self._open):
            if not incident.is_diagnosed:
                self._diagnose(incident, now_ms)
            about, since_ms = incident.scope.causes, self._acted_ms(incident)
            if has_recovered(self._window, self._manifest, since_ms, now_ms, about):
                self._open.remove(incident)
                self._closed_ms = now_ms
        # A replay may close an incident later than the swarm did, just as the next one starts.
        # Failures after the healthy period that closed it belong to the next incident.
        over_ms = max(0, self._closed_ms - MIN_RECOVERY_MS)
        seen = [
            anomaly
            for anomaly in anomalies(self._window, self._manifest, now_ms, over_ms)
            if not any(incident.scope.explains(anomaly) for incident in self._open)
        ]
        if incident_subject(seen, self._manifest) is None:
            self._uneasy_ms = None
            return []
        if self._uneasy_ms is None:
            self._uneasy_ms = now_ms
        delay_ms = FURTHER_OPENS_AFTER_MS if self._open else 0
        if now_ms - self._uneasy_ms < delay_ms or now_ms - self._closed_ms < SETTLE_MS:
            return []
        everybody = frozenset(spec.name for spec in self._manifest.service)
        self._open.append(_Incident(now_ms, everybody))
        worst = seen[0]
        score = worst.likelihood_permille / 1_000
        return [ReplayAlarm(now_ms / 1e3, worst.signal.service, worst.signal.kind, score)]

    def _acted_ms(self, incident: _Incident) -> int:
        """Return when the incident was last diagnosed or its root cause service last restarted.

        The recovery check ignores errors from before this time.
        """
        statuses = [self._window.status(name) for name in incident.scope.causes]
        runs = [status.process_instance for status in statuses if status is not None]
        return max(
            [
                incident.since_ms,
                *(
                    process_instance.started_ms
                    for process_instance in runs
                    if process_instance is not None
                ),
            ]
        )

    def _diagnose(self, incident: _Incident, now_ms: int) -> None:
        """Set the root cause of ``incident`` if the most likely hypothesis is probable enough.

        As in the swarm, the required probability falls the longer the incident has been open.
        """
        waited_ms = now_ms - incident.opened_ms
        elsewhere = frozenset[ServiceName]().union(*(it.scope.causes for it in self._open))
        among = frozenset(spec.name for spec in self._manifest.service) - elsewhere
        hypotheses = rank(self._window, self._manifest, now_ms, among).hypotheses
        wanted = min(want for since_ms, want in CONCLUSIVE_PERMILLE if waited_ms >= since_ms)
        if not hypotheses or hypotheses[0].probability_permille < wanted:
            return
        incident.blame(hypotheses[0].service, self._manifest, now_ms)
        if self.answer is not None:
            return
        scores: dict[str, float] = {}
        for hypothesis in hypotheses:
            known = scores.get(hypothesis.service, 0.0)
            scores[hypothesis.service] = known + hypothesis.probability_permille / 1_000
        ranking = [RankedService(name, score) for name, score in scores.items()]
        ranking.sort(key=lambda ranked: -ranked.score)
        self.answer = DiagnosisAnswer(
            tuple(ranking), ranking[0].score, self._culprit(ranking[0].service)
        )

    def _culprit(self, service: str) -> str | None:
        """Return the latest release of ``service``, as the change to blame for the incident.

        Return ``none`` if the service had no new release, or None if that is unknown.
        """
        status = self._window.status(service)
        if not self._recording.changes or status is None:
            return None
        return status.changes[-1].release if len(status.changes) > 1 else "none"


def _is_raw_record(record: RecordedItem) -> bool:
    """Check whether ``record`` is a span or metric sample that agents received as raw telemetry.

    Other records are stored forms of the agents' own observations, such as health checks.
    """
    return isinstance(record, TraceSpan) or (
        isinstance(record, MetricPoint) and not is_observation(record.metric)
    )


def _manifest_of(recording: TelemetryRecording) -> Manifest:
    """Build a manifest from a recording. Services without callers become entry points."""
    called = {callee for _, callee in recording.calls}
    entries = [name for name in recording.services if name not in called]
    calls = [(EXTERNAL_CALLER, name) for name in entries] + list(recording.calls)
    return Manifest(
        name="recorded",
        slo=Slo(EXTERNAL_CALLER, 990, 1_000, 5_000),
        service=tuple(
            ServiceSpec(ServiceName(name), "http", "before") for name in recording.services
        ),
        call=tuple(CallSpec(caller, ServiceName(callee)) for caller, callee in calls),
    )
