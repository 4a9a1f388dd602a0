"""Calibration of diagnosis confidence, tested on held-out systems. No I/O.

A diagnosis with confidence 0.8 should be right eight times in ten. A slope and an intercept for the
log odds are fitted to the observed accuracy (Platt 1999).
"""

from collections.abc import Mapping, Sequence
from math import exp, log
from typing import NamedTuple

import numpy as np

from lab.evaluation.folds import folds
from lab.evaluation.ground_truth import LabeledRecording, ReportedResult, top_k_probabilities

HIGH_CONFIDENCE = 0.8
PRIOR = 0.1
"""Strength of the prior toward slope 1 and intercept 0, which leaves confidence unchanged."""
ROUNDS = 1_000
_MAX_LOG_ODDS = 30.0


class PlattScaling(NamedTuple):
    """A calibration of diagnosis confidence: the slope and intercept to apply to its log odds."""

    slope: float = 1.0
    intercept: float = 0.0

    def of(self, confidence: float) -> float:
        """Return the calibrated probability that an answer with this confidence is right."""
        odds = self.intercept + self.slope * _log_odds(confidence)
        return 1.0 / (1.0 + exp(-max(-_MAX_LOG_ODDS, min(_MAX_LOG_ODDS, odds))))


class CalibrationRow(NamedTuple):
    """The number of high-confidence diagnoses for one recorded system, and how many were right."""

    system: str
    answers: int
    right: float
    confident: int
    """Number of answers with a reported confidence of at least ``HIGH_CONFIDENCE``."""
    confident_right: float
    fitted: int
    """Number of answers that reach ``HIGH_CONFIDENCE`` after calibration on the other systems."""
    fitted_right: float


class _Answer(NamedTuple):
    confidence: float
    right: float


def calibration(
    cases: Sequence[LabeledRecording], lines: Mapping[str, ReportedResult]
) -> tuple[list[CalibrationRow], PlattScaling]:
    """Check how well diagnosis confidence matches accuracy, for each recorded system.

    Each system's row uses a calibration that was fitted on the other systems. The calibration
    fitted on all systems is returned too.
    """
    answered = [case for case in cases if _answer(case, lines) is not None]
    rows = []
    for fold in folds(answered):
        fit = fit_platt_scaling(_answers(fold.chosen_on, lines))
        judged = _answers(fold.judged, lines)
        confident_outcomes = [
            answer.right for answer in judged if answer.confidence >= HIGH_CONFIDENCE
        ]
        after = [answer.right for answer in judged if fit.of(answer.confidence) >= HIGH_CONFIDENCE]
        right = sum(answer.right for answer in judged)
        rows.append(
            CalibrationRow(
                fold.system,
                len(judged),
                right,
                len(confident_outcomes),
                sum(confident_outcomes),
                len(after),
                sum(after),
            )
        )
    return rows, fit_platt_scaling(_answers(answered, lines))


def fit_platt_scaling(answers: Sequence[tuple[float, float]]) -> PlattScaling:
    """Fit slope and intercept to (confidence, correctness) pairs by penalized maximum likelihood."""
    if not answers:
        return PlattScaling()
    odds = np.array([_log_odds(confidence) for confidence, _ in answers])
    right = np.array([right for _, right in answers])
    features = np.stack((odds, np.ones(len(odds))), axis=1)
    usual = np.array(PlattScaling())
    found = usual.copy()
    # An upper bound on the likelihood's curvature, so steps never overshoot (Böhning 1992).
    curve = features.T @ features / 4.0 + PRIOR * np.eye(2)
    for _ in range(ROUNDS):
        probable = 1.0 / (1.0 + np.exp(-np.clip(features @ found, -_MAX_LOG_ODDS, _MAX_LOG_ODDS)))
        slope = features.T @ (right - probable) - PRIOR * (found - usual)
        found = found + np.linalg.solve(curve, slope)
    return PlattScaling(float(found[0]), float(found[1]))


def _answers(
    cases: Sequence[LabeledRecording], lines: Mapping[str, ReportedResult]
) -> list[_Answer]:
    return [answer for case in cases if (answer := _answer(case, lines)) is not None]


def _answer(case: LabeledRecording, lines: Mapping[str, ReportedResult]) -> _Answer | None:
    """Return the confidence and correctness of a diagnosis, or None if there is none to score."""
    result = lines.get(case.recording.id)
    if result is None or not result.ranking or case.truth.rows is not None:
        return None
    return _Answer(result.confidence, top_k_probabilities(result.ranking, case.truth.service)[0])


def _log_odds(confidence: float) -> float:
    bounded = min(1.0 - 1e-6, max(1e-6, confidence))
    return log(bounded / (1.0 - bounded))
