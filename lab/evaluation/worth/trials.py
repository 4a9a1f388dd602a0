"""One trial: what collections of cases make of their answers when a part is switched off."""

import sys
from collections.abc import Callable, Iterable, Mapping
from types import FrameType

import msgspec

from lab.evaluation.worth.parts import Part
from lab.evaluation.worth.without import without

Answer = Callable[[], float]
"""Answers a case, and says how right that is: 0 to 1."""
Cases = Callable[[], Iterable[tuple[str, Answer]]]
"""All cases of a collection. What judges is imported when this is called, not before."""
MOST_WORDS = 100


class Usual(msgspec.Struct, frozen=True):
    """One collection with all parts there."""

    right: Mapping[str, float]
    """By case."""
    called: Mapping[str, frozenset[str]]
    """By case, the functions that had a part in its answer."""
    loaded: frozenset[str]
    """All modules that were loaded for it."""

    def touched_by(self, part: Part) -> Mapping[str, float]:
        """The cases that a part can change, and how right they are: not those in which its function is not called."""
        if part.function:
            return {it: self.right[it] for it, of in self.called.items() if part.function in of}
        return self.right if part.module in self.loaded else {}


class Change(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a missing part does to one collection, summed over its cases."""

    worse: float = 0.0
    better: float = 0.0
    breaks: str = ""
    """What was raised, where there are no answers without it."""


def usual(cases: Cases) -> Usual:
    """All answers with nothing switched off, and who had a part in them."""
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
        return Usual(right, called, frozenset(sys.modules))


def tried(
    part: Part,
    collections: Mapping[str, tuple[Cases, Mapping[str, float]]],
    *,
    is_quick: bool = False,
) -> dict[str, Change]:
    """What the lack of ``part`` does to collections, each given with the cases to try and how right they are.

    A trial that ``is_quick`` ends with the first case that gets worse.
    """
    found: dict[str, Change] = {}
    with without(part):
        for name, (cases, known) in collections.items():
            found[name] = change = _change(cases, known, is_quick=is_quick)
            if is_quick and (change.worse or change.breaks):
                break
    return found


def _change(cases: Cases, known: Mapping[str, float], *, is_quick: bool) -> Change:
    worse = better = 0.0
    try:
        for name, answer in cases():
            if name in known:
                change = answer() - known[name]
                worse += max(0.0, -change)
                better += max(0.0, change)
            if is_quick and round(worse, 2):
                break
    except Exception as error:  # Who lacks a part may fail in any way.
        return Change(breaks=f"{type(error).__name__}: {error}"[:MOST_WORDS])
    return Change(round(worse, 2), round(better, 2))
