"""The evaluation methods by name: the engine's own and the baselines."""

from collections.abc import Sequence
from functools import partial

from engine.analysis.diagnosis.ranking import EQUAL_WEIGHTS
from engine.telemetry.recording import RecordedItem, TelemetryRecording
from lab.evaluation.anomalies import AnomalyReporter, no_diagnosis
from lab.evaluation.baselines import detectors, events, metrics
from lab.evaluation.degraded_agents import MergedAgentDiagnosis
from lab.evaluation.method_types import (
    Diagnose,
    EvaluationMethod,
    ReplayAlarm,
    ReplayForecast,
)
from lab.evaluation.own_detector import own_diagnosis, watch


class NullDetector:
    """A detector that never raises an alarm or forecast, for methods that only diagnose."""

    scores: Sequence[float] = ()

    def advance(
        self, now_s: float, points: Sequence[RecordedItem]
    ) -> Sequence[ReplayAlarm | ReplayForecast]:
        """Ignore the records and report nothing."""
        return ()


def null_detector(recording: TelemetryRecording) -> NullDetector:
    """Return a detector that never reports anything."""
    return NullDetector()


OWN = EvaluationMethod("own", "the engine's own senses", watch, own_diagnosis)
_EVEN = EvaluationMethod(
    "own-even",
    "their diagnosis, where every kind of evidence weighs as much as any other",
    null_detector,
    partial(own_diagnosis, weights=EQUAL_WEIGHTS),
)
_ANOMALY_METHOD = EvaluationMethod(
    "signs", "all that they take for a sign of trouble", AnomalyReporter, no_diagnosis
)


def _baseline(name: str, summary: str, diagnose: Diagnose) -> EvaluationMethod:
    """Build a method that diagnoses but does not detect."""
    return EvaluationMethod(name, summary, null_detector, diagnose)


_BASELINES = (
    _baseline("chance", "every service alike", events.constant),
    _baseline("n-sigma", "largest deviation in standard deviations", metrics.n_sigma),
    _baseline("baro-two-sided", "BARO's robust scorer, both ways", metrics.baro),
    _baseline("robust-floor", "robust deviation with a relative floor", metrics.robust_floor),
    _baseline("anomaly-traversal", "deepest anomalous along the call graph", metrics.traversal),
    _baseline(
        "ranked-correlation",
        "anomalous services by correlation with what was paged",
        metrics.ranked_correlation,
    ),
    _baseline("spans-logs", "span times and error lines against before", events.spans_and_logs),
    _baseline("spans-warnings", "the same, where warnings count half", events.spans_and_warnings),
    _baseline("alert-service", "names whoever was paged", events.alert_service),
    _baseline("latest-deploy", "blames the last deployment", events.latest_deploy),
    _baseline("keywords", "blames the change that shares most words", events.keywords),
    _baseline("always-none", "blames no change", events.never),
)
_MERGED_AGENT_METHODS = (
    EvaluationMethod(
        "council",
        "five agents with degraded windows of their own, merged",
        MergedAgentDiagnosis,
        own_diagnosis,
    ),
    EvaluationMethod(
        "council-traitor",
        "the same, one of them lying as well as one can",
        partial(MergedAgentDiagnosis, traitors=1),
        own_diagnosis,
    ),
)
_DETECTOR_BASELINES = (
    EvaluationMethod(
        "ewma-z", "deviation from a moving average", detectors.EwmaZ, metrics.robust_floor
    ),
    EvaluationMethod(
        "ewma-z-160-2",
        "the same, over 160: tuned on Nezha Online-Boutique",
        partial(detectors.EwmaZ, least_z=160.0),
        metrics.robust_floor,
    ),
    EvaluationMethod(
        "ewma-z-20-4",
        "the same, four metrics over 20: tuned on Nezha Train-Ticket",
        partial(detectors.EwmaZ, least_z=20.0, least_metrics=4),
        metrics.robust_floor,
    ),
    EvaluationMethod(
        "spans-logs-z",
        "span times and error lines, tuned on Nezha Train-Ticket",
        detectors.SpansLogsZ,
        events.spans_and_logs,
    ),
    EvaluationMethod(
        "predict-linear", "a straight line to the limit", detectors.PredictLinear, events.never
    ),
)
METHODS = {
    method.name: method
    for method in (
        OWN,
        _EVEN,
        _ANOMALY_METHOD,
        *_BASELINES,
        *_DETECTOR_BASELINES,
        *_MERGED_AGENT_METHODS,
    )
}
