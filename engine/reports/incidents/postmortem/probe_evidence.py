"""User impact according to the probe results that the agents recorded in the ledger. No I/O.

Up to f agents may be Byzantine. A result counts only if f + 1 agents report it, so that a Byzantine
agent can neither invent an outage nor hide one.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from engine.core.types import ProbeRun
from engine.reports.incidents.postmortem.impact import (
    FailurePeriod,
    ProbeStateChange,
    failure_periods,
    periods_during,
)

MAX_GAP_MS = 30_000
"""Maximum gap between probes. A longer gap counts as a period without data."""
SLACK_MS = 500
"""Tolerance, because agents apply the opening entry at slightly different times."""

Summaries = Mapping[str, Sequence[ProbeRun]]
"""Each agent's probe runs for one incident, from its ``ProbeSummary``."""


class ProbeEvidence(NamedTuple):
    """What the probes of the user-facing URLs found during one incident."""

    bad: tuple[FailurePeriod, ...] = ()
    """The periods in which the probes failed."""
    succeeded: int = 0
    failed: int = 0
    is_complete: bool = False
    """Whether successful probes cover the whole incident and no agent recorded a failure."""
    sites: tuple[FailurePeriod, ...] = ()
    """The periods in which a site of the incident was down, according to that site's own probe."""


NO_EVIDENCE = ProbeEvidence()


def probe_evidence(
    summaries: Summaries, opened_ms: int, closed_ms: int, f: int, hold_ms: int
) -> ProbeEvidence:
    """Combine all agents' probe results for an incident that lasted from ``opened_ms`` to ``closed_ms``.

    A probe failure that ended less than ``hold_ms`` before the incident opened counts as part of
    the incident.
    """
    if len(summaries) <= f or not closed_ms:
        return NO_EVIDENCE
    spans = periods_during(
        failure_periods(_states(summaries, closed_ms, f)), opened_ms, closed_ms, hold_ms
    )
    bad = tuple((since_ms, until_ms or closed_ms) for since_ms, until_ms in spans)
    lasted_ms = closed_ms - opened_ms + SLACK_MS
    good = [
        [it for it in runs if it.succeeded and it.first_age_ms <= lasted_ms]
        for runs in summaries.values()
    ]
    failing = [
        [it for it in runs if not it.succeeded and it.last_age_ms <= lasted_ms]
        for runs in summaries.values()
    ]
    succeeded = _total(good, f)
    is_complete = bool(succeeded) and not bad and not any(failing)
    if is_complete:
        # Ignore the f agents with the best coverage, whose probes may be invented.
        trusted = sorted(good, key=lambda runs: sum(map(_length_ms, runs)))[: len(good) - f]
        moments = [closed_ms - age for runs in trusted for it in runs for age in _ages(it)]
        is_complete = covers(moments, opened_ms, closed_ms, MAX_GAP_MS)
    return ProbeEvidence(bad, succeeded, _total(failing, f), is_complete)


def covers(moments: Iterable[int], from_ms: int, to_ms: int, max_gap_ms: int) -> bool:
    """Check whether the given measurement times cover the period from ``from_ms`` to ``to_ms``.

    They do if the period has at least one measurement and no gap longer than ``max_gap_ms``.
    """
    inside = sorted(it for it in moments if from_ms <= it <= to_ms)
    gaps = (later - earlier for earlier, later in pairwise([from_ms, *inside, to_ms]))
    return bool(inside) and max(gaps) <= max_gap_ms


def _length_ms(run: ProbeRun) -> int:
    return run.first_age_ms - run.last_age_ms + MAX_GAP_MS


def _ages(run: ProbeRun) -> Iterable[int]:
    """Estimate when each probe of a series was sent, in milliseconds before the incident closed.

    The probes of a series are evenly spaced and have the same result. Only enough times to check
    for gaps are returned.
    """
    length_ms = run.first_age_ms - run.last_age_ms
    gaps = max(1, min(run.count - 1, 1 + 2 * length_ms // MAX_GAP_MS))
    return (run.last_age_ms + length_ms * index // gaps for index in range(gaps + 1))


def _total(runs_by_agent: Iterable[Sequence[ProbeRun]], f: int) -> int:
    """Return the total number of probes of all agents, without trusting inflated counts.

    Up to ``f`` agents may be Byzantine, so the ``f`` highest counts are lowered to the next highest.
    """
    counts = sorted((sum(it.count for it in runs) for runs in runs_by_agent), reverse=True)
    return sum(min(it, counts[f]) for it in counts)


def _states(summaries: Summaries, closed_ms: int, f: int) -> list[ProbeStateChange]:
    """Return the times at which the probes changed between success and failure.

    Up to ``f`` agents may be Byzantine, so a change counts only once more than ``f`` agents have observed it.
    """
    results = sorted(
        (closed_ms - age_ms, it.succeeded, agent)
        for agent, runs in summaries.items()
        for it in runs
        for age_ms in {it.first_age_ms, it.last_age_ms}
    )
    states: list[ProbeStateChange] = []
    is_green, dissenting = True, set[str]()
    for at_ms, succeeded, agent in results:
        if succeeded == is_green:
            dissenting.discard(agent)
            continue
        dissenting.add(agent)
        if len(dissenting) > f:
            is_green, dissenting = succeeded, set[str]()
            states.append(ProbeStateChange(is_green, at_ms))
    return states
