"""What the findings and a service's log show about that service's external dependencies. No I/O."""

from collections import Counter
from collections.abc import Container
from typing import NamedTuple

from engine.agents.symptoms.exception_surges import LOOKBACK_MS, is_client_error, is_exception
from engine.agents.symptoms.log_bursts import burst_of
from engine.agents.symptoms.logged_causes import (
    CAUSE_VALID_MS,
    MIN_REPEATS,
    RECENT_MS,
    find_cause_line,
    unrecovered_causes,
)
from engine.core.types import ServiceName
from engine.observe.checks.mapping.externals import BUSY, CERTIFICATE, RESOLVER, STALE_POOL, Proof
from engine.observe.telemetry.bins import BIN_S
from engine.observe.telemetry.check_results import TrackedFinding
from engine.observe.telemetry.external_causes import EXTERNAL_PHRASES, external_of
from engine.observe.telemetry.known_causes import CAUSES
from engine.observe.telemetry.logs import DEPENDENCY_CAUSES
from engine.observe.telemetry.sliding_window import LogCount, SlidingWindow

MIN_SHARE = 0.05
"""Fewer lines than this share of the recent failures, or of another error's lines, do not explain them."""
EXCESS_FACTOR = 1.2
"""So many failed requests for each line about a dependency are more than the delay of a log explains."""
_CAUSES_BY_CHECK = {
    CERTIFICATE.id: ("certificate-expired", "certificate-out-of-time", "certificate-untrusted"),
    STALE_POOL.id: ("database-read-only",),
}
"""The logged causes that a finding explains, if the line names no host. By default those of any failed call."""


class LoggedFault(NamedTuple):
    """The fault of an external dependency that one of its callers logs."""

    caller: ServiceName
    cause: str
    is_outage: bool
    """Whether users' requests to the caller fail, and these lines can explain that."""


def dependency_faults(window: SlidingWindow, service: str, now_ms: int) -> list[TrackedFinding]:
    """Return the critical findings about the dependencies of ``service``, including muted ones."""
    current = window.checks.current(now_ms)
    return [
        it for it in current if it.is_of_dependency and it.is_critical and it.service == service
    ]


def is_needed(finding: TrackedFinding, cause: str = "", named: str = "") -> bool:
    """Check whether the caller is shown to be affected by the fault of its dependency.

    ``cause`` is the known cause that the caller logs, and ``named`` the dependency in that line.
    """
    is_proven = not finding.value or bool(finding.value & Proof.IS_NEEDED)
    return is_proven or explains_line(finding, cause, named)


def explains_line(finding: TrackedFinding, cause: str, named: str) -> bool:
    """Check whether the fault of a dependency leads to a line with this cause and this dependency."""
    if named and named != finding.recorded.object.name and finding.check.id != RESOLVER.id:
        return False
    explained = _CAUSES_BY_CHECK.get(finding.check.id, DEPENDENCY_CAUSES)
    return cause in explained or (bool(named) and finding.check.id not in _CAUSES_BY_CHECK)


def affects_caller(finding: TrackedFinding, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether the sockets or the log of the caller point to the fault of its dependency."""
    line = find_cause_line(window, finding.service, now_ms)
    return is_needed(finding, *((line.cause, external_of(line.template)) if line else ()))


def has_stale_pool(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether old connections are the only fault between ``service`` and its dependencies, and affect it."""
    faults = dependency_faults(window, service, now_ms)
    is_only = {it.check.id for it in faults} == {STALE_POOL.id}
    return is_only and any(affects_caller(it, window, now_ms) for it in faults)


def failed_fresh_test(window: SlidingWindow, service: str, now_ms: int) -> TrackedFinding | None:
    """Return a dependency to which a new process of ``service`` could not connect, a needed one first."""
    faults = dependency_faults(window, service, now_ms)
    failed = (it for it in faults if it.check.id not in (STALE_POOL.id, BUSY.id))
    return max(failed, key=is_needed, default=None)


def _has_failing_requests(window: SlidingWindow, service: str, now_ms: int) -> bool:
    """Check whether users' requests to ``service`` fail, even if that is muted."""
    own = (it for it in window.checks.current(now_ms) if it.service == service)
    return any(it.is_critical and it.shows_failed_requests for it in own)


def logged_faults(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> dict[str, LoggedFault]:
    """Return the fault that ``service`` logs about each external dependency, by the dependency's name.

    A test without a login cannot see these. One line is enough if it can explain failing requests.
    """
    lines = unrecovered_causes(CAUSE_VALID_MS, window, service, now_ms)
    if not lines:
        return {}
    is_failing, minimum = _has_failing_requests(window, service, now_ms), 0.0
    if is_failing:
        steps = window.checks.requests.since(now_ms - RECENT_MS)
        failed = sum(it.failed for it in steps if service in (it.service, it.upstream))
        recent = window.logs(service, now_ms - RECENT_MS, now_ms)
        errors = (it.count for it in recent if it.level in ("error", "critical"))
        minimum = MIN_SHARE * max(failed, *errors, 0)
    # The errors of a stale pool come from a server that the name no longer has.
    faults = dependency_faults(window, service, now_ms)
    stale = {it.recorded.object.name for it in faults if it.check.id == STALE_POOL.id}
    found: dict[str, LoggedFault] = {}
    for line in sorted(lines, key=lambda it: -it.count):
        name = external_of(line.template) if line.cause in EXTERNAL_PHRASES else ""
        is_outage = is_failing and line.count >= minimum
        if name and (is_outage or line.count >= MIN_REPEATS) and name not in stale:
            found.setdefault(name, LoggedFault(service, line.cause, is_outage))
    return found


def explaining_externals(window: SlidingWindow, service: ServiceName, now_ms: int) -> set[str]:
    """Return the dependencies that ``service`` blames, without those that cannot explain its failing requests."""
    faults = logged_faults(window, service, now_ms)
    is_failing = bool(faults) and _has_failing_requests(window, service, now_ms)
    return {name for name, it in faults.items() if it.is_outage or not is_failing}


def lines_about(
    names: Container[str], window: SlidingWindow, service: ServiceName, now_ms: int
) -> list[LogCount]:
    """Return the recent lines of ``service`` that a fault of the dependencies ``names`` can explain."""
    faults = dependency_faults(window, service, now_ms)
    faults = [it for it in faults if it.recorded.object.name in names]
    found = []
    for line in window.logs(service, now_ms - LOOKBACK_MS, now_ms):
        named = external_of(line.template)
        is_about = named in names if named else line.cause in DEPENDENCY_CAUSES
        if is_about or any(explains_line(it, line.cause, named) for it in faults):
            found.append(line)
    return found


def has_other_error(
    names: Container[str], window: SlidingWindow, service: ServiceName, now_ms: int
) -> bool:
    """Check whether requests to ``service`` also fail with an error that the dependencies ``names`` do not explain.

    An error with another known cause must have begun later, or more requests must fail than those
    dependencies account for. Any other exception may only wrap or replace their errors, so it needs both
    signs, and must continue beside them.
    """
    explained = lines_about(names, window, service, now_ms)
    others = [
        it
        for it in window.logs(service, now_ms - LOOKBACK_MS, now_ms)
        if it.count >= MIN_REPEATS and is_exception(it) and it not in explained
    ]
    by_log = Counter[str]()  # A proxy and its backend may count the same request.
    for step in window.checks.requests.since(now_ms - LOOKBACK_MS):
        by_log[step.service] += step.internal_errors if step.target == service else 0
    failed = max(by_log.values(), default=0)
    if not others or failed < MIN_REPEATS:
        return False
    # One failure may leave several lines, so only each dependency's most frequent line counts.
    counts = {
        external_of(it.template): it.count for it in sorted(explained, key=lambda it: it.count)
    }
    accounted = max(counts.pop("", 0), sum(counts.values()))
    has_excess = accounted > 0 and failed >= EXCESS_FACTOR * accounted + MIN_REPEATS
    bursts = [burst_of(window, service, it, now_ms).bins for it in explained]
    faults = dependency_faults(window, service, now_ms)
    onsets = [it.onset_ms / 1_000 // BIN_S for it in faults if it.recorded.object.name in names]
    began = max((*onsets, *(it[0] for it in bursts if it)), default=0)
    for line in others:
        burst = burst_of(window, service, line, now_ms)
        is_later = bool(burst.bins) and burst.bins[0] > began + 1
        if line.cause:
            # Waiting for a dependency also exhausts pools and holds locks.
            may_follow = CAUSES[line.cause].may_pass and not external_of(line.template)
            is_other = not may_follow and (is_later or has_excess)
        else:
            is_beside = any(len({*burst.bins} & {*it}) > 1 for it in bursts)
            is_other = is_later and has_excess and is_beside and not is_client_error(line.template)
        if is_other and not burst.is_routine:
            return True
    return False


def blamed_externals(window: SlidingWindow, now_ms: int) -> dict[str, LoggedFault]:
    """Return the worst logged fault of each external dependency, by its name."""
    found: dict[str, LoggedFault] = {}
    for service in (ServiceName(it.name) for it in window.manifest.service):
        for name, fault in logged_faults(window, service, now_ms).items():
            if name not in found or not found[name].is_outage:
                found[name] = fault
    return found
