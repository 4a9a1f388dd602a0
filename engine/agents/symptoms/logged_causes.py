"""Detection of faults that no restart or rollback fixes, so they are escalated at once. No I/O.

Examples are a full disk, an expired password or a failing external dependency. They are recognized
by new lines in the service's log (``engine.observe.telemetry.known_causes``). If a recent release's
settings may have caused the fault, a rollback is left to fix it. A service logs the same errors for
internal and external dependencies, so call data decides which one is at fault. A service that no
configured orchestrator manages is also escalated at once.
"""

from itertools import groupby

from engine.agents.symptoms.change_suspects import suspected_release_ms
from engine.agents.symptoms.log_bursts import burst_of
from engine.core.lifecycle import STARTING_STATES
from engine.core.stats.bayes import log_bayes_factor
from engine.core.types import ServiceName
from engine.observe.checks.host.disks import FULL
from engine.observe.platforms.discovered import kind_of
from engine.observe.telemetry.external_causes import external_of
from engine.observe.telemetry.known_causes import CAUSES, is_servers_connection_limit
from engine.observe.telemetry.series import CounterInterval
from engine.observe.telemetry.sliding_window import Link, LogCount, SlidingWindow

NEW_LINE_MS = 180_000
"""A log line that already appeared longer ago than this is routine, whatever its text."""
CAUSE_VALID_MS = 60_000
"""How long a cause counts after it was last logged. It may have been fixed by then."""
RECENT_CHANGE_MS = 120_000
"""A release that the change log does not have is no longer suspected after this time."""
FAILING_RELEASE_MS = 600_000
"""How long a release stays suspect if the orchestrator reports that no instance of it works. A leak or a failing probe takes minutes to show."""
LOG_DELAY_MS = 2_000
"""Time for the last log lines about a fault to arrive after the fault has ended."""
EXIT_DELAY_MS = 5_000
"""Time for a status report to show the exit of a process, after its last log line."""
OUT_OF_MEMORY = "memory-used-up"
MIN_REPEATS = 3
RECENT_MS = 15_000
START_SCRIPTS_MS = 15_000
"""Time after a datastore's start in which the scripts of its package try to log in."""
DATABASES = ("db", "database", "sql")
HIGH_SEVERITY_LEVELS = ("warning", "error", "critical")
ACCESS_DENIED_CAUSES = frozenset({"credential-refused", "rights-refused"})
"""Causes that a datastore logs when it rejects a client, including unknown clients."""
DEPENDENCY_FAILURE = "dependency-fails"
"""The only cause that lies in another service, which may be part of the fleet."""
RESOLVER_FAILURE = "resolver-fails"


def released_ms(window: SlidingWindow, service: ServiceName, now_ms: int) -> int | None:
    """Return when a release that may have broken ``service`` went live, or None."""
    status = window.status(service)
    findings = () if status is None else status.findings
    has_release_finding = any(not it.serves and it.meaning.release_may_bring for it in findings)
    return suspected_release_ms(
        window, service, now_ms - (FAILING_RELEASE_MS if has_release_finding else RECENT_CHANGE_MS)
    )


def line_needing_operator(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> LogCount | None:
    """Return the log line that names a cause that only an operator can fix, or None."""
    log_count = find_cause_line(window, service, now_ms)
    if log_count is None:
        return None
    if CAUSES[log_count.cause].restart_fixes:
        return log_count if _is_refused_by_remote_store(log_count, window, service) else None
    return (
        None
        if log_count.cause == FULL.cause and _has_space_again(window, service, now_ms)
        else log_count
    )


def _is_refused_by_remote_store(
    line: LogCount, window: SlidingWindow, service: ServiceName
) -> bool:
    """Check whether a database outside the fleet is full. Nothing shows who holds its connections."""
    if not is_servers_connection_limit(line.template) or is_store(window, service):
        return False
    callees = [it.callee for it in window.manifest.call if it.caller == service]
    possible = callees or [it.name for it in window.manifest.service]
    return not any(is_store(window, it) for it in possible)


def _has_space_again(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether the full filesystem was relieved after ``service`` last logged that it is full."""
    freed_ms = window.checks.space_freed_ms
    return (
        freed_ms > 0
        and all(it.check.id != FULL.id for it in window.checks.uncleared(now_ms))
        and all(it.cause != FULL.cause for it in window.logs(service, freed_ms + 1, now_ms))
    )


def find_cause_line(window: SlidingWindow, service: ServiceName, now_ms: int) -> LogCount | None:
    """Return the log line that names the cause of a service's failure, or None."""
    log_count = _recent_cause_line(CAUSE_VALID_MS, window, service, now_ms)
    if log_count is None:
        return None
    # Prefer a recent line, because the cause in an older one may have been fixed.
    if (recent := _recent_cause_line(RECENT_MS, window, service, now_ms)) is not None:
        return recent
    return None if _is_from_earlier_outage(log_count, window, service, now_ms) else log_count


def _is_from_earlier_outage(
    line: LogCount, window: SlidingWindow, service: ServiceName, now_ms: int
) -> bool:
    """Check whether ``line`` stopped when users were served again, before their current outage began."""
    if window.dead_for(service, now_ms)[0]:
        return False  # A service that is down cannot repeat the line.
    for link, series in window.links.items():
        if not window.is_probe_link(link):
            continue
        steps = (it for it in series.steps(now_ms - NEW_LINE_MS, now_ms) if it.counts.requests)
        phases = [(fails, next(run).end_ms) for fails, run in groupby(steps, _has_failed)]
        if len(phases) < 3 or not phases[-1][0]:
            continue
        served_ms = phases[-2][1]
        later = window.logs(service, served_ms + LOG_DELAY_MS, now_ms)
        if phases[-1][1] - served_ms >= RECENT_MS and all(it.cause != line.cause for it in later):
            return True
    return False


def _has_failed(probe: CounterInterval) -> bool:
    return probe.counts.errors > 0


def unrecovered_causes(
    span_ms: int, window: SlidingWindow, service: ServiceName, now_ms: int
) -> list[LogCount]:
    """Return the recent lines with a known cause, except those of an outage that has ended.

    After a route's recovery, a cause must be logged once more. Its earlier lines then count as repeats.
    """
    from_ms = max(now_ms - span_ms, window.checks.site_recovered_ms.get(service, 0))
    lines = window.logs(service, from_ms, now_ms)
    served_ms = window.checks.requests_recovered_ms.get(service, 0) - LOG_DELAY_MS
    later = window.logs(service, served_ms, now_ms) if served_ms > from_ms else lines
    lasting = {it.cause for it in later if it.cause}
    return [it for it in lines if it.cause in lasting and it.level in HIGH_SEVERITY_LEVELS]


def _recent_cause_line(
    span_ms: int, window: SlidingWindow, service: ServiceName, now_ms: int
) -> LogCount | None:
    lately = unrecovered_causes(span_ms, window, service, now_ms)
    lately = [it for it in lately if not _is_misleading(it, window, service, now_ms)]
    if not lately:
        return None
    # A cause that is often transient, such as a lock, must be logged repeatedly.
    lately = [
        it
        for it in lately
        if it.count >= MIN_REPEATS
        or not CAUSES[it.cause].may_pass
        or was_fatal(it, window, service)
    ]
    if released_ms(window, service, now_ms) is not None:
        lately = [it for it in lately if not CAUSES[it.cause].may_come_with_release]
    if any(it.cause == DEPENDENCY_FAILURE for it in lately) and _has_failing_dependency(
        window, service, now_ms
    ):
        lately = [it for it in lately if it.cause != DEPENDENCY_FAILURE or external_of(it.template)]
    if any(it.cause in ACCESS_DENIED_CAUSES for it in lately) and _refuses_a_caller(
        window, service, now_ms
    ):
        lately = [it for it in lately if it.cause not in ACCESS_DENIED_CAUSES]
    if not lately:
        return None
    everyday = {it.template for it in window.logs(service, 0, now_ms - NEW_LINE_MS - 1)}
    return next((it for it in lately if it.template not in everyday), None)


def _is_misleading(
    line: LogCount, window: SlidingWindow, service: ServiceName, now_ms: int
) -> bool:
    """Check whether the cause in ``line`` is muted, a client's mistake, routine, or the effect of another fault."""
    cause = CAUSES[line.cause]
    if line.template in window.muted_lines.get(service, ()):
        return True
    if cause.is_of_statement and is_store(window, service):
        return True
    # A container runtime's resolver fails for the name of a stopped container.
    callees = (it.callee for it in window.manifest.call if it.caller == service)
    if line.cause == RESOLVER_FAILURE and any(window.dead_for(it, now_ms)[0] for it in callees):
        return True
    return cause.may_be_routine and burst_of(window, service, line, now_ms).is_routine


def is_stray(line: LogCount, window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a running service has logged the cause in ``line`` only once or twice lately."""
    lately = window.logs(service, now_ms - CAUSE_VALID_MS, now_ms)
    count = sum(it.count for it in lately if it.cause == line.cause)
    return count < MIN_REPEATS and not window.dead_for(service, now_ms)[0]


def was_fatal(line: LogCount, window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether ``service`` ran out of memory and exited, so that it could not repeat ``line``."""
    at_ms = window.last_logged_ms(service, line.template) if line.cause == OUT_OF_MEMORY else None
    return at_ms is not None and not all(
        window.alive_since(service, at_ms - LOG_DELAY_MS, at_ms + EXIT_DELAY_MS)
    )


def is_store(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether a service is a datastore.

    The service's kind decides. An HTTP service that calls nothing also counts if its name suggests
    a datastore.
    """
    spec = window.manifest.spec(service)
    if spec is None or spec.kind != "http":
        return spec is not None
    calls = any(it.caller == service for it in window.manifest.call)
    names = (service, *spec.aliases)
    return not calls and any(kind_of(it)[1] or it.endswith(DATABASES) for it in names)


def _refuses_a_caller(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether "access denied" lines in a datastore's log are not the datastore's own fault.

    That is the case if a caller logs a denial too, or if the datastore is or was just down, which a denial cannot cause.
    """
    if not is_store(window, service):
        return False
    callers = [it.caller for it in window.manifest.call if it.callee == service]
    known = [ServiceName(it) for it in callers if window.manifest.spec(it) is not None]
    return _is_down_or_just_back(window, service, now_ms) or any(
        line.cause in ACCESS_DENIED_CAUSES
        for caller in known
        for line in window.logs(caller, now_ms - CAUSE_VALID_MS, now_ms)
    )


def _is_down_or_just_back(window: SlidingWindow, store: ServiceName, now_ms: int) -> bool:
    """Check whether ``store`` is down, or is back and has not kept refusing clients since its start."""
    if window.dead_for(store, now_ms)[0]:
        return True
    view = window.life(store)
    if view is None or view.life.state not in STARTING_STATES:
        return False
    if now_ms - view.life.since_ms > START_SCRIPTS_MS + CAUSE_VALID_MS:
        return False
    later = window.logs(store, view.life.since_ms + START_SCRIPTS_MS, now_ms)
    return sum(it.count for it in later if it.cause in ACCESS_DENIED_CAUSES) < MIN_REPEATS


def is_unmanaged(window: SlidingWindow, service: ServiceName) -> bool:
    """Check whether no configured orchestrator reports on ``service``, so it cannot be restarted."""
    if any(service in it for it in window.checks.monitored_only.values()):
        return True
    return not window.cadence.status_ms and window.status(service) is None


def logs_cause_repeatedly(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a service repeatedly logs a known cause of failure, such as a full disk.

    That is enough to open an incident.
    """
    log_count = find_cause_line(window, service, now_ms)
    if log_count is None or (
        log_count.cause == DEPENDENCY_FAILURE and _http_dependencies(window, service)
    ):
        return False  # Logs arrive before the call data that would show which service is at fault.
    if CAUSES[log_count.cause].may_be_routine:
        return False  # It must last, as any other new error.
    if log_count.cause in ACCESS_DENIED_CAUSES and is_store(window, service):
        return False  # Outsiders guess passwords all day. A rejected service of the fleet logs that itself.
    lately = window.logs(service, now_ms - RECENT_MS, now_ms)
    return sum(it.count for it in lately if it.cause == log_count.cause) >= MIN_REPEATS


def still_logs_cause(
    window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int
) -> bool:
    """Check whether a service has logged a known fault of its own, such as a full disk.

    Only lines since ``since_ms`` count. A fault that a restart fixes counts only if it was logged recently.
    """
    asks = _http_dependencies(window, service)
    log_counts = [
        it
        for it in window.logs(service, since_ms, now_ms)
        if it.cause and not CAUSES[it.cause].may_be_routine
    ]
    if is_store(window, service):
        log_counts = [it for it in log_counts if not is_clients_fault(it)]
    lately = {it.cause for it in window.logs(service, now_ms - RECENT_MS, now_ms)}
    return any(
        it.cause in lately
        if CAUSES[it.cause].restart_fixes
        else not (it.cause == DEPENDENCY_FAILURE and asks)
        for it in log_counts
    )


def is_clients_fault(line: LogCount) -> bool:
    """Check whether a data store that logs ``line`` only rejects a client's login or statement."""
    return line.cause in ACCESS_DENIED_CAUSES or bool(
        line.cause and CAUSES[line.cause].is_of_statement
    )


def _http_dependencies(window: SlidingWindow, service: ServiceName) -> list[ServiceName]:
    """Return the services of the fleet that ``service`` calls over HTTP."""
    calls = window.manifest.call
    return [it.callee for it in calls if it.caller == service and it.protocol == "http"]


def _has_failing_dependency(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a direct or indirect dependency of ``service`` is down or returns errors.

    A dependency that is down is known at once. Failing calls are known only when their telemetry arrives.
    """
    reached, waiting = {service}, [service] if _http_dependencies(window, service) else []
    while waiting:
        caller = waiting.pop()
        for callee in [it.callee for it in window.manifest.call if it.caller == caller]:
            if window.dead_for(callee, now_ms)[0] or _link_fails(window, (caller, callee), now_ms):
                return True
            if callee not in reached:
                reached.add(callee)
                waiting.append(callee)
    return False


def _link_fails(window: SlidingWindow, link: Link, now_ms: int) -> bool:
    """Check whether calls on ``link`` fail more often than usual."""
    series = window.links[link]
    counts, baseline = series.counts(now_ms - RECENT_MS, now_ms), series.baseline
    usual = (baseline.error_share, baseline.requests)
    return log_bayes_factor(counts.failures, counts.attempts, *usual) > 1.0
