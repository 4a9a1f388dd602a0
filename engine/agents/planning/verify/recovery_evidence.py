"""Tracks whether requests and jobs have succeeded where they failed, and whether fixes last. No I/O."""

from collections.abc import Iterator

from engine.agents.analysis.detection.bursts import MAX_BURST_BINS
from engine.agents.diagnosis.scope import causes_of, is_user_facing, other_scopes, scope_of
from engine.agents.diagnosis.timing import MAX_DETECTION_MS
from engine.agents.planning.diagnose.incident_findings import IncidentFindings
from engine.agents.planning.stopwatch import Now
from engine.agents.symptoms.change_suspects import unloaded_undo
from engine.agents.symptoms.exception_surges import ERROR_LEVELS, own_error_spike
from engine.agents.symptoms.recovery import ALARM_PERMILLE
from engine.agents.symptoms.sustained_anomalies import find_sustained_anomalies, onsets_ms
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.cause_status import incident_cause
from engine.consensus.state_machine.probation import relapsed_incidents
from engine.core.types import Anomaly, IncidentKey, ServiceName, SignalId, SignalKind
from engine.observe.checks.traffic.cusum import AWAIT_SUCCESS_MS, WINDOW_MS
from engine.observe.checks.traffic_readings import FailedRequests
from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.observe.topology.health import Availability

MARGIN_BINS = 4
"""An anomaly this close to becoming the baseline counts, because its onset is an estimate."""
FADE_MS = 180_000
"""How long an anomaly that has become the baseline takes to disappear."""

PROBATION_MS = 900_000
"""How long a fault must stay away before its fix earns trust."""
STALL_LAG_MS = 20_000
DRAIN_MS = 40_000
"""How long an incident waits for a worker to catch up with its queue."""
AWAIT_WORK_MS = 60_000
"""How long an incident waits for a worker's next job. An idle worker has not failed."""
RETRY_MS = 45_000
"""How long an incident waits for the retries of a worker's failed jobs, which no queue shows until then."""


def services_with_expiring_anomalies(window: SlidingWindow, now_ms: int) -> set[ServiceName]:
    """Return the services with a sustained anomaly that is about to become the baseline."""
    return {
        it.signal.service
        for it in find_sustained_anomalies(window, window.manifest, now_ms)
        if it.samples >= MAX_BURST_BINS - MARGIN_BINS and it.likelihood_permille >= ALARM_PERMILLE
    }


def is_slowness_learned(anomaly: Anomaly, window: SlidingWindow) -> bool:
    """Check whether the calls that ``anomaly`` found slow still are, and their baseline has followed."""
    signal = anomaly.signal
    series = window.links.get((signal.caller, signal.service))
    if signal.kind is not SignalKind.LATENCY or series is None:
        return False
    steps = (it.counts for it in reversed(series.steps(0, series.last_ms or 0)))
    newest = next((it for it in steps if it.requests), None)
    # The detector stops firing long before the baseline has caught up.
    limit = (3 * anomaly.expected_permille + anomaly.observed_permille) / 4_000
    return (
        newest is not None
        and min(series.baseline.late_share, newest.late / newest.requests) > limit
    )


class RecoveryEvidence:
    """One agent's record of the failed requests that no success has followed, for each open incident."""

    def __init__(
        self, state_machine: IncidentStateMachine, window: SlidingWindow, findings: IncidentFindings
    ) -> None:
        """Start with no history. The caller keeps all three arguments up to date."""
        self._state_machine = state_machine
        self._window = window
        self._findings = findings
        self._failed_ms: dict[IncidentKey, list[int]] = {}
        self._failed_calls_ms: dict[ServiceName, int] = {}
        """For each service whose newest calls failed, when they did. This outlasts the window."""
        self._failed_requests_ms: dict[ServiceName, int] = {}
        """The same for the requests of each suspected service in an access log."""
        self._unchecked: set[IncidentKey] = set()
        """The incidents with a finding whose check could not run, or an alert that has only expired."""
        self._logged_ms: dict[ServiceName, int] = {}
        """For each service whose log alone opened an incident, when it last logged the fault."""
        self._served_ms: dict[ServiceName, int] = {}
        """When a request or probe of each of those services last succeeded."""
        self._stalled_ms: dict[ServiceName, int] = {}
        """When each suspected worker was last reported as stalled, unless it has made progress since."""
        self._behind_ms: dict[ServiceName, int] = {}
        """When a queue of each suspected worker last stood still, unless it has been empty since."""
        self._failed_jobs_ms: dict[IncidentKey, int] = {}
        """When a job of each incident's workers last failed."""
        self._relearned_ms: dict[IncidentKey, int] = {}
        """When a symptom of each incident was last about to become the baseline."""
        self._absorbed: set[IncidentKey] = set()
        """The incidents whose last symptom has ended only by becoming the baseline."""
        self._probation_ms: dict[IncidentKey, int] = {}
        self._direct_ms: dict[IncidentKey, int] = {}
        """When a direct check last showed the cause of each incident that affects a cloud's service."""

    def update(self, now_ms: int) -> None:
        """Read the newest requests. Call this at each step, after the findings were updated."""
        incidents = self._state_machine.open_incidents
        called = {it.key: self._called_services(it) for it in incidents}
        self._failed_calls_ms = {
            name: at_ms
            for names in called.values()
            for name in names
            if (at_ms := self._last_failed_call_ms(name, now_ms))
        }
        self._failed_requests_ms = {
            name: self._last_failed_request_ms(name, now_ms)
            for it in incidents
            for name in causes_of(it)
        }
        failed = {it.key: list(self._logged_failures(it, now_ms)) for it in incidents}
        self._failed_ms = {
            it.key: [
                *(now_ms - each.idle_ms for each in failed[it.key]),
                *filter(None, map(self._failed_calls_ms.get, called[it.key])),
                *self._untested_failures_ms(it, now_ms),
                *self._delayed_failures_ms(it, now_ms),
            ]
            for it in incidents
        }
        logged = {name for it in incidents for name in self._logging_services(it)}
        self._logged_ms = {it: self._last_logged_fault_ms(it, now_ms) for it in logged}
        self._served_ms = {it: self._last_success_ms(it, now_ms) for it in logged}
        workers = {name for it in incidents for name in causes_of(it)}
        self._stalled_ms = {it: self._last_stall_ms(it, now_ms) for it in workers}
        self._behind_ms = {it: self._last_backlog_ms(it, now_ms) for it in workers}
        self._failed_jobs_ms = {it.key: self._last_failed_job_ms(it, now_ms) for it in incidents}
        self._relearned_ms = {key: it for key, it in self._relearned_ms.items() if key in called}
        self._absorbed &= called.keys()
        expiring = services_with_expiring_anomalies(self._window, now_ms) if incidents else ()
        for incident in incidents:
            services = scope_of(incident, self._state_machine.manifest).shows_at if expiring else ()
            if any(it in expiring for it in services):
                self._relearned_ms[incident.key] = now_ms
        expired = {key for key, found in self._findings.expired.items() if found}
        expired |= {it.key for it in incidents if self._has_expired_alert(it, now_ms)}
        self._unchecked = (self._unchecked | expired) & called.keys()
        self._direct_ms = {key: it for key, it in self._direct_ms.items() if key in called}

    def last_failure_ms(self, incident: IncidentLifecycleState) -> int:
        """Return the time of the newest failure that no success has followed, or 0."""
        return max(self._failed_ms.get(incident.key, ()), default=0)

    def awaits_success(self, incident: IncidentLifecycleState, now_ms: int) -> bool:
        """Check whether ``incident`` must stay open until requests or jobs succeed where they failed."""
        behind = filter(None, map(self._behind_ms.get, causes_of(incident)))
        if any(now_ms - it < DRAIN_MS for it in behind) or self._has_partial_undo(now_ms):
            return True
        if now_ms - self._failed_jobs_ms.get(incident.key, 0) < RETRY_MS:
            return True
        if any(
            now_ms - failed_ms < AWAIT_WORK_MS and self._progress_ms(service, now_ms)
            for service, failed_ms in self._without_success(incident)
        ):
            return True
        return any(now_ms - it < AWAIT_SUCCESS_MS for it in self._failed_ms.get(incident.key, ()))

    def is_missing(self, incident: IncidentLifecycleState, now_ms: int) -> bool:
        """Check whether something that failed has only fallen silent."""
        is_silent = any(now_ms - it > WINDOW_MS for it in self._failed_ms.get(incident.key, ()))
        is_silent |= any(self._without_success(incident))
        return is_silent or incident.key in self._unchecked

    def has_become_baseline(self, incident: IncidentLifecycleState, now_ms: int) -> bool:
        """Check whether ``incident``, which shows no symptom, only seems to be over."""
        if now_ms - self._relearned_ms.get(incident.key, -FADE_MS) < FADE_MS:
            self._absorbed.add(incident.key)
        return incident.key in self._absorbed or any(
            is_slowness_learned(anomaly, self._window) for anomaly in incident.anomalies
        )

    def lasting_fixes(self, now: Now) -> list[IncidentKey]:
        """Return the incidents whose fix this agent has seen last for ``PROBATION_MS``."""
        state_machine, now_ms = self._state_machine, now.monotonic_ms
        self._probation_ms = {
            it: self._probation_ms.get(it, now_ms) for it in state_machine.probation
        }
        relapsed = {
            key
            for it in state_machine.open_incidents
            for key in relapsed_incidents(state_machine, it)
        }
        return [
            key
            for key, since_ms in self._probation_ms.items()
            if now_ms - since_ms >= PROBATION_MS and key not in relapsed
        ]

    def _last_failed_job_ms(self, incident: IncidentLifecycleState, now_ms: int) -> int:
        """Return when one of an incident's workers last failed a job that it took from a queue, or 0."""
        failed_ms = self._failed_jobs_ms.get(incident.key, 0)
        logging = self._logging_services(incident)
        for service in {*causes_of(incident), *logging, incident.subject}:
            rows = self._window.checks.work_of(service, now_ms)
            is_taking = any(it.consumers and it.state is not Availability.DOWN for it in rows)
            if is_taking and any(it.state is Availability.DOWN and not it.consumers for it in rows):
                return now_ms
            if is_taking and service in logging:
                failed_ms = max(failed_ms, self._logged_ms[ServiceName(service)])
        return failed_ms

    def _has_expired_alert(self, incident: IncidentLifecycleState, now_ms: int) -> bool:
        signals = (anomaly.signal for anomaly in incident.anomalies)
        return any(
            now_ms - self._window.alert_expired_ms(signal.service) < AWAIT_SUCCESS_MS
            for signal in signals
            if signal.kind is SignalKind.ALERT
        )

    def _without_success(
        self, incident: IncidentLifecycleState
    ) -> Iterator[tuple[ServiceName, int]]:
        """Yield each service with the time of a logged fault or a stall that no success has followed."""
        for it in self._logging_services(incident):
            if self._served_ms.get(it, 0) <= (logged_ms := self._logged_ms.get(it, 0)):
                yield it, logged_ms
        yield from (
            (it, at_ms) for it in causes_of(incident) if (at_ms := self._stalled_ms.get(it))
        )

    def _progress_ms(self, service: ServiceName, now_ms: int) -> int:
        """Return when a worker or one of its queues last made progress, or 0."""
        rows = self._window.checks.work_of(service, now_ms)
        own = (it for it in rows if not it.consumers[1:])  # Another consumer may move a queue.
        return max((it.succeeded_ms for it in own), default=0)

    def _has_partial_undo(self, now_ms: int) -> bool:
        """Check whether a service still runs an undone release, and has no incident for it yet."""
        suspicions = self._window.changes.suspicions.values()
        left = [it for it in suspicions if it.is_left_behind]
        undos = filter(None, (unloaded_undo(self._window, it.service) for it in left))
        is_covered = any(it.has_incident for it in left)
        return not is_covered and any(now_ms - it.at_ms < AWAIT_WORK_MS for it in undos)

    def _last_backlog_ms(self, service: ServiceName, now_ms: int) -> int:
        rows = self._window.checks.work_of(service, now_ms)
        known_ms = self._behind_ms.get(service, 0)
        stalls = (it for it in self._window.checks.critical(now_ms) if it.service == service)
        if any(stalls) and any(it.backlog and it.state is Availability.DOWN for it in rows):
            return now_ms
        return known_ms if any(it.backlog or it.jobs for it in rows) else 0

    def _last_stall_ms(self, service: ServiceName, now_ms: int) -> int:
        rows = self._window.checks.work_of(service, now_ms)
        if any(it.state is Availability.DOWN and not it.consumers for it in rows):
            return now_ms
        stalled_ms = self._stalled_ms.get(service, 0)
        # A stall is still reported until the next run of its check.
        has_resumed = self._progress_ms(service, now_ms) > stalled_ms - STALL_LAG_MS
        return 0 if has_resumed else stalled_ms

    def _logged_failures(
        self, incident: IncidentLifecycleState, now_ms: int
    ) -> Iterator[FailedRequests]:
        failed, manifest = self._window.checks.failed_requests(now_ms), self._state_machine.manifest
        if not failed:
            return
        scope = scope_of(incident, manifest)
        others = other_scopes(incident, self._state_machine.open_incidents, manifest)
        related = scope.suspects if is_user_facing(incident, manifest) else scope.shows_at
        services = related.difference(*(it.shows_at for it in others)) | scope.causes
        onset_ms = self._findings.onsets_ms.get(incident.key, now_ms)
        for it in failed:
            if it.service in services and now_ms - it.idle_ms >= onset_ms - MAX_DETECTION_MS:
                yield it

    def _untested_failures_ms(self, incident: IncidentLifecycleState, now_ms: int) -> Iterator[int]:
        """Yield when the visits of each suspected service last failed, unless a probe has retested them.

        A probe has done so if its site has come back since, and it requests every route that failed.
        """
        checks = self._window.checks
        since_ms = self._findings.onsets_ms.get(incident.key, now_ms) - MAX_DETECTION_MS
        for service in causes_of(incident):
            failed_ms = self._failed_requests_ms[service]
            if failed_ms and (
                checks.site_recovered_ms.get(service, 0) < failed_ms
                or checks.unprobed_failure_ms(service, now_ms) >= since_ms
            ):
                yield failed_ms

    def _delayed_failures_ms(self, incident: IncidentLifecycleState, now_ms: int) -> Iterator[int]:
        """Yield when each affected service in a cloud last failed, unless its metrics show a later success."""
        checks, key, causes = self._window.checks, incident.key, set(causes_of(incident))
        if not checks.delayed:
            return
        if any(
            it.service in causes and it.is_cause and not it.check.is_reproduced
            for it in checks.critical(now_ms)
        ):
            self._direct_ms[key] = now_ms
        since_ms = self._direct_ms.get(key) or self._findings.onsets_ms.get(key, 0)
        # A store has no requests of its own.
        stores = {
            it for it in causes if it in checks.delayed and not checks.delayed[it].counts_requests
        }
        callers = (it.caller for it in self._state_machine.manifest.call if it.callee in stores)
        for traffic in filter(None, map(checks.delayed.get, (*causes, *callers))):
            for it in traffic.periods[-1:]:
                if since_ms - it.to_ms < traffic.delay_ms and (
                    it.is_failing or it.from_ms < since_ms
                ):
                    yield max(since_ms, it.to_ms)

    def _logging_services(self, incident: IncidentLifecycleState) -> set[ServiceName]:
        """Return the services whose logs opened ``incident``, unless it has other evidence too."""
        signals = [
            it.signal for it in incident.anomalies if it.likelihood_permille >= ALARM_PERMILLE
        ]
        if any(it.kind is not SignalKind.LOGS for it in signals):
            return set()
        is_checked = incident_cause(self._state_machine, incident).finding is not None
        return set() if is_checked else {it.service for it in signals}

    def _last_logged_fault_ms(self, service: ServiceName, now_ms: int) -> int:
        """Return when ``service`` last logged a known cause, or an error as part of a spike."""
        window, known_ms = self._window, self._logged_ms.get(service, now_ms)
        is_sustained = SignalId(service, SignalKind.LOGS) in onsets_ms(window, now_ms)
        spike = own_error_spike(window, service, now_ms)
        times = (
            window.last_logged_ms(service, it.template) or known_ms
            for it in window.logs(service, known_ms, now_ms)
            if (it.cause and not CAUSES[it.cause].may_be_routine)
            or (spike is not None and it.template == spike.template)
            or (is_sustained and it.level in ERROR_LEVELS)
        )
        return max(times, default=known_ms)

    def _last_success_ms(self, service: ServiceName, now_ms: int) -> int:
        """Return when a health check, site probe, call, request or job of ``service`` last succeeded, or 0."""
        window, since_ms = self._window, now_ms - WINDOW_MS
        calls = (
            step.begin_ms - series.lag_ms
            for link, series in window.links.items()
            if link[1] == service
            for step in series.steps(0, now_ms)
            if step.counts.requests > 2 * step.counts.errors
        )
        requests = (
            it.from_ms
            for it in window.checks.requests.since(since_ms)
            if service in (it.service, it.target) and it.requests > 2 * it.failed
        )
        _, healthy = window.health_ms(service)
        behind = {
            name
            for it in window.checks.sites.values()
            if it.proxy == service
            for name in it.callees
        }
        probes = (window.checks.site_recovered_ms.get(it, 0) for it in (service, *behind))
        worked_ms = self._progress_ms(service, now_ms)
        return max(
            (self._served_ms.get(service, 0), worked_ms, *healthy, *calls, *requests, *probes)
        )

    def _called_services(self, incident: IncidentLifecycleState) -> set[ServiceName]:
        """Return the services whose failed calls, in traces or request metrics, opened ``incident``."""
        signals = (it.signal for it in incident.anomalies if it.signal.kind is SignalKind.ERRORS)
        links = ((it.caller, it.service) for it in signals)
        return {
            it[1] for it in links if it in self._window.links and not self._window.is_probe_link(it)
        }

    def _last_failed_call_ms(self, service: ServiceName, now_ms: int) -> int:
        """Return when a call to ``service`` last failed, or 0 if calls have succeeded since."""
        failed_ms, served_ms = self._failed_calls_ms.get(service, 0), 0
        for series in (it for link, it in self._window.links.items() if link[1] == service):
            for step in series.steps(now_ms - WINDOW_MS, now_ms):
                if step.counts.requests > 2 * step.counts.errors:
                    served_ms = max(served_ms, step.end_ms)
                elif step.counts.requests:
                    failed_ms = max(failed_ms, step.end_ms)
        return failed_ms if failed_ms > served_ms else 0

    def _last_failed_request_ms(self, service: ServiceName, now_ms: int) -> int:
        """Return when the newest logged requests of ``service`` failed, or 0 if most succeeded.

        This shows a failure before there are enough requests for a finding.
        """
        for step in self._window.checks.requests.since(now_ms - WINDOW_MS):
            if step.target == service:
                return step.at_ms if step.requests <= 2 * step.failed else 0
        return self._failed_requests_ms.get(service, 0)
