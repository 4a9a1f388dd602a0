"""Released functions that chose a finding as the cause. ``engine.diagnosis.decision`` replaces them."""

from collections.abc import Collection

from engine.changes.verdicts.blame import SETTINGS_KINDS
from engine.changes.verdicts.ids import Reason
from engine.consensus.cluster.fleet_manifest import Manifest
from engine.core.types import (
    ChangeInitiator,
    FaultKind,
    ServiceName,
)
from engine.diagnosis.direct_causes import (
    EFFECT_KINDS,
    DirectCause,
    Outage,
    explains,
    is_same_problem,
    may_be_effect,
    may_follow,
    onset_fits,
    possible_origins,
    shares_machine,
)
from engine.diagnosis.timing import (
    DEATH_SETTLE_MS,
    LAG_MS,
    LEAD_MS,
    RECENT_DEATH_MS,
    RECENT_ERRORS_MS,
    RECENT_WORK_MS,
    SETTLE_MS,
)
from engine.symptoms.call_graph import with_dependencies
from engine.symptoms.change_suspects import (
    DNS_CHECK,
    HOST_MEMORY_CHECK,
    MEMORY_CHECKS,
    suspected,
    suspected_release_ms,
)
from engine.symptoms.clean_exits import is_missed
from engine.symptoms.exception_surges import last_new_exception
from engine.symptoms.finding_anomalies import OVERLOADED_HOST, location_of
from engine.symptoms.logged_causes import FAILING_RELEASE_MS, find_cause_line
from engine.symptoms.orchestrator_findings import has_failing_replica
from engine.symptoms.service_internals import settings_changed_ms
from engine.symptoms.suppression import is_stopped
from engine.telemetry.check_results import TrackedFinding
from engine.telemetry.probe_failures import TIMEOUT, status_reason
from engine.telemetry.sliding_window import SlidingWindow

_TIMEOUT_REASONS = frozenset({TIMEOUT, *map(status_reason, (502, 503, 504))})


def find_direct_cause(window: SlidingWindow, outage: Outage, now_ms: int) -> DirectCause | None:
    """Return the finding that best explains ``outage``, or None."""
    manifest = window.manifest
    related = [it for it in window.checks.uncleared(now_ms) if explains(it, outage, manifest)]
    critical = window.checks.critical(now_ms)
    candidates = [
        it
        for it in related
        if it in critical
        and it.check.id != OVERLOADED_HOST
        and not _follows_death(it, window, now_ms)
        and not is_effect_of_change(window, it)
    ]
    roots = [it for it in candidates if not any(may_follow(it, by, manifest) for by in candidates)]
    if not candidates:
        return (
            _logged_warning(window, outage, now_ms)
            or _overload(window, outage, now_ms)
            or _fixable_threat(critical, outage, manifest)
        )
    best = min(
        roots or candidates,
        key=lambda it: (not it.service, it.onset_ms // SETTLE_MS, it.digest),
    )
    is_doubtful = (
        not roots
        or any(not is_same_problem(it, best, manifest) for it in roots)
        or any(may_follow(best, it, manifest) for it in _recent(window, outage, now_ms))
        or (may_be_effect(best) and _is_unsettled(best, window, now_ms))
        or (not outage.opened_by and _has_other_death(best, outage, window, now_ms))
    )
    return DirectCause(best, location_of(best, manifest), not is_doubtful)


def died_by_itself(
    window: SlidingWindow, service: ServiceName, outage: Outage, now_ms: int
) -> bool:
    """Check whether the process of ``service`` is dead or halted, with no sign of an underlying cause."""
    manifest = window.manifest
    if service not in with_dependencies(outage.services, manifest):
        return False
    if window.is_halted(service, now_ms):
        return window.halted_for_ms(service, now_ms) >= DEATH_SETTLE_MS
    polls, for_ms = window.dead_for(service, now_ms, RECENT_DEATH_MS)
    if polls < 2 or for_ms < DEATH_SETTLE_MS or _was_changed(window, service, now_ms):
        return False
    needed = with_dependencies((service,), manifest)
    return not (
        any(it != service and _is_down(window, it, now_ms, RECENT_DEATH_MS) for it in needed)
        or any(find_cause_line(window, it, now_ms) for it in needed)
        or last_new_exception(window, service, now_ms)
        or any(
            (it.is_critical or onset_fits(it, outage))
            and it.check.fault not in EFFECT_KINDS
            and (it.service in needed or shares_machine(it, (service,), manifest))
            for it in window.checks.uncleared(now_ms)
            if it.is_cause
        )
    )


def _logged_warning(window: SlidingWindow, outage: Outage, now_ms: int) -> DirectCause | None:
    """Return a recent warning whose cause is logged by a service of ``outage`` or by a dependency.

    The warning confirms the cause only if no other finding near that service has the same cause.
    """
    manifest = window.manifest
    findings = [it for it in window.checks.current(now_ms) if it.is_cause and it.check.cause]
    recent = [
        it
        for it in findings
        if not it.is_critical and onset_fits(it, outage) and not is_effect_of_change(window, it)
    ]
    if not recent or outage.opened_by:
        return None
    for service in sorted(with_dependencies(outage.services, manifest)):
        line = find_cause_line(window, service, now_ms)
        if line is None:
            continue
        needed = with_dependencies((service,), manifest)
        alike = [
            it
            for it in findings
            if it.check.cause == line.cause
            and (it.service in needed or shares_machine(it, (service,), manifest))
        ]
        best = max((it for it in alike if it in recent), key=lambda it: it.onset_ms, default=None)
        if best is None:
            continue
        is_doubtful = (
            len(alike) > 1
            or any(may_follow(best, it, manifest) for it in _recent(window, outage, now_ms))
            or (may_be_effect(best) and _is_unsettled(best, window, now_ms))
            or _has_other_death(best._replace(affected=(service,)), outage, window, now_ms)
        )
        return DirectCause(best, best.service or service, not is_doubtful)
    return None


def _fixable_threat(
    critical: Collection[TrackedFinding], outage: Outage, manifest: Manifest
) -> DirectCause | None:
    """Return the finding that opened an incident before anything failed, if it shows its own fix.

    Examples are a filling disk with expendable files, and an expiring certificate with a replacement.
    """
    opening = {it.digest for it in outage.opened_by}
    for it in critical:
        if it.digest in opening and (it.cleanups or it.certificate_fix):
            return DirectCause(it, location_of(it, manifest), is_confirmed=True)
    return None


def _overload(window: SlidingWindow, outage: Outage, now_ms: int) -> DirectCause | None:
    """Return an overloaded machine as the cause, if the symptoms are only slowness and timeouts.

    An overload that began long before the outage is only suspected.
    """
    manifest = window.manifest
    reached = with_dependencies(outage.services, manifest)
    for it in window.checks.critical(now_ms):
        if it.check.id != OVERLOADED_HOST:
            continue
        if any(it.digest == own.digest for own in outage.opened_by):
            is_effect = any(may_follow(it, by, manifest) for by in _recent(window, outage, now_ms))
            return DirectCause(it, ServiceName(""), is_confirmed=not is_effect)
        is_here = not outage.opened_by and shares_machine(it, reached, manifest)
        if is_here and not _has_own_fault(window, reached, now_ms):
            is_settled = now_ms - max(it.onset_ms, outage.onset_ms) >= SETTLE_MS
            is_alone = not any(
                other.digest != it.digest and other.check.fault not in EFFECT_KINDS
                for other in _recent(window, outage, now_ms)
            )
            return DirectCause(
                it, ServiceName(""), onset_fits(it, outage) and is_settled and is_alone
            )
    return None


def _has_own_fault(window: SlidingWindow, services: Collection[ServiceName], now_ms: int) -> bool:
    """Check whether any of ``services`` fails in a way that a slow machine does not explain."""
    steps = window.checks.requests.since(now_ms - RECENT_ERRORS_MS)
    return (
        sum(it.internal_errors for it in steps if it.target in services) > 1
        or any(
            it.service in services and it.reason not in _TIMEOUT_REASONS
            for it in window.check_failures.current(now_ms)
        )
        or any(
            _is_down(window, it, now_ms, RECENT_DEATH_MS)
            or has_failing_replica(window, it, now_ms)
            or find_cause_line(window, it, now_ms)
            for it in services
        )
    )


def _recent(window: SlidingWindow, outage: Outage, now_ms: int) -> list[TrackedFinding]:
    """Return the check findings, including warnings, that may have contributed to the outage."""
    return [
        it
        for it in window.checks.uncleared(now_ms)
        if it.is_cause and (it.is_critical or onset_fits(it, outage))
    ]


def _is_unsettled(finding: TrackedFinding, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether it is too early to confirm as the root cause a finding that may be a side effect.

    That is the case if the finding is very new, or came with a release that may have caused it.
    """
    service = location_of(finding, window.manifest)
    near = (service, *finding.affected, *window.manifest.callers_of(service))
    released = (suspected_release_ms(window, it, finding.onset_ms - LAG_MS) for it in near)
    return now_ms - finding.onset_ms < SETTLE_MS or any(
        it is not None and it <= finding.onset_ms for it in released
    )


def _follows_death(finding: TrackedFinding, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether a dead or halted process can explain ``finding``, as it does a growing queue."""
    origins = possible_origins(finding, window.manifest)
    if finding.check.fault not in EFFECT_KINDS:
        # Files and threads also run out while a service waits for a dependency.
        own = {finding.service, *finding.affected}
        needed = with_dependencies((finding.service,), window.manifest)
        origins = needed - own if finding.check.follows else frozenset()
    views = ((it, window.life(it)) for it in origins)
    return any(
        _is_down(window, name, now_ms)
        or (
            view is not None
            and is_stopped(window, name)
            and view.life.since_ms > finding.onset_ms - LEAD_MS
        )
        for name, view in views
    )


def _has_other_death(
    finding: TrackedFinding, outage: Outage, window: SlidingWindow, now_ms: int
) -> bool:
    """Check whether a process that is down is an alternative explanation of the outage.

    A process does not count if the problem in ``finding`` can have stopped it.
    """
    manifest = window.manifest
    own = {location_of(finding, manifest), *finding.affected}
    return any(
        _is_down(window, it, now_ms) and own.isdisjoint(with_dependencies((it,), manifest))
        for it in with_dependencies(outage.services, manifest)
    )


def _is_down(window: SlidingWindow, service: ServiceName, now_ms: int, back_ms: int = 0) -> bool:
    return (
        window.dead_for(service, now_ms, back_ms)[0] > 0
        or window.is_halted(service, now_ms)
        or (is_stopped(window, service) and is_missed(window, service, now_ms))
    )


def _was_changed(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a release, new settings or a manual restart may have made ``service`` exit."""
    view = window.life(service)
    is_restarted = (
        view is not None
        and view.life.by is not ChangeInitiator.SWARM
        and now_ms - view.worked_ms < RECENT_WORK_MS
    )
    status = window.status(service)
    return (
        is_restarted
        or (status is not None and status.coming is not None)
        or suspected_release_ms(window, service, now_ms - FAILING_RELEASE_MS) is not None
        or settings_changed_ms(window, service, now_ms) is not None
    )


def is_effect_of_change(window: SlidingWindow, finding: TrackedFinding) -> bool:
    """Check whether a suspected deployment explains ``finding``, so that the finding is not the cause."""
    for it in suspected(window):
        is_leak = it.judgement.reason is Reason.MEMORY_GROWTH
        if is_leak and finding.check.id == HOST_MEMORY_CHECK:
            return True
        if (
            it.service not in (finding.service, *finding.affected)
            or finding.onset_ms < it.started_ms
        ):
            continue
        if finding.check.id in MEMORY_CHECKS or finding.check.fault is FaultKind.CRASH:
            return True
        if finding.check.id == DNS_CHECK and not SETTINGS_KINDS.isdisjoint(it.kinds):
            return True
    return False
