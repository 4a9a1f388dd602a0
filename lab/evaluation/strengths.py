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
    cases: Sequence[LabeledRecording], signs: Mapping[str, ReportedResult]
) -> dict[str, dict[str, ReportedResult]]:
    """Return the detection results for each candidate threshold, keyed by a display name."""
    told = [case for case in cases if case.recording.id in signs]
    return {
        f"anomaly threshold {strength:g}": {
            case.recording.id: _opened(case.recording, signs[case.recording.id], strength)
            for case in told
        }
        for strength in STRENGTHS
    }


def _opened(recording: TelemetryRecording, said: ReportedResult, strength: float) -> ReportedResult:
    incidents = IncidentGrouper(recording.calls, recording.step_s)
    alarms = [
        sign
        for sign in said.alarms
        if sign.score >= strength and incidents.opens(sign.t, sign.service)
    ]
    return ReportedResult(recording.id, tuple(alarms))
