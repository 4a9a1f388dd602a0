"""Identification of the change that caused an incident, if any. No I/O.

A change is a candidate only if it went live before the symptoms began. It is scored by the rank of
its service, by its diff (``engine.agents.analysis.diagnosis.diffs``) and by how soon the symptoms followed. "No
change" is also a candidate: expiry dates, hardware and third parties cause incidents too, and the
last deployment is usually not at fault.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from math import log1p
from typing import NamedTuple

from engine.agents.analysis.diagnosis.diffs import ChangeRisk, DiffAnalysis, read_diff, words_of
from engine.agents.analysis.diagnosis.ranking import RankedSuspect, Ranking
from engine.core.stats.bayes import softmax
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.context import ChangeEvent, ExternalPage
from engine.observe.telemetry.history import History

NONE = "none"
NO_CHANGE_SCORE = 1.3
"""Log odds of "no change is responsible", which a change must exceed."""
SOON_S = 300.0
"""Typical delay between a bad change and its symptoms."""
TOP_SUSPECT_SCORE, RUNNER_UP_SCORE, OTHER_SERVICE_SCORE = 2.0, 0.5, -3.0
"""Scores for a change to the top suspect, to one of the next two, and to any other service."""
NAMED_CAUSE_SCORE = 1.2
"""Bonus for a cause, internal or external, that the symptoms mention by name."""
FLAG_SCORE = -1.0
"""Penalty for flag changes, which are frequent and designed to be safe."""

_EXHAUSTION_WORDS = frozenset(
    {"memory", "oom", "oomkilled", "rss", "heap", "killed", "disk", "full"}
)
"""Words that indicate resource exhaustion."""
_EXPIRED = frozenset({"expired", "expiry", "expire", "notafter"})
"""Words that indicate an expiry, which is not caused by a change."""


class ScoredChange(NamedTuple):
    """A change with its score as the cause of an incident."""

    change: ChangeEvent
    score: float


class ChangeVerdict(NamedTuple):
    """The change that most likely caused an incident, with the scored candidates."""

    ref: str | None
    """The change's reference, ``none`` if no change is responsible, or None without candidates."""
    weighed: tuple[ScoredChange, ...]
    onset_s: float


def blame(
    history: History, ranking: Ranking, page: ExternalPage | None, onset_s: float
) -> ChangeVerdict:
    """Return the deployment or other change that most likely caused the incident, if any.

    The result also lists the candidate changes with their scores.
    """
    if not history.changes or not ranking.suspects:
        return ChangeVerdict(None, (), onset_s)
    symptoms = _symptoms(ranking.suspects, page)
    live = _deployed_changes(history.changes)
    common = Counter(word for _, reading in live for word in reading.touched)
    ranks = {suspect.service: rank for rank, suspect in enumerate(ranking.suspects)}
    weighed = sorted(
        (
            ScoredChange(change, _score(change, reading, symptoms, common, ranks, onset_s))
            for change, reading in live
            # The start time is only accurate to one bin.
            if change.at_s <= onset_s + BIN_S
        ),
        key=lambda each: -each.score,
    )
    # A release may be listed once per region or retry. Keep only its best entry.
    best: dict[tuple[str, str], ScoredChange] = {}
    for each in weighed:
        best.setdefault((each.change.service, each.change.ref), each)
    weighed = list(best.values())
    ref = NONE
    if weighed:
        nobody = NO_CHANGE_SCORE + (0.0 if _EXPIRED.isdisjoint(symptoms) else NAMED_CAUSE_SCORE)
        # Blame a change only if it is more likely than all the alternatives together.
        likeliest = softmax([*(each.score for each in weighed), nobody])[0]
        ref = weighed[0].change.ref if likeliest > 0.5 else NONE
    return ChangeVerdict(ref, tuple(weighed[:8]), onset_s)


def _deployed_changes(changes: Sequence[ChangeEvent]) -> list[tuple[ChangeEvent, DiffAnalysis]]:
    """Return each deployed change with the analysis of its diff.

    If no deployment can be matched to a commit, all commits are returned as well.
    """
    carried: dict[str, ChangeEvent] = {c.ref: c for c in changes if c.kind == "commit"}
    effective = [change for change in changes if change.kind != "commit"]
    if not any(change.ref in carried for change in effective):
        effective = [*effective, *carried.values()]
    found = []
    for change in effective:
        source = carried.get(change.ref, change)
        found.append((change, read_diff(source.diff, source.files, source.summary)))
    return found


def _symptoms(suspects: Sequence[RankedSuspect], page: ExternalPage | None) -> frozenset[str]:
    """Return the words that describe the incident's symptoms, for matching against diffs.

    The words come from the alert and from the evidence against the three most suspected services.
    """
    texts = [reason.signal for suspect in suspects[:3] for reason in suspect.reasons]
    texts += [page.metric, page.summary] if page is not None else []
    return frozenset(word for text in texts for word in words_of(text))


def _score(
    change: ChangeEvent,
    reading: DiffAnalysis,
    symptoms: frozenset[str],
    common: Counter[str],
    ranks: Mapping[str, int],
    onset_s: float,
) -> float:
    rank = ranks.get(change.service, 99) if change.service else 1
    score = (
        TOP_SUSPECT_SCORE if rank == 0 else RUNNER_UP_SCORE if rank <= 2 else OTHER_SERVICE_SCORE
    )
    if ChangeRisk.GROWTH not in reading.risks or _EXHAUSTION_WORDS.isdisjoint(symptoms):
        # Penalize old changes, except for leaks, which take time to show.
        score -= log1p(max(0.0, onset_s - change.at_s) / SOON_S)
    if change.kind in ("flag", "config") and not reading.changed:
        score += FLAG_SCORE
    if reading.cosmetic:
        named = reading.touched & symptoms
        is_named = any(common[word] == 1 and not word.isdigit() for word in named)
        return score + (
            NAMED_CAUSE_SCORE if is_named and ChangeRisk.DEPENDENCY in reading.risks else -2.0
        )
    return score + sum(reading.risks.values())
