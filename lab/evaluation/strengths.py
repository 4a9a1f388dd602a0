"""Simulation of the incidents that different anomaly strength thresholds would open. No I/O.

This allows the threshold to be chosen on other systems than the one that is scored.
"""

from collections.abc import Mapping, Sequence

from engine.agents.analysis.detection.incidents import IncidentGrouper
from engine.observe.telemetry.recording import TelemetryRecording
from lab.evaluation.anomalies import MIN_STRENGTH
from lab.evaluation.ground_truth import LabeledRecording, ReportedResult

STRENGTHS = (1.0, 1.1, 0.9, 1.25, 0.8, 1.5, MIN_STRENGTH)
"""Candidate thresholds, closest to the default first, because ties go to the first."""


def results_by_threshold(
    cases: Sequence[LabeledRecording], anomaly_results: Mapping[str, ReportedResult]
) -> dict[str, dict[str, ReportedResult]]:
    """Return the detection results for each candidate threshold, keyed by a display name."""
    cases_with_results = [case for case in cases if case.recording.id in anomaly_results]
    return {
        f"anomaly threshold {strength:g}": {
            case.recording.id: _opened(case.recording, anomaly_results[case.recording.id], strength)
            for case in cases_with_results
        }
        for strength in STRENGTHS
    }


def _opened(
    recording: TelemetryRecording, result: ReportedResult, strength: float
) -> ReportedResult:
    incidents = IncidentGrouper(recording.calls, recording.step_s)
    alarms = [
        alarm
        for alarm in result.alarms
        if alarm.score >= strength and incidents.opens(alarm.t, alarm.service)
    ]
    return ReportedResult(recording.id, tuple(alarms))
