"""Calibration of diagnosis confidence, tested on held-out systems. No I/O.

A diagnosis with confidence 0.8 should be right eight times in ten. A slope and an intercept for the
log odds are fitted to the observed accuracy (Platt 1999).
"""

from collections.abc import Mapping, Sequence
from math import exp, log
from typing import NamedTuple

import numpy as np

from lab.evaluation.folds import folds
from lab.evaluation.ground_truth import Case, Said, shares_of

SURE = 0.8
PRIOR = 0.1
"""Strength of the prior toward slope 1 and intercept 0, which leaves confidence unchanged."""
ROUNDS = 1_000
_MOST_ODDS = 30.0


class Fit(NamedTuple):
    """The slope and intercept that turn reported log odds into calibrated ones."""

    slope: float = 1.0
    intercept: float = 0.0

    def of(self, confidence: float) -> float:
        """Return the calibrated probability that an answer with this confidence is right."""
        odds = self.intercept + self.slope * _log_odds(confidence)
        return 1.0 / (1.0 + exp(-max(-_MOST_ODDS, min(_MOST_ODDS, odds))))


class Sure(NamedTuple):
    """The number of high-confidence answers for one system, and how many were right."""

    system: str
    answers: int
    right: float
    said: int
    """Number of answers with a reported confidence of at least ``SURE``."""
    said_right: float
    fitted: int
    """Number of answers that reach ``SURE`` after calibration on the other systems."""
    fitted_right: float


class _Answer(NamedTuple):
    confidence: float
    right: float


def calibration(cases: Sequence[Case], lines: Mapping[str, Said]) -> tuple[list[Sure], Fit]:
    """Return one row per system, calibrated on the other systems, and the fit on all systems."""
    answered = [case for case in cases if _answer(case, lines) is not None]
    rows = []
    for fold in folds(answered):
        fit = fitted(_answers(fold.chosen_on, lines))
        judged = _answers(fold.judged, lines)
        said = [answer.right for answer in judged if answer.confidence >= SURE]
        after = [answer.right for answer in judged if fit.of(answer.confidence) >= SURE]
        right = sum(answer.right for answer in judged)
        rows.append(
            Sure(fold.system, len(judged), right, len(said), sum(said), len(after), sum(after))
        )
    return rows, fitted(_answers(answered, lines))


def fitted(answers: Sequence[tuple[float, float]]) -> Fit:
    """Fit slope and intercept to (confidence, correctness) pairs by penalized maximum likelihood."""
    if not answers:
        return Fit()
    odds = np.array([_log_odds(confidence) for confidence, _ in answers])
    right = np.array([right for _, right in answers])
    features = np.stack((odds, np.ones(len(odds))), axis=1)
    usual = np.array(Fit())
    found = usual.copy()
    # An upper bound on the likelihood's curvature, so steps never overshoot (Böhning 1992).
    curve = features.T @ features / 4.0 + PRIOR * np.eye(2)
    for _ in range(ROUNDS):
        probable = 1.0 / (1.0 + np.exp(-np.clip(features @ found, -_MOST_ODDS, _MOST_ODDS)))
        slope = features.T @ (right - probable) - PRIOR * (found - usual)
        found = found + np.linalg.solve(curve, slope)
    return Fit(float(found[0]), float(found[1]))


def _answers(cases: Sequence[Case], lines: Mapping[str, Said]) -> list[_Answer]:
    return [answer for case in cases if (answer := _answer(case, lines)) is not None]


def _answer(case: Case, lines: Mapping[str, Said]) -> _Answer | None:
    """Return the confidence and correctness of a diagnosis, or None if there is none to score."""
    said = lines.get(case.recording.id)
    if said is None or not said.ranking or case.truth.rows is not None:
        return None
    return _Answer(said.confidence, shares_of(said.ranking, case.truth.service)[0])


def _log_odds(confidence: float) -> float:
    bounded = min(1.0 - 1e-6, max(1e-6, confidence))
    return log(bounded / (1.0 - bounded))
