"""How an agent warns of forecast problems, opens incidents and confirms those of others. No I/O.

``engine.consensus.state_machine.incident_opening`` applies these operations to the state machine.
"""

from collections.abc import Collection, Iterator, Sequence

from engine.agents.diagnosis.scope import IncidentScope, causes_of, joined_subjects
from engine.agents.planning.changes.container_starts import StartFilter
from engine.agents.planning.detect import detection
from engine.agents.planning.detect.aftermath import AftermathFilter
from engine.agents.planning.detect.mute_reports import MuteReporter
from engine.agents.planning.detect.symptom_attribution import SymptomAttributor
from engine.agents.planning.diagnose.diagnoser import Diagnoser
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms import forecasts
from engine.agents.symptoms.change_suspects import requested_undo_signals
from engine.agents.symptoms.delayed_sources import related_to_subject
from engine.agents.symptoms.probe_evidence import is_seen_by_own_probe
from engine.agents.symptoms.recovery import ALARM_PERMILLE
from engine.agents.symptoms.site_outages import awaits_site_probe, services_of_failing_sites
from engine.agents.symptoms.suppression import awaits_status
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.incident_opening import (
    MAX_OPEN_INCIDENTS,
    allows_site_subjects,
    machine_subjects,
)
from engine.core.lifecycle import START_OUTAGE_MS
from engine.core.types import (
    MAX_ITEMS,
    AgentId,
    AgentRole,
    Anomaly,
    ForecastWarning,
    IncidentKey,
    IncidentOpened,
    Operation,
    ServiceName,
    SignalKind,
)
from engine.observe.fleet.finding_refs import is_site_subject, is_visitors, machine_subject
from engine.observe.telemetry.sliding_window import SlidingWindow

DEPUTY_OPENS_AFTER_MS = 1_500
"""How long an agent without the detection role waits before it opens an incident itself.

Agents poll once a second at different offsets, so the detection agent sees an anomaly within a second.
That does not hold for the result of an agent's own probe, which is reported without this wait.
"""
SETTLE_MS = 4_000
"""Time after an incident closes during which leftover data in the window opens no new one."""
FURTHER_OPENS_AFTER_MS = 2_000
"""Extra wait while another incident is open, because the anomaly may be one of its symptoms."""
AWAITS_STATUS_MS = START_OUTAGE_MS
"""Extra wait while the orchestrator does not respond, because it may be restarting the services."""
AWAITS_SITE_MS = 8_000
"""Extra wait on a server with several sites, so that the first notification can name the site."""
RECLAIM_AFTER_MS = 5_000
"""A claim that the state machine has not accepted by then is repeated with the current number."""


class IncidentOpener:
    """Opens incidents for the anomalies of one agent that no open incident explains."""

    def __init__(
        self,
        agent: AgentId,
        role: AgentRole,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        diagnoser: Diagnoser | None = None,
    ) -> None:
        """Start with no history. The caller keeps the state machine and the telemetry window up to date."""
        self._agent = agent
        self._role = role
        self._state_machine = state_machine
        self._window = window
        self.attributor = SymptomAttributor(state_machine, window, diagnoser)
        self.mutes = MuteReporter(agent, state_machine, window)
        self._starts = StartFilter(window)
        self._aftermath = AftermathFilter(window)
        self._uneasy_since: int | None = None
        self._awaited: set[ServiceName] = set()
        self._awaited_since: int | None = None
        """Since when there have been anomalies in services about which the orchestrator is silent."""
        self._opened_at = -RECLAIM_AFTER_MS
        self._claimed = ""
        """The subject of the newest claim."""
        self._closed_at = -SETTLE_MS
        self._over_ms = 0
        """Unix time at which the last incident closed, or 0 if none has."""
        self._closed_seen = state_machine.closed

    def watch(self, now: Now) -> Iterator[Operation]:
        """Yield forecast warnings and, if needed, an operation that opens an incident.

        An incident is opened for an anomaly that no open incident explains, or for a resource that
        will soon run out.
        """
        if self._state_machine.closed != self._closed_seen:
            self._closed_seen, self._closed_at = self._state_machine.closed, now.monotonic_ms
            self._over_ms = now.unix_ms
        self._over_ms = min(self._over_ms, now.unix_ms)  # The clock may have been set back.
        self.mutes.update(now)
        yield from self._warn(now)
        waiting = self._state_machine.open_incidents
        seen = self._anomalies(now)
        # The services are remembered, because anomalies briefly vanish when a claim expires.
        self._awaited |= {it.signal.service for it in seen}
        if not (self._awaited and awaits_status(self._window, self._awaited, now.unix_ms)):
            self._awaited, self._awaited_since = set(), None
        elif self._awaited_since is None:
            self._awaited_since = now.monotonic_ms
        self.attributor.poll(seen, now)
        self.mutes.symptoms = {
            each.key: [it.signal for it in seen if self.attributor.explains(each, it)]
            for each in waiting
        }
        anomalies = [
            it for it in seen if not any(self.attributor.explains(each, it) for each in waiting)
        ]
        anomalies = [it for it in anomalies if not self._is_in_maintenance(it)]
        anomalies = self._starts.unexplained(anomalies, now.unix_ms)
        anomalies = self._aftermath.lasting(anomalies, now.unix_ms)
        taken = self._taken(waiting)
        subject = self._subject_for(anomalies, taken, now)
        if self._is_planned(subject, anomalies):
            # The ledger would ignore this claim, and no other failure would ever get its turn.
            anomalies = self._apart_from_maintenance(anomalies, now)
            subject = self._subject_for(anomalies, taken, now)
        if subject is not None:
            anomalies = _without_other_sites(anomalies, subject)
            anomalies = related_to_subject(anomalies, subject, self._window)
            anomalies = forecasts.without_other_forecasts(
                anomalies, subject, self._window, now.unix_ms
            )
            subject = self._valid_subject(subject, taken)
        if subject is None or subject in taken:
            self._uneasy_since = None
            return
        if self._uneasy_since is None:
            self._uneasy_since = now.monotonic_ms
        is_crowded = len(waiting) >= MAX_OPEN_INCIDENTS
        is_first = self._role is AgentRole.DETECTION or any(
            it.likelihood_permille >= ALARM_PERMILLE
            and is_seen_by_own_probe(self._window, it, now.unix_ms)
            for it in anomalies
        )
        delay_ms = 0 if is_first else DEPUTY_OPENS_AFTER_MS
        delay_ms += FURTHER_OPENS_AFTER_MS if waiting else 0
        if awaits_site_probe(self._window, {it.signal.service for it in anomalies}, now.unix_ms):
            delay_ms += AWAITS_SITE_MS
        if self._may_be_restart(anomalies, now):
            return
        settled = now.monotonic_ms - self._closed_at >= SETTLE_MS
        quiet = now.monotonic_ms - self._opened_at >= RECLAIM_AFTER_MS
        # A claim that joins an incident uses no number, so the next may follow as soon as it
        # applies.
        quiet |= is_crowded and self._claimed in taken
        if settled and quiet and now.monotonic_ms - self._uneasy_since >= delay_ms:
            self._opened_at, self._claimed = now.monotonic_ms, subject
            yield IncidentOpened(
                self._state_machine.next_key(subject), tuple(anomalies[:MAX_ITEMS])
            )

    def _subject_for(
        self, anomalies: Sequence[Anomaly], taken: Collection[str], now: Now
    ) -> str | None:
        """Return what the next incident should be about, or None if none is needed."""
        return (
            self._subject_for_site(anomalies, taken, now)
            or detection.incident_subject(anomalies, self._state_machine.manifest, taken)
            or self._subject_for_undo(anomalies, taken)
            or self._foretold(now, self.attributor.scopes)
        )

    def _is_planned(self, subject: str | None, anomalies: Sequence[Anomaly]) -> bool:
        """Check whether ``subject`` is a service in a maintenance window, or a site of one."""
        sites = (it.signal for it in anomalies if is_site_subject(it.signal.caller))
        backends = (it.service for it in sites if it.caller == subject)
        return any(it in self._state_machine.planned for it in (subject, *backends))

    def _apart_from_maintenance(self, anomalies: Sequence[Anomaly], now: Now) -> list[Anomaly]:
        """Return the anomalies that cannot be an effect of a service in a maintenance window."""
        planned = set(self._state_machine.planned)
        callers = {name for it in planned for name in self._state_machine.manifest.callers_of(it)}
        down = services_of_failing_sites(self._window, now.unix_ms)
        excused = planned | (callers - down)
        return [it for it in anomalies if it.signal.service not in excused]

    def _subject_for_site(
        self, anomalies: Sequence[Anomaly], taken: Collection[str], now: Now
    ) -> str | None:
        """Return the service of a failing site, so that unrelated sites do not count as one that flaps."""
        if allows_site_subjects(self._state_machine):
            sites = (it.signal.caller for it in anomalies if is_site_subject(it.signal.caller))
            if site := next((it for it in sites if it not in taken), None):
                return site
        down = services_of_failing_sites(self._window, now.unix_ms).difference(taken)
        return next((it.signal.service for it in anomalies if it.signal.service in down), None)

    def _subject_for_undo(self, anomalies: Sequence[Anomaly], taken: Collection[str]) -> str | None:
        """Return a subject for a requested undo whose service already has an incident, or None.

        The ledger allows one open incident for each subject, so the SLO or a caller stands in.
        """
        manifest, requested = self._state_machine.manifest, requested_undo_signals(self._window)
        candidates = (
            subject
            for it in anomalies
            if it.signal in requested
            for subject in (
                manifest.slo.subject,
                *sorted(manifest.callers_of(it.signal.service)),
            )
        )
        return next((it for it in candidates if it not in taken), None)

    def _may_be_restart(self, anomalies: Collection[Anomaly], now: Now) -> bool:
        """Check whether a restart that the orchestrator has not reported yet may explain ``anomalies``."""
        since_ms = self._awaited_since
        if since_ms is None or now.monotonic_ms - since_ms >= AWAITS_STATUS_MS:
            return False
        affected = {it.signal.service for it in anomalies}
        is_alert = any(it.signal.kind is SignalKind.ALERT for it in anomalies)
        return not is_alert and awaits_status(self._window, affected, now.unix_ms)

    def _is_in_maintenance(self, anomaly: Anomaly) -> bool:
        """Check whether ``anomaly`` is a finding whose service, or whole machine, is in maintenance."""
        if anomaly.signal.kind is not SignalKind.EVENTS:
            return False
        services = self._services_of(anomaly.signal.service)
        return bool(services) and all(it in self._state_machine.planned for it in services)

    def _services_of(self, subject: str) -> list[ServiceName]:
        """Return the given service, or, if a machine is given, the services that run on that machine."""
        manifest = self._state_machine.manifest
        if manifest.spec(subject) is not None:
            return [ServiceName(subject)]
        return [it.name for it in manifest.service if machine_subject(it.node) == subject]

    def _valid_subject(self, subject: str, taken: Collection[str]) -> str | None:
        """Return a subject for a new incident that the ledger accepts.

        That is ``subject`` itself or, for a machine that the ledger cannot name, one of the
        machine's services.
        """
        others = (self._state_machine.manifest.slo.subject, *machine_subjects(self._state_machine))
        if subject in others or is_site_subject(subject):
            return subject
        return next((it for it in self._services_of(subject) if it not in taken), None)

    def _taken(self, waiting: Sequence[IncidentLifecycleState]) -> set[str]:
        """Return the services and SLOs that the given open incidents already cover."""
        taken = {incident.subject for incident in waiting}
        for incident in waiting:
            taken.update(joined_subjects(incident, self._state_machine))
            case = self._state_machine.cases.get(incident.key)
            if case is not None and len(waiting) >= MAX_OPEN_INCIDENTS:
                taken |= {subject for subject, who in case.joined.items() if self._agent in who}
        return taken

    def anomalies_of(self, incident: IncidentLifecycleState, now: Now) -> tuple[Anomaly, ...]:
        """Return this agent's anomalies that belong to ``incident``.

        Anomalies that an earlier or already diagnosed incident explains are left out. A claim is not
        confirmed while this agent would itself wait for the orchestrator.
        """
        waiting = self._state_machine.open_incidents
        position = [it.key for it in waiting].index(incident.key)
        elsewhere = [
            it
            for number, it in enumerate(waiting)
            if it.key != incident.key and (number < position or causes_of(it))
        ]
        found = [
            it
            for it in self._anomalies(now)
            if self.attributor.explains(incident, it)
            and not any(self.attributor.explains(other, it) for other in elsewhere)
        ]
        is_declared = self._state_machine.declaration_of(incident.key) is not None
        if is_declared:
            found = self._anomalies_of_declared(incident, found, now)
        if (is_declared or incident.status is IncidentStatus.CLAIMED) and self._may_be_restart(
            found, now
        ):
            return ()
        return tuple(found[:MAX_ITEMS])

    def _anomalies_of_declared(
        self, incident: IncidentLifecycleState, explained: list[Anomaly], now: Now
    ) -> list[Anomaly]:
        """Return the anomalies that confirm a declared incident. They must be enough to open one.

        They include those that cannot open an incident of their own, because this one has the subject.
        """
        manifest, waiting = self._state_machine.manifest, self._state_machine.open_incidents
        unexplained = [
            it
            for it in self._anomalies(now)
            if not any(self.attributor.explains(each, it) for each in waiting)
        ]
        is_own = detection.incident_subject(unexplained, manifest) == incident.subject
        found = [it for it in explained + is_own * unexplained if not self._is_in_maintenance(it)]
        return found if detection.incident_subject(found, manifest) is not None else []

    def _anomalies(self, now: Now) -> Sequence[Anomaly]:
        manifest = self._state_machine.manifest
        found = detection.anomalies(self._window, manifest, now.unix_ms, self._over_ms)
        return [it for it in found if not self.mutes.filter.of_signal(it.signal)]

    def _warn(self, now: Now) -> Iterator[Operation]:
        """Yield a warning for each resource forecast that the ledger does not yet have from this agent."""
        warned = set[IncidentKey]()
        for forecast in forecasts.forecasts(self._window, now.unix_ms):
            service = forecast.signal.service
            if any(incident.subject == service for incident in self._state_machine.open_incidents):
                continue
            key = self._state_machine.next_key(service)
            if key in warned or self._agent in self._state_machine.warnings.get(key, {}):
                continue
            warned.add(key)
            yield ForecastWarning(
                key,
                forecast.signal,
                forecast.crosses_at_ms,
                forecast.earliest_ms,
                forecast.latest_ms,
            )

    def _foretold(self, now: Now, scopes: Sequence[IncidentScope]) -> ServiceName | None:
        """Return a service that will soon exhaust a resource, or None.

        This agent and at least f others must have warned about it, where f is the number of faulty
        agents tolerated.
        """
        for forecast in forecasts.forecasts(self._window, now.unix_ms):
            service = forecast.signal.service
            if any(service in scope.shows_at for scope in scopes):
                continue
            if self.mutes.filter.of_signal(forecast.signal):
                continue
            warnings = self._state_machine.warnings.get(self._state_machine.next_key(service), {})
            near = forecast.crosses_at_ms - now.unix_ms <= forecasts.HORIZON_MS
            if near and len(warnings) > self._state_machine.genesis.f and self._agent in warnings:
                return service
        return None


def _without_other_sites(anomalies: list[Anomaly], subject: str) -> list[Anomaly]:
    """Leave the outages of other sites out of an incident about one site. The first would lead it."""
    if not is_site_subject(subject):
        return anomalies
    return [
        it for it in anomalies if it.signal.caller == subject or not is_visitors(it.signal.caller)
    ]
