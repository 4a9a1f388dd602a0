"""User-facing outages and the incidents that may have caused them. No I/O."""

from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from engine.core.types import ServiceName
from engine.observe.fleet.manifest import CallSpec, Manifest
from engine.outputs.summary.impact import MAX_GAP_MS, MIN_IMPACT_PERMILLE, RECOVERY_MS, failing_now
from engine.reports.incidents.postmortem.impact import FailurePeriod
from engine.reports.incidents.postmortem.probe_evidence import ProbeEvidence
from engine.stream.past_incidents import PastIncident
from engine.stream.state import LinkRow, ScreenState

FOREVER_MS = 1 << 62
FRESH_MS = 60_000
"""Maximum age of a state snapshot that still counts as current."""


class UserAvailability(msgspec.Struct, frozen=True):
    """The periods in which user requests failed, and the periods that were measured."""

    bad: tuple[FailurePeriod, ...] = ()
    """Start and end of each outage, oldest first. The end is 0 if the outage is ongoing."""
    measured: tuple[FailurePeriod, ...] = ()
    """Start and end of each period for which measurements exist."""

    def knows(self, row: PastIncident, now_ms: int) -> bool:
        """Check whether the measurements show if users were affected during the given incident.

        They do if a failure was measured during the incident, or if they cover the whole incident.
        """
        until_ms = row.closed_ms or now_ms
        unmeasured_ms = until_ms - row.opened_ms - self.measured_ms(row.opened_ms, until_ms)
        is_covered = _overlaps_incident(self.measured, row, now_ms) and unmeasured_ms <= MAX_GAP_MS
        return is_covered or _overlaps_incident(self.bad, row, now_ms)

    def measured_ms(self, since_ms: int, until_ms: int) -> int:
        """Return how much of the period from ``since_ms`` to ``until_ms`` has measurements."""
        return sum(
            max(0, min(until_ms, ended_ms or until_ms) - max(since_ms, began_ms))
            for began_ms, ended_ms in self.measured
        )

    def with_probes(
        self, incidents: Sequence[tuple[PastIncident, ProbeEvidence]]
    ) -> UserAvailability:
        """Return a copy of the availability data that includes the probe results of the given incidents.

        Those results are recorded in the ledger.
        """
        spans = (bad for _, probes in incidents for bad in (*probes.bad, *probes.sites))
        covered = ((it.opened_ms, it.closed_ms) for it, probes in incidents if probes.is_complete)
        new = [
            it
            for it in spans
            if not any(
                began <= (it[1] or FOREVER_MS) and it[0] <= (ended or FOREVER_MS)
                for began, ended in self.bad
            )
        ]
        return UserAvailability(
            _merged((*self.bad, *new)), _merged((*self.measured, *new, *covered))
        )

    def with_outages(self, outages: Sequence[FailurePeriod]) -> UserAvailability:
        """Return a copy of the availability data that includes outages which access logs show."""
        return UserAvailability(_merged((*self.bad, *outages)), _merged((*self.measured, *outages)))

    def between(self, since_ms: int, until_ms: int) -> UserAvailability:
        """Return a copy of the availability data limited to a time range. An end of 0 means no upper limit."""
        end_ms = until_ms or FOREVER_MS

        def cut(spans: Iterable[FailurePeriod]) -> tuple[FailurePeriod, ...]:
            return tuple(
                (max(began_ms, since_ms), ended_ms if 0 < ended_ms <= end_ms else until_ms)
                for began_ms, ended_ms in spans
                if began_ms < end_ms and (ended_ms or FOREVER_MS) > since_ms
            )

        return UserAvailability(cut(self.bad), cut(self.measured))


def _merged(spans: Iterable[FailurePeriod]) -> tuple[FailurePeriod, ...]:
    """Sort the given time periods and merge those that overlap."""
    found: list[FailurePeriod] = []
    for began_ms, ended_ms in sorted(spans):
        if found and began_ms <= (found[-1][1] or FOREVER_MS):
            found[-1] = (found[-1][0], ended_ms and found[-1][1] and max(ended_ms, found[-1][1]))
        else:
            found.append((began_ms, ended_ms))
    return tuple(found)


def availability_from_states(states: Iterable[ScreenState], now_ms: int) -> UserAvailability:
    """Compute user-facing availability from state snapshots, given oldest first.

    An outage counts as ongoing if it reaches the last snapshot and that snapshot is recent.
    """
    bad: list[FailurePeriod] = []
    measured: list[FailurePeriod] = []
    last_ms = 0
    for state in states:
        permille = failing_now(state)
        if permille is None:
            continue
        at_ms = state.at_ms
        goes_on = 0 <= at_ms - last_ms <= MAX_GAP_MS
        measured[-1:] = [(measured[-1][0], at_ms)] if goes_on else [*measured[-1:], (at_ms, at_ms)]
        if permille >= MIN_IMPACT_PERMILLE:
            is_same = bool(bad) and at_ms - bad[-1][1] < RECOVERY_MS
            bad[-1:] = [(bad[-1][0], at_ms)] if is_same else [*bad[-1:], (at_ms, at_ms)]
        last_ms = at_ms
    if bad and last_ms - bad[-1][1] < MAX_GAP_MS and now_ms - last_ms < FRESH_MS:
        bad[-1] = (bad[-1][0], 0)
    return UserAvailability(tuple(bad), tuple(measured))


def with_links(fleet: Manifest, links: Iterable[LinkRow]) -> Manifest:
    """Return ``fleet`` with the observed service calls added to its initial call graph."""
    known = {(it.caller, it.callee) for it in fleet.call}
    seen = [
        CallSpec(it.caller, ServiceName(it.callee))
        for it in links
        if (it.caller, it.callee) not in known and fleet.spec(it.callee) is not None
    ]
    return replace(fleet, call=(*fleet.call, *seen)) if seen else fleet


def user_facing_services(fleet: Manifest) -> set[str]:
    """Return the services that users call directly."""
    probed_services = {it.callee for it in fleet.call if fleet.spec(it.caller) is None}
    return probed_services | {it.service for it in fleet.slos if it.service}


def transitive_dependencies(fleet: Manifest, services: Iterable[str]) -> set[str]:
    """Return the direct and indirect dependencies of ``services``."""
    tops = set(services)
    return {it.name for it in fleet.service if not tops.isdisjoint(fleet.callers_of(it.name))}


def user_impacting_incidents(
    rows: Sequence[PastIncident], served: UserAvailability, fleet: Manifest, now_ms: int
) -> frozenset[str]:
    """Return the keys of the incidents that affected users, or may have if nothing was measured."""
    first = user_facing_services(fleet)
    serving = (
        first | transitive_dependencies(fleet, first)
        if first
        else {it.name for it in fleet.service}
    )
    external_callers = {it.caller for it in fleet.call if fleet.spec(it.caller) is None}

    def has_user_impact(row: PastIncident) -> bool:
        if not external_callers.isdisjoint(row.services):
            return True  # The incident was detected on user requests.
        spec = fleet.spec(row.service)
        if spec is not None and (spec.job or row.service not in serving):
            return False
        return _overlaps_incident(served.bad, row, now_ms) or not served.knows(row, now_ms)

    return frozenset(row.key for row in rows if has_user_impact(row))


def _overlaps_incident(spans: Iterable[FailurePeriod], row: PastIncident, now_ms: int) -> bool:
    """Check whether any of the given time periods overlaps the incident."""
    ends_ms = row.closed_ms or now_ms
    return any(
        began <= ends_ms and (ended or FOREVER_MS) >= row.opened_ms for began, ended in spans
    )


def incident_behind_outage(
    bad: FailurePeriod, rows: Iterable[PastIncident], now_ms: int
) -> PastIncident | None:
    """Return the incident that best explains the given outage, or None.

    Incidents with a known cause are preferred, then the one with the longest overlap.
    """

    def shared_ms(row: PastIncident) -> int:
        return min(bad[1] or now_ms, row.closed_ms or now_ms) - max(bad[0], row.opened_ms)

    found = [it for it in rows if shared_ms(it) >= 0]
    return max(found, key=lambda it: (it.is_sure, not it.is_vague, shared_ms(it)), default=None)
