"""Recorded incidents as ablation test cases. They are loaded once and scored repeatedly.

Diagnosis cases are given the start time of the fault. Detection cases need the whole recording, so
only as many are loaded as ``MOST_RECORDS`` allows, shortest first within each data set.
"""

from collections.abc import Iterator, Sequence
from functools import lru_cache, partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from engine.telemetry.history import History
from engine.telemetry.recording import Recording, Told
from lab.evaluation import ground_truth as truth
from lab.evaluation import replay, single_series
from lab.evaluation import warning_measures as warned
from lab.evaluation.ablation.trials import Answer as Right
from lab.evaluation.ground_truth import Case, Measure, Said
from lab.evaluation.method_types import Alarm, Answer, Forecast, Method, Question

MOST_RECORDS = 600_000
"""Maximum number of samples, spans and log lines that are kept in memory for replay."""
LOUD = 5.0
"""Anomaly score (-log10 of a probability) at which a sample of a single series is an alarm."""
_CAUSES = tuple(it for it in truth.MEASURES["cause"] if it.name in ("AC@1", "change", "left quiet"))
_NOTICED = tuple(it for it in (*truth.MEASURES["detection"], *warned.MEASURES) if it.leads)


class _Asked(Exception):
    """Raised to stop a replay at the point of diagnosis and capture its inputs."""

    def __init__(self, history: History, question: Question) -> None:
        super().__init__()
        self.history, self.question = history, question


class _Deaf:
    """A detector that never reports anything."""

    scores: Sequence[float] = ()

    def __init__(self, recording: Recording) -> None:
        """Ignore ``recording``."""

    def advance(self, now_s: float, points: Sequence[Told]) -> Sequence[Alarm | Forecast]:
        """Ignore the records and report nothing."""
        return ()


def _ask(history: History, question: Question) -> Answer:
    raise _Asked(history, question)


_ASKING = Method("asking", "keeps what diagnosis is asked", _Deaf, _ask)


class _Kept(NamedTuple):
    case: Case
    batches: Sequence[tuple[float, list[Told]]]


@lru_cache(maxsize=1)
def _questions(folder: Path) -> Sequence[tuple[Case, _Asked]]:
    found = []
    for case in truth.read(folder):
        if case.truth.rows is not None or case.recording.limits:
            continue
        told_s = None if case.recording.page is not None else case.truth.start
        try:
            replay.play(case.recording, _ASKING, told_s)
        except _Asked as asked:
            found.append((case, asked))
    return found


@lru_cache(maxsize=1)
def _playable(folder: Path) -> Sequence[_Kept]:
    """Load the recordings that test detection or forecasting, up to ``MOST_RECORDS``."""
    of_sets: dict[str, list[tuple[int, Case]]] = {}
    for case in truth.read(folder):
        if case.recording.page is None:
            size = sum(it.stat().st_size for it in case.recording.folder.iterdir())
            of_sets.setdefault(case.set_name, []).append((size, case))
    found = []
    for cases in of_sets.values():
        left = MOST_RECORDS // len(of_sets)
        for _, case in sorted(cases, key=lambda it: (it[0], it[1].recording.id)):
            batches = list(replay.batches(case.recording.points()))
            left -= sum(len(points) for _, points in batches)
            if left < 0:
                break
            found.append(_Kept(case, batches))
    return found


def causes(folder: Path) -> Iterator[tuple[str, Right]]:
    """Yield cases that score the top suspect, the blamed change, and silence without a fault."""
    from lab.evaluation.own_detector import own_diagnosis

    def right(case: Case, asked: _Asked) -> float:
        found = own_diagnosis(asked.history, asked.question)
        ranking = tuple(truth.Named(it.service, it.score) for it in found.ranking)
        said = Said(case.recording.id, ranking=ranking, culprit_ref=found.culprit_ref)
        return _share(case, said, _CAUSES)

    for case, asked in _questions(folder):
        yield case.recording.id, partial(right, case, asked)


def noticed(folder: Path) -> Iterator[tuple[str, Right]]:
    """Yield cases that score timely detection, forecasts and the absence of false alarms."""
    from lab.evaluation.methods import OWN

    def right(it: _Kept) -> float:
        line = replay.play(it.case.recording, OWN, batches_of=it.batches)
        said = msgspec.convert(msgspec.to_builtins(line), Said)
        series = single_series.series_of(it.case, said)
        return _heard(series) if series is not None else _share(it.case, said, _NOTICED)

    for it in _playable(folder):
        yield it.case.recording.id, partial(right, it)


def _share(case: Case, said: Said, measures: Sequence[Measure]) -> float:
    """Return the mean of all ``measures`` that apply to the recording."""
    parts = [part for it in measures if (part := it.part(case, said)) is not None]
    # A zero denominator means no fault and no alarm, which is correct.
    shares = [part.above / part.below if part.below else 1.0 for part in parts]
    return sum(shares) / len(shares) if shares else 1.0


def _heard(series: single_series.Series) -> float:
    """Return the F1 score of the alarms in a single series."""
    loud = series.scores >= LOUD
    hits = sum(bool(loud[max(low, series.first) : high + 1].any()) for low, high in series.windows)
    false, _ = single_series.false_alarms(series, LOUD)
    wrong = false + len(series.windows) - hits
    return 2.0 * hits / (2.0 * hits + wrong) if hits + wrong else 1.0
