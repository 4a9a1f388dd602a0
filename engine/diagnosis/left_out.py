"""Which services leave out a part of their work, as the lines that they write for it show (pure).

A step that is skipped leaves no error behind, neither in a span nor in a log. But a service writes
about as many lines each time it is asked for something. So its lines are compared with what as many
requests used to bring about. By how much the two differ in an ordinary bin is learnt from the past;
that the difference of many bins is chance is judged by the normal law, and has to be less likely
the more services were looked at (Bonferroni).
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from math import log

from engine.diagnosis.evidence import Ground, Reason
from engine.diagnosis.topology import Callees
from engine.telemetry.bins import BIN_S, Binned
from engine.telemetry.history import History

LINES = "lines for each request"
_Counts = Mapping[int, int]
"""By the place of a bin."""


def left_out(history: History, callees: Callees, from_s: float, to_s: float) -> list[Reason]:
    """Services that write less for each request in ``from_s..to_s`` than before.

    ``callees`` is not looked at: a release took it.
    """
    asked, written = _by_service(history)
    looked = asked.keys() & written.keys()
    first, last = int(from_s // BIN_S), int(to_s // BIN_S)
    found = []
    for service in sorted(looked):
        weight = _nats(asked[service], written[service], first, last) - log(len(looked))
        if weight > 0:
            found.append(Reason(service, Ground.MISSING, weight, LINES))
    return found


def _by_service(history: History) -> tuple[dict[str, Counter[int]], dict[str, Counter[int]]]:
    """How often each was asked for something, and its lines about nothing wrong."""
    asked: dict[str, Counter[int]] = defaultdict(Counter)
    written: dict[str, Counter[int]] = defaultdict(Counter)
    for operation, entries in history.traces.entries.items():
        _count(asked[operation.service], entries)
    for key, lines in history.logs.items():
        if not key.loudness:
            _count(written[key.service], lines)
    return asked, written


def _count(counts: Counter[int], kept: Binned) -> None:
    for each in kept.bins:
        counts[each.place] += each.count


def _nats(asked: _Counts, done: _Counts, first: int, last: int) -> float:
    """How unlikely it is by chance that so little is done for what is asked from ``first`` on."""
    # The oldest bin of either may be there in part only.
    known_from = max(min(asked, default=last), min(done, default=last)) + 1
    before, now = range(known_from, first), range(first, last + 1)
    asked_before = sum(asked.get(place, 0) for place in before)
    if not asked_before:
        return 0.0
    usual = sum(done.get(place, 0) for place in before) / asked_before
    chance = sum((done.get(p, 0) - usual * asked.get(p, 0)) ** 2 for p in before) / len(before)
    asked_now = sum(asked.get(place, 0) for place in now)
    lacking = usual * asked_now - sum(done.get(place, 0) for place in now)
    # What is usual is not quite known either; one request may be under way at the end.
    bins = len(now) + len(before) * (asked_now / asked_before) ** 2
    variance = bins * chance + usual**2
    return lacking * lacking / variance / 2.0 if lacking > 0 else 0.0
