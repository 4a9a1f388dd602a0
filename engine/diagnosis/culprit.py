"""Which change is to blame, or that none is (pure).

A change can only be the cause of what came after it went live, on the service that the ranking
suspects; that much is proof by order. Beyond that everything is evidence: what its diff does
(``engine.diagnosis.diffs``), and how soon trouble followed. "None" competes with the changes: trouble
that comes with the calendar, the machine, or somebody else's system needs no change of ours, and the
last deployment is usually innocent.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from math import log1p
from typing import NamedTuple

from engine.diagnosis.diffs import Reading, Risk, read_diff, words_of
from engine.diagnosis.ranking import Ranking, Suspect
from engine.senses.bayes import softmax
from engine.telemetry.bins import BIN_S
from engine.telemetry.context import Change, Page
from engine.telemetry.history import History

NONE = "none"
NOBODY = 1.3
"""Log odds that a change has to earn."""
SOON_S = 300.0
"""Trouble usually follows a bad change within minutes."""
FIRST, NEAR, FAR = 2.0, 0.5, -3.0
"""For a change of the best suspect, of one of the next two, of any other."""
NAMED = 1.2
"""Of a cause, ours or not, that trouble names."""
FLAG = -1.0
"""Flags are switched often and by design harmlessly."""

_FILLING = frozenset({"memory", "oom", "oomkilled", "rss", "heap", "killed", "disk", "full"})
"""Words in which something that fills up shows."""
_EXPIRED = frozenset({"expired", "expiry", "expire", "notafter"})
"""What comes with the calendar, and no change of ours brings."""


class Blame(NamedTuple):
    """One change, with how much speaks for it."""

    change: Change
    score: float


class Verdict(NamedTuple):
    """Which change is to blame."""

    ref: str | None
    """A change's, the word ``none``, or None where there is nothing to choose from."""
    weighed: tuple[Blame, ...]
    onset_s: float


def blame(history: History, ranking: Ranking, page: Page | None, onset_s: float) -> Verdict:
    """The change to blame for what ``ranking`` found, if one is."""
    if not history.changes or not ranking.suspects:
        return Verdict(None, (), onset_s)
    symptoms = _symptoms(ranking.suspects, page)
    live = _gone_live(history.changes)
    common = Counter(word for _, reading in live for word in reading.touched)
    places = {suspect.service: place for place, suspect in enumerate(ranking.suspects)}
    weighed = sorted(
        (
            Blame(change, _score(change, reading, symptoms, common, places, onset_s))
            for change, reading in live
            # When trouble began is known to a bin at best.
            if change.at_s <= onset_s + BIN_S
        ),
        key=lambda each: -each.score,
    )
    # One release may be listed for each region or retry. Its rows must not compete with each other.
    best: dict[tuple[str, str], Blame] = {}
    for each in weighed:
        best.setdefault((each.change.service, each.change.ref), each)
    weighed = list(best.values())
    ref = NONE
    if weighed:
        nobody = NOBODY + (0.0 if _EXPIRED.isdisjoint(symptoms) else NAMED)
        # Who is less likely than all else together is not to blame: in doubt nobody is.
        likeliest = softmax([*(each.score for each in weighed), nobody])[0]
        ref = weighed[0].change.ref if likeliest > 0.5 else NONE
    return Verdict(ref, tuple(weighed[:8]), onset_s)


def _gone_live(changes: Sequence[Change]) -> list[tuple[Change, Reading]]:
    """Changes that took effect: deployments with what they carry; bare commits where none are told."""
    carried: dict[str, Change] = {c.ref: c for c in changes if c.kind == "commit"}
    effective = [change for change in changes if change.kind != "commit"]
    if not any(change.ref in carried for change in effective):
        effective = [*effective, *carried.values()]
    found = []
    for change in effective:
        source = carried.get(change.ref, change)
        found.append((change, read_diff(source.diff, source.files, source.summary)))
    return found


def _symptoms(suspects: Sequence[Suspect], page: Page | None) -> frozenset[str]:
    """The words in which trouble shows."""
    told = [reason.signal for suspect in suspects[:3] for reason in suspect.reasons]
    told += [page.metric, page.summary] if page is not None else []
    return frozenset(word for text in told for word in words_of(text))


def _score(
    change: Change,
    reading: Reading,
    symptoms: frozenset[str],
    common: Counter[str],
    places: Mapping[str, int],
    onset_s: float,
) -> float:
    place = places.get(change.service, 99) if change.service else 1
    score = FIRST if place == 0 else NEAR if place <= 2 else FAR
    if Risk.GROWTH not in reading.risks or _FILLING.isdisjoint(symptoms):
        # What fills up takes its time.
        score -= log1p(max(0.0, onset_s - change.at_s) / SOON_S)
    if change.kind in ("flag", "config") and not reading.changed:
        score += FLAG
    if reading.cosmetic:
        named = reading.touched & symptoms
        is_named = any(common[word] == 1 and not word.isdigit() for word in named)
        return score + (NAMED if is_named and Risk.DEPENDENCY in reading.risks else -2.0)
    return score + sum(reading.risks.values())
