"""Measures for warnings that a metric will reach its limit. No I/O.

A warning is correct if it names the right metric, comes after the trend began, and leaves enough
time to act. A late warning is neither correct nor false. Warnings within ten steps of each other
count as one.
"""

import math
from typing import NamedTuple

from lab.evaluation.ground_truth import (
    EvaluationMeasure,
    LabeledRecording,
    RatioTerm,
    ReportedResult,
)

MERGE_STEPS = 10
MIN_LEAD_S, MIN_LEAD_STEPS = 60.0, 2
"""Minimum lead time before the limit is reached, in seconds or steps, whichever is longer."""


class _Count(NamedTuple):
    right: bool
    false: int
    metric_days: float
    """Metric-days observed while no metric was approaching its limit."""


def _count(case: LabeledRecording, result: ReportedResult | None) -> _Count | None:
    recording, truth = case.recording, case.truth
    if not recording.limits:
        return None
    breach_s = math.inf if truth.breach_t is None else truth.breach_t
    onset_s = math.inf if truth.start is None else truth.start
    late_s = breach_s - max(MIN_LEAD_S, MIN_LEAD_STEPS * recording.step_s)
    last_s: dict[tuple[str, str], float] = {}
    right, false = False, 0
    for warning in sorted(result.warnings if result else (), key=lambda each: each.t):
        name = (warning.service, warning.metric)
        is_new = warning.t - last_s.get(name, -math.inf) > MERGE_STEPS * recording.step_s
        last_s[name] = warning.t
        if is_new and (name != (truth.service, truth.metric) or warning.t < onset_s):
            false += 1
        elif is_new and warning.t <= late_s:
            right = True
    free_s = max(0.0, min(onset_s, recording.end_s) - recording.start_s)
    return _Count(right, false, len(recording.limits) * free_s / 86_400)


def _precision(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    count = _count(case, result)
    return (
        None if count is None else RatioTerm(float(count.right), float(count.right + count.false))
    )


def _recall(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    count = _count(case, result)
    return (
        None if count is None or case.truth.breach_t is None else RatioTerm(float(count.right), 1.0)
    )


def _f1(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    count = _count(case, result)
    if count is None:
        return None
    missed = case.truth.breach_t is not None and not count.right
    return RatioTerm(2.0 * count.right, 2.0 * count.right + count.false + missed)


def _false(case: LabeledRecording, result: ReportedResult | None) -> RatioTerm | None:
    count = _count(case, result)
    return None if count is None else RatioTerm(float(count.false), count.metric_days)


MEASURES = (
    EvaluationMeasure("warned in time", _recall, is_one_sided=True),
    EvaluationMeasure("warnings that are right", _precision, is_one_sided=True),
    EvaluationMeasure("F1 of warnings", _f1, leads=True),
    EvaluationMeasure("false warnings per metric-day", _false, sign=-1, is_one_sided=True),
)
