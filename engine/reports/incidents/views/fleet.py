"""Builds the UI rows for services and the calls between them from recent telemetry. No I/O."""

from msgspec.structs import replace

from engine.agents.symptoms.clean_exits import has_quit, has_quit_unmissed
from engine.agents.symptoms.orchestrator_findings import current_findings
from engine.agents.symptoms.probe_evidence import user_probe_anomalies
from engine.agents.symptoms.recovery import ALARM_PERMILLE
from engine.agents.symptoms.site_outages import passes_on_probe_failure
from engine.agents.symptoms.suppression import is_stopped, suppressed_until_ms
from engine.core.lifecycle import (
    NOT_RUN_YET,
    ON_DEMAND,
    STARTING_STATES,
    ActionHold,
    ProcessLifecycleState,
)
from engine.core.types import ChangeInitiator as Who
from engine.core.types import ServiceName
from engine.observe.fleet.instances import label_of
from engine.observe.fleet.manifest import ServiceSpec, ServiceStatus
from engine.observe.telemetry.request_counts import RequestStep
from engine.observe.telemetry.samples import HealthCheckResult
from engine.observe.telemetry.series import Counts, LinkSeries
from engine.observe.telemetry.sliding_window import UNKNOWN_CALLER, SlidingWindow
from engine.outputs.summary.names import shared_name
from engine.reports.incidents.views.check_facts import with_failed_check
from engine.reports.incidents.views.later_text import format_utc_time
from engine.stream.service_status import BROKEN_SHARE, COMPLETED, PROBES_FAIL, WARN_SHARE
from engine.stream.state import Health, LinkRow, ServiceRow

SPAN_MS = 6_000
"""The period over which rates and error shares are computed: slightly more than five samples."""
ACCESS_LOG_SPAN_MS = 10_000
"""The same period for access logs, whose totals arrive less regularly."""
NODE_SILENT_MS = 15_000
"""Silence after which a remote service's health is unknown. A node checks its services every six seconds."""
LAST_EXIT_SHOWN_MS = 600_000
"""How long after a restart a row shows why the previous process exited."""
AGO_STEP_S = 5
"""Ages are rounded down to this, so that rows do not change on every refresh."""
WARN_MIN_COUNT = 2
"""Minimum number of bad requests for a warning. One late request in six seconds is normal."""
BROKEN_MIN_COUNT = 3
_PROBLEMS = {
    HealthCheckResult.SILENT: (Health.BROKEN, "not responding"),
    HealthCheckResult.REFUSED: (Health.BROKEN, "refuses connections"),
    HealthCheckResult.UNWELL: (Health.WARN, "health check fails"),
}

_Traffic = tuple[float, float, float]
"""Requests per second, the share of them that fail, and their mean duration in milliseconds."""
_WORSE = (Health.UNKNOWN, Health.OK, Health.WARN, Health.BROKEN)


def link_rows(window: SlidingWindow, now_ms: int) -> dict[str, LinkRow]:
    """Return a UI row with request rate, errors and latency for each caller-callee pair."""
    rows = {}
    uncounted = {it.name for it in window.manifest.service if not _counts_requests(it, window)}
    for (caller, callee), series in window.links.items():
        if caller == UNKNOWN_CALLER:
            continue
        counts = _recent_counts(series, now_ms)
        errors = _failing(counts)
        rate = _rate(counts) if errors or callee not in uncounted else 0.0
        rows[f"{caller}>{callee}"] = LinkRow(caller, callee, rate, errors, 0.0, _mean_ms(counts))
    return rows


def _counts_requests(spec: ServiceSpec, window: SlidingWindow) -> bool:
    # The proxy in front of a data store counts connections, over which any number of requests may run.
    return not window.cadence.calls_ms or spec.kind == "http"


def service_rows(window: SlidingWindow, now_ms: int) -> dict[str, ServiceRow]:
    """Return a UI row with health and request metrics for each monitored service."""
    calm = suppressed_until_ms(window, window.manifest, now_ms, of_requests=True)
    # The user-facing probe runs too rarely to show up in the last few seconds' counts.
    unserved = {
        it.signal.service: it.likelihood_permille
        for it in user_probe_anomalies(window, now_ms, 0, calm)
        if not passes_on_probe_failure(window, it.signal.service, now_ms)
    }
    excused = {
        it.signal.service for it in user_probe_anomalies(window, now_ms, 0)
    } - unserved.keys()
    rows: dict[str, ServiceRow] = {
        spec.name: _service_row(spec, window, now_ms, unserved.get(spec.name, 0))
        for spec in window.manifest.service
    }
    logged = _logged_traffic(window, now_ms)
    counted = window.checks.requests.counted_services(now_ms - ACCESS_LOG_SPAN_MS)
    for name, row in rows.items():
        traffic = None if row.rate else logged.get(name)
        if traffic is not None:
            rate, errors, mean_ms = traffic
            rows[name] = replace(
                row, rate=rate, errors=errors, mean_ms=mean_ms, counts_requests=True
            )
            if row.health is Health.WARN and not row.worked_on and _serves_nobody(traffic):
                rows[name] = replace(rows[name], health=Health.BROKEN)
        elif name in counted:
            rows[name] = replace(row, counts_requests=True)
    for name in rows.keys() & window.checks.delayed.keys():
        rows[name] = _with_delayed_traffic(rows[name], window, now_ms)
    for name in excused:
        why = _starting_dependency_note(name, window, now_ms)
        if why and rows[name].health is Health.OK:
            rows[name] = replace(rows[name], health=Health.WARN, note=why)
    return rows


def _with_delayed_traffic(row: ServiceRow, window: SlidingWindow, now_ms: int) -> ServiceRow:
    """Add what a cloud's metrics and walks show about a service."""
    traffic = window.checks.delayed[row.name]
    row = replace(row, counts_requests=row.counts_requests or traffic.counts_requests)
    for it in (traffic.with_targets,) if traffic.with_targets else traffic.periods[-1:]:
        if now_ms - it.to_ms <= traffic.delay_ms and not row.rate:
            rate = round(1_000 * it.requests / (it.to_ms - it.from_ms), 1)
            row = replace(row, rate=rate, errors=round(it.failed / it.requests, 3))
    for found in sorted(window.checks.current(now_ms), key=lambda it: not it.is_critical):
        cause = found.walked_cause
        if row.name in (found.service, *(cause.services if cause else ())):
            note = cause.statement if cause else found.check.title
            if traffic.is_recovering:
                note = "the cause is no longer seen, but no metric shows a recovery yet"
            return replace(
                row, health=Health.BROKEN if found.is_critical else Health.WARN, note=note
            )
    if traffic.gap and row.health in (Health.OK, Health.UNKNOWN):
        return replace(row, health=Health.UNKNOWN, note=traffic.gap)
    return row


def _serves_nobody(traffic: _Traffic) -> bool:
    """Check whether all of several logged requests have failed."""
    rate, errors, _ = traffic
    return errors == 1 and rate * ACCESS_LOG_SPAN_MS / 1_000 >= BROKEN_MIN_COUNT


def _logged_traffic(window: SlidingWindow, now_ms: int) -> dict[str, _Traffic]:
    """Return the traffic of each service that has recent requests in an access log."""
    own: dict[str, list[RequestStep]] = {}
    passed: dict[str, list[RequestStep]] = {}
    for step in window.checks.requests.since(now_ms - ACCESS_LOG_SPAN_MS):
        own.setdefault(step.service, []).append(step)
        if step.upstream:
            passed.setdefault(step.upstream, []).append(step)
    found = {}
    # A service's own log has the requests that its proxy's log has, so only one of them counts.
    for name, steps in (passed | own).items():
        requests, failed = sum(it.requests for it in steps), sum(it.failed for it in steps)
        found[name] = (
            round(1_000 * requests / ACCESS_LOG_SPAN_MS, 1),
            round(failed / requests, 3),
            round(sum(it.duration_ms for it in steps) / requests, 1),
        )
    return found


def _service_row(
    spec: ServiceSpec, window: SlidingWindow, now_ms: int, unserved: int = 0
) -> ServiceRow:
    """Build the UI row with the health and request metrics of one service.

    The inputs include the likelihood, in per mille, that the service's user-facing probe is failing.
    """
    status = window.status(spec.name)
    into = [
        _recent_counts(series, now_ms)
        for link, series in window.links.items()
        if link[1] == spec.name and not window.is_probe_link(link)
    ]
    together = _sum(into)
    health, note = _health(spec.name, status, window, now_ms)
    if health is not Health.BROKEN and window.alerts(spec.name):
        health, note = Health.WARN, "alert firing"
    has_reported_calls = not window.cadence.calls_ms and together.attempts > 0
    work = _ongoing_operation(spec.name, window, now_ms)
    if not work and (health is not Health.UNKNOWN or has_reported_calls):
        # Failing requests can only worsen the health that alerts and health checks report.
        by_share = _by_share(max(together.failures, together.late), together.attempts)
        health = max(health, by_share, key=_WORSE.index)
    if work:
        note = _describe_start(spec.name, window, now_ms) or note
    if unserved and health is not Health.BROKEN:
        health = Health.BROKEN if unserved >= ALARM_PERMILLE else Health.WARN
        note = PROBES_FAIL
    if not work and health in (Health.WARN, Health.BROKEN):
        note = with_failed_check(note, window, spec.name, now_ms)
    if spec.node and _is_node_silent(spec, window, now_ms):
        health, note, work = Health.UNKNOWN, f"{spec.node} is unreachable", ""
    process_instance = status.process_instance if status is not None else None
    is_counted = _counts_requests(spec, window)
    return ServiceRow(
        name=spec.name,
        health=health,
        release=process_instance.release if process_instance is not None else spec.release,
        pid=process_instance.pid if process_instance is not None else 0,
        rate=round(sum(map(_rate, into)), 1) if is_counted else 0.0,
        errors=_failing(together),
        p95_ms=0.0,
        note=note,
        mean_ms=_mean_ms(together),
        worked_on=work,
        node_name=spec.node,
        service=shared_name(window.manifest, spec.name),
        counts_requests=is_counted and any(it.span_ms for it in into),
    )


def _is_node_silent(spec: ServiceSpec, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a remote service has no recent status or health check, so its state is unknown."""
    if window.knows_status(spec.name, now_ms):
        return False
    is_late = window.last_answer_ms(spec.name) < now_ms - NODE_SILENT_MS
    return is_late or spec.name in window.checks.on_lost_hosts(now_ms)


def _health(
    name: str, status: ServiceStatus | None, window: SlidingWindow, now_ms: int
) -> tuple[Health, str]:
    """Return a service's health and a note, from its orchestrator and health checks only."""
    answers = window.answers(name, now_ms - SPAN_MS, now_ms)[-2:]
    if status is None or window.is_stale(now_ms) or not window.knows_status(name, now_ms):
        if window.cadence.status_ms or not answers:
            return Health.UNKNOWN, "" if window.cadence.status_ms else "no status"
    elif _is_idle_job(name, window):
        return Health.OK, "not running now"
    elif work := _ongoing_operation(name, window, now_ms):
        return Health.WARN, work
    elif has_quit(window, name):
        is_missed = not has_quit_unmissed(window, ServiceName(name), now_ms)
        return (
            Health.BROKEN if is_missed else Health.WARN,
            f"not running: exited, {status.exit}",
        )
    elif (
        not status.alive
        and not _has_completed(status)
        and not _is_in_grace_period(name, window, now_ms)
    ):
        return Health.BROKEN, f"exited: {status.exit}" if status.exit else "not running"
    elif idle := _why_idle(name, window, now_ms):
        return Health.BROKEN, idle
    if not window.cadence.health_ms:
        answers = window.bad_answers(name, 0, now_ms)[:2]  # They can be minutes apart.
    # One failed check may be caused by the host. Two in a row point to the service.
    is_same = len(answers) == 2 and answers[0] is answers[1]
    problem = _PROBLEMS.get(answers[0]) if is_same else None
    if window.is_halted(name, now_ms):
        # Its workers may keep running. Together with the stop signal, one failed check is enough.
        bad = window.bad_answers(name, 0, now_ms)
        last = _PROBLEMS.get(bad[0]) if bad else None
        return last[0] if last else Health.WARN, "suspended by a signal"
    if problem:
        return problem
    if status is not None and _has_completed(status):
        return Health.OK, _IDLE.get(status.exit, COMPLETED)
    failing = (
        it for it in current_findings(window, ServiceName(name), now_ms) if it.is_of_one_replica
    )
    replica = next(failing, None)
    return (
        (Health.WARN, replica.in_words) if replica else (Health.OK, _restart_note(status, now_ms))
    )


def _is_idle_job(name: str, window: SlidingWindow) -> bool:
    """Check whether ``name`` is a job between runs. One that has not run since the boot looks stopped."""
    spec = window.manifest.spec(name)
    return spec is not None and bool(spec.job) and is_stopped(window, ServiceName(name))


def _is_in_grace_period(name: str, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a service is in its start-up grace period, before its orchestrator reports it as up."""
    view = window.life(name)
    return view is not None and view.is_excused(now_ms)


def _why_idle(name: str, window: SlidingWindow, now_ms: int) -> str:
    """Return the orchestrator's reason why a running service serves no requests, or "" if it has none."""
    for it in current_findings(window, ServiceName(name), now_ms):
        if it.meaning.keeps_from_work and not it.serves:
            is_own = it.thing.endswith(f" {name}")
            return replace(it, thing="").in_words.lstrip() if is_own else it.in_words
    return ""


def _has_completed(status: ServiceStatus) -> bool:
    return status.life is not None and status.life.state is ProcessLifecycleState.ENDED


def _ongoing_operation(name: str, window: SlidingWindow, now_ms: int) -> str:
    """Describe an ongoing restart, deployment or manual stop of a service. Return "" if there is none."""
    view = window.life(name)
    spec = window.manifest.spec(name)
    if view is None or not window.knows_status(name, now_ms) or (spec is not None and spec.job):
        return ""
    if view.life.state is ProcessLifecycleState.STOPPED:
        by_upgrade = view.life.by is Who.DEPLOYMENT and view.life.hold
        return f"stopped: {view.life.hold}" if by_upgrade else "stopped manually"
    if (
        view.life.hold is ActionHold.DEPLOYMENT
        and view.life.state in STARTING_STATES
        and not view.life.up_ms
    ):
        return _AT_WORK[Who.DEPLOYMENT]
    return _AT_WORK.get(view.life.by, "") if view.is_coming(now_ms) and not view.erring_ms else ""


def _describe_start(name: str, window: SlidingWindow, now_ms: int) -> str:
    """Describe when a starting service was started and when its start-up grace period ends.

    Return an empty string if the service is not starting.
    """
    view = window.life(name)
    if view is None or not view.is_starting(now_ms) or not view.life.since_ms:
        return ""
    ago_s = max(0, now_ms - view.life.since_ms) // 1_000 // AGO_STEP_S * AGO_STEP_S
    ago = f"{ago_s} s ago" if ago_s else "just now"
    from_ms = view.judged_from_ms if view.is_overdue(now_ms) else view.outage_from_ms
    judged = f"grace period until {format_utc_time(from_ms)} UTC"
    return f"started{_BY.get(view.life.by, '')} {ago}; {judged}"


def _starting_dependency_note(name: str, window: SlidingWindow, now_ms: int) -> str:
    """Return a note that the service ``name`` is failing because a dependency is still starting.

    Return an empty string if no dependency is starting.
    """
    for spec in window.manifest.service:
        start_text = _describe_start(spec.name, window, now_ms)
        if start_text and spec.name != name and name in window.manifest.callers_of(spec.name):
            return f"user requests fail because {label_of(window.manifest, spec.name)} was {start_text}"
    return ""


_IDLE = {NOT_RUN_YET: "has not run yet", ON_DEMAND: ON_DEMAND}
_AT_WORK = {
    Who.SWARM: "starting after an automatic restart",
    Who.PERSON: "starting after a manual restart",
    Who.UNKNOWN: "starting",
    Who.ORCHESTRATOR: "starting",
    Who.DEPLOYMENT: "starting after a deployment",
}
_BY = {
    Who.SWARM: " by the agents",
    Who.PERSON: " manually",
    Who.DEPLOYMENT: " by a deployment",
}


def _restart_note(status: ServiceStatus | None, now_ms: int) -> str:
    """Return a note with the last exit reason, if the orchestrator has recently restarted the service."""
    process_instance = status.process_instance if status is not None else None
    if status is None or process_instance is None or not status.last_exit:
        return ""
    lately = now_ms - process_instance.started_ms <= LAST_EXIT_SHOWN_MS
    return f"restarted after {status.last_exit}" if lately else ""


def _by_share(bad: int, attempts: int) -> Health:
    """Rate a service as OK, warning or broken by the share of its requests that failed or were slow."""
    if bad >= max(BROKEN_MIN_COUNT, attempts * BROKEN_SHARE):
        return Health.BROKEN
    return Health.WARN if bad >= max(WARN_MIN_COUNT, attempts * WARN_SHARE) else Health.OK


def _recent_counts(series: LinkSeries, now_ms: int) -> Counts:
    """Return the request and error counts of the last few seconds for one caller-callee pair.

    If the telemetry source reports less often than that, its last sample is used until it is stale.
    """
    counts, newest = series.counts(now_ms - SPAN_MS, now_ms), series.newest
    if counts.span_ms or newest is None or now_ms - newest.end_ms > 2 * newest.counts.span_ms:
        return counts
    return newest.counts


def _sum(parts: list[Counts]) -> Counts:
    return Counts(
        span_ms=max((part.span_ms for part in parts), default=0),
        requests=sum(part.requests for part in parts),
        errors=sum(part.errors for part in parts),
        late=sum(part.late for part in parts),
        busy_ms=sum(part.busy_ms for part in parts),
        connections=sum(part.connections for part in parts),
        connect_failures=sum(part.connect_failures for part in parts),
    )


def _rate(counts: Counts) -> float:
    calls = counts.requests or counts.connections + counts.connect_failures
    return round(calls * 1000 / counts.span_ms, 1) if counts.span_ms else 0.0


def _failing(counts: Counts) -> float:
    return round(min(1.0, counts.failures / counts.attempts), 3) if counts.attempts else 0.0


def _mean_ms(counts: Counts) -> float:
    return round(counts.busy_ms / counts.requests, 1) if counts.requests else 0.0
