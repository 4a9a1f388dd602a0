"""The evaluation methods by name: the engine's own and the baselines."""

from collections.abc import Sequence
from functools import partial

from engine.agents.analysis.diagnosis.ranking import EQUAL_WEIGHTS
from engine.observe.telemetry.recording import RecordedItem, TelemetryRecording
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


OWN = EvaluationMethod("own", "the engine's own detection and diagnosis", watch, own_diagnosis)
_EVEN = EvaluationMethod(
    "own-even",
    "the engine's diagnosis, with equal weights for all evidence",
    null_detector,
    partial(own_diagnosis, weights=EQUAL_WEIGHTS),
)
_ANOMALY_METHOD = EvaluationMethod(
    "anomalies", "every anomaly that the engine's detectors find", AnomalyReporter, no_diagnosis
)


def _baseline(name: str, summary: str, diagnose: Diagnose) -> EvaluationMethod:
    """Build a method that diagnoses but does not detect."""
    return EvaluationMethod(name, summary, null_detector, diagnose)


_BASELINES = (
    _baseline("chance", "ranks all services equally", events.constant),
    _baseline("n-sigma", "largest deviation in standard deviations", metrics.n_sigma),
    _baseline("baro-two-sided", "BARO's robust scorer, in both directions", metrics.baro),
    _baseline("robust-floor", "robust deviation with a relative floor", metrics.robust_floor),
    _baseline(
        "anomaly-traversal", "the deepest anomalous service in the call graph", metrics.traversal
    ),
    _baseline(
        "ranked-correlation",
        "anomalous services, ranked by correlation with the alerting service",
        metrics.ranked_correlation,
    ),
    _baseline("spans-logs", "change in span durations and error lines", events.spans_and_logs),
    _baseline(
        "spans-warnings", "like spans-logs, and warning lines count half", events.spans_and_warnings
    ),
    _baseline("alert-service", "blames the service named in the alert", events.alert_service),
    _baseline("latest-deploy", "blames the last deployment", events.latest_deploy),
    _baseline(
        "keywords",
        "blames the change that shares the most words with the alert and error logs",
        events.keywords,
    ),
    _baseline("always-none", "blames no change", events.never),
)
_MERGED_AGENT_METHODS = (
    EvaluationMethod(
        "merged-agents",
        "merges the diagnoses of five agents, each with its own degraded telemetry",
        MergedAgentDiagnosis,
        own_diagnosis,
    ),
    EvaluationMethod(
        "merged-byzantine",
        "like merged-agents, with one worst-case Byzantine agent",
        partial(MergedAgentDiagnosis, byzantine_count=1),
        own_diagnosis,
    ),
)
_DETECTOR_BASELINES = (
    EvaluationMethod(
        "ewma-z", "deviation from a moving average", detectors.EwmaZ, metrics.robust_floor
    ),
    EvaluationMethod(
        "ewma-z-160-2",
        "ewma-z with a threshold of 160, tuned on Nezha Online-Boutique",
        partial(detectors.EwmaZ, min_z=160.0),
        metrics.robust_floor,
    ),
    EvaluationMethod(
        "ewma-z-20-4",
        "ewma-z with four metrics above 20, tuned on Nezha Train-Ticket",
        partial(detectors.EwmaZ, min_z=20.0, min_metrics=4),
        metrics.robust_floor,
    ),
    EvaluationMethod(
        "spans-logs-z",
        "span durations and error lines, tuned on Nezha Train-Ticket",
        detectors.SpansLogsZ,
        events.spans_and_logs,
    ),
    EvaluationMethod(
        "predict-linear", "linear extrapolation to the limit", detectors.PredictLinear, events.never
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
