"""When an incident's sites were down, and when its users were served again. No I/O.

An incident closes only after the agents have confirmed the recovery, which can take minutes.
"""

from collections.abc import Iterable
from typing import NamedTuple

from engine.agents.diagnosis.scope import moved_findings
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentLifecycleState
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.sites.catalogue import SITE_DOWN
from engine.observe.fleet.finding_refs import finding_digest
from engine.observe.telemetry.check_results import TRAFFIC_PREFIX
from engine.outputs.summary.findings import ledger_findings
from engine.outputs.summary.traffic_impact import MIN_OUTAGE_PERMILLE, MeasuredTraffic, Periods

MAX_PERIODS = 32
"""A further outage of a flapping site extends the last period."""
MAX_CONFIRMATION_MS = 90_000
"""The findings of logs last a minute. An incident that stays open longer waits for something else."""
SAME_END_MS = 10_000
"""The engine's own measurement of a recovery differs from the ledger's by at most this much."""


def follow_site_outages(
    periods: Periods,
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    at_ms: int,
) -> Periods:
    """Return the ``periods`` in which a site of the open ``incident`` was down, after one more ledger entry."""
    down = [
        it
        for it in ledger_findings(incident, state_machine)
        if it.check == SITE_DOWN.id and it.severity == FindingSeverity.CRITICAL
    ]
    moved = moved_findings(incident, state_machine) if down else ()
    onsets_ms = [it.since_ms or at_ms for it in down if finding_digest(it) not in moved]
    since_ms, end_ms = periods[-1] if periods else (0, 0)
    if periods and not end_ms:
        return periods if onsets_ms else (*periods[:-1], (since_ms, max(since_ms, at_ms)))
    if not onsets_ms:
        return periods
    if len(periods) >= MAX_PERIODS:
        return (*periods[:-1], (since_ms, 0))
    return (*periods, (max(end_ms, min(at_ms, *onsets_ms)), 0))


def has_failing_visits(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> bool:
    """Check whether an access log has a critical finding for the open ``incident``."""
    return any(
        it.check.startswith(TRAFFIC_PREFIX) and it.severity == FindingSeverity.CRITICAL
        for it in ledger_findings(incident, state_machine)
    )


def shifted(periods: Periods, step_ms: int) -> Periods:
    """Return ``periods`` by a clock that has jumped by ``step_ms``."""
    return tuple((since_ms + step_ms, end_ms and end_ms + step_ms) for since_ms, end_ms in periods)


def clipped(periods: Iterable[tuple[int, int]], since_ms: int, closed_ms: int) -> Periods:
    """Return the parts of ``periods`` within an incident. A ``closed_ms`` of 0 means that it is open."""
    parts = ((max(began, since_ms), end or closed_ms) for began, end in periods)
    return tuple((began, end) for began, end in parts if not end or began < end)


def merged(periods: Iterable[tuple[int, int]], until_ms: int) -> Periods:
    """Return ``periods`` in order and without overlaps. An ongoing one ends at ``until_ms``."""
    found: list[tuple[int, int]] = []
    for since_ms, end_ms in sorted((since, end or until_ms) for since, end in periods):
        if found and since_ms <= found[-1][1]:
            found[-1] = (found[-1][0], max(found[-1][1], end_ms))
        else:
            found.append((since_ms, end_ms))
    return tuple(found)


def total_ms(periods: Iterable[tuple[int, int]], until_ms: int) -> int:
    """Return the time that ``periods`` cover. An ongoing one ends at ``until_ms``."""
    return sum(max(0, end_ms - since_ms) for since_ms, end_ms in merged(periods, until_ms))


class MeasuredFailures(NamedTuple):
    """What the probes and the access logs show about the failures during one closed incident."""

    sites: Periods = ()
    probed: Periods = ()
    """The periods in which the probe of the user-facing URL failed."""
    is_shared: bool = False
    """Whether another incident may have made that probe fail."""
    traffic: MeasuredTraffic | None = None
    had_failing_visits: bool = False
    """Whether a log had a finding, so that even a small share of failures is no background."""

    def served_ms(self, not_before_ms: int, closed_ms: int, f: int) -> int:
        """Return when users were served again, or 0 if nothing shows that this preceded the closure.

        ``not_before_ms`` is the detection or the last fix. If only some requests fail, nothing may
        have measured a failure right before it.
        """
        # The last failure in a log does not show that the next request would have succeeded.
        is_proven = bool(self.sites or (self.probed and not self.is_shared))
        min_permille = MIN_OUTAGE_PERMILLE if is_proven and not self.had_failing_visits else 0
        logged = self.traffic.outage(closed_ms, f, min_permille) if self.traffic else ()
        ends_ms = [end_ms or closed_ms for _, end_ms in (*self.sites, *self.probed, *logged)]
        served_ms = max([not_before_ms, *ends_ms])
        is_known = is_proven or (bool(ends_ms) and closed_ms - served_ms <= MAX_CONFIRMATION_MS)
        return served_ms if is_known and served_ms < closed_ms else 0


def as_displayed(served_ms: int, displayed_ms: int, closed_ms: int) -> int:
    """Return the recovery time that the engine displayed if it fits ``served_ms``, so that there is one duration."""
    fits = 0 < displayed_ms < closed_ms and abs(displayed_ms - served_ms) <= SAME_END_MS
    return displayed_ms if fits else served_ms
