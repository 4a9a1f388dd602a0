"""Collects what an agent's own telemetry shows about a service since a deployment. No I/O."""

import re
from http import HTTPStatus

from msgspec.structs import replace

from engine.agents.planning.changes.container_starts import awaits_route, is_host_overloaded
from engine.agents.planning.changes.other_causes import Surroundings
from engine.agents.planning.changes.progress import ProgressWatch
from engine.agents.planning.changes.projects import failing_other_projects
from engine.agents.symptoms.exception_surges import ERROR_LEVELS, is_client_error, is_exception
from engine.agents.symptoms.exits import KILLED, last_exit
from engine.agents.symptoms.finding_anomalies import rests_on_old_requests, signal_of
from engine.agents.symptoms.site_outages import services_behind, site_may_need
from engine.agents.symptoms.suppression import is_stopped
from engine.core.lifecycle import START_TIME_FACTOR, ContainerHealth, ProcessLifecycleState
from engine.core.types import ChangeKind, ServiceName
from engine.observe.changes.model import ChangeReadings, Period, RouteReadings
from engine.observe.changes.verdicts.outages import outage_periods
from engine.observe.changes.verdicts.periods import extended, merged
from engine.observe.changes.verdicts.rules import FAILING_START_MS, START_MS, AgentEvidence
from engine.observe.changes.verdicts.traffic import JUST_BEFORE_MS, PERIOD_MS
from engine.observe.checks.sites.outages import OWN_STATUSES
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.history import LogKey
from engine.observe.telemetry.probe_failures import (
    CLOSED,
    PROBE,
    REFUSED,
    TIMEOUT,
    UNREACHABLE,
    status_reason,
)
from engine.observe.telemetry.samples import USERS, HealthCheckResult
from engine.observe.telemetry.series import CounterInterval
from engine.observe.telemetry.severity import HIGH_SEVERITY, names_exception
from engine.observe.telemetry.sliding_window import CHECK_VALID_MS, Link, SlidingWindow

RECENT_MS = 30_000
CRASH_MEMORY_MS = 60_000
"""An orchestrator may wait this long between two attempts to start a process."""
MIN_LOG_HISTORY_MS = 60_000
"""How long a log must have been followed before a change, for any line to count as new."""
ERROR_LINES_MS = 60_000
"""Error lines are counted for this long before and after a change."""
EXCEPTION_ONSET_MS = 45_000
MIN_EXCEPTION_BINS = 3
LAST_SECONDS_MS = 10_000
"""The time before a change that the access logs' bins may not cover."""
MIN_FAILURES_BEFORE = 3
WORKED_CHECK_MS = 10_000
"""A health check that passes this long after a restart shows that the new process has come up."""
OLD_EDIT_MS = 60_000
SITE_ONSET_MS = 15_000
"""A change is recorded, and the probe that it triggers is sent, within this time."""
_UNANSWERED = frozenset(
    {TIMEOUT, REFUSED, UNREACHABLE, CLOSED, *map(status_reason, (502, 503, 504))}
)
_MISSING_SCHEMA = re.compile(
    r"(?i)undefined ?(?:column|table)|(?:unknown|no such|invalid) (?:column|table)|migration"
    r"|\b(?:column|relation|table)\b.{0,120}(?:does not|doesn.t) exist"
)
"""Matches the errors of code that was started before its migration."""
_WORKLOADS = ("Deployment ", "StatefulSet ", "DaemonSet ")
_ACCESS_LOG = ("", ServiceName(""))


class EvidenceCollector:
    """Follows one deployment in an agent's window, which keeps only the last two minutes."""

    def __init__(self, window: SlidingWindow, readings: ChangeReadings, made_ms: int) -> None:
        """Note how the service worked before the change, which was made at ``made_ms``."""
        self._window = window
        self._service = ServiceName(readings.service)
        self._progress = ProgressWatch(window, readings)
        self._calls: dict[Link, RouteReadings] = {}
        self._settled_ms = readings.settled_ms
        self._has_worked = self._has_listened = self._failed_at_once = False
        self._edited_ms = made_ms if readings.started_ms - made_ms > OLD_EDIT_MS else 0
        self._read_ms: dict[Link, int] = {}
        self._pods_fail_ms = self._unrouted_ms = 0
        self._threw_ms: tuple[int, int] | None = None
        """When this agent first and last saw a new exception since the deployment's restart."""
        self._exceptions = 0
        self._unaffected: set[tuple[Link, ServiceName]] = set()
        """Each probe that has passed during the current outage of another project's service."""
        started_ms = readings.started_ms
        self._routine = {it.template for it in window.logs(self._service, 0, started_ms)}
        from_s = window.history.logs_from_s
        is_followed = from_s is not None and started_ms - 1_000 * from_s >= ERROR_LINES_MS
        self._lines_before = self._error_lines(started_ms - ERROR_LINES_MS) if is_followed else None
        self._lines_after = 0
        for link in (*self._links(), _ACCESS_LOG):
            before = self._periods(link, 0, started_ms)
            last = merged(it for it in before if it.to_ms > started_ms - JUST_BEFORE_MS)
            outages = outage_periods([(it.failed, it.requests) for it in before])
            usual = merged(it for at, it in enumerate(before) if at not in outages)
            self._calls[link] = RouteReadings(before=usual, just_before=last)
        # A process that is stopped gracefully refuses requests, but does not answer HTTP 500.
        steps = self._periods(_ACCESS_LOG, started_ms - LAST_SECONDS_MS, started_ms)
        last, usual = merged(steps), merged(self._periods(_ACCESS_LOG, 0, started_ms))
        errors = last.failed - last.unanswered
        has_begun = (
            errors >= MIN_FAILURES_BEFORE
            and errors * usual.requests > 3 * usual.failed * last.requests
        )
        alive = window.alive_since(
            self._service, started_ms - LAST_SECONDS_MS, max(made_ms, started_ms) - 2_000
        )
        earlier = window.answers(self._service, started_ms - CHECK_VALID_MS, started_ms - 2_000)
        self._passed_before = earlier[-1:] == [HealthCheckResult.HEALTHY]
        self._failed_before = has_begun or alive.count(False) >= MIN_FAILURES_BEFORE

    def collect(self, readings: ChangeReadings, around: Surroundings, now_ms: int) -> AgentEvidence:
        """Return the evidence as of ``now_ms``."""
        window, service = self._window, self._service
        manifest, view = window.manifest, window.life(service)
        spec = manifest.spec(service)
        is_http = spec is not None and spec.kind == "http"
        is_dead = window.dead_for(service, now_ms)[0] > 0
        failing = window.bad_answers(service, readings.started_ms, now_ms)
        is_absent = is_stopped(window, service) or _awaits_process(window, service)
        is_up = not (is_dead or failing or is_absent) and (
            view is None
            or not view.is_starting(now_ms)
            or bool(readings.routes and view.life.up_ms)
        )
        is_restarted = view is not None and view.life.since_ms >= readings.started_ms
        has_exited = is_dead or (
            view is not None and view.life.again and now_ms - view.life.since_ms < CRASH_MEMORY_MS
        )
        # An edit counts as loaded once the service is down, although no new process has read it.
        is_unread = is_dead and 0 < _started_ms(window, service) < self._edited_ms
        answers = window.answers(service, readings.settled_ms, now_ms)
        failed = sum(it is not HealthCheckResult.HEALTHY for it in answers)
        erring_ms = (
            view.erring_ms if view is not None and is_restarted and not view.serving_ms else 0
        )
        passed_ms = max(window.health_ms(service)[1], default=0)
        self._has_worked |= passed_ms >= readings.settled_ms + WORKED_CHECK_MS
        self._has_listened |= window.checks.sockets(service, now_ms).listens
        if awaits_route(window, service, now_ms) and self._is_own_start(readings):
            self._unrouted_ms = now_ms
        sites = [
            it
            for it in window.checks.critical(now_ms)
            if it.is_site_outage and service in services_behind(it, window)
        ]
        broken = [it for it in sites if self._has_broken(it, readings, now_ms)]
        skipped = self._probes_of_other_projects(now_ms)
        calls = self._follow_calls(readings, now_ms, set() if sites else skipped)
        probes = tuple(it for link, it in calls.items() if window.is_probe_link(link))
        broke_check = self._passed_before and len(failing) > 1 and not self._has_worked
        if (broken and self._unrouted_ms) or (
            broke_check and self._visitors_fail(readings, now_ms)
        ):
            # A probe that passes meanwhile requests another site or route of the proxy.
            probes = tuple(it for it in probes if merged(it.after).failed)
        exceptions, repeats = self._new_exceptions(readings, now_ms)
        self._lines_after = max(self._lines_after, self._error_lines(readings.started_ms))
        lines = None if self._lines_before is None else (self._lines_before, self._lines_after)
        status = window.status(service)
        # An earlier outage cannot be blamed on a schema that was read late, but may be its effect.
        doubted_ms = readings.started_ms - (SITE_ONSET_MS if is_http else START_MS)
        return AgentEvidence(
            has_site_down=any(it.service == service or it.onset_ms >= doubted_ms for it in sites),
            broken_site_ms=max(
                (max(0, it.seen_ms - max(it.onset_ms, self._unrouted_ms)) for it in broken),
                default=0,
            ),
            unrouted_ms=self._unrouted_ms,
            has_wrong_page=any(it.recorded.value == HTTPStatus.OK for it in broken),
            needs_traffic=is_http
            and (manifest.is_server(service) or bool(self._links()) or self._has_listened),
            is_up=is_up and not window.is_stale(now_ms),
            up_ms=(view.serving_ms or view.life.up_ms) if view is not None and is_restarted else 0,
            has_passed_check=window.has_health_checks(service)
            and window.has_passed_health_check(service, readings.settled_ms),
            has_worked=self._has_worked,
            # The demo shop switches to a release only when its process is ready.
            has_started=window.is_rehearsal and not is_dead,
            is_proxy=self._is_proxy(readings),
            start_ms=self._start_ms(readings),
            has_crashed=has_exited
            and (last_exit(window, service) not in KILLED or around.is_out_of_memory),
            calls=tuple(it for link, it in calls.items() if not window.is_probe_link(link)),
            probes=probes,
            checks=Period(readings.settled_ms, now_ms, len(answers), failed),
            failing_checks_ms=now_ms - erring_ms if erring_ms and len(failing) > 1 else 0,
            is_rolling_out=status is not None and status.coming is not None,
            has_failing_pods=self._has_failing_pods(readings, now_ms),
            error_lines=lines,
            new_exceptions=exceptions,
            repeats_exceptions=repeats,
            throwing_ms=self._throwing_ms(readings, exceptions, now_ms),
            has_stopped_work=self._progress.has_stopped(readings, now_ms),
            awaits_work=self._progress.is_awaited(readings, now_ms),
            effects=around.effects,
            other_findings=around.other_findings,
            is_out_of_memory=around.is_out_of_memory,
            running_out=around.running_out,
            has_other_cause=around.has_other_cause,
            is_overloaded=around.is_overloaded,
            failed_before=self._failed_before or is_unread,
        )

    def _start_ms(self, readings: ChangeReadings) -> int:
        """Return how long the service may take to come up."""
        view = self._window.life(self._service)
        if view is None:
            return START_MS
        waited_ms = self._unrouted_ms + SITE_ONSET_MS - readings.settled_ms
        return max(START_MS, view.life.may_take_ms, START_TIME_FACTOR * view.longest_ms, waited_ms)

    def _is_own_start(self, readings: ChangeReadings) -> bool:
        """Check whether the current process came with the deployment, and not with a later restart."""
        view = self._window.life(self._service)
        latest_ms = max(readings.settled_ms, self._unrouted_ms) + START_MS
        return view is not None and view.life.since_ms <= latest_ms

    def _has_broken(self, outage: TrackedFinding, readings: ChangeReadings, now_ms: int) -> bool:
        """Check whether a site's outage began with the deployment, and points to the service."""
        service, manifest = self._service, self._window.manifest
        spec = manifest.spec(service)
        is_http = spec is not None and spec.kind == "http"
        # A schema has no time of change, and is often read only because something fails.
        earliest_ms = readings.started_ms - (0 if is_http else SITE_ONSET_MS)
        if not earliest_ms <= outage.onset_ms <= readings.settled_ms + SITE_ONSET_MS:
            return False
        is_own = outage.service == service
        if outage.recorded.value in OWN_STATUSES:
            return is_own or not is_http or _is_wrong_page_of(service, outage, manifest)
        return is_own and self._should_be_reached(outage, readings, now_ms)

    def _should_be_reached(
        self, outage: TrackedFinding, readings: ChangeReadings, now_ms: int
    ) -> bool:
        """Check whether the service's container runs, and slowness does not explain a gateway error."""
        window, service = self._window, self._service
        view = window.life(service)
        if view is None or not view.life.health:
            return False
        is_refused = outage.value in (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE)
        changes = filter(None, map(window.changes.by_id.get, readings.changes))
        # Ports, labels and networks are part of the definition.
        is_redefined = all(it.record.kind is ChangeKind.UNIT for it in changes)
        if not (is_refused or is_redefined) and is_host_overloaded(window, service, now_ms):
            return False
        return (
            view.life.health in (ContainerHealth.HEALTHY, ContainerHealth.UNHEALTHY)
            or (is_redefined and window.checks.sockets(service, now_ms).listens)
            or now_ms - readings.settled_ms >= self._start_ms(readings)
        )

    def _probes_of_other_projects(self, now_ms: int) -> set[Link]:
        """Return the probes of a shared proxy whose failure another project may explain.

        A probe that has passed during a service's outage does not need that service.
        """
        window = self._window
        onsets = failing_other_projects(window, self._service, now_ms)
        pairs = {
            (link, it) for link in self._links() if window.is_probe_link(link) for it in onsets
        }
        self._unaffected = (self._unaffected & pairs) | {
            (link, other)
            for link, other in pairs
            for it in self._periods(link, onsets[other] + SITE_ONSET_MS, now_ms)
            if not it.failed
        }
        return {link for link, _ in pairs - self._unaffected}

    def _visitors_fail(self, readings: ChangeReadings, now_ms: int) -> bool:
        """Check whether requests to the service or its proxy began to fail with the deployment, and still do."""
        window, manifest = self._window, self._window.manifest
        callers = manifest.callers_of(self._service)
        # A finding needs many failures, so only the log's totals show when they began.
        self._failed_at_once |= any(
            it.failed
            and it.at_ms <= readings.settled_ms + RECENT_MS
            and it.target in (self._service, *callers)
            for it in window.checks.requests.since(readings.settled_ms + WORKED_CHECK_MS)
        )
        return self._failed_at_once and any(
            it.shows_failed_requests
            and (it.service == self._service or (it.service in callers and not it.is_site_outage))
            and site_may_need(it, self._service, window)
            and -SITE_ONSET_MS <= it.onset_ms - readings.started_ms <= START_MS
            and not rests_on_old_requests(
                window, signal_of(it, manifest), now_ms - RECENT_MS, now_ms, is_explained=True
            )
            for it in window.checks.critical(now_ms)
        )

    def _has_failing_pods(self, readings: ChangeReadings, now_ms: int) -> bool:
        """Check whether the pods of the deployment fail. The machine's readings have no process of a pod."""
        status, view = self._window.status(self._service), self._window.life(self._service)
        found = [
            it
            for it in (status.findings if status is not None else ())
            if it.meaning.release_may_bring and it.meaning.keeps_from_work and not it.may_be_symptom
            if it.is_new_release or (not it.serves and it.thing.startswith(_WORKLOADS))
        ]
        start_ms = max(START_MS, view.life.may_take_ms if view is not None else 0)
        if not found:
            # A pod that keeps crashing has no finding during each short run.
            if status is not None and status.coming is None and view and view.serving_ms:
                self._pods_fail_ms = 0
            return False
        self._pods_fail_ms = self._pods_fail_ms or now_ms
        is_early = self._pods_fail_ms - readings.started_ms <= start_ms
        allowed_ms = start_ms if all(it.meaning.may_pass for it in found) else FAILING_START_MS
        is_own = is_early or any(it.is_new_release for it in found)
        return is_own and now_ms - self._pods_fail_ms >= allowed_ms

    def _links(self) -> list[Link]:
        """Return the calls to the service and, for an HTTP service, this agent's probe of a caller."""
        window, service = self._window, self._service
        callers, spec = window.manifest.callers_of(service), window.manifest.spec(service)
        is_http = spec is not None and spec.kind == "http"
        return [
            link
            for link, series in window.links.items()
            if series.carries_requests
            and (link[1] == service or (is_http and link[0] == USERS and link[1] in callers))
        ]

    def _is_proxy(self, readings: ChangeReadings) -> bool:
        manifest, service = self._window.manifest, self._service
        callees = (
            manifest.spec(it.callee)
            for it in manifest.call
            if it.caller == service and it.known_by != "guess"
        )
        steps = self._window.checks.requests.since(readings.settled_ms)
        is_in_front = any(it is not None and it.kind == "http" for it in callees)
        return any(
            it.service == service and (it.upstream or (is_in_front and it.is_entry)) for it in steps
        )

    def _follow_calls(
        self, readings: ChangeReadings, now_ms: int, skipped: set[Link]
    ) -> dict[Link, RouteReadings]:
        """Add the newest calls. The totals of access logs stand in for missing readings of routes."""
        if readings.settled_ms != self._settled_ms:
            self._settled_ms, self._read_ms, self._threw_ms = readings.settled_ms, {}, None
            self._calls = {link: replace(it, after=()) for link, it in self._calls.items()}
        links = [*self._links(), *([] if readings.routes else [_ACCESS_LOG])]
        for link in links:
            calls = self._calls.get(link, RouteReadings())
            for it in self._periods(link, self._read_ms.get(link, self._settled_ms), now_ms):
                if link not in skipped:
                    calls = replace(calls, after=extended(calls.after, it, PERIOD_MS))
                self._read_ms[link] = it.to_ms
            self._calls[link] = calls
        return {link: self._calls[link] for link in links if self._calls[link].after}

    def _periods(self, link: Link, from_ms: int, to_ms: int) -> list[Period]:
        if link != _ACCESS_LOG:
            steps = self._window.links[link].steps(from_ms, to_ms)
            return [self._period(link, it) for it in steps if it.counts.requests]
        return [
            Period(
                it.from_ms,
                it.at_ms,
                it.requests,
                it.failed,
                it.failed - it.internal_errors,
                it.requests,
                it.slow,
            )
            for it in reversed(list(self._window.checks.requests.since(from_ms)))
            if it.at_ms <= to_ms and self._service in (it.service, it.upstream) and it.is_entry
        ]

    def _period(self, link: Link, step: CounterInterval) -> Period:
        """Convert call counts. Only the probe shows whether the application answered a failed call."""
        counts, window = step.counts, self._window
        reasons = {
            it.reason
            for it in window.check_failures.current(step.end_ms)
            if it.check == PROBE and it.service == link[1]
        }
        view = window.life(self._service)
        is_starting = view is not None and not view.erring_ms and view.is_coming(step.end_ms)
        is_probe = window.is_probe_link(link)
        is_unanswered = not reasons or reasons <= _UNANSWERED if is_probe else is_starting
        failed = min(counts.errors, counts.requests)
        return Period(
            step.end_ms - counts.busy_ms if is_probe else step.begin_ms,
            step.end_ms,
            counts.requests,
            failed,
            failed if is_unanswered else min(failed, counts.connect_failures),
            counts.requests,
            min(counts.late, counts.requests),
            counts.busy_ms,
        )

    def _error_lines(self, from_ms: int) -> int:
        lines = self._window.logs(self._service, from_ms, from_ms + ERROR_LINES_MS - 1)
        return sum(it.count for it in lines if it.level in ERROR_LEVELS)

    def _new_exceptions(self, readings: ChangeReadings, now_ms: int) -> tuple[int, bool]:
        """Count the lines with new exceptions, and check whether they have recurred since the start."""
        history, service = self._window.history, self._service
        from_s, started_s = history.logs_from_s, readings.started_ms / 1_000
        if from_s is None or started_s - from_s < MIN_LOG_HISTORY_MS / 1_000:
            return 0, False
        count, bin_indexes = 0, set[int]()
        for line in self._window.logs(service, readings.started_ms, now_ms):
            is_routine = line.template in self._routine or is_client_error(line.template)
            if is_routine or not is_exception(line):
                continue
            key = LogKey(service, history.templates.number_of_typed(line.template), HIGH_SEVERITY)
            seen = [it.index for it in history.logs[key].bins] if key in history.logs else []
            if seen and (seen[0] + 1) * BIN_S > started_s:
                count += line.count
                bin_indexes.update(seen)
        repeats = (
            len(bin_indexes) >= MIN_EXCEPTION_BINS
            and (max(bin_indexes) - min(bin_indexes) - 1) * BIN_S * 1_000 >= JUST_BEFORE_MS
            and min(bin_indexes) * BIN_S * 1_000 <= readings.settled_ms + EXCEPTION_ONSET_MS
            and (max(bin_indexes) + 1) * BIN_S * 1_000 >= now_ms - RECENT_MS
            and not self._threw_before(readings.started_ms)
        )
        return count, repeats

    def _throwing_ms(self, readings: ChangeReadings, exceptions: int, now_ms: int) -> int:
        """Return for how long the count of new ``exceptions`` has grown, or 0 if a migration is involved."""
        if exceptions > self._exceptions:
            self._threw_ms = (self._threw_ms[0] if self._threw_ms else now_ms), now_ms
        self._exceptions = exceptions
        if self._threw_ms is None or self._involves_migration(readings.started_ms, now_ms):
            return 0
        return self._threw_ms[1] - self._threw_ms[0]

    def _involves_migration(self, started_ms: int, now_ms: int) -> bool:
        """Check whether a migration has run around the deployment, or its errors show that one is due."""
        records = (it.record for it in self._window.changes.by_id.values())
        lines = self._window.logs(self._service, started_ms, now_ms)
        return any(
            it.kind is ChangeKind.SCHEMA and it.at_ms >= started_ms - START_MS for it in records
        ) or any(it.level in ERROR_LEVELS and _MISSING_SCHEMA.search(it.template) for it in lines)

    def _threw_before(self, started_ms: int) -> bool:
        """Check whether the service already logged exceptions steadily. A release may reword them."""
        starts = range(started_ms - 3 * JUST_BEFORE_MS, started_ms, JUST_BEFORE_MS)
        return all(
            any(
                it.level in ERROR_LEVELS and names_exception(it.template)
                for it in self._window.logs(self._service, at_ms, at_ms + JUST_BEFORE_MS)
            )
            for at_ms in starts
        )


def _awaits_process(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether a service should run but has no process yet, as when its pod is Pending."""
    status = window.status(service)
    if status is None or status.alive:
        return False
    return status.life is None or status.life.state is not ProcessLifecycleState.ENDED


def _started_ms(window: SlidingWindow, service: ServiceName) -> int:
    status = window.status(service)
    return (
        status.process_instance.started_ms if status is not None and status.process_instance else 0
    )


def _is_wrong_page_of(service: ServiceName, outage: TrackedFinding, manifest: Manifest) -> bool:
    """Check whether ``service`` may have made a wrong page, which a cache or a second proxy has passed on."""
    return outage.recorded.value == HTTPStatus.OK and outage.service in manifest.callers_of(service)
