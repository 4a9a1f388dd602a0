"""Counts the users' requests during each incident, from access logs. No I/O.

A failed request counts for at most one incident: the newest one that is known to affect users and
has the service in its scope, or else the newest one that began recently in one of its dependencies.
"""

from collections.abc import Iterator, Mapping

import msgspec

from engine.agents.diagnosis.scope import IncidentScope, causes_of
from engine.agents.diagnosis.timing import LEAD_MS
from engine.agents.symptoms.site_outages import services_of_other_sites
from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus
from engine.core.types import ImpactMeasured, IncidentKey, ServiceName
from engine.observe.telemetry.request_counts import RequestStep
from engine.observe.telemetry.sliding_window import SlidingWindow

DELAY_MS = 45_000
"""Requests are assigned this late, because they fail before their incident is opened."""
DETECTION_MS = 20_000
"""Failures this long before the known onset of an incident belong to it."""
MAX_ENTRY_SERVICES = 8


class _Tally(msgspec.Struct):
    requests: int = 0
    failed: int = 0
    first_ms: int = 0
    last_ms: int = 0


class _IncidentImpact(msgspec.Struct):
    from_ms: int
    """The start of the period that is counted."""
    services: frozenset[str] = frozenset()
    """The services whose failed requests belong to the incident."""
    dependents: frozenset[str] = frozenset()
    """The incident's causes and their callers. A few of their requests may fail unnoticed by detection."""
    other_sites: frozenset[str] = frozenset()
    """The backends that only share a proxy with the incident's causes."""
    has_user_impact: bool = msgspec.field(name="is_felt", default=False)
    """Whether anything other than failed requests in an access log shows that users were affected."""
    tallies: dict[str, _Tally] = {}


class ImpactMeter:
    """One agent's count of requests and failures for each open incident."""

    def __init__(self, state_machine: IncidentStateMachine, window: SlidingWindow) -> None:
        """Start with no history. The caller keeps ``state_machine`` and ``window`` up to date."""
        self._state_machine = state_machine
        self._window = window
        self._impacts: dict[IncidentKey, _IncidentImpact] = {}
        self._counted_ms = 0

    def due(
        self,
        onsets_ms: Mapping[IncidentKey, int],
        user_impact_scopes: Mapping[IncidentKey, IncidentScope],
        now_ms: int,
    ) -> Iterator[ImpactMeasured]:
        """Count the new requests, and yield the totals of the incidents that have closed.

        ``onsets_ms`` has all open incidents, and ``user_impact_scopes`` the scopes of those that affect users.
        """
        for key, onset_ms in onsets_ms.items():
            impact = self._impacts.setdefault(key, _IncidentImpact(onset_ms))
            if key in user_impact_scopes:
                impact.services |= (
                    user_impact_scopes[key].shows_at | user_impact_scopes[key].suspects
                )
            causes = causes_of(self._state_machine.incidents[key])
            apart = [services_of_other_sites(self._window, it) for it in causes]
            impact.other_sites = frozenset.intersection(*apart) if apart else frozenset()
            impact.dependents = impact.dependents.union(
                causes, *map(self._window.manifest.callers_of, causes)
            )
            impact.has_user_impact |= key in user_impact_scopes or any(
                map(self._window.checks.requests.is_entry, causes)
            )
        closed = [key for key in self._impacts if key not in onsets_ms]
        if self._impacts:
            self._count(now_ms if closed else now_ms - DELAY_MS)
        for key in closed:
            impact, incident = self._impacts.pop(key), self._state_machine.incidents.get(key)
            tallies = impact.tallies
            if impact.has_user_impact and not any(it.failed for it in tallies.values()):
                continue  # A proxy that is down logs nothing, so its log must not deny the impact.
            if incident is not None and incident.status is not IncidentStatus.UNFOUNDED:
                for service, it in list(tallies.items())[:MAX_ENTRY_SERVICES]:
                    ages = [
                        max(0, now_ms - at) if it.failed else 0 for at in (it.first_ms, it.last_ms)
                    ]
                    yield ImpactMeasured(key, ServiceName(service), it.requests, it.failed, *ages)

    def _count(self, until_ms: int) -> None:
        steps = [
            it
            for it in self._window.checks.requests.since(self._counted_ms)
            if it.at_ms <= until_ms
        ]
        for step in reversed(steps):
            self._counted_ms = step.at_ms
            if step.is_entry and self._window.manifest.spec(step.service) is not None:
                self._add(step)

    def _add(self, step: RequestStep) -> None:
        begun = [it for it in self._impacts.values() if step.at_ms > it.from_ms - DETECTION_MS]
        begun = [it for it in begun if step.target not in it.other_sites]
        owners = [it for it in begun if step.target in it.services] or [
            it for it in begun if step.target in it.dependents and step.at_ms < it.from_ms + LEAD_MS
        ]
        owner = owners[-1] if owners and step.failed else None
        for impact in self._impacts.values():
            if step.at_ms <= impact.from_ms and not impact.tallies and impact is not owner:
                continue
            tally = impact.tallies.setdefault(step.service, _Tally())
            tally.requests += step.requests
            impact.has_user_impact |= bool(step.slow) and step.target in impact.dependents
            if impact is owner:
                tally.failed += step.failed
                tally.first_ms, tally.last_ms = tally.first_ms or step.at_ms, step.at_ms
