"""Scope of an open incident: whose trouble it is, so that several can be open at once (pure).

An incident is about its causes: what its newest plan acts on, else what its newest diagnosis suspects.
Whatever calls these, directly or through others, suffers with them: such symptoms join it. Before
anybody has named a cause it may be anything that is connected by calls with what was seen first.
Everything else that breaks meanwhile is another incident, and so is what breaks later (``belonging``).
"""

from collections.abc import Iterable
from typing import NamedTuple

from engine.agents.aftermath import ALARM_PERMILLE, is_outside
from engine.agents.diagnosis import graph_of
from engine.cluster.fleet_manifest import Manifest
from engine.council import Council, Incident, IncidentStatus
from engine.council.state import WITH_PEOPLE
from engine.vocabulary import Anomaly, ServiceName, SignalKind

_STARVED = frozenset({SignalKind.TRAFFIC, SignalKind.LATENCY})
"""What a service that suffers itself does to those that it calls: it asks them late, or not at all."""


class Scope(NamedTuple):
    """One incident's part of the fleet."""

    causes: frozenset[ServiceName]
    """Empty while nobody has named one."""
    suspects: frozenset[ServiceName]
    """Who may be the cause."""
    shows_at: frozenset[ServiceName]
    """Where its trouble shows."""

    def explains(self, anomaly: Anomaly) -> bool:
        """Whether an anomaly is one more symptom of this incident."""
        signal = anomaly.signal
        starved = signal.caller in self.shows_at and signal.kind in _STARVED
        return signal.service in self.shows_at or starved


def scope_of(incident: Incident, manifest: Manifest, joined: Iterable[ServiceName] = ()) -> Scope:
    """The part of the fleet that ``incident`` is about, by what the council knows of it.

    It also stands for the services that have ``joined`` it.
    """
    own = _own_scope(incident, manifest)
    return own._replace(shows_at=own.shows_at | _reached_from(joined, manifest))


def _own_scope(incident: Incident, manifest: Manifest) -> Scope:
    causes, suspects = causes_of(incident), _connected(incident, manifest)
    if causes:
        return Scope(causes, suspects | causes, _reached_from(causes, manifest))
    if incident.status in WITH_PEOPLE:
        # They have what they were told of; what breaks now is news to them.
        return Scope(causes, suspects, _reached_from(seen_first(incident, manifest), manifest))
    return Scope(causes, suspects, suspects)


def others(incident: Incident, waiting: Iterable[Incident], manifest: Manifest) -> list[Scope]:
    """What the other incidents of those ``waiting`` are about, where somebody has named a cause."""
    apart = (other for other in waiting if other.key != incident.key)
    return [scope_of(other, manifest) for other in apart if causes_of(other)]


def shown_elsewhere(incident: Incident, council: Council) -> frozenset[ServiceName]:
    """Where the trouble of the other open incidents shows, so that it does not speak against ``incident``.

    Of those whose cause nobody has named, that is where they began, unless this one began there, too.
    """
    manifest, waiting = council.manifest, council.open_incidents
    named = (scope.shows_at for scope in others(incident, waiting, manifest))
    unknown = (
        seen_first(other, manifest)
        for other in waiting
        if other.key != incident.key and not causes_of(other)
    )
    own = joined_services(incident, council)
    begun = frozenset[ServiceName]().union(*unknown) - seen_first(incident, manifest)
    return begun.union(*named) - own


def split_off(incident: Incident, council: Council) -> frozenset[ServiceName]:
    """Return the services that have an incident of their own and are unrelated to this one's cause.

    Services that fail together are first claimed as one incident. Once its cause is known, the
    others get their own, and their anomalies no longer keep this one open.
    """
    manifest, causes = council.manifest, causes_of(incident)
    if not causes:
        return frozenset()
    own = scope_of(incident, manifest, joined_services(incident, council)).shows_at
    confirmed = (it for it in council.open_incidents if it.status is not IncidentStatus.CLAIMED)
    elsewhere = {
        service
        for it in confirmed
        if it.key != incident.key
        for service in (ServiceName(it.subject), *causes_of(it))
    }
    return frozenset(elsewhere - own - {incident.subject})


def suspects(
    incident: Incident, waiting: Iterable[Incident], manifest: Manifest
) -> frozenset[ServiceName]:
    """Who may be the cause of ``incident``: whoever another one is about is not.

    Of a service that is down it is that service, or what it calls: nobody ends by being called.
    """
    elsewhere = frozenset[ServiceName]().union(
        *(scope.causes for scope in others(incident, waiting, manifest))
    )
    subject = ServiceName(incident.subject)
    if not _is_down(subject, incident, manifest):
        return scope_of(incident, manifest).suspects - elsewhere
    reached_by = graph_of(manifest).reached_by
    below = (spec.name for spec in manifest.service if subject in reached_by[spec.name])
    return frozenset(below) - (elsewhere - {subject})


def _is_down(service: ServiceName, incident: Incident, manifest: Manifest) -> bool:
    """Whether ``incident`` began with a service that is gone or does not answer."""
    signals = (it.signal for it in incident.anomalies)
    return manifest.spec(service) is not None and any(
        it.service == service and it.kind is SignalKind.LIVENESS for it in signals
    )


def joined_subjects(incident: Incident, council: Council) -> tuple[str, ...]:
    """What else ``incident`` stands for, as f+1 agents say, since too many others were open."""
    case = council.cases.get(incident.key)
    joined = case.joined.items() if case is not None else ()
    return tuple(subject for subject, voices in joined if council.says_enough(voices))


def joined_services(incident: Incident, council: Council) -> frozenset[ServiceName]:
    """The services of these subjects: of a promise, whoever answers users."""
    manifest = council.manifest
    found = set[ServiceName]()
    for subject in joined_subjects(incident, council):
        if manifest.spec(subject) is not None:
            found.add(ServiceName(subject))
        else:
            found |= {it.callee for it in manifest.call if is_outside(it.caller, manifest)}
            found |= {ServiceName(it.service) for it in manifest.promises if it.service}
    return frozenset(found)


def causes_of(incident: Incident) -> frozenset[ServiceName]:
    """What the newest plan acts on, else what the newest diagnosis suspects most."""
    for attempt in reversed(incident.attempts):
        if attempt.live is not None:
            return frozenset(action.service for action in attempt.live.plan.actions)
        for diagnosed in reversed(attempt.diagnoses.values()):
            if diagnosed.hypotheses:
                return frozenset({diagnosed.hypotheses[0].service})
    return frozenset()


def seen_first(incident: Incident, manifest: Manifest) -> frozenset[ServiceName]:
    """The services that the incident began with."""
    loud = {
        anomaly.signal.service
        for anomaly in incident.anomalies
        if anomaly.likelihood_permille >= ALARM_PERMILLE
    }
    if manifest.spec(incident.subject) is not None:
        loud.add(ServiceName(incident.subject))
    return frozenset(loud or {anomaly.signal.service for anomaly in incident.anomalies})


def _connected(incident: Incident, manifest: Manifest) -> frozenset[ServiceName]:
    """What was seen first, all that call it, and all that these call; everybody, where no call is known."""
    everybody = frozenset(spec.name for spec in manifest.service)
    if not manifest.call:
        return everybody
    above = _reached_from(seen_first(incident, manifest), manifest)
    reached_by = graph_of(manifest).reached_by
    return frozenset(name for name in everybody if not above.isdisjoint(reached_by[name]))


def _reached_from(services: Iterable[ServiceName], manifest: Manifest) -> frozenset[ServiceName]:
    """``services`` and all that call them, directly or through others."""
    reached_by = graph_of(manifest).reached_by
    return frozenset(
        ServiceName(name) for service in services for name in reached_by.get(service, ())
    )
