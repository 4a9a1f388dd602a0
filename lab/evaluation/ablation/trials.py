"""An ablation trial: how test case scores change when one piece of code is removed."""

import sys
from collections.abc import Callable, Iterable, Mapping
from types import FrameType

import msgspec

from lab.evaluation.ablation.import_hook import without
from lab.evaluation.ablation.parts import AblationPart

CaseScorer = Callable[[], float]
"""A function that runs one case and returns its score from 0 to 1."""
Cases = Callable[[], Iterable[tuple[str, CaseScorer]]]
"""A function that returns a collection's cases. It must import the rules only when it is called."""
MAX_ERROR_CHARS = 100


class BaselineScores(msgspec.Struct, frozen=True):
    """The scores of one collection of test cases on the unchanged code, and the code each one ran."""

    right: Mapping[str, float]
    """The score of each case."""
    called: Mapping[str, frozenset[str]]
    """For each case, the functions that it called."""
    loaded: frozenset[str]
    """All modules that were loaded while the collection ran."""

    def touched_by(self, part: AblationPart) -> Mapping[str, float]:
        """Return the baseline scores of the test cases that run the given piece of code."""
        if part.function:
            return {it: self.right[it] for it, of in self.called.items() if part.function in of}
        return self.right if part.module in self.loaded else {}


class ScoreChange(msgspec.Struct, frozen=True, omit_defaults=True):
    """How much the scores of a collection of test cases fall and rise when some code is removed."""

    worse: float = 0.0
    better: float = 0.0
    breaks: str = ""
    """The exception that was raised, if the cases cannot run without the part."""


def run_baseline(cases: Cases) -> BaselineScores:
    """Run all test cases on the unchanged code, and record their scores and the functions called."""
    right: dict[str, float] = {}
    called: dict[str, frozenset[str]] = {}
    codes: set[tuple[str, str]] = set()

    def heed(frame: FrameType, event: str, _: object) -> None:
        if event == "call":
            codes.add((frame.f_globals.get("__name__", ""), frame.f_code.co_qualname))

    with without(None):
        for name, answer in cases():
            codes.clear()
            sys.setprofile(heed)
            try:
                right[name] = float(answer())
            finally:
                sys.setprofile(None)
            found = (f"{module.partition('.')[2]}.{function}" for module, function in codes)
            called[name] = frozenset(found)
        return BaselineScores(right, called, frozenset(sys.modules))


def run_trial(
    part: AblationPart,
    collections: Mapping[str, tuple[Cases, Mapping[str, float]]],
    *,
    is_quick: bool = False,
) -> dict[str, ScoreChange]:
    """Run test cases with the given piece of code removed, and return how their scores change.

    ``collections`` maps each collection's name to its cases and to the baseline scores of those to
    run. If ``is_quick`` is true, the trial stops at the first case that gets worse.
    """
    found: dict[str, ScoreChange] = {}
    with without(part):
        for name, (cases, known) in collections.items():
            found[name] = change = _change(cases, known, is_quick=is_quick)
            if is_quick and (change.worse or change.breaks):
                break
    return found


def _change(cases: Cases, known: Mapping[str, float], *, is_quick: bool) -> ScoreChange:
    worse = better = 0.0
    try:
        for name, answer in cases():
            if name in known:
                change = answer() - known[name]
                worse += max(0.0, -change)
                better += max(0.0, change)
            if is_quick and round(worse, 2):
                break
    except Exception as error:  # Code with a part removed can raise anything.
        return ScoreChange(breaks=f"{type(error).__name__}: {error}"[:MAX_ERROR_CHARS])
    return ScoreChange(round(worse, 2), round(better, 2))
