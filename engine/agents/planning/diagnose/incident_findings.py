"""Relates the findings of direct checks to open incidents. No I/O."""

from collections.abc import Collection, Iterable, Iterator

from engine.agents.diagnosis.direct_causes import (
    DirectCause,
    Outage,
    cut_off_by,
    explains,
    fits,
    is_of_other_site,
    may_be_effect,
    may_follow,
    onset_fits,
    possible_origins,
)
from engine.agents.diagnosis.scope import (
    causes_of,
    is_about_findings,
    is_user_facing,
    moved_findings,
    scope_of,
)
from engine.agents.diagnosis.timing import LAG_MS, LEAD_MS, MAX_DETECTION_MS
from engine.agents.planning.diagnose.diagnoser import Diagnoser
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.symptoms.change_suspects import suspected
from engine.agents.symptoms.finding_anomalies import OVERLOADED_HOST, signal_of
from engine.agents.symptoms.probe_evidence import user_impact_since_ms
from engine.agents.symptoms.recovery import ALARM_PERMILLE, is_external_caller
from engine.agents.symptoms.site_outages import (
    is_independent_backend,
    services_behind,
    services_of_other_sites,
    site_may_need,
    unrelated_backends,
)
from engine.consensus.state_machine import (
    IncidentLifecycleState,
    IncidentStateMachine,
    IncidentStatus,
)
from engine.consensus.state_machine.check_findings import active_findings
from engine.consensus.state_machine.incident_opening import allows_site_subjects
from engine.core.types import (
    CauseIdentified,
    Digest,
    IncidentKey,
    ServiceName,
    SignalId,
    SignalKind,
    SourceKind,
    SymptomSource,
)
from engine.observe.checks.model import FindingSeverity
from engine.observe.checks.sites.history import INTERVAL_MS
from engine.observe.checks.work import JOB_CHECK_IDS
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.sliding_window import SlidingWindow


class IncidentFindings:
    """Tracks, for one agent, which findings belong to each open incident and which is its cause."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        diagnoser: Diagnoser | None = None,
    ) -> None:
        """Start with no history. The caller keeps the state machine and the telemetry window up to date."""
        self._state_machine = state_machine
        self._window = window
        self._outages: dict[IncidentKey, Outage] = {}
        self._own: dict[IncidentKey, dict[Digest, TrackedFinding]] = {}
        """The critical findings that each incident has had, until they are cleared."""
        self._released: dict[IncidentKey, set[SignalId]] = {}
        """The signals from access logs and probes that each incident's cause cannot explain."""
        self.diagnoser = diagnoser or Diagnoser(state_machine, window, Stopwatch())
        self.expired: dict[IncidentKey, list[TrackedFinding]] = {}
        """The findings that the last update dropped because their check has long been unable to run."""

    def update(self, now_ms: int, monotonic_ms: int | None = None) -> None:
        """Diagnose the open incidents and assign the current findings to them. Call this before any query."""
        waiting = self._state_machine.open_incidents
        self._outages = {it.key: self._outage(it, now_ms) for it in waiting}
        now = Now(now_ms, now_ms if monotonic_ms is None else monotonic_ms)
        self.diagnoser.update(
            self._outages, {key: it.values() for key, it in self._own.items()}, now
        )
        before, self._own, self.expired = self._own, {}, {}
        self._released = {it.key: self._released.get(it.key, set()) for it in waiting}
        checks = self._window.checks
        uncleared = {it.digest: it for it in checks.uncleared(now_ms)}
        for incident in waiting:
            known = before.get(incident.key, {})
            self._own[incident.key] = {
                digest: it
                for digest, it in uncleared.items()
                if it.is_critical
                and (
                    digest in known or _continues(it, known.values()) or self._belongs(it, incident)
                )
            }
            self._release_other_traffic(incident)
            self._release_other_sites(incident, now_ms)
            self.expired[incident.key] = [
                it
                for digest, it in known.items()
                if digest not in uncleared and not checks.has_cleared(it.recorded, now_ms)
            ]

    def _release_other_traffic(self, incident: IncidentLifecycleState) -> None:
        """Give up the failed visits of backends that do not need the dead process that took a site down."""
        own, manifest = self._own[incident.key], self._state_machine.manifest
        cause, released = self._confirmed(incident), self._released[incident.key]
        visits = [it for it in own.values() if it.is_traffic and not it.is_site_outage]
        if cause is not None and not cause.finding and {*causes_of(incident)} == {cause.service}:
            down = [it for it in own.values() if it.is_site_outage]
            if any(cause.service in services_behind(it, self._window) for it in down):
                released.update(
                    signal_of(it, manifest)
                    for it in visits
                    if is_independent_backend(it.service, cause.service, manifest)
                    and not site_may_need(it, cause.service, self._window)
                    and it.service not in (incident.subject, *(site.service for site in down))
                )
        for it in visits:
            if signal_of(it, manifest) in released:
                del own[it.digest]

    def _release_other_sites(self, incident: IncidentLifecycleState, now_ms: int) -> None:
        """Give up the symptoms that walks have traced to another cause, even if they belonged before."""
        own, outage = self._own[incident.key], self._outages[incident.key]
        others = [own.pop(it.digest) for it in [*own.values()] if is_of_other_site(it, outage)]
        manifest = self._state_machine.manifest
        if not any(it.failed_sites or it.site for it in own.values() if it.is_traffic):
            # The incident's own sites are back, so what still fails in a shared log is the other site.
            critical = self._window.checks.critical(now_ms)
            proxies = {
                site.proxy
                for it in critical
                if it.is_cause and onset_fits(it, outage) and is_of_other_site(it, outage)
                for site in filter(None, map(self._window.checks.sites.get, it.cause_sites))
            }
            unlocated = [it for it in own.values() if it.is_traffic and it.service in proxies]
            others += [own.pop(it.digest) for it in unlocated]
        kept = {signal_of(it, manifest) for it in own.values() if it.is_site_outage}
        self._released[incident.key] |= {
            signal_of(it, manifest) for it in others if it.is_traffic
        } - kept

    @property
    def onsets_ms(self) -> dict[IncidentKey, int]:
        """When the symptoms of each open incident began."""
        return {key: it.onset_ms for key, it in self._outages.items()}

    def cause_of(self, incident: IncidentLifecycleState) -> DirectCause | None:
        """Return the finding that explains ``incident``, or None."""
        return self.diagnoser.decision_of(incident).direct_cause

    def findings_of(self, incident: IncidentLifecycleState) -> Collection[TrackedFinding]:
        """Return the critical findings of ``incident`` that are not cleared, including unverified ones."""
        return self._own.get(incident.key, {}).values()

    def signals_of(self, incident: IncidentLifecycleState) -> set[SignalId]:
        """Return the IDs of the signals that represent the findings of ``incident``."""
        return {signal_of(it, self._state_machine.manifest) for it in self.findings_of(incident)}

    def sources_of(self, incident: IncidentLifecycleState) -> list[SymptomSource]:
        """Return the findings of ``incident`` in the form in which the ledger records them."""
        found = self.findings_of(incident)
        return [SymptomSource(SourceKind.CHECK, it.service, it.digest) for it in found]

    def unrecorded_sites(self, incident: IncidentLifecycleState) -> list[SymptomSource]:
        """Return the failing sites, jobs and forecasts of ``incident`` that no other incident has recorded."""
        others = (it for it in self._state_machine.open_incidents if it.key != incident.key)
        taken = {digest for it in others for digest in self._recorded(it)}
        return [
            SymptomSource(SourceKind.CHECK, it.service, it.digest)
            for it in self.findings_of(incident)
            if it.digest not in taken
            if it.check.id in JOB_CHECK_IDS
            or (it.check.is_forecast and not it.service)
            or (it.is_site_outage and causes_of(incident))
        ]

    def keeps_open(self, incident: IncidentLifecycleState) -> bool:
        """Check whether ``incident`` has a critical finding that no check has cleared, or a deployment to undo.

        The ledger counts too, because an agent that has just started knows no findings.
        """
        blamed = causes_of(incident) or {it.signal.service for it in incident.anomalies}
        if self.findings_of(incident) or any(
            it.needs_incident for it in suspected(self._window, blamed)
        ):
            return True
        active = active_findings(self._state_machine)
        moved = moved_findings(incident, self._state_machine)
        return any(
            it in active and active[it].severity == FindingSeverity.CRITICAL
            for it in self._recorded(incident)
            if it not in moved
        )

    def identified_cause(self, incident: IncidentLifecycleState) -> CauseIdentified | None:
        """Return this agent's report of the cause of ``incident``, if direct evidence confirms one."""
        cause = self.diagnoser.decision_of(incident).confirmed
        if cause is None:
            return None
        if (found := cause.finding) is not None:
            return CauseIdentified(incident.key, found.service, cause.fault, found.digest)
        return CauseIdentified(incident.key, cause.service, cause.fault)

    def _confirmed(self, incident: IncidentLifecycleState) -> CauseIdentified | None:
        cause = self._state_machine.causes.get(incident.key)
        return cause.confirmed.report if cause is not None and cause.confirmed is not None else None

    def _recorded(self, incident: IncidentLifecycleState) -> Iterator[Digest]:
        """Yield the findings that the ledger has as the symptoms or the cause of ``incident``."""
        case = self._state_machine.cases.get(incident.key)
        for source, agents in case.sources.items() if case is not None else ():
            if source.kind is SourceKind.CHECK and self._state_machine.includes_honest_agent(
                agents
            ):
                yield Digest(source.digest)
        if (confirmed := self._confirmed(incident)) is not None:
            yield confirmed.finding

    def _outage(self, incident: IncidentLifecycleState, now_ms: int) -> Outage:
        known, manifest = self._outages.get(incident.key), self._state_machine.manifest
        alarm_signals = [
            it.signal for it in incident.anomalies if it.likelihood_permille >= ALARM_PERMILLE
        ]
        services = {it.service for it in alarm_signals or (it.signal for it in incident.anomalies)}
        if is_user_facing(incident, manifest):
            seen = (it.signal for found in incident.witnesses.values() for it in found)
            services |= {it.service for it in seen if is_external_caller(it.caller, manifest)}
        # Of several sites that fail together, the first leads. Its cause may explain the others.
        down = {it.service for it in self._window.checks.critical(now_ms) if it.is_site_outage}
        first = next((it.service for it in alarm_signals if is_visitors(it.caller)), None)
        if first in down:
            services -= down - {first}
        if first is not None and (others := services_of_other_sites(self._window, first)):
            # A proxy's probe and log show the failure of any site, and would make all backends suspects.
            proxies = {it.proxy for it in self._window.checks.sites.values()}
            unhealthy = {
                it.service
                for it in alarm_signals
                if not it.caller and it.kind is not SignalKind.LOGS
            }
            services -= others | (proxies - unhealthy - {first})
        opened_by = known.opened_by if known is not None else frozenset()
        if is_about_findings(incident) and not opened_by:
            recorded = set(self._recorded(incident))
            opened_by = frozenset(
                it
                for it in self._window.checks.critical(now_ms)
                if signal_of(it, manifest) in alarm_signals
                and (it.digest in recorded or not recorded)
            )
        if any(
            (it.check.id in JOB_CHECK_IDS or it.check.is_forecast) and not it.service
            for it in opened_by
        ):
            opened_by = self._with_later_problems(opened_by, alarm_signals, now_ms)
        onset_ms = known.onset_ms if known is not None else self._onset_ms(incident, now_ms)
        outage = Outage(frozenset(services), min(onset_ms, now_ms), opened_by)
        leading = self._leading_symptoms(incident, now_ms)
        if leading and all(it.cause_sites or it.site for it in leading):
            return outage._replace(
                sites=frozenset[str]().union(*(it.cause_sites or {it.site} for it in leading)),
                is_reproduced=all(it.cause_sites for it in leading),
            )
        return outage._replace(sites=known.sites) if known is not None else outage

    def _with_later_problems(
        self, first: frozenset[TrackedFinding], signals: Collection[SignalId], now_ms: int
    ) -> frozenset[TrackedFinding]:
        """Add a machine's later findings to the incident of its jobs or of a forecast.

        The ledger allows one incident for each machine, and a daily job keeps it open for days.
        """
        checks = self._window.checks
        known = {it.digest for it in first} | checks.muted
        return first.union(
            it
            for it in checks.critical(now_ms)
            if it.digest not in known and it.check.opens_incident and it.check.id != OVERLOADED_HOST
            if signal_of(it, self._state_machine.manifest) in signals
        )

    def _leading_symptoms(
        self, incident: IncidentLifecycleState, now_ms: int
    ) -> list[TrackedFinding]:
        """Return the current findings behind the first failure of visits. A site's probe comes first."""
        manifest, released = self._state_machine.manifest, self._released.get(incident.key, set())
        current = [it for it in self._window.checks.critical(now_ms) if it.is_traffic]
        signals = [it.signal for it in incident.anomalies if is_visitors(it.signal.caller)]
        signals = signals or [signal_of(it, manifest) for it in self.findings_of(incident)]
        for findings in ([it for it in current if it.is_site_outage], current):
            for signal in (it for it in signals if it not in released):
                if found := [it for it in findings if signal_of(it, manifest) == signal]:
                    return found
        return []

    def _onset_ms(self, incident: IncidentLifecycleState, now_ms: int) -> int:
        """Return when an incident's symptoms began. Used when this agent first sees the incident."""
        recorded = set(self._recorded(incident))
        # These exist only if the agent started after the incident had opened.
        onsets = [
            it.since_ms
            for key, it in active_findings(self._state_machine).items()
            if key in recorded
        ]
        if not onsets and is_user_facing(incident, self._state_machine.manifest):
            since_ms = user_impact_since_ms(self._window, now_ms) or now_ms
            onsets = [max(since_ms, now_ms - MAX_DETECTION_MS)]
        return min(onsets, default=now_ms)

    def _concerns_site(self, incident: IncidentLifecycleState, finding: TrackedFinding) -> bool:
        """Check whether a site's outage has the cause of ``incident``. If not, it needs its own incident."""
        outage, manifest = self._outages[incident.key], self._state_machine.manifest
        signal, cause = signal_of(finding, manifest), self.cause_of(incident)
        opening = [it.signal for it in incident.anomalies if is_visitors(it.signal.caller)]
        if signal in opening[:1]:
            return True
        if any(finding.digest in self._recorded(it) for it in self._state_machine.open_incidents):
            return False  # It has an incident already.
        if finding.onset_ms > outage.onset_ms + LAG_MS and not is_user_facing(incident, manifest):
            return False  # Users were served at first, so their outage is news.
        if cause is not None and cause.finding.check.id == OVERLOADED_HOST:
            return True
        blamed = {*causes_of(incident), *(cause.finding.affected if cause else ())}
        is_other_outage = any(
            it.service == signal.service and it.caller != signal.caller for it in opening[:1]
        )
        if is_other_outage and allows_site_subjects(self._state_machine):
            is_down = any(self._window.dead_for(it, finding.seen_ms)[0] for it in blamed)
            if cause is None and not is_down:
                return False  # Only direct evidence ties the two outages of one backend together.
        sites, needed = self._window.checks.sites.values(), services_behind(finding, self._window)
        if len(sites) < 2:
            return finding.service in scope_of(incident, manifest).suspects and (
                is_user_facing(incident, manifest)
                or not needed.isdisjoint(blamed or outage.services)
            )
        # All sites pass through the proxy, so it connects only those that fail together and alike.
        proxies = {ServiceName(it.proxy) for it in sites}
        if not blamed:
            blamed = (
                {it.service for it in opening[:1]}
                or {*outage.services} - proxies
                or {*outage.services}
            )
        is_refused = any(
            it.is_site_outage and it.service in proxies and it.recorded.value
            for it in self._window.checks.critical(finding.seen_ms)
        )
        if finding.onset_ms > outage.onset_ms + INTERVAL_MS or (
            is_refused and finding.service not in proxies
        ):
            blamed = blamed - proxies
        return not needed.isdisjoint(blamed)

    def other_sites(self, incident: IncidentLifecycleState, now_ms: int) -> set[SignalId]:
        """Return the signals of the sites that are down for another reason than ``incident``."""
        if incident.status in (IncidentStatus.CLAIMED, IncidentStatus.OPEN) and not causes_of(
            incident
        ):
            return set()  # Its cause may yet explain them.
        down = (it for it in self._window.checks.critical(now_ms) if it.is_site_outage)
        own = (it for it in self.findings_of(incident) if it.is_site_outage)
        manifest = self._state_machine.manifest
        others = {signal_of(it, manifest) for it in down} | self._released.get(incident.key, set())
        return others - {signal_of(it, manifest) for it in own}

    def _follows(self, finding: TrackedFinding, outage: TrackedFinding) -> bool:
        """Check whether a dead host or a broken path accounts for ``finding``, however late that shows."""
        manifest = self._state_machine.manifest
        is_symptom = not finding.is_cause and finding.service in cut_off_by(outage, manifest)
        return finding.digest not in self._window.checks.muted and (
            is_symptom or may_follow(finding, outage, manifest)
        )

    def _belongs(self, finding: TrackedFinding, incident: IncidentLifecycleState) -> bool:
        """Check whether a critical finding is a symptom, the cause or an effect of ``incident``."""
        outage, manifest = self._outages[incident.key], self._state_machine.manifest
        signal, cause = signal_of(finding, manifest), self.cause_of(incident)
        if finding.digest in (*self._recorded(incident), *(it.digest for it in outage.opened_by)):
            return True
        if finding.leaking_service:
            return finding.leaking_service in (incident.subject, *causes_of(incident))
        if finding.check.id == OVERLOADED_HOST:
            is_cause = cause is not None and cause.finding.digest == finding.digest
            return is_cause and explains(finding, outage, manifest)
        if cause is not None and cause.finding.is_network and self._follows(finding, cause.finding):
            return True
        if finding.is_site_outage:
            return finding.digest not in self._window.checks.muted and self._concerns_site(
                incident, finding
            )
        if finding.is_traffic:
            is_in_scope = signal.service in scope_of(incident, manifest).suspects
            is_in_scope &= signal.service not in unrelated_backends(
                self._window, outage.services, finding.seen_ms
            )
            return any(it.signal == signal for it in incident.anomalies) or (
                is_user_facing(incident, manifest) and is_in_scope and onset_fits(finding, outage)
            )
        is_effect = (
            (may_be_effect(finding) or not finding.is_cause)
            and finding.onset_ms >= outage.onset_ms
            and (finding.onset_ms <= outage.onset_ms + LEAD_MS or not is_about_findings(incident))
            and not causes_of(incident).isdisjoint(possible_origins(finding, manifest))
        )
        return is_effect or fits(finding, outage, manifest)


def _continues(finding: TrackedFinding, known: Iterable[TrackedFinding]) -> bool:
    """Check whether a site's outage is a ``known`` one, for which a new map names another service."""

    def is_same(other: TrackedFinding) -> bool:
        if not other.is_site_outage:
            return other.is_traffic and abs(finding.onset_ms - other.onset_ms) <= INTERVAL_MS
        mine, theirs = finding.recorded, other.recorded
        return (mine.since_ms, mine.value) == (theirs.since_ms, theirs.value)

    return finding.is_site_outage and any(is_same(it) for it in known if it.site == finding.site)
