"""The detectors on published incidents. Skipped with a message if the recordings are absent."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from engine.observe.telemetry.recording import read
from lab.evaluation.methods import METHODS
from lab.evaluation.replay import EvaluationResultLine, play

RECORDINGS = Path(__file__).resolve().parents[3] / "../shared/recordings"
pytestmark = pytest.mark.skipif(
    not RECORDINGS.is_dir(), reason="the folder ../shared/recordings is not here: not measured"
)
MIN_CORRECT = 0.65
MIN_CHANGES_CORRECT = 0.6
MAX_DECOYS = 1
MIN_DETECTED = 0.6
MAX_FALSE_ALARMS = 6
"""Maximum false alarms in 36 recordings, which include earlier unlabelled problems."""


def played(name: str, method: str) -> Iterator[tuple[dict[str, Any], EvaluationResultLine]]:
    """Yield the truth and result of each fault in a set, giving the onset if no alert does."""
    for path in sorted((RECORDINGS / name / "truth").glob("*.json")):
        truth = json.loads(path.read_text())
        if not truth["fault"]:
            continue
        recording = read(RECORDINGS / name / path.stem)
        reported_s = None if recording.page else truth["start"]
        yield truth, play(recording, METHODS[method], reported_s)


def right(name: str, method: str) -> float:
    """Return the share of faults whose cause is ranked first."""
    hits: list[bool] = [
        bool(line.ranking) and line.ranking[0]["service"] == truth["service"]
        for truth, line in played(name, method)
    ]
    return float(sum(hits)) / len(hits)


def test_metrics_alone_find_the_cause_more_often_than_the_best_baseline() -> None:
    own = right("nezha-ob", "own")

    assert own >= MIN_CORRECT
    assert own > right("nezha-ob", "robust-floor")


def test_the_change_to_blame_is_found_and_decoys_are_left_alone() -> None:
    answers = [
        (line.culprit_ref, truth["culprit_ref"], truth["decoys"])
        for truth, line in played("rootcausebench", "own")
    ]

    assert sum(predicted == true for predicted, true, _ in answers) >= MIN_CHANGES_CORRECT * len(
        answers
    )
    assert sum(predicted in decoys for predicted, _, decoys in answers) <= MAX_DECOYS


def test_from_metrics_alone_faults_are_noticed_and_quiet_is_left_quiet() -> None:
    noticed, faults, false, false_alarms_without_fault = 0, 0, 0, 0
    for path in sorted((RECORDINGS / "nezha-ob" / "truth").glob("*.json")):
        truth = json.loads(path.read_text())
        line = play(read(RECORDINGS / "nezha-ob" / path.stem), METHODS["own"])
        begin_s = truth["start"] if truth["fault"] else float("inf")
        at_s = [float(alarm["t"]) for alarm in line.alarms]
        faults += truth["fault"]
        noticed += any(begin_s <= t <= begin_s + 300.0 for t in at_s)
        false += any(t < begin_s for t in at_s)
        false_alarms_without_fault += bool(at_s) and not truth["fault"]

    assert noticed >= MIN_DETECTED * faults
    assert false <= MAX_FALSE_ALARMS
    assert false_alarms_without_fault <= 1
