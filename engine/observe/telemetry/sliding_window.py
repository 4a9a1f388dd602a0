"""One agent's sliding window of the last two minutes of fleet telemetry. No I/O.

All input is checked against the manifest. Unknown links and services are dropped and counted, so no
label or log line can choose the target of an action. All buffers have a fixed size.

The window tracks each source's freshness. A source is stale if it used to report and has stopped;
one that never reported is missing only if it is required. An agent abstains when it has no current
data.
"""

from collections import defaultdict, deque
from collections.abc import Collection
from typing import TYPE_CHECKING, assert_never

import msgspec

from engine.core.lifecycle import (
    CLEAN_EXIT,
    NOT_RUN_YET,
    ON_DEMAND,
    STARTING_STATES,
    UNEXPECTED_EXIT,
    ActionHold,
    ObservedLifecycle,
    ProcessLifecycle,
    ProcessLifecycleState,
    with_error_response,
    with_healthy_response,
    with_orchestrator_report,
    with_served_request,
    with_timeout,
)
from engine.core.stats.exhaustion_forecasts import ExhaustionForecaster
from engine.core.types import ChangeInitiator as Who
from engine.core.types import ServiceName, SignalKind
from engine.observe.fleet.manifest import Manifest, ServiceStatus
from engine.observe.telemetry.active_anomalies import AnomalySource
from engine.observe.telemetry.cadence import EVERY_SECOND, Cadence
from engine.observe.telemetry.change_reports import ChangeReports
from engine.observe.telemetry.check_results import CheckResults
from engine.observe.telemetry.cpu_starvation import CpuStarvation
from engine.observe.telemetry.firing_alerts import LATE_MS, FiringAlerts
from engine.observe.telemetry.history import History
from engine.observe.telemetry.observations_to_records import MAX_LINES, level_of, levels_of, line_of
from engine.observe.telemetry.probe_failures import PROBE, TIMEOUT, CheckFailures, status_reason
from engine.observe.telemetry.provenance import Provenance
from engine.observe.telemetry.records import LogRecord, MetricPoint, TraceSpan
from engine.observe.telemetry.samples import USERS as USERS
from engine.observe.telemetry.samples import (
    AlertObservation,
    ChangesObservation,
    ChecksObservation,
    HealthCheckResult,
    HealthObservation,
    LinkObservation,
    LogObservation,
    MissedScrape,
    Observation,
    RelayMarker,
    ServiceMetricsObservation,
    StatusObservation,
    TargetObservation,
    UsageObservation,
)
from engine.observe.telemetry.samples import health_source_name as health_source_name
from engine.observe.telemetry.samples import probe_source_name as probe_source_name
from engine.observe.telemetry.series import LinkSeries
from engine.observe.telemetry.severity import is_frame, names_exception
from engine.observe.telemetry.stacks import introduces_next_line, is_named_as_cause
from engine.observe.telemetry.target_readings import TargetReadings
from engine.observe.telemetry.waiting_connections import WaitingConnections

if TYPE_CHECKING:
    from collections.abc import Sized

STALE_MS = 4_000
"""A source without data for this long (four scrapes) is stale."""
SAME_INSTANCE_MS = 500
"""Start times that differ by at most this much belong to the same process instance."""
UNKNOWN_CALLER = ""
"""Caller name for calls that only the callee reports."""
IMPLICIT_CALLERS = frozenset({UNKNOWN_CALLER, USERS})
"""Callers that need not be listed in the manifest."""
CHECK_VALID_MS = 900_000
"""How long a probe or health check result stays valid. The next check always comes sooner."""
USAGE_VALID_MS = 11_000
"""How long a reading of resource usage stays valid: two sampling intervals."""
MAX_ANSWERS = 128
MAX_CACHED_LOG_COUNTS = 128
MAX_LOG_ROWS = 512
"""Maximum number of (second, level, template) rows per service."""
MAX_MISSES = 512
MAX_COUNTED = 16
"""Maximum number of readings of a service's own counters."""
MAX_UNLISTED_SERVICES = 64
MAX_SAMPLES = 3_000_000
"""Maximum number of samples of all metrics: about 100 MB per process for 20,000 series."""
_OWN_ERRORS = frozenset(map(status_reason, (500, 501)))
"""Responses of a running application. A proxy, or a service that is warming up, sends 502, 503 or 504."""
ERROR_LINES_MS = 5_000
"""An error that is logged twice within this period belongs to the requests that fail now."""
_DOWN = frozenset({ProcessLifecycleState.DEAD, ProcessLifecycleState.QUIT})
Link = tuple[str, ServiceName]


class LogCount(msgspec.Struct, frozen=True):
    """How many lines of one log template a service logged during a time range."""

    level: str
    template: str
    count: int
    cause: str = ""
    """ID of the known cause that these lines report, or empty."""
    relayed: bool = False
    """Whether all of these lines came through the relay."""


class UnlistedService(msgspec.Struct):
    """A service that the orchestrator reports but the manifest does not list."""

    status: ServiceStatus
    since_ms: int


class SlidingWindow:
    """The recent telemetry of one agent: calls, health checks, status, logs and alerts."""

    def __init__(
        self,
        manifest: Manifest,
        *,
        watch: AnomalySource | None = None,
        cadence: Cadence | None = None,
        is_rehearsal: bool = False,
    ) -> None:
        """Create an empty sliding window for the telemetry of the services in ``manifest``.

        ``cadence`` has the intervals that the sources declare. Without it, the window has
        the demo shop's cadence and is a rehearsal. An anomaly detector can be attached (``watch``).
        """
        self.watch = watch
        """Anomaly detector for metrics, spans and log lines, or None if its results are not needed."""
        self.manifest = manifest
        self.unknown_dropped = 0
        """Number of observations dropped because they named something outside the manifest."""
        self.late_dropped = 0
        """Number of observations dropped because they were not newer than the stored data."""
        names = [spec.name for spec in manifest.service]
        self._links: dict[Link, LinkSeries] = {
            (call.caller, call.callee): LinkSeries() for call in manifest.call
        }
        self._health: dict[ServiceName, deque[HealthObservation]] = {
            name: deque(maxlen=MAX_ANSWERS) for name in names
        }
        self._alive: dict[ServiceName, deque[tuple[int, bool]]] = {
            name: deque(maxlen=MAX_ANSWERS) for name in names
        }
        self._latest_metrics: dict[ServiceName, ServiceMetricsObservation] = {}
        self._counted: defaultdict[ServiceName, deque[ServiceMetricsObservation]] = defaultdict(
            lambda: deque(maxlen=MAX_COUNTED)
        )
        self._logs: dict[ServiceName, deque[LogObservation]] = {
            name: deque(maxlen=MAX_LOG_ROWS) for name in names
        }
        self._log_counts: dict[tuple[str, int, int], list[LogCount]] = {}
        """Results of ``logs`` since the last new line. Many rules ask for the same period."""
        self._statuses: dict[ServiceName, ServiceStatus] = {}
        self._status_ms: dict[ServiceName, int] = {}
        """Time of the orchestrator's latest status for each service."""
        self._halted_ms: dict[ServiceName, int] = {}
        """Since when each service's process has been suspended by a signal."""
        self._out_of_files_ms: dict[str, int] = {}
        """The time of each service's latest reading of open files, if that was at the limit."""
        self._lives: dict[ServiceName, ObservedLifecycle] = {}
        self._waiting: defaultdict[ServiceName, WaitingConnections] = defaultdict(
            WaitingConnections
        )
        self._newcomers: dict[ServiceName, UnlistedService] = {}
        self._first_ms: int | None = None
        self.cadence = EVERY_SECOND if cadence is None else cadence
        self.is_rehearsal = is_rehearsal or cadence is None
        """Whether the fleet is the demo shop, into which drills inject the same faults again and again."""
        self._misses: deque[MissedScrape] = deque(maxlen=MAX_MISSES)
        self._doubted: dict[str, int] = {}
        """Time of each source's latest missed scrape."""
        self.outlook = ExhaustionForecaster()
        """Forecasts of resource exhaustion."""
        calls = [(call.caller, call.callee) for call in manifest.call]
        self.history = History(names, calls, max_total_samples=MAX_SAMPLES)
        """The longer history of metrics, usage, spans and log lines that diagnosis uses."""
        self._alerts = FiringAlerts(names)
        self.targets = TargetReadings()
        self._alert_delays_ms: dict[str, int] = {}
        """By service, the longest delay of an alert that has fired. It outlasts the alert."""
        self._listens_ms = 0
        """Time of the first ``forget_alerts`` call, which marks the start of monitoring."""
        self.check_failures = CheckFailures()
        """The current failure reasons of the probe and the health checks."""
        self.checks = CheckResults()
        """The findings of the direct checks, and the request counts from access logs."""
        self.unrelated: frozenset[ServiceName] = frozenset()
        """The muted services on which no open incident depends. Their failures are not evidence."""
        self.muted_lines: dict[ServiceName, set[str]] = {}
        """By service, the templates about a muted dependency, which must not hide the cause of another error."""
        self.changes = ChangeReports()
        """The recent changes to services, with their readings and the services' states."""
        self.own_time = CpuStarvation()
        """Tracks whether this agent was starved of CPU."""
        self.provenance = Provenance()
        """Tracks which recent data came through the relay."""

    def follow(self, manifest: Manifest) -> None:
        """Switch to a new manifest, keeping the data of the services that remain."""
        self.manifest = manifest
        names = [spec.name for spec in manifest.service]
        for name in self._health.keys() - set(names):
            self.history.forget(name)
            self.check_failures.forget(name)
            self._out_of_files_ms.pop(name, None)
            self._doubted.pop(health_source_name(name), None)
        calls = [(call.caller, call.callee) for call in manifest.call]
        others = {it for it in self._links if it[0] in IMPLICIT_CALLERS and it[1] in names}
        self._links = {it: self._links.get(it) or LinkSeries() for it in (*calls, *sorted(others))}
        self._health = {it: self._health.get(it) or deque(maxlen=MAX_ANSWERS) for it in names}
        self._alive = {it: self._alive.get(it) or deque(maxlen=MAX_ANSWERS) for it in names}
        self._logs = {it: self._logs.get(it) or deque(maxlen=MAX_LOG_ROWS) for it in names}
        self._log_counts.clear()
        self._alerts.follow(names)
        per_service_maps = (
            *(self._latest_metrics, self._counted, self._statuses, self._status_ms, self._lives),
            self._halted_ms,
        )
        for kept in (*per_service_maps, self._waiting):
            for name in kept.keys() - set(names):
                del kept[name]
        self._newcomers = {k: v for k, v in self._newcomers.items() if k not in self._health}
        if (self.history.services, self.history.known_calls) != (tuple(names), tuple(calls)):
            self.history.services, self.history.known_calls = tuple(names), tuple(calls)
            if self.watch is not None:
                self.watch.follow(names, calls)

    def reset(self, fresh: SlidingWindow) -> None:
        """Replace all stored telemetry and state with that of the given new sliding window.

        This happens in place, so that existing references to this window stay valid. The sources'
        declared cadence remains.
        """
        vars(self).update(
            vars(fresh), cadence=fresh.cadence if any(fresh.cadence) else self.cadence
        )

    # --- Input ------------------------------------------------------------------------------------

    def add(self, seen: Observation) -> None:  # noqa: C901 - One case for each type.
        """Store one telemetry observation in the sliding window.

        An observation that names an unknown service or is out of order is counted as dropped.
        """
        self.provenance.note(seen)
        match seen:
            case LinkObservation():
                self._add_link(seen)
            case HealthObservation():
                if self._add_to(self._health, seen):
                    self.check_failures.note(seen)
                    self._add_answer(seen)
            case LogObservation():
                self._add_lines(seen)
            case ServiceMetricsObservation():
                self._add_service(seen)
            case StatusObservation():
                self._add_status(seen)
            case AlertObservation():
                self._add_alert(seen)
            case UsageObservation():
                self._add_level(seen)
            case ChecksObservation():
                self._add_checks(seen)
            case ChangesObservation():
                self.changes.add(seen.report, seen.at_ms, self.manifest)
            case TargetObservation():
                self.targets.add(seen)
            case MissedScrape():
                self._misses.append(seen)
                self._doubted[seen.source] = seen.at_ms
            case RelayMarker():
                pass  # Only used for provenance, above.
            case _:
                assert_never(seen)

    def _add_checks(self, seen: ChecksObservation) -> None:
        for step in self.checks.add(seen.report, seen.at_ms, self.manifest):
            target = ServiceName(step.target)
            if step.requests > step.failed and target in self._lives:
                self._lives[target] = with_served_request(self._lives[target], step.at_ms)
            if step.internal_errors:
                self._note_error(target, status_reason(500), step.from_ms, step.at_ms)
        if self._first_ms is None and not self.cadence.calls_ms:
            self._first_ms = seen.at_ms

    def _add_service(self, seen: ServiceMetricsObservation) -> None:
        name = ServiceName(seen.service)
        if name in self._health:
            self._latest_metrics[name] = seen
            self._counted[name].append(seen)
        else:
            self.unknown_dropped += 1

    def _add_lines(self, seen: LogObservation) -> None:
        if not self._add_to(self._logs, seen):
            return
        self._log_counts.clear()
        if self.history.logs_from_s is None and not self.cadence.calls_ms:
            # The logs were followed from the start; they were just empty.
            self.history.logs_from_s = (self._first_ms or seen.at_ms) / 1_000
        self._keep(seen, min(seen.count, MAX_LINES))

    def _add_link(self, seen: LinkObservation) -> None:
        link = (seen.caller, ServiceName(seen.callee))
        series = self._links.get(link)
        if series is None and seen.caller in IMPLICIT_CALLERS and seen.callee in self._health:
            series = self._links[link] = LinkSeries()
        if series is None:
            self.unknown_dropped += 1
        elif not series.add(seen):
            self.late_dropped += 1
        else:
            series.excuses_lateness = self.own_time.is_short(seen.at_ms)
            self.check_failures.note(seen)
            self._add_page(link, series)
            self._note_error(link[1], seen.reason, seen.at_ms, seen.at_ms)
            if self._first_ms is None:
                self._first_ms = seen.at_ms

    def _add_to[Seen: (HealthObservation, LogObservation)](
        self, rings: dict[ServiceName, deque[Seen]], seen: Seen
    ) -> bool:
        ring = rings.get(ServiceName(seen.service))
        if ring is None:
            self.unknown_dropped += 1
            return False
        if ring and seen.at_ms < ring[-1].at_ms:
            self.late_dropped += 1
            return False
        ring.append(seen)
        if self._first_ms is None and not self.cadence.calls_ms:
            self._first_ms = seen.at_ms  # This may be the fleet's only telemetry.
        return True

    def _keep(
        self, record: MetricPoint | LogObservation | LogRecord | TraceSpan, times: int = 1
    ) -> None:
        self.history.add(record, times)
        if self.watch is not None and self.history.reader is None:
            # The built-in detector subscribes to the history. Third-party detectors expect records.
            self.watch.take(
                line_of(record) if isinstance(record, LogObservation) else record, times
            )

    def remember(self, record: MetricPoint | LogRecord | TraceSpan) -> None:
        """Add a raw metric point, log record or span to the longer history that diagnosis uses."""
        if record.service in self._health:
            self._keep(record)
            if self._first_ms is None and not self.cadence.calls_ms:
                self._first_ms = round(record.t * 1_000)
        else:
            self.unknown_dropped += 1

    def _add_alert(self, seen: AlertObservation) -> None:
        if not self._alerts.has_room_for(seen):
            self.unknown_dropped += 1
        elif not self._alerts.add(seen):
            self.late_dropped += 1
        elif seen.firing and seen.delay_ms > self._alert_delays_ms.get(seen.service, 0):
            self._alert_delays_ms[seen.service] = seen.delay_ms

    def forget_alerts(self, now_ms: int) -> None:
        """Expire alerts that were not repeated in time, in case no "resolved" notification arrives."""
        self._listens_ms = self._listens_ms or now_ms
        self._alerts.forget(now_ms)

    def _add_level(self, seen: UsageObservation) -> None:
        if seen.service not in self._health:
            self.unknown_dropped += 1
            return
        if seen.kind is SignalKind.FILES and not seen.relayed:
            self._out_of_files_ms[seen.service] = seen.at_ms if seen.share >= 1 else 0
        if self.outlook.add(seen.at_ms / 1_000, seen.service, seen.kind, seen.share):
            self._keep(level_of(seen))
            if self._first_ms is None and not self.cadence.calls_ms:
                self._first_ms = seen.at_ms

    def _add_status(self, seen: StatusObservation) -> None:
        if self._first_ms is None and not (self._links and self.cadence.calls_ms):
            self._first_ms = seen.at_ms
        for status in map(self._with_job_exit, seen.status.services):
            ring = self._alive.get(status.name)
            if ring is None:
                self.unknown_dropped += 1
                self._meet(status, seen.at_ms)
            elif seen.at_ms <= self._status_ms.get(status.name, -1):
                self.late_dropped += 1
            else:
                if ring and ring[-1][1] and _has_crashed(self._statuses[status.name], status):
                    # It crashed and restarted between two polls. Record that as two "down"
                    # statuses.
                    ring += [(seen.at_ms - 2, False), (seen.at_ms - 1, False)]
                self._status_ms[status.name] = seen.at_ms
                self._statuses[status.name] = status
                if not status.halted:
                    self._halted_ms.pop(status.name, None)
                else:
                    self._halted_ms.setdefault(status.name, seen.at_ms)
                self._waiting[status.name].record(seen.at_ms, status.unanswered)
                ring.append((seen.at_ms, self._is_there(status, seen.at_ms)))
                self._note_proxied_error(status.name, seen.at_ms)
                for level in levels_of(seen.at_ms, status):
                    self._add_level(level)

    def _with_job_exit(self, status: ServiceStatus) -> ServiceStatus:
        """Count a clean exit as expected if the settings declare the service a job."""
        spec = self.manifest.spec(status.name) if status.exit == UNEXPECTED_EXIT else None
        if spec is None or not spec.job or status.life is None:
            return status
        life = msgspec.structs.replace(status.life, state=ProcessLifecycleState.ENDED)
        return msgspec.structs.replace(status, exit=CLEAN_EXIT, life=life)

    def _is_there(self, status: ServiceStatus, at_ms: int) -> bool:
        """Update a service's lifecycle and check whether it is alive or is expected to be down.

        It is expected to be down after it has finished its work or during a manual restart or deployment.
        """
        life = status.life if status.life is not None else self._untold_life(status)
        if life is None:
            self._lives.pop(status.name, None)
            return status.alive
        has_health_check = self.has_health_checks(status.name)
        is_server = has_health_check or self.manifest.is_server(status.name)
        if (
            life.state is ProcessLifecycleState.ENDED
            and is_server
            and status.exit not in (NOT_RUN_YET, ON_DEMAND)
        ):
            life = msgspec.structs.replace(life, state=ProcessLifecycleState.QUIT)
        if self._is_stopped_by_upgrade(status, life):
            life = msgspec.structs.replace(
                life, state=ProcessLifecycleState.STOPPED, by=Who.DEPLOYMENT
            )
        # After the swarm's own action, only the service's own health check shows whether it worked.
        is_checked = has_health_check or (
            life.by is not Who.SWARM and self._is_checked_indirectly(status.name)
        )
        known = self._lives.get(status.name)
        view = with_orchestrator_report(known, life, at_ms, has_health_check=is_checked)
        newest = self._health[status.name][-1] if has_health_check else None
        if newest is not None and newest.answer is HealthCheckResult.HEALTHY:
            # The check may have passed before this instance was reported, and the next one may be
            # far off.
            probed_ms = newest.at_ms - newest.took_ms
            view = with_healthy_response(view, probed_ms, newest.at_ms, is_timed=False)
        self._lives[status.name] = view
        # A container that is waiting to start has not crashed, however long it waits.
        is_waiting = (
            life.hold is ActionHold.DEPLOYMENT and life.state in STARTING_STATES and not life.again
        )
        return status.alive or is_waiting or view.is_excused(at_ms)

    def _is_stopped_by_upgrade(self, status: ServiceStatus, life: ProcessLifecycle) -> bool:
        """Check whether a service went down during a package upgrade, whose scripts may bypass the orchestrator."""
        if life.hold is not ActionHold.UPGRADE or life.state not in _DOWN or life.again:
            return False
        known, spec = self._lives.get(status.name), self.manifest.spec(status.name)
        was_down = known is not None and known.life.state in _DOWN
        return not was_down and not (spec is not None and spec.job)

    def _untold_life(self, status: ServiceStatus) -> ProcessLifecycle | None:
        """Infer a service's lifecycle state from its process start time, if the orchestrator gives none."""
        process_instance = status.process_instance
        if (
            self.is_rehearsal
            or not status.alive
            or process_instance is None
            or not process_instance.started_ms
        ):
            return None
        again = bool(status.last_exit)
        return ProcessLifecycle(
            ProcessLifecycleState.STARTING,
            process_instance.started_ms,
            again=again,
            up_ms=process_instance.started_ms,
        )

    def _is_checked_indirectly(self, service: ServiceName) -> bool:
        """Check whether a health check of a caller, or the probe, also exercises ``service``."""
        callers = self.manifest.callers_of(service)
        pages = ((USERS, it) for it in (service, *callers))
        return any(map(self.has_health_checks, callers)) or any(
            it in self._links and self.is_probe_link(it) for it in pages
        )

    def _add_answer(self, seen: HealthObservation) -> None:
        service = ServiceName(seen.service)
        if seen.answer is HealthCheckResult.HEALTHY:
            ring = self._health[service]
            before_ms = ring[-2].at_ms if len(ring) > 1 else None
            self._serves(service, seen.at_ms - seen.took_ms, seen.at_ms, before_ms)
        self._note_error(service, seen.reason, seen.at_ms - seen.took_ms, seen.at_ms)

    def _note_error(self, service: ServiceName, reason: str, requested_ms: int, at_ms: int) -> None:
        view = self._lives.get(service)
        if view is not None and reason in _OWN_ERRORS:
            self._lives[service] = with_error_response(view, requested_ms, at_ms)
        if reason == TIMEOUT:
            for name, it in self._lives.items():
                if name == service or service in self.manifest.callers_of(name):
                    self._lives[name] = with_timeout(it, at_ms)

    def _note_proxied_error(self, service: ServiceName, now_ms: int) -> None:
        """Mark ``service`` as started if the synthetic probe gets its errors through a proxy.

        That is assumed if the service logs repeated errors and its callers log none. A caller that
        could not reach the service would log an error itself.
        """
        view, spec = self._lives.get(service), self.manifest.spec(service)
        if view is None or view.erring_ms or not view.is_coming(now_ms):
            return
        callers = self.manifest.callers_of(service)
        failed_ms = [
            it.at_ms
            for it in self.check_failures.current(now_ms)
            if it.check == PROBE and it.reason in _OWN_ERRORS and it.service in callers
        ]
        if not failed_ms or spec is None or spec.kind != "http" or spec.job:
            return
        since_ms = max(view.life.since_ms + 1, now_ms - ERROR_LINES_MS)

        def error_counts(name: str) -> list[int]:
            lines = self.logs(name, since_ms, now_ms)
            return [it.count for it in lines if it.level in ("error", "critical")]

        awaits_dependency = any(
            name != service and it.is_worked_on(now_ms)
            for name, it in self._lives.items()
            if service in self.manifest.callers_of(name)
        )
        is_repeated = max(error_counts(service), default=0) > 1
        if is_repeated and not awaits_dependency and not any(map(error_counts, callers)):
            self._lives[service] = with_error_response(view, max(failed_ms), now_ms)

    def _add_page(self, link: Link, series: LinkSeries) -> None:
        """Mark the user-facing service as serving if this agent's latest probe request succeeded."""
        newest = series.newest if self.is_probe_link(link) else None
        if newest is not None and newest.counts.requests and not newest.counts.errors:
            requested_ms = newest.end_ms - newest.counts.busy_ms
            self._serves(link[1], requested_ms, newest.end_ms, newest.begin_ms)

    def _serves(
        self, service: ServiceName, requested_ms: int, at_ms: int, before_ms: int | None
    ) -> None:
        """Mark ``service`` as serving, along with its dependencies that have no health check.

        ``before_ms`` is the time of the previous result.
        """
        for name in dict.fromkeys((service, *self.manifest.dependencies_of(service))):
            view = self._lives.get(name)
            if view is None or (name != service and self.has_health_checks(name)):
                continue
            # With checks a minute apart, the startup time is known only if an earlier check ran
            # during startup.
            is_timed = self.cadence.health_ms > 0 or (before_ms or 0) > view.life.since_ms
            self._lives[name] = with_healthy_response(view, requested_ms, at_ms, is_timed=is_timed)

    def _meet(self, status: ServiceStatus, at_ms: int) -> None:
        known = self._newcomers.get(status.name)
        if known is not None:
            known.status = status
        elif status.alive and len(self._newcomers) < MAX_UNLISTED_SERVICES:
            self._newcomers[status.name] = UnlistedService(status, at_ms)
        if known is not None and not status.alive:
            del self._newcomers[status.name]

    @property
    def newcomers(self) -> list[UnlistedService]:
        """Services that the orchestrator reports but the manifest does not list, oldest first."""
        return list(self._newcomers.values())

    # --- Queries: freshness -----------------------------------------------------------------------

    def links_age_ms(self, now_ms: int) -> int | None:
        """Return the age of the newest call counts between any two services, or None if there are none."""
        newest = max((series.last_ms or 0 for series in self._links.values()), default=0)
        return max(0, now_ms - newest) if newest else None

    def status_age_ms(self, now_ms: int, service: str | None = None) -> int | None:
        """Return the age of the orchestrator's latest status report, or None if there is none.

        If ``service`` is given, only reports on that service count.
        """
        if service is None:
            last_seen_ms = max(self._status_ms.values(), default=None)
        else:
            last_seen_ms = self._status_ms.get(ServiceName(service))
        return None if last_seen_ms is None else max(0, now_ms - last_seen_ms)

    def has_status_after(self, service: str, at_ms: int) -> bool:
        """Check whether the latest status of ``service`` arrived after ``at_ms``."""
        return self._status_ms.get(ServiceName(service), 0) > at_ms

    def knows_status(self, service: str, now_ms: int) -> bool:
        """Check whether the status of ``service`` is current, not stale."""
        age_ms = self.status_age_ms(now_ms, service)
        return age_ms is not None and age_ms <= STALE_MS

    def is_probe_link(self, link: Link) -> bool:
        """Check whether the (caller, callee) pair ``link`` counts this agent's own probe requests.

        These are its requests to the user-facing URL. A probe based on a Prometheus query does not count.
        """
        if link[0] != USERS:
            return False
        newest = self._links[link].newest
        return newest is None or newest.counts.requests <= 1

    def is_link_current(self, link: Link, now_ms: int) -> bool:
        """Check whether the call counts for the (caller, callee) pair ``link`` are up to date."""
        last_seen_ms = self._links[link].last_ms
        max_age_ms = CHECK_VALID_MS if self.is_probe_link(link) else STALE_MS
        return last_seen_ms is not None and now_ms - last_seen_ms <= max_age_ms

    def lag_ms(self, services: Collection[ServiceName]) -> int:
        """Return the largest reporting delay of calls to ``services``."""
        return max(
            (s.lag_ms for (_, callee), s in self._links.items() if callee in services), default=0
        )

    def source_delay_ms(self, services: Collection[ServiceName]) -> int:
        """Return how late the slowest source shows the recovery of ``services`` and their callers."""
        names = {*services}.union(*map(self.manifest.callers_of, services))
        polled = (it.delay_ms + it.rollout_ms for it in map(self.checks.delayed.get, names) if it)
        return max((*polled, *(self._alert_delays_ms.get(it, 0) for it in names)), default=0)

    def is_stale(self, now_ms: int) -> bool:
        """Check whether this agent lacks current telemetry about the monitored services.

        The demo shop needs a fresh status and fresh call counts (only the status if the manifest
        has no calls). A user's fleet is stale only if its status has stopped and no call counts,
        probe or health check have current data. Traffic may stop at night, and alerts may be the
        only configured source.
        """
        status_ms, links_ms = self.status_age_ms(now_ms), self.links_age_ms(now_ms)
        if self.cadence.status_ms:
            ages = [status_ms, links_ms] if self._links and self.cadence.calls_ms else [status_ms]
            return any(age is None or age > STALE_MS for age in ages)
        lost = status_ms is not None and status_ms > STALE_MS
        if not lost or (links_ms is not None and links_ms <= STALE_MS):
            return False
        # An agent with a working probe still has current data.
        if any(self.is_probe_link(it) and self.is_link_current(it, now_ms) for it in self._links):
            return False
        return not any(
            it and now_ms - it[-1].at_ms <= CHECK_VALID_MS for it in self._health.values()
        )

    def watched_ms(self, now_ms: int) -> int:
        """Return how long this agent has been receiving telemetry, or 0 if none has arrived yet."""
        return 0 if self._first_ms is None else max(0, now_ms - self._first_ms)

    def misses(self, from_ms: int, to_ms: int) -> int:
        """Return the number of missed scrapes in ``from_ms..to_ms``."""
        return sum(from_ms <= missed.at_ms <= to_ms for missed in self._misses)

    # --- Queries: observations --------------------------------------------------------------------

    @property
    def links(self) -> dict[Link, LinkSeries]:
        """The recent call counts of every (caller, callee) pair, in manifest order."""
        return self._links

    def status(self, service: str) -> ServiceStatus | None:
        """Return the orchestrator's latest status of ``service``."""
        return self._statuses.get(ServiceName(service))

    def life(self, service: str) -> ObservedLifecycle | None:
        """Return the lifecycle state of ``service``, or None if it is not tracked."""
        return self._lives.get(ServiceName(service))

    def keeps_waiting(self, service: str, now_ms: int) -> bool:
        """Check whether more connections than usual are waiting for a response from ``service``."""
        known = self._waiting.get(ServiceName(service))
        return known is not None and known.is_unusual and self.knows_status(service, now_ms)

    def waits_for(self, service: str) -> tuple[ServiceName, ...]:
        """Return the fleet services whose responses ``service`` is currently waiting for."""
        status = self.status(service)
        awaited = status.waits_for if status is not None else ()
        return tuple(it for it in awaited if it in self._health)

    def is_out_of_files(self, service: str, now_ms: int) -> bool:
        """Check whether the current process of ``service`` has just been seen at its limit of open files."""
        status, at_ms = self.status(service), self._out_of_files_ms.get(service, 0)
        started_ms = status.process_instance.started_ms if status and status.process_instance else 0
        return at_ms > max(started_ms, now_ms - USAGE_VALID_MS, 0)

    def is_halted(self, service: str, now_ms: int) -> bool:
        """Check whether the process of ``service`` is suspended by a signal."""
        status = self.status(service)
        return status is not None and status.halted and self.knows_status(service, now_ms)

    def halted_for_ms(self, service: str, now_ms: int) -> int:
        """Return how long the process of ``service`` has been suspended by a signal, or 0."""
        since_ms = self._halted_ms.get(ServiceName(service), now_ms)
        return now_ms - since_ms if self.is_halted(service, now_ms) else 0

    def changed_ms(self, service: str, since_ms: int) -> int | None:
        """Return when the latest release of ``service`` went live, if that was after ``since_ms``.

        Return None otherwise, and also if it is the only known release.
        """
        status = self.status(service)
        if status is None or len(status.changes) < 2:
            return None
        live_ms = status.changes[-1].live_since_ms
        return live_ms if live_ms > since_ms else None

    def latest_metrics(self, service: str) -> ServiceMetricsObservation | None:
        """Return the latest metrics that ``service`` reported about itself."""
        return self._latest_metrics.get(ServiceName(service))

    def served(self, service: str, since_ms: int) -> tuple[int, int] | None:
        """Return the request and error counts that ``service`` has reported since ``since_ms``.

        Return None if it reports no counts or has restarted.
        """
        samples = [it for it in self._counted.get(ServiceName(service), ()) if it.at_ms >= since_ms]
        if len(samples) < 2 or samples[0].started_ms != samples[-1].started_ms:
            return None
        return samples[-1].requests - samples[0].requests, samples[-1].errors - samples[0].errors

    def busy_ms(self, service: str, since_ms: int) -> float | None:
        """Return the mean request duration that ``service`` has reported since ``since_ms``.

        Return None if it reports no durations, has served no requests or has restarted.
        """
        served = self.served(service, since_ms)
        samples = [it for it in self._counted.get(ServiceName(service), ()) if it.at_ms >= since_ms]
        if served is None or served[0] <= 0 or not samples[-1].busy_ms:
            return None
        return (samples[-1].busy_ms - samples[0].busy_ms) / served[0]

    def dead_for(self, service: str, now_ms: int, back_ms: int = 0) -> tuple[int, int]:
        """Return how many status reports in a row show ``service`` as down, and for how many ms.

        Both are 0 if the status is stale. A service that has been up again for less than
        ``back_ms`` still counts as down.
        """
        count, since_ms = 0, now_ms
        if service in self.unrelated or not self.knows_status(service, now_ms):
            return 0, 0
        for at_ms, alive in reversed(self._alive.get(ServiceName(service), ())):
            if alive and (count or now_ms - at_ms >= back_ms):
                break
            if not alive:
                count, since_ms = count + 1, at_ms
        return count, max(0, now_ms - since_ms)

    @property
    def alerts_last_ms(self) -> int:
        """The time after which an external alert expires unless its sender repeats it."""
        return self._alerts.last_ms

    @alerts_last_ms.setter
    def alerts_last_ms(self, last_ms: int) -> None:
        self._alerts.last_ms = last_ms

    def alerts(self, service: str) -> list[AlertObservation]:
        """Return the firing alerts of ``service``, each as first reported, oldest first."""
        return self._alerts.about(service)

    def alert_expired_ms(self, service: str) -> int:
        """Return when an alert of ``service`` last expired instead of being resolved, or 0."""
        return self._alerts.expired_ms.get(service, 0)

    def ended_alerts(self, service: str) -> list[str]:
        """Return the fingerprints of the ended alerts of ``service``, oldest first."""
        return self._alerts.ended(service)

    def has_received_all_alerts(self, now_ms: int) -> bool:
        """Check whether this agent has run long enough to have received every alert that is firing.

        Senders such as Alertmanager resend firing alerts at a fixed interval.
        """
        return 0 < self._listens_ms <= now_ms - self.alerts_last_ms - LATE_MS

    def is_unasked(self, question: str, now_ms: int) -> bool:
        """Check whether the named probe or health check appears not to be running.

        That is so if this agent has been running for 15 minutes and has no missed result from that
        check in that time.
        """
        listens = 0 < self._listens_ms <= now_ms - CHECK_VALID_MS
        return listens and now_ms - self._doubted.get(question, 0) > CHECK_VALID_MS

    def has_health_checks(self, service: str) -> bool:
        """Check whether ``service`` has any health check results."""
        return bool(self._health.get(ServiceName(service), ()))

    def last_answer_ms(self, service: str) -> int:
        """Return the time of the newest health check of ``service``, or 0 if there is none."""
        ring = self._health.get(ServiceName(service), ())
        return ring[-1].at_ms if ring else 0

    def answers(self, service: str, from_ms: int, to_ms: int) -> list[HealthCheckResult]:
        """Return the health check results of ``service`` in ``from_ms..to_ms``, oldest first.

        Outside the demo shop, the agents take turns to run checks, so the range may have no result.
        The latest result is then returned instead, if it is still valid.
        """
        ring = self._health.get(ServiceName(service), ())
        found = [seen.answer for seen in ring if from_ms <= seen.at_ms <= to_ms]
        if (
            found
            or self.cadence.health_ms
            or not ring
            or not to_ms - CHECK_VALID_MS <= ring[-1].at_ms <= to_ms
        ):
            return found
        return [ring[-1].answer]

    def bad_answers(self, service: str, since_ms: int, now_ms: int) -> list[HealthCheckResult]:
        """Return the results of the health checks that ``service`` has failed in a row, newest first.

        Only checks after ``since_ms`` count.
        """
        found: list[HealthCheckResult] = []
        if service in self.unrelated:
            return found
        since_ms = max(since_ms, now_ms - CHECK_VALID_MS)
        for seen in reversed(self._health.get(ServiceName(service), ())):
            if seen.answer is HealthCheckResult.HEALTHY or seen.at_ms <= since_ms:
                break
            found.append(seen.answer)
        return found

    def has_passed_health_check(self, service: str, since_ms: int) -> bool:
        """Check whether the latest health check of ``service`` succeeded and ran after ``since_ms``.

        The result is True if there is no health check, and False if the check has never succeeded.
        """
        ring = self._health.get(ServiceName(service), ())
        if not ring:
            return health_source_name(service) not in self._doubted
        return ring[-1].answer is HealthCheckResult.HEALTHY and ring[-1].at_ms > since_ms

    def waited_ms(self, service: str, from_ms: int, to_ms: int) -> list[int]:
        """Return the response times of the successful health checks in ``from_ms..to_ms``."""
        ring = self._health.get(ServiceName(service), ())
        healthy_checks = (seen for seen in ring if seen.answer is HealthCheckResult.HEALTHY)
        return [seen.took_ms for seen in healthy_checks if from_ms <= seen.at_ms <= to_ms]

    def alive_since(self, service: str, from_ms: int, to_ms: int) -> list[bool]:
        """Return whether ``service`` was up in each status report in ``from_ms..to_ms``, oldest first."""
        ring = self._alive.get(ServiceName(service), ())
        return [alive for at_ms, alive in ring if from_ms <= at_ms <= to_ms]

    def health_ms(self, service: str) -> tuple[list[int], list[int]]:
        """Return the times when ``service`` was down or unhealthy, and the times when it was healthy."""
        name = ServiceName(service)
        unhealthy_ms = [at_ms for at_ms, alive in self._alive.get(name, ()) if not alive]
        healthy_ms = list[int]()
        for seen in self._health.get(name, ()):
            (healthy_ms if seen.answer is HealthCheckResult.HEALTHY else unhealthy_ms).append(
                seen.at_ms
            )
        return unhealthy_ms, healthy_ms

    def logged_ms(self, service: str) -> int:
        """Return the time of the latest log line of ``service``, or 0 if there is none."""
        ring = self._logs.get(ServiceName(service), ())
        return ring[-1].at_ms if ring else 0

    def last_logged_ms(self, service: str, template: str) -> int | None:
        """Return when ``service`` last logged a line of ``template``, or None if the window has none."""
        rows = reversed(self._logs.get(ServiceName(service), ()))
        return next((it.at_ms for it in rows if it.template == template), None)

    def logs(self, service: str, from_ms: int, to_ms: int) -> list[LogCount]:
        """Return the log templates of ``service`` in ``from_ms..to_ms``, most relevant first.

        They are sorted by frequency, with exceptions winning ties. Lines that only introduce
        another line come last. Stack frames are omitted, because they give a location but no error.
        """
        key = (service, from_ms, to_ms)
        if key not in self._log_counts:
            if len(self._log_counts) >= MAX_CACHED_LOG_COUNTS:
                self._log_counts.clear()
            self._log_counts[key] = self._count_logs(*key)
        return list(self._log_counts[key])

    def _count_logs(self, service: str, from_ms: int, to_ms: int) -> list[LogCount]:
        found: dict[tuple[str, str, str], int] = {}
        seen_here: set[tuple[str, str, str]] = set()
        for row in reversed(self._logs.get(ServiceName(service), ())):
            if row.at_ms < from_ms:
                break
            if row.at_ms <= to_ms:
                key = (row.level, row.template, row.cause)
                found[key] = found.get(key, 0) + row.count
                if not row.relayed:
                    seen_here.add(key)
        return _by_relevance(
            [
                LogCount(level, text, count, cause, (level, text, cause) not in seen_here)
                for (level, text, cause), count in found.items()
                if not is_frame(text)
            ]
        )

    @property
    def size(self) -> int:
        """Total number of stored call counts, health checks, statuses, log counts and missed scrapes."""
        rings: list[Sized] = [*self._links.values(), *self._health.values()]
        rings += [*self._alive.values(), *self._logs.values(), self._misses]
        return sum(len(ring) for ring in rings)


def _by_relevance(lines: list[LogCount]) -> list[LogCount]:
    """Sort log lines by frequency, and never put a framework's header before its exceptions."""
    thrown = [it.count for it in lines if it.level == "error" and names_exception(it.template)]
    # A header is logged once for each trace, and the last trace may not have been read yet.
    max_header_count, top_count = sum(thrown) + bool(thrown), max(thrown, default=0)

    def rank(line: LogCount) -> tuple[bool, int, bool, bool, tuple[str, ...]]:
        is_exception = names_exception(line.template)
        may_be_header = line.level == "error" and line.count <= max_header_count
        count = min(line.count, top_count) if may_be_header else line.count
        is_wrapper = not is_named_as_cause(line.template)
        text = line.level, line.template, line.cause
        return introduces_next_line(line.template), -count, not is_exception, is_wrapper, text

    return sorted(lines, key=rank)


def _has_crashed(before: ServiceStatus, now: ServiceStatus) -> bool:
    """Check whether a service has restarted between two statuses without a known reason.

    Small differences in the start time are ignored, because it is not exact.
    """
    if now.life is not None and not now.life.again:
        return False
    was, process_instance = before.process_instance, now.process_instance
    if was is None or process_instance is None or not now.alive or not was.started_ms:
        return False
    return process_instance.started_ms - was.started_ms > SAME_INSTANCE_MS
