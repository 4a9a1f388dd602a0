"""Cross-validation splits, so that tuned settings are scored on unseen systems. No I/O.

Recordings of one system are similar, so settings are chosen on the other systems (leave one group
out). If there is only one system, half of its recordings are used for tuning and the other half for
scoring.
"""

from collections.abc import Sequence
from hashlib import sha256
from typing import NamedTuple

from lab.evaluation.ground_truth import LabeledRecording

SEED = 7


class CrossValidationFold(NamedTuple):
    """A cross-validation fold: the test recordings and the recordings used for tuning."""

    system: str
    judged: tuple[LabeledRecording, ...]
    chosen_on: tuple[LabeledRecording, ...]
    is_half: bool = False
    """Whether the test and tuning recordings come from the same system."""


def system_of(set_name: str, set_names: Sequence[str]) -> str:
    """Return the name of the recorded system that the data set ``set_name`` comes from.

    Data sets that share a name prefix, such as ``shop`` and ``shop-busy``, come from the same system.
    """
    begins = [name for name in set_names if set_name == name or set_name.startswith(f"{name}-")]
    return min(begins, key=len, default=set_name)


def folds(cases: Sequence[LabeledRecording]) -> list[CrossValidationFold]:
    """Return one cross-validation fold for each recorded system, in order of first appearance."""
    names = sorted({case.set_name for case in cases})
    systems = {name: system_of(name, names) for name in names}
    found = []
    for system in dict.fromkeys(systems[case.set_name] for case in cases):
        judged = tuple(case for case in cases if systems[case.set_name] == system)
        others = tuple(case for case in cases if systems[case.set_name] != system)
        found.append(CrossValidationFold(system, judged, others))
    return [_halves(found[0])] if len(found) == 1 else found


def _halves(fold: CrossValidationFold) -> CrossValidationFold:
    """Split one system's recordings into two halves by a hash of their IDs."""
    drawn = sorted(fold.judged, key=lambda case: _draw(case.recording.id))
    half = len(drawn) // 2
    return CrossValidationFold(fold.system, tuple(drawn[half:]), tuple(drawn[:half]), is_half=True)


def _draw(recording: str) -> bytes:
    return sha256(f"{SEED}:{recording}".encode()).digest()
