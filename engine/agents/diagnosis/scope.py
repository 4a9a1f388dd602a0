"""The scope of an open incident, which allows several incidents to be open at once. No I/O.

An incident's causes are the targets of its latest plan, or else the suspect of its latest
diagnosis. Symptoms in their direct and indirect callers belong to the incident. Until a cause is
named, any service that is connected by calls to the first symptoms may be the cause. A failure
outside the scope is a separate incident, and so is one that begins later (``symptom_attribution``).
"""

from collections.abc import Iterable
from typing import NamedTuple

from engine.agents.symptoms.call_graph import entry_services, graph_of
from engine.agents.symptoms.recovery import ALARM_PERMILLE, is_external_caller
from engine.agents.symptoms.site_outages import is_independent_backend
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.cause_status import CauseStatus, IncidentCause, incident_cause
from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES
from engine.core.types import Anomaly, ServiceName, SignalKind, SourceKind
from engine.observe.checks.sites.catalogue import WALK_CHECKS
from engine.observe.fleet.finding_refs import (
    finding_digest,
    is_site_subject,
    is_visitors,
    machine_subject,
)
from engine.observe.fleet.instances import siblings_of
from engine.observe.fleet.manifest import Manifest

_STARVATION_KINDS = frozenset({SignalKind.TRAFFIC, SignalKind.LATENCY})
"""The effects of a degraded service on its dependencies: it calls them late or not at all."""


class IncidentScope(NamedTuple):
    """The part of the fleet that belongs to one incident."""

    causes: frozenset[ServiceName]
    """The suspected root causes. Empty until one has been named."""
    suspects: frozenset[ServiceName]
    """The services that may be the cause."""
    shows_at: frozenset[ServiceName]
    """The services in which the incident's symptoms may appear."""

    def explains(self, anomaly: Anomaly) -> bool:
        """Check whether an anomaly is a symptom of this incident."""
        signal = anomaly.signal
        starved = signal.caller in self.shows_at and signal.kind in _STARVATION_KINDS
        return signal.service in self.shows_at or starved


def scope_of(
    incident: IncidentLifecycleState, manifest: Manifest, joined: Iterable[ServiceName] = ()
) -> IncidentScope:
    """Return the services that belong to ``incident``: its causes, suspects and affected services.

    ``joined`` holds further services whose failures were merged into the incident.
    """
    own = _own_scope(incident, manifest)
    return own._replace(shows_at=own.shows_at | _with_callers(joined, manifest))


def _own_scope(incident: IncidentLifecycleState, manifest: Manifest) -> IncidentScope:
    causes, suspects = causes_of(incident), _connected(incident, manifest)
    if causes:
        # The instances of one service share an incident if they fail at about the same time.
        alike = causes.union(*(siblings_of(manifest, it) for it in causes))
        return IncidentScope(causes, suspects | causes, _with_callers(alike, manifest))
    if incident.status in OPERATOR_OWNED_STATUSES:
        # Operators know only the reported symptoms, so a new failure needs its own incident.
        return IncidentScope(
            causes, suspects, _with_callers(initial_services(incident, manifest), manifest)
        )
    return IncidentScope(causes, suspects, suspects)


def other_scopes(
    incident: IncidentLifecycleState, waiting: Iterable[IncidentLifecycleState], manifest: Manifest
) -> list[IncidentScope]:
    """Return the scopes of the other open incidents whose cause has been diagnosed."""
    apart = (other for other in waiting if other.key != incident.key)
    return [
        scope_of(it, manifest) for it in apart if causes_of(it) and not _is_escalated_finding(it)
    ]


def affected_by_others(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> frozenset[ServiceName]:
    """Return the services affected by other open incidents, which ``incident`` should ignore.

    If another incident has no diagnosed cause yet, the services where it began count as affected,
    unless ``incident`` also began there.
    """
    manifest, waiting = state_machine.manifest, state_machine.open_incidents
    named = (scope.shows_at for scope in other_scopes(incident, waiting, manifest))
    unknown = (
        initial_services(other, manifest)
        for other in waiting
        if other.key != incident.key and not causes_of(other) and not _is_escalated_finding(other)
    )
    own = joined_services(incident, state_machine)
    begun = frozenset[ServiceName]().union(*unknown) - initial_services(incident, manifest)
    return begun.union(*named) - own


def split_off_services(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> frozenset[ServiceName]:
    """Return the services that have an incident of their own and are unrelated to this one's cause.

    Services that fail together are first reported as one incident. Once its cause is known, the
    unrelated ones get their own incidents, and their anomalies no longer keep this one open.
    """
    manifest, causes = state_machine.manifest, causes_of(incident)
    if not causes:
        return frozenset()
    own = scope_of(incident, manifest, joined_services(incident, state_machine)).shows_at
    confirmed = (
        it for it in state_machine.open_incidents if it.status is not IncidentStatus.CLAIMED
    )
    elsewhere = {
        service
        for it in confirmed
        if it.key != incident.key
        for service in (ServiceName(it.subject), *causes_of(it))
    }
    return frozenset(elsewhere - own - {incident.subject})


def moved_findings(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> set[bytes]:
    """Return the findings that a later incident cites, and that this one's confirmed cause does not explain.

    Either their service does not need this one's dead process, or a walk has told the causes apart.
    """
    cause, moved = incident_cause(state_machine, incident), set[bytes]()
    if cause.status is not CauseStatus.CONFIRMED:
        return moved
    for later in (
        it for it in state_machine.incidents.values() if it.opened_at > incident.opened_at
    ):
        case = state_machine.cases.get(later.key)
        overlaps = not incident.closed_at or later.opened_at < incident.closed_at
        is_apart = overlaps and _differ_by_walk(cause, incident_cause(state_machine, later))
        moved.update(
            source.digest
            for source, agents in (case.sources.items() if case is not None else ())
            if source.kind is SourceKind.CHECK and state_machine.includes_honest_agent(agents)
            if is_apart
            or (
                cause.finding is None
                and is_independent_backend(source.service, cause.service, state_machine.manifest)
            )
        )
    return moved


def _differ_by_walk(cause: IncidentCause, other: IncidentCause) -> bool:
    """Check whether ``other`` is confirmed and is not ``cause``, and a walk has reproduced one of the two."""
    found = [it.finding for it in (cause, other) if it.finding is not None]
    return (
        other.status is CauseStatus.CONFIRMED
        and any(it.check == walked.id for it in found for walked in WALK_CHECKS)
        and len({*map(finding_digest, found)}) == len(found)
    )


def suspects(
    incident: IncidentLifecycleState, waiting: Iterable[IncidentLifecycleState], manifest: Manifest
) -> frozenset[ServiceName]:
    """Return the services that may be the cause of ``incident``, except other incidents' causes.

    If the incident is about a service that is down, only that service and its dependencies are
    suspects, because a caller cannot bring it down.
    """
    waiting = list(waiting)
    elsewhere = frozenset[ServiceName]().union(
        *(scope.causes for scope in other_scopes(incident, waiting, manifest))
    )
    if siblings(incident, waiting):
        elsewhere -= _visited(incident)
    subject = ServiceName(incident.subject)
    if not _is_down(subject, incident, manifest):
        return scope_of(incident, manifest).suspects - elsewhere
    reached_by = graph_of(manifest).reached_by
    below = (spec.name for spec in manifest.service if subject in reached_by[spec.name])
    return frozenset(below) - (elsewhere - {subject})


def siblings(
    incident: IncidentLifecycleState, waiting: Iterable[IncidentLifecycleState]
) -> list[IncidentLifecycleState]:
    """Return the open incidents in which the same backend fails other sites, for another reason."""
    return [
        it
        for it in waiting
        if it.key != incident.key and any(map(is_site_subject, (it.subject, incident.subject)))
        if not _visited(it).isdisjoint(_visited(incident))
    ]


def _visited(incident: IncidentLifecycleState) -> set[ServiceName]:
    return {it.signal.service for it in incident.anomalies if is_visitors(it.signal.caller)}


def is_about_findings(incident: IncidentLifecycleState) -> bool:
    """Check whether ``incident`` was opened only by findings of checks, without failing requests."""
    alarms = [it for it in incident.anomalies if it.likelihood_permille >= ALARM_PERMILLE]
    return bool(alarms) and all(it.signal.kind is SignalKind.EVENTS for it in alarms)


def is_user_facing(incident: IncidentLifecycleState, manifest: Manifest) -> bool:
    """Check whether any agent that reported ``incident`` saw users' requests or a probe fail."""
    seen = (it for found in incident.witnesses.values() for it in found)
    return any(is_external_caller(it.signal.caller, manifest) for it in seen)


def _is_escalated_finding(incident: IncidentLifecycleState) -> bool:
    """Check whether ``incident`` is with the operators, and only a finding or a declaration opened it.

    Such an incident may stay open for days, so it is not accepted as the explanation of other failures.
    """
    is_quiet = is_about_findings(incident) or not incident.witnesses
    return is_quiet and incident.status in OPERATOR_OWNED_STATUSES


def _is_down(service: ServiceName, incident: IncidentLifecycleState, manifest: Manifest) -> bool:
    """Check whether ``incident`` began with ``service`` being down or unresponsive."""
    signals = (it.signal for it in incident.anomalies)
    return manifest.spec(service) is not None and any(
        it.service == service and it.kind is SignalKind.LIVENESS for it in signals
    )


def joined_subjects(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> tuple[str, ...]:
    """Return the services and SLOs that were merged into ``incident`` because too many were open.

    A merge counts once f+1 agents have reported it, so that at least one of them is honest.
    """
    case = state_machine.cases.get(incident.key)
    joined = case.joined.items() if case is not None else ()
    return tuple(
        subject for subject, voters in joined if state_machine.includes_honest_agent(voters)
    )


def joined_services(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> frozenset[ServiceName]:
    """Return the services that were merged into ``incident``.

    A merged SLO stands for the services that users call directly.
    """
    manifest = state_machine.manifest
    found = set[ServiceName]()
    for subject in joined_subjects(incident, state_machine):
        if manifest.spec(subject) is not None:
            found.add(ServiceName(subject))
        else:
            found |= entry_services(manifest)
    return frozenset(found)


def is_apart_from_users(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine, probed: Iterable[str]
) -> bool:
    """Check whether ``incident`` is about a job or services to which no known call of users leads.

    Such an incident has no user impact, even if users fail while it is open. ``probed`` holds the
    services that the probes request.
    """
    manifest = state_machine.manifest
    entries, spec = {*entry_services(manifest), *probed}, manifest.spec(incident.subject)
    if spec is None:
        # A machine's finding, such as that of a cron job, affects users only if it is a cause.
        has_cause = (
            causes_of(incident) or incident_cause(state_machine, incident).finding is not None
        )
        is_linked = has_cause or joined_subjects(incident, state_machine)
        return is_about_findings(incident) and not (is_linked or is_user_facing(incident, manifest))
    if not (entries and (manifest.call or spec.job)):
        return False
    own = _with_callers(initial_services(incident, manifest) | causes_of(incident), manifest)
    return entries.isdisjoint(own) and not is_user_facing(incident, manifest)


def causes_of(incident: IncidentLifecycleState) -> frozenset[ServiceName]:
    """Return the services believed to cause ``incident``.

    These are the targets of its latest plan, or else the top suspect of its latest diagnosis.
    """
    for attempt in reversed(incident.attempts):
        if attempt.live is not None:
            return frozenset(action.service for action in attempt.live.plan.actions)
        for diagnosed in reversed(attempt.diagnoses.values()):
            if diagnosed.hypotheses:
                return frozenset({diagnosed.hypotheses[0].service})
    return frozenset()


def initial_services(
    incident: IncidentLifecycleState, manifest: Manifest
) -> frozenset[ServiceName]:
    """Return the services in which the incident was first detected."""
    alarmed_services = {
        anomaly.signal.service
        for anomaly in incident.anomalies
        if anomaly.likelihood_permille >= ALARM_PERMILLE
    }
    if manifest.spec(incident.subject) is not None:
        alarmed_services.add(ServiceName(incident.subject))
    elif not incident.anomalies:  # An operator declared the incident, about a machine or an SLO.
        alarmed_services = {
            it.name for it in manifest.service if machine_subject(it.node) == incident.subject
        }
        alarmed_services = (
            alarmed_services or entry_services(manifest) or {it.name for it in manifest.service}
        )
    return frozenset(alarmed_services or {anomaly.signal.service for anomaly in incident.anomalies})


def _connected(incident: IncidentLifecycleState, manifest: Manifest) -> frozenset[ServiceName]:
    """Return the services where the incident began, their callers, and everything that those call.

    Return all services if no calls are known.
    """
    everybody = frozenset(spec.name for spec in manifest.service)
    if not manifest.call:
        return everybody
    above = _with_callers(initial_services(incident, manifest), manifest)
    reached_by = graph_of(manifest).reached_by
    return frozenset(name for name in everybody if not above.isdisjoint(reached_by[name]))


def _with_callers(services: Iterable[ServiceName], manifest: Manifest) -> frozenset[ServiceName]:
    """Return ``services`` and all their direct and indirect callers."""
    reached_by = graph_of(manifest).reached_by
    return frozenset(
        ServiceName(name) for service in services for name in reached_by.get(service, ())
    )
