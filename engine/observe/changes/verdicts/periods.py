"""The test of whether a route has become worse since a change, and since when. No I/O."""

from collections.abc import Iterable, Sequence
from enum import IntEnum
from math import log
from typing import NamedTuple

from engine.core.stats.bayes import log_bayes_factor
from engine.observe.changes.model import Period

FIRST_PERIODS, LAST_PERIODS = 20, 8
"""The periods that are kept apart. The ones between them are merged into one."""
PROOF = 7.0
"""The log Bayes factor that proves a rise. It is 1,100 to 1, because many routes are tested often."""
LASTING_PROOF = 5.0
"""The log Bayes factor that the later half of a rise needs by itself."""
HINT = 2.5
FADING = 0.7
"""A rise is fading if its later half has less than this multiple of the earlier half's share."""
MIN_BAD = 3
MIN_BAD_PERIODS = 3
STILL_BAD_CHANCE = 0.05
"""A rise has ended if the good requests since the last bad one are less likely than this."""
FALL_CHANCE = 0.01
LATE_ONSET_CHANCE = 0.003
"""A rise began after the change if the good requests before the rise are less likely than this."""
MAX_SHARE = 0.9
"""The highest share of bad requests that is assumed, so that one good request proves nothing."""


class Course(IntEnum):
    """How the share of bad requests has developed since a change."""

    NORMAL = 0
    ENDED = 1
    """The share was raised for a while, and is not raised now."""
    UNSURE_LATER = 2
    """The share was normal after the change, and seems to be rising now."""
    UNSURE = 3
    """The share is raised, but too briefly or too little to rule out chance."""
    RAISED = 4
    """The share has been raised since the change."""
    RAISED_LATER = 5
    """The share was normal after the change, and rose later."""


class Sample(NamedTuple):
    """The number of bad requests and of all requests in a period."""

    from_ms: int
    to_ms: int
    bad: int
    total: int


class Baseline(NamedTuple):
    """The share of bad requests before a change, and the number of requests behind that share."""

    share: float
    weight: float

    def evidence(self, bad: int, total: int, margin: float) -> float:
        """Return the log Bayes factor of a rise, or 0 if the rise is too small to matter."""
        limit = self.share + max(margin, min(self.share, 0.3))
        is_large = total > 0 and bad / total >= limit
        return log_bayes_factor(bad, total, self.share, self.weight) if is_large else 0.0


def merged(periods: Iterable[Period]) -> Period:
    """Return the sum of successive periods."""
    found = list(periods)
    if not found:
        return Period()
    rows = (
        (it.requests, it.failed, it.unanswered, it.timed, it.slow, it.duration_ms, it.rejected)
        for it in found
    )
    return Period(found[0].from_ms, found[-1].to_ms, *map(sum, zip(*rows, strict=True)))


def extended(periods: Sequence[Period], new: Period, width_ms: int) -> tuple[Period, ...]:
    """Add ``new`` to the last period if that is shorter than ``width_ms``, or else append it."""
    if periods and new.to_ms - periods[-1].from_ms <= width_ms:
        return (*periods[:-1], merged((periods[-1], new)))
    found = [*periods, new]
    if len(found) > FIRST_PERIODS + 1 + LAST_PERIODS:
        found[FIRST_PERIODS:-LAST_PERIODS] = [merged(found[FIRST_PERIODS:-LAST_PERIODS])]
    return tuple(found)


def course_of(samples: Sequence[Sample], usual: Baseline, margin: float, lasting_ms: int) -> Course:
    """Test whether the share of bad requests is more than ``margin`` above the baseline.

    A rise must last ``lasting_ms``, go on until now, not be fading, and be significant without its
    worst period. Requests fail in bursts, so one period proves nothing however many it has.
    """
    samples = [it for it in samples if it.total]
    onset = _onset(samples, usual)
    rise = samples[onset:]
    bad = [index for index, it in enumerate(rise) if it.bad > usual.share * it.total]
    if not bad or usual.evidence(*_totals(rise[: bad[-1] + 1]), margin) < HINT:
        return Course.NORMAL
    share = min(MAX_SHARE, _share(rise[: bad[-1] + 1]))
    since = rise[bad[-1] + 1 :]
    # Ordinary failures go on after a rise has ended.
    fall = max(_fall(rise[:at], rise[at:], usual, margin) for at in range(len(rise)))
    if _surprise(since, share) > -log(STILL_BAD_CHANCE) or fall > -log(FALL_CHANCE):
        return Course.ENDED
    worst = max(rise, key=lambda it: it.bad)
    others = _totals([it for it in rise if it is not worst])
    middle_ms = max(rise[bad[0]].from_ms + lasting_ms, (rise[0].from_ms + rise[-1].from_ms) // 2)
    early = [it for it in rise if it.from_ms < middle_ms]
    late = rise[len(early) :]
    is_proven = (
        len(bad) >= MIN_BAD_PERIODS
        and others[0] >= MIN_BAD
        and usual.evidence(*others, margin) >= PROOF
        and _totals(late)[0] >= MIN_BAD
        and usual.evidence(*_totals(late), margin) >= LASTING_PROOF
        and _share(late) >= FADING * _share(early)
    )
    if _surprise(samples[:onset], share) > -log(LATE_ONSET_CHANCE):
        return Course.RAISED_LATER if is_proven else Course.UNSURE_LATER
    return Course.RAISED if is_proven else Course.UNSURE


def _onset(samples: Sequence[Sample], usual: Baseline) -> int:
    """Return the index of the sample at which a rise most likely began (a change point)."""
    best, best_gain, bad, total = 0, 0.0, 0, 0
    floor = min(MAX_SHARE, max(usual.share, 0.003))
    for index in reversed(range(len(samples))):
        bad, total = bad + samples[index].bad, total + samples[index].total
        gain = _divergence(bad, total, floor) if bad > floor * total else 0.0
        if gain > best_gain:
            best, best_gain = index, gain
    # A rise that varies in strength is still one rise.
    while (
        best and _share(samples[:best]) > usual.share + (_share(samples[best:]) - usual.share) / 4
    ):
        best -= 1
    return best


def _fall(early: Sequence[Sample], late: Sequence[Sample], usual: Baseline, margin: float) -> float:
    """Return minus the log of the chance that the share of bad requests falls so far in a steady rise."""
    surprise = _surprise(late, _share(early) * MAX_SHARE)
    if not surprise or usual.evidence(*_totals(late), margin) < PROOF:
        return surprise
    # The first few requests can be unlucky, and many later ones would turn that into a fall.
    return min(surprise, _divergence(*_totals(early), _share(late) / MAX_SHARE))


def _surprise(samples: Sequence[Sample], share: float) -> float:
    """Return minus the log of the chance that so few requests are bad at ``share`` (Chernoff bound)."""
    bad, total = _totals(samples)
    return _divergence(bad, total, share) if bad < share * total else 0.0


def _divergence(bad: int, total: int, share: float) -> float:
    """Return the log likelihood ratio of the observed share of bad requests against ``share``."""
    pairs = ((bad, share), (total - bad, 1 - share))
    return sum(count * log(count / (total * expected)) for count, expected in pairs if count > 0)


def _totals(samples: Sequence[Sample]) -> tuple[int, int]:
    return sum(it.bad for it in samples), sum(it.total for it in samples)


def _share(samples: Sequence[Sample]) -> float:
    bad, total = _totals(samples)
    return bad / total if total else 0.0
