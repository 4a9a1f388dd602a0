"""Decides which findings, symptoms and incidents the mutes cover. No I/O.

The agents use this to open no incident, and the engine to stop the pages of an open one. Each query
returns the target of the covering mute, or "" if there is none.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property

from engine.agents.diagnosis.scope import causes_of, initial_services, joined_services, scope_of
from engine.agents.planning.detect import detection
from engine.agents.symptoms.call_graph import callees_of, with_dependencies
from engine.agents.symptoms.change_suspects import sharing_suspected_release
from engine.agents.symptoms.external_faults import (
    affects_caller,
    explaining_externals,
    has_other_error,
    lines_about,
)
from engine.agents.symptoms.finding_anomalies import signal_of
from engine.agents.symptoms.mute_targets import finding_target, findings_behind, symptom_targets
from engine.agents.symptoms.recovery import ALARM_PERMILLE
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.check_findings import active_findings
from engine.core.types import MuteKind, MuteOrigin, ServiceName, SignalId, SignalKind
from engine.observe.fleet.finding_refs import is_visitors
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.probe_failures import PROBE
from engine.observe.telemetry.samples import USERS
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import Availability
from engine.stream.mutes import EXTERNAL_KIND, external_target, kind_and_name

PROBE_FAILS_MS = 10_000
"""How long the probe must fail before a muted incident pages again."""
TEST_MS = 15_000
"""How long a failure counts as muted while the test of a muted dependency has no result."""
_REQUEST_KINDS = frozenset(
    {SignalKind.ERRORS, SignalKind.LATENCY, SignalKind.TRAFFIC, SignalKind.LOGS}
)
"""The symptoms that a failing site causes in the services that it shares with other sites."""


class MuteFilter:
    """The effect of the mutes at one moment."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        now_ms: int,
        probe_host: str = "",
        pending: Mapping[str, MuteOrigin] | None = None,
        started_ms: Mapping[str, int] | None = None,
    ) -> None:
        """Apply the ledger's mutes, and those in ``pending``, on which the agents have yet to agree.

        ``started_ms`` has the time at which each mute began, which the ledger does not record.
        """
        self._started_ms = started_ms or {}
        self._state_machine = state_machine
        self._window = window
        self._now_ms = now_ms
        self._probe_host = probe_host
        self.origins = {
            **(pending or {}),
            **{key: it.origin for key, it in state_machine.mutes.items()},
        }
        """The origin of each mute, by target."""
        self._externals = {
            name for kind, name in map(kind_and_name, self.origins) if kind == EXTERNAL_KIND
        }
        services = [it.name for it in window.manifest.service] if self._externals else []
        self.muted_lines = {
            service: {it.template for it in lines_about(self._externals, window, service, now_ms)}
            for service in services
            if callees_of(service, window) & self._externals
            and has_other_error(self._externals, window, service, now_ms)
        }
        """For each caller of a muted dependency that also has another error, the templates about that dependency."""
        callers = self._cut_off_callers() if self._externals else ()
        self._cut_off = {name: it for name, it in callers if name not in self.muted_lines}
        """The mute of the dependency because of which a service fails, by service."""
        has_sites = self._cut_off or any(it.startswith(MuteKind.SITE) for it in self.origins)
        self._sites = list(window.checks.sites.values()) if has_sites else []

    def of_service(self, service: str) -> str:
        """Return the mute of ``service``, or of its sites if it serves nothing but muted sites."""
        if own := self._of_own(service):
            return own
        sites = [it for it in self._sites if service in it.callees]
        if not sites or any(it.proxy == service for it in self._sites):
            return ""
        callers = {it.caller for it in self._state_machine.manifest.call if it.callee == service}
        is_shared = bool(callers - {it.proxy for it in sites})
        return "" if is_shared else _all(self._of_site(it.name) for it in sites)

    def of_finding(self, finding: TrackedFinding) -> str:
        """Return the mute of the finding itself, of its site or of its service."""
        found = self._muted(finding_target(finding)) or self._of_site(finding.site)
        if finding.is_of_dependency and not finding.check.restart_helps:
            found = found or self._muted(external_target(finding.recorded.object.name))
        if found or finding.site:
            return found or self._of_own(finding.service)
        shared = self._of_failing_sites(finding.service) if finding.is_traffic else ""
        return self.of_service(finding.service) or shared

    def of_signal(self, signal: SignalId) -> str:
        """Return the mute that covers every way in which ``signal`` fails now."""
        if not self.origins:
            return ""
        if findings := findings_behind(self._window, signal, self._now_ms):
            return _all(map(self.of_finding, findings))
        targets = symptom_targets(self._window, signal, self._now_ms)
        if found := self.of_service(signal.service) or _all(map(self._muted, targets)):
            return found
        if signal.caller == USERS:
            probed = [it for it in self._sites if self._probe_host in (it.name, *it.host_names)]
            return _all(self._of_site(it.name) for it in probed or self._sites)
        is_shared = signal.kind is SignalKind.LOGS or is_visitors(signal.caller)
        return self._of_failing_sites(signal.service) if is_shared else ""

    def of_incident(self, incident: IncidentLifecycleState, before: str = "") -> str:
        """Return the mute that covers everything that fails in ``incident``, including later failures.

        The previous result (``before``) holds unless something else fails, so that an incident does
        not page between its recovery and its end.
        """
        state_machine, manifest, window = (
            self._state_machine,
            self._state_machine.manifest,
            self._window,
        )
        if not self.origins or state_machine.declaration_of(incident.key) is not None:
            return ""
        near = scope_of(incident, manifest).shows_at | {ServiceName(incident.subject)}
        down = {it for it in near if window.dead_for(it, self._now_ms)[0]}
        if not all(map(self.of_service, down | joined_services(incident, state_machine))):
            return ""
        # A muted cause also covers what its callers pass on, but not a site that it does not serve.
        passed_on = {
            caller: target
            for it in causes_of(incident)
            if self.origins.get(target := self.of_service(it)) is MuteOrigin.OPERATOR
            for caller in manifest.callers_of(it)
        }
        # An open incident absorbs a later failure of the probe, which then opens no other.
        for failure in window.check_failures.current(self._now_ms):
            probe = SignalId(ServiceName(failure.service), SignalKind.ERRORS, USERS)
            is_covered = probe.service not in near or probe.service in passed_on
            is_lasting = failure.at_ms - window.check_failures.since_ms(failure) >= PROBE_FAILS_MS
            if failure.check == PROBE and is_lasting and not (is_covered or self.of_signal(probe)):
                return ""
        alarm_signals = [
            it.signal for it in incident.anomalies if it.likelihood_permille >= ALARM_PERMILLE
        ]
        found = [
            self.of_signal(it) or passed_on.get(it.service, "")
            for it in alarm_signals
            if it.kind is not SignalKind.EVENTS
        ]
        proxies, cited = (
            {it.proxy for it in window.checks.sites.values()},
            cited_findings(state_machine, incident),
        )
        # The incident also absorbs the findings of its dependencies that have no incident.
        needed = with_dependencies(near, manifest)
        taken = {
            it
            for each in state_machine.open_incidents
            for it in cited_findings(state_machine, each)
        }
        for it in window.checks.uncleared(self._now_ms):
            if it.is_site_outage and it.digest in taken and it.digest not in cited:
                continue  # That site's own incident pages.
            related_services = near if it.digest in taken or not it.is_cause else near | needed
            is_near = (
                it.check.opens_incident and signal_of(it, manifest).service in related_services
            )
            if it.is_critical and (is_near or it.digest in cited):
                is_own = it.service in proxies if it.site else it.is_cause
                mute = self.of_finding(it) or ("" if is_own else passed_on.get(it.service, ""))
                if not mute:
                    return ""
                found += [mute] if it.digest in cited else []
        found.sort(key=lambda it: self.origins.get(it) is not MuteOrigin.OPERATOR)
        mute = _all(found or self._of_recorded(cited)) or self._muted(before)
        return "" if mute and self._absorbs_unmuted(incident, passed_on) else mute

    def affected_services(self) -> dict[str, str]:
        """Return the callers and the proxies whose requests fail only because of muted targets, each with a mute."""
        affected, checks = dict(self._cut_off), self._window.checks
        current = checks.current(self._now_ms) if self.origins else ()
        failing = [it for it in current if it.is_critical and it.is_traffic]
        for proxy in {it.proxy for it in checks.sites.values()}:
            backends = {
                name for it in checks.sites.values() if it.proxy == proxy for name in it.callees
            }
            mutes = [self.of_finding(it) for it in failing if it.service in {proxy, *backends}]
            mutes += [it for name, it in self._cut_off.items() if name in backends]
            if mute := _all(mutes):
                affected[proxy] = mute
        return affected

    def unrelated_services(self) -> frozenset[ServiceName]:
        """Return the muted services on which nothing that fails in an open incident depends."""
        manifest = self._state_machine.manifest
        muted = {
            it.name for it in manifest.service if MuteKind.SERVICE.target(it.name) in self.origins
        }
        if not muted:
            return frozenset()
        needed: set[ServiceName] = set()
        for it in self._state_machine.open_incidents:
            needed |= (
                initial_services(it, manifest)
                | causes_of(it)
                | joined_services(it, self._state_machine)
            )
        waiting = list(needed)
        while waiting:
            more = set(self._dependencies(waiting.pop())) - needed
            needed |= more
            waiting += more
        return frozenset(muted - needed)

    def _absorbs_unmuted(
        self, incident: IncidentLifecycleState, passed_on: Mapping[ServiceName, str]
    ) -> bool:
        """Check whether an alert or a later symptom that no mute covers is in the scope of ``incident``.

        Such a symptom may never get an incident of its own.
        """
        state_machine = self._state_machine
        scope = scope_of(incident, state_machine.manifest, joined_services(incident, state_machine))
        subject = ServiceName(incident.subject)
        shared = sharing_suspected_release(self._window, scope.causes or {subject})
        near = scope.shows_at.union(
            {subject}, shared, *map(state_machine.manifest.callers_of, shared)
        )
        # Each incident answers for its first symptoms, but one signal stands for any number of alerts.
        first = {
            it.signal
            for each in state_machine.open_incidents
            for it in each.anomalies
            if it.likelihood_permille >= ALARM_PERMILLE
            and (each.key != incident.key or it.signal.kind is not SignalKind.ALERT)
        }
        return any(
            it.service in near and it not in first and not self._is_covered(it, passed_on)
            for it in self._triggering_signals
        )

    @cached_property
    def _triggering_signals(self) -> list[SignalId]:
        """The signals that could open an incident now, apart from those of findings."""
        found = detection.anomalies(self._window, self._state_machine.manifest, self._now_ms)
        alarm_signals = (it.signal for it in found if it.likelihood_permille >= ALARM_PERMILLE)
        return [
            it
            for it in alarm_signals
            if it.kind is not SignalKind.EVENTS and not is_visitors(it.caller)
        ]

    def _is_covered(self, signal: SignalId, passed_on: Mapping[ServiceName, str]) -> bool:
        """Check whether ``signal`` is muted, or follows from a muted cause or a muted site."""
        service, cause = signal.service, passed_on.get(signal.service, "")
        if self.of_signal(signal):
            return True
        if signal.kind is SignalKind.ALERT:
            # An alert can be about anything, so the operator must have been able to see it.
            started_ms = self._started_ms.get(cause, self._now_ms)
            newest_ms = max(it.at_ms for it in self._window.alerts(service))
            return bool(cause) and min(newest_ms, self._now_ms) <= started_ms
        sites = (it for it in self._sites if service in (it.proxy, *it.callees))
        is_shared = signal.kind in _REQUEST_KINDS and any(self._of_site(it.name) for it in sites)
        return bool(cause) or is_shared

    def _dependencies(self, service: ServiceName) -> Iterator[ServiceName]:
        """Yield what ``service`` needs. A proxy with several backends works without a long-dead one."""
        manifest = self._state_machine.manifest
        calls = [it for it in manifest.call if it.caller == service]
        backends = [
            it for it in calls if (spec := manifest.spec(it.callee)) and spec.kind == "http"
        ]
        is_proxy = len(backends) > 1 and not any(map(manifest.spec, manifest.callers_of(service)))
        for it in calls:
            origin = self.origins.get(MuteKind.SERVICE.target(it.callee))
            is_optional = it.known_by == "guess" or (is_proxy and it in backends)
            if origin in (None, MuteOrigin.OPERATOR) or not is_optional:
                yield it.callee

    def _of_recorded(self, cited: set[bytes]) -> Iterator[str]:
        """Yield the mutes of findings by the ledger alone, as an engine that has just started must."""
        for digest, it in active_findings(self._state_machine).items():
            if digest in cited:
                yield self._of_site(it.object.name) or self.of_service(it.service)

    def _of_failing_sites(self, service: str) -> str:
        """Return the mute of a site that is down, if probes show that the service's other sites work."""
        health, found = self._window.checks.site_health(self._now_ms), []
        for site in self._sites:
            if service in (site.proxy, *site.callees):
                it, target = health.get(site.name), self._of_site(site.name)
                if it is None or it.state is Availability.UNKNOWN:
                    found += [] if target else [""]
                elif it.state is Availability.DOWN and (target or it.has_worked):
                    found.append(target)
        return _all(found)

    def _of_site(self, name: str) -> str:
        if (own := self._muted(MuteKind.SITE.target(name))) or not self._cut_off:
            return own
        site = self._window.checks.sites.get(name)
        return _all(self._cut_off.get(it, "") for it in site.callees) if site else ""

    def _of_own(self, service: str) -> str:
        return self._muted(MuteKind.SERVICE.target(service)) or self._cut_off.get(service, "")

    def _cut_off_callers(self) -> Iterator[tuple[str, str]]:
        """Yield each service that fails because of a muted dependency, or may, with that mute."""
        window, now_ms = self._window, self._now_ms
        untested = window.checks.undecided_waits(now_ms)
        for service in (ServiceName(it.name) for it in window.manifest.service):
            # A provider that works on its service may accept connections, and answer with errors.
            blamed = explaining_externals(window, service, now_ms)
            if blamed and blamed <= self._externals:
                yield service, external_target(min(blamed))
        for finding in window.checks.current(now_ms):
            service, name = finding.service, finding.recorded.object.name
            if not finding.is_critical:
                continue
            if finding.is_of_dependency and name in self._externals:
                if finding.check.restart_helps:
                    continue  # The provider's work is over, and the caller has not recovered.
                if affects_caller(finding, window, now_ms):
                    yield service, external_target(name)
            elif finding.is_traffic and service in untested and now_ms - finding.onset_ms < TEST_MS:
                muted = sorted(callees_of(service, window) & self._externals)
                yield from ((service, external_target(it)) for it in muted[:1])

    def _muted(self, target: str) -> str:
        return target if target in self.origins else ""


def cited_findings(
    state_machine: IncidentStateMachine, incident: IncidentLifecycleState
) -> set[bytes]:
    """Return the digests of what f+1 agents cite as the symptoms of ``incident``."""
    case = state_machine.cases.get(incident.key)
    sources = case.sources.items() if case is not None else ()
    return {it.digest for it, agents in sources if state_machine.includes_honest_agent(agents)}


def _all(targets: Iterable[str]) -> str:
    """Return the first of ``targets``, or "" if any of them is empty."""
    found = list(targets)
    return found[0] if found and all(found) else ""
