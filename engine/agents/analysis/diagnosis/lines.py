"""Evidence from logs: high-severity templates that are new or more frequent. No I/O.

A template that has never appeared in a service's log before is the most direct evidence of what
failed. If it names another service, it also counts against that service.
"""

import re
from collections.abc import Sequence
from math import sqrt

from engine.agents.analysis.diagnosis.evidence import (
    CauseEvidence,
    EvidenceKind,
    deviation_log_odds,
)
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.history import History
from engine.observe.telemetry.severity import HIGH_SEVERITY

OVERDISPERSION = 4.0
"""Variance of line counts relative to independent events, because lines come in bursts."""
ONSET_ERROR_S = 30.0
"""Amount by which the reported start of a fault may be late."""
MIN_HISTORY_S = 120.0
"""Minimum log history before the analysis window that is needed to recognize new templates."""


def line_reasons(history: History, from_s: float, to_s: float) -> list[CauseEvidence]:
    """Return root cause evidence from new or more frequent error logs from ``from_s`` to ``to_s``."""
    began_s = history.logs_from_s
    first_s = from_s // BIN_S * BIN_S
    if began_s is None or first_s - began_s < MIN_HISTORY_S:
        return []
    share = (to_s - first_s) / (first_s - began_s)
    best: dict[str, CauseEvidence] = {}
    for key, counted in history.logs.items():
        if key.loudness != HIGH_SEVERITY:
            continue
        before = sum(each.count for each in counted.between(float("-inf"), first_s))
        window_count = sum(each.count for each in counted.between(first_s, to_s))
        just_before = sum(each.count for each in counted.between(first_s - ONSET_ERROR_S, first_s))
        if before == just_before:
            # First seen just before the window, when the fault may already have begun: treat it as
            # new.
            before, window_count = 0, window_count + before
        weight = _weight(before * share, window_count)
        if weight > 0 and (key.service not in best or weight > best[key.service].weight):
            text = history.templates.text(key.template)
            best[key.service] = CauseEvidence(
                key.service, EvidenceKind.LINES, weight, text, "", key.template
            )
    # Errors count for less when many services log them at the same time.
    total = sum(reason.weight for reason in best.values())
    best = {n: r._replace(weight=r.weight * r.weight / total) for n, r in best.items()}
    evidence = list(best.values())
    return [*evidence, *_mentions(history.services, evidence)]


def _weight(expected: float, came: float) -> float:
    """Return the evidence weight of a log template, from its actual and its expected number of lines."""
    off = (came - expected) / sqrt(OVERDISPERSION * expected + 1.0)
    return deviation_log_odds(max(0.0, off))


def _mentions(services: Sequence[str], evidence: Sequence[CauseEvidence]) -> list[CauseEvidence]:
    """Return evidence against each service that another service's error log mentions by name.

    The log evidence found so far is searched for the names in ``services``.
    """
    known = frozenset(services)
    found = []
    for reason in evidence:
        named = known.intersection(_WORD.findall(reason.signal)) - {reason.service}
        if len(named) == 1:
            (other,) = named
            found.append(reason._replace(service=other, witness=reason.service))
    return found


_WORD = re.compile(r"[\w.-]*\w")
