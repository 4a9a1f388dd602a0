"""Attribution of symptoms to open incidents, by call graph and time of onset. No I/O.

A fault's effects on other services appear quickly. An incident therefore explains a symptom that is
in its ``scope`` and appeared soon after the incident opened or an action was taken. A later symptom
is a separate fault, unless calls fail all the way from there down to the incident's services. If
users were served at first and then fail, that is a new incident even if the open one is about the
service that they call.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

import msgspec

from engine.agents.diagnosis.direct_causes import cut_off_by
from engine.agents.diagnosis.scope import (
    IncidentScope,
    is_about_findings,
    is_user_facing,
    joined_services,
    joined_subjects,
    scope_of,
)
from engine.agents.planning.diagnose.diagnoser import Diagnoser
from engine.agents.planning.diagnose.incident_findings import IncidentFindings
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.change_suspects import requested_undo_signals, sharing_suspected_release
from engine.agents.symptoms.finding_anomalies import signal_of
from engine.agents.symptoms.logged_causes import find_cause_line
from engine.agents.symptoms.recovery import is_external_caller
from engine.agents.symptoms.site_outages import services_behind
from engine.agents.symptoms.sustained_anomalies import onsets_ms
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.state import OPERATOR_OWNED_STATUSES
from engine.core.types import Anomaly, FaultKind, IncidentKey, ServiceName, SignalId, SignalKind
from engine.observe.checks.work import WORKER_CHECKS
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.samples import USERS
from engine.observe.telemetry.sliding_window import SlidingWindow

SYMPTOM_DELAY_MS = 15_000
"""Time within which a symptom appears to an agent that receives all telemetry every second."""
PROBED_SYMPTOM_DELAY_MS = 30_000
"""Time within which a symptom appears to an agent that probes in rotation. It is one round of ``engine.observe.telemetry.probe_schedule``."""
_PROPAGATED_KINDS = frozenset({SignalKind.ERRORS, SignalKind.LATENCY})
"""The kinds of symptom that a service passes on from its dependencies to its callers."""

SymptomLocation = tuple[str, str]
"""Caller and callee. The caller is empty for a symptom of the service itself."""


class _IncidentSymptoms(msgspec.Struct):
    """The services and calls in which one incident's symptoms have been seen so far."""

    stirred: int
    """Number of actions taken for the incident plus subjects that have joined it."""
    since: Now
    """When that number last changed."""
    locations: set[SymptomLocation] = msgspec.field(name="places")
    victims: set[SignalId] = set()
    """The signals of the services that have logged the fault of the incident's data store."""


class SymptomAttributor:
    """Tracks which of one agent's anomalies each open incident explains."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        diagnoser: Diagnoser | None = None,
    ) -> None:
        """Start without history. The first anomalies seen are attributed to the open incidents."""
        self._state_machine = state_machine
        self._window = window
        self._known: dict[IncidentKey, _IncidentSymptoms] = {}
        self._explained: dict[IncidentKey, frozenset[SignalId]] = {}
        self.findings = IncidentFindings(state_machine, window, diagnoser)
        """The findings of direct checks that belong to each open incident."""
        self.user_impact_scopes: dict[IncidentKey, IncidentScope] = {}
        """The scopes of the open incidents that affect users."""
        self.scopes: list[IncidentScope] = []
        """The scope of each open incident at the last update."""

    def poll(self, anomalies: Sequence[Anomaly], now: Now) -> None:
        """Work out which open incident explains each of the current anomalies, and store the result."""
        waiting, manifest = self._state_machine.open_incidents, self._state_machine.manifest
        live = {incident.key for incident in waiting}
        self._known = {key: it for key, it in self._known.items() if key in live}
        began = onsets_ms(self._window, now.unix_ms) if waiting else {}
        self._explained, self.scopes, self.user_impact_scopes = {}, [], {}
        self.findings.update(now.unix_ms, now.monotonic_ms)
        for incident in waiting:
            joined = joined_services(incident, self._state_machine)
            scope = scope_of(incident, manifest, joined)
            cause = self.findings.cause_of(incident)
            if cause is not None and cause.service:
                # The cause may have been found after the diagnosis.
                affected = {cause.service, *manifest.callers_of(cause.service)}
                scope = scope._replace(shows_at=scope.shows_at | affected)
            shared = self._sharing_release(incident, scope)
            if cause is not None and cause.finding.is_network:
                shared |= cut_off_by(cause.finding, manifest)
            scope = scope._replace(shows_at=scope.shows_at | shared)
            self.scopes.append(scope)
            # A cause check's finding belongs to an incident by its own rules.
            in_scope = [
                it
                for it in anomalies
                if scope.explains(it) and it.signal.kind is not SignalKind.EVENTS
            ]
            known = self._known_of(incident, now)
            known.locations.update(self._in_time(in_scope, known, began, now))
            known.locations.update(
                (it.signal.caller, it.signal.service)
                for it in in_scope
                if it.signal.service in shared
            )
            if is_about_findings(incident):
                # A finding may last for days, and does not explain what fails later in its service.
                scope = scope._replace(causes=frozenset())
            explained = _explained_signals(in_scope, scope, known.locations, manifest)
            explained |= self.findings.signals_of(incident)
            explained |= self._logs_of_same_disk(incident, anomalies, now.unix_ms)
            explained |= self._stalls_of(shared, now.unix_ms)
            known.victims = self._victims_of_store(incident, anomalies, known.victims, now.unix_ms)
            explained |= known.victims
            callers = {it[0] for it in known.locations if is_external_caller(it[0], manifest)}
            if callers or is_user_facing(incident, manifest):
                self.user_impact_scopes[incident.key] = scope
                explained |= _same_user_impact(anomalies, scope, callers)
            explained |= self._logs_of_own_sites(incident, anomalies)
            explained -= self.findings.other_sites(incident, now.unix_ms)
            if incident.status in OPERATOR_OWNED_STATUSES:
                # No step of this incident times out, so the undo needs an incident of its own.
                explained -= requested_undo_signals(self._window)
            if incident.status is IncidentStatus.ACTED:
                # The services that its plan had no room for need a plan of their own.
                left = (it for it in self._window.changes.suspicions.values() if it.is_left_behind)
                explained -= {SignalId(it.service, SignalKind.RELEASE) for it in left}
            self._explained[incident.key] = explained

    def explains(self, incident: IncidentLifecycleState, anomaly: Anomaly) -> bool:
        """Check whether ``anomaly`` was attributed to ``incident`` in the latest update (``poll()``)."""
        return anomaly.signal in self._explained.get(incident.key, ())

    def _logs_of_own_sites(
        self, incident: IncidentLifecycleState, anomalies: Sequence[Anomaly]
    ) -> set[SignalId]:
        """Return the log signals on the path of the incident's sites, where each failed probe leaves a line."""
        sites = (it for it in self.findings.findings_of(incident) if it.is_site_outage)
        path = {name for it in sites for name in services_behind(it, self._window)}
        return {
            it.signal
            for it in anomalies
            if it.signal.kind is SignalKind.LOGS and it.signal.service in path
        }

    def _logs_of_same_disk(
        self, incident: IncidentLifecycleState, anomalies: Sequence[Anomaly], now_ms: int
    ) -> set[SignalId]:
        """Return the log signals and the stalls of services that log the fault of the incident's filesystem.

        A finding names only the services that keep a file open there, but any service on the
        machine may write to it. If another filesystem has the same fault, the log may mean that one.
        """
        cause, window = self.findings.cause_of(incident), self._window
        if cause is None or cause.finding.recorded.object.kind != "mount":
            return set()
        check, mount = cause.finding.check, cause.finding.recorded.object
        alike = (it.recorded.object for it in window.checks.current(now_ms) if it.check == check)
        if not check.cause or any(it != mount and it.node == mount.node for it in alike):
            return set()
        local = {it.name for it in self._state_machine.manifest.service if it.node == mount.node}
        stalls = self._stalls_of(local, now_ms)
        return {
            it.signal
            for it in anomalies
            if (it.signal.kind is SignalKind.LOGS or it.signal in stalls)
            and it.signal.service in local
            and (line := find_cause_line(window, it.signal.service, now_ms)) is not None
            and line.cause == check.cause
        }

    def _stalls_of(self, services: Collection[ServiceName], now_ms: int) -> set[SignalId]:
        """Return the signals of those ``services`` whose only findings are about stalled work."""
        stalls, others = set[SignalId](), set[SignalId]()
        for it in self._window.checks.critical(now_ms) if services else ():
            is_stall = it.check in WORKER_CHECKS or it.check.fault is FaultKind.BACKLOG
            group = stalls if is_stall and it.service in services else others
            group.add(signal_of(it, self._state_machine.manifest))
        return stalls - others

    def _victims_of_store(
        self,
        incident: IncidentLifecycleState,
        anomalies: Sequence[Anomaly],
        known: Collection[SignalId],
        now_ms: int,
    ) -> set[SignalId]:
        """Return the log signals and the exits of services that report the fault of the incident's store.

        A client meets the fault only at its next write. One with short connections has no known call.
        """
        cause, window, manifest = (
            self.findings.cause_of(incident),
            self._window,
            self._state_machine.manifest,
        )
        spec = manifest.spec(cause.service) if cause is not None else None
        if cause is None or spec is None or not (spec.stateful and cause.finding.check.cause):
            return set()
        if all(it.digest != cause.finding.digest for it in window.checks.critical(now_ms)):
            return set()
        is_only = sum(it.kind == spec.kind for it in manifest.service) == 1

        def is_victim(signal: SignalId) -> bool:
            lines = window.logs(signal.service, now_ms - PROBED_SYMPTOM_DELAY_MS, now_ms)
            logged = {it.cause for it in lines if it.cause}
            # A process that has exited cannot repeat its line.
            return logged == {cause.finding.check.cause} if logged else signal in known

        return {
            it.signal
            for it in anomalies
            if it.signal.kind in (SignalKind.LOGS, SignalKind.LIVENESS)
            and (is_only or it.signal.service in manifest.callers_of(spec.name))
            and is_victim(it.signal)
        }

    def _sharing_release(
        self, incident: IncidentLifecycleState, scope: IncidentScope
    ) -> frozenset[ServiceName]:
        """Return the services that got the suspected release of ``incident``, with their callers."""
        manifest = self._state_machine.manifest
        shared = sharing_suspected_release(
            self._window, scope.causes or scope.suspects | {incident.subject}
        )
        return shared.union(*map(manifest.callers_of, shared))

    def _known_of(self, incident: IncidentLifecycleState, now: Now) -> _IncidentSymptoms:
        done = sum(len(it.outcomes) + len(it.undo_outcomes) for it in incident.attempts)
        stirred = done + len(joined_subjects(incident, self._state_machine))
        if self._state_machine.declaration_of(incident.key) is not None:
            stirred += bool(incident.witnesses)  # Its failure may begin long after it opened.
        known = self._known.setdefault(incident.key, _IncidentSymptoms(stirred, now, set()))
        if stirred != known.stirred:
            known.stirred, known.since = stirred, now
        return known

    def _in_time(
        self,
        anomalies: Sequence[Anomaly],
        known: _IncidentSymptoms,
        began: Mapping[SignalId, int],
        now: Now,
    ) -> Iterator[SymptomLocation]:
        """Yield the (caller, service) pair of each anomaly that began together with the incident.

        The onset counts, even if the anomaly was reported later.
        """
        soon_ms = SYMPTOM_DELAY_MS if self._window.cadence.health_ms else PROBED_SYMPTOM_DELAY_MS
        for it in anomalies:
            signal = it.signal
            window_ms = soon_ms + self._window.lag_ms((signal.service,))
            is_new = now.monotonic_ms - known.since.monotonic_ms <= window_ms
            if is_new or began.get(signal, now.unix_ms) <= known.since.unix_ms + window_ms:
                yield signal.caller, signal.service


def _same_user_impact(
    anomalies: Sequence[Anomaly], scope: IncidentScope, callers: Collection[str]
) -> set[SignalId]:
    """Return the signals that show an incident's known user impact through another source.

    Access logs and probes notice one outage at different times and in different services.
    ``callers`` holds the outside callers whose requests the incident is known to affect.
    """
    return {
        it.signal
        for it in anomalies
        if it.signal.service in scope.shows_at | scope.suspects
        and (
            is_visitors(it.signal.caller)
            or (it.signal.caller == USERS and any(map(is_visitors, callers)))
        )
    }


def _explained_signals(
    anomalies: Sequence[Anomaly],
    scope: IncidentScope,
    locations: Collection[SymptomLocation],
    manifest: Manifest,
) -> frozenset[SignalId]:
    """Return the anomalous signals that an incident explains.

    These are the signals at its root cause or on the (caller, service) pairs that it is known to
    affect, and their knock-on effects.
    """
    found = {
        it.signal
        for it in anomalies
        if (it.signal.caller, it.signal.service) in locations
        or (
            it.signal.service in scope.causes and not is_external_caller(it.signal.caller, manifest)
        )
    }
    further = {it.signal for it in anomalies} - found
    while more := {it for it in further if _is_consequence(it, found, manifest)}:
        found |= more
        further -= more
    return frozenset(found)


def _is_consequence(signal: SignalId, found: Collection[SignalId], manifest: Manifest) -> bool:
    """Check whether an anomalous signal is a knock-on effect of the signals already explained."""
    if any(it.caller == signal.service and it.kind in _PROPAGATED_KINDS for it in found):
        return True  # The service's own outgoing calls fail or are slow.
    if not signal.caller or is_external_caller(signal.caller, manifest):
        return False
    unhealthy = {it.service for it in found}
    return signal.service in unhealthy or (
        signal.kind is SignalKind.TRAFFIC and signal.caller in unhealthy
    )
