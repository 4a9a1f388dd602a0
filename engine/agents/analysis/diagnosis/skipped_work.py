"""Detection of services that skip part of their work, from log lines per request. No I/O.

A skipped step leaves no error in a span or a log, but a service writes about the same number of
lines for each request. The line count is therefore compared with the count expected for the number
of requests. The variance per time bin is learned from the past. The shortfall is tested against a
normal distribution, with a Bonferroni correction for the number of services.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping
from math import log

from engine.agents.analysis.diagnosis.evidence import CauseEvidence, EvidenceKind
from engine.observe.telemetry.bins import BIN_S, Binned
from engine.observe.telemetry.history import History

LINES = "log lines per request"
_Counts = Mapping[int, int]
"""Counts by time bin index."""


def skipped_work_evidence(history: History, from_s: float, to_s: float) -> list[CauseEvidence]:
    """Return evidence for services that log fewer lines per request in ``from_s..to_s`` than before."""
    requests, written = _by_service(history)
    candidates = requests.keys() & written.keys()
    first, last = int(from_s // BIN_S), int(to_s // BIN_S)
    found = []
    for service in sorted(candidates):
        weight = _nats(requests[service], written[service], first, last) - log(len(candidates))
        if weight > 0:
            found.append(CauseEvidence(service, EvidenceKind.MISSING, weight, LINES))
    return found


def _by_service(history: History) -> tuple[dict[str, Counter[int]], dict[str, Counter[int]]]:
    """Return each service's request counts and its counts of low-severity log lines."""
    requests: dict[str, Counter[int]] = defaultdict(Counter)
    written: dict[str, Counter[int]] = defaultdict(Counter)
    for operation, entries in history.traces.entries.items():
        _count(requests[operation.service], entries)
    for key, lines in history.logs.items():
        if not key.loudness:
            _count(written[key.service], lines)
    return requests, written


def _count(counts: Counter[int], kept: Binned) -> None:
    for each in kept.bins:
        counts[each.index] += each.count


def _nats(requests: _Counts, done: _Counts, first: int, last: int) -> float:
    """Return how significantly fewer log lines a service writes per request than before.

    The result is a natural-log likelihood ratio (nats), or 0 if no lines are missing.

    Args:
        requests: Request counts by time bin.
        done: Log line counts by time bin.
        first: The first time bin to test. Earlier bins form the baseline.
        last: The last time bin to test.
    """
    # The oldest bin of either series may be incomplete.
    known_from = max(min(requests, default=last), min(done, default=last)) + 1
    before, now = range(known_from, first), range(first, last + 1)
    requests_before = sum(requests.get(bin_index, 0) for bin_index in before)
    if not requests_before:
        return 0.0
    usual = sum(done.get(bin_index, 0) for bin_index in before) / requests_before
    chance = sum((done.get(p, 0) - usual * requests.get(p, 0)) ** 2 for p in before) / len(before)
    requests_now = sum(requests.get(bin_index, 0) for bin_index in now)
    lacking = usual * requests_now - sum(done.get(bin_index, 0) for bin_index in now)
    # Allow for the uncertainty of the baseline, and for one request still in flight.
    bins = len(now) + len(before) * (requests_now / requests_before) ** 2
    variance = bins * chance + usual**2
    return lacking * lacking / variance / 2.0 if lacking > 0 else 0.0
