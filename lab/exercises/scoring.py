"""The score of ``inspect`` on one exercise. No I/O."""

import re

import msgspec

from lab.exercises.catalogue import Exercise
from lab.scorecard.inspection_scores import new_problems

NO_PROBLEMS = b'{"findings": []}'


class Reports(msgspec.Struct, frozen=True):
    """The output of ``inspect --json`` before and after the fault."""

    healthy: bytes
    broken: bytes


class Score(msgspec.Struct, frozen=True):
    """The result of one exercise."""

    is_reported: bool
    """Whether the fault added a warning or a critical problem."""
    is_critical: bool
    is_explained: bool
    """Whether the added problems name each object that a person must touch."""
    has_false_alarm: bool
    """Whether the healthy server had a critical problem."""


def score(exercise: Exercise, reports: Reports) -> Score:
    """Score the problems that the healthy server did not have.

    Raises:
        DecodeError: ``inspect`` printed no report.
    """
    added = new_problems(reports.broken, reports.healthy)
    text = "\n".join(it.text for it in added)
    return Score(
        is_reported=bool(added),
        is_critical=any(it.is_critical for it in added),
        is_explained=all(re.search(it, text, re.IGNORECASE) for it in exercise.explained_by),
        has_false_alarm=any(it.is_critical for it in new_problems(reports.healthy, NO_PROBLEMS)),
    )
