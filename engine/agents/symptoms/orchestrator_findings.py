"""Evaluation of the problems that an orchestrator such as Kubernetes reports ("findings"). No I/O.

It decides which findings open an incident and which need an operator.
"""

from msgspec.structs import replace

from engine.agents.analysis.diagnosis.facts import is_preexisting
from engine.agents.symptoms.logged_causes import released_ms
from engine.agents.symptoms.probe_evidence import user_impact_since_ms
from engine.core.types import (
    ServiceName,
)
from engine.observe.fleet.findings import OrchestratorFinding, OrchestratorFindingKind
from engine.observe.telemetry.probe_failures import PROBE
from engine.observe.telemetry.sliding_window import SlidingWindow

MIN_FINDING_AGE_MS = 60_000
"""How long a finding must last before it opens an incident by itself."""
MIN_OUTAGE_AGE_MS = 30_000
"""How long a finding must last if no part of the service works."""
MIN_TRANSIENT_AGE_MS = 600_000
"""How long a possibly transient finding must last while the previous release still serves. Kubernetes gives up on a rollout after the same time."""
HEALTH_CHECK_MS = 35_000
"""Docker changes its verdict at the next health check, which by default comes after 30 s."""
_UNHEALTHY = frozenset({OrchestratorFindingKind.UNHEALTHY, OrchestratorFindingKind.ALL_UNHEALTHY})


def current_findings(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> tuple[OrchestratorFinding, ...]:
    """Return the problems that the orchestrator currently reports for a service, strongest first.

    Findings about a new release that may still start are left out during a grace period.
    """
    status = window.status(service)
    if status is None or not window.knows_status(service, now_ms):
        return ()
    return tuple(
        _by_dependencies(window, service, it)
        for it in status.findings
        if not (it.is_new_release and it.meaning.may_pass) or _has_persisted(it, now_ms)
        if not _may_be_stale(window, it, now_ms)
    )


def _by_dependencies(
    window: SlidingWindow, service: ServiceName, found: OrchestratorFinding
) -> OrchestratorFinding:
    """Change an "all replicas unhealthy" finding to "unhealthy" if ``service`` has no dependency.

    "All replicas unhealthy" would suggest a failing shared dependency. Other findings are returned unchanged.
    """
    if found.kind is not OrchestratorFindingKind.ALL_UNHEALTHY:
        return found
    has_dependency = any(it.caller == service for it in window.manifest.call)
    return found if has_dependency else replace(found, kind=OrchestratorFindingKind.UNHEALTHY)


def _may_be_stale(window: SlidingWindow, found: OrchestratorFinding, now_ms: int) -> bool:
    """Check whether Docker's ``unhealthy`` status may be left over from an outage that has ended.

    Docker updates the status only at its next health check.
    """
    if found.kind not in _UNHEALTHY or user_impact_since_ms(window, now_ms) is not None:
        return False
    for link, series in window.links.items():
        if not window.is_probe_link(link):
            continue
        steps = series.steps(now_ms - 2 * HEALTH_CHECK_MS, now_ms)
        failed = 0
        for step in (it for it in steps if it.counts.requests):
            if step.counts.errors:
                failed += step.counts.errors
                continue
            # A single failed probe is no outage: it may have reached the one replica that hangs.
            if failed > 1 and step.end_ms > max(found.since_ms, now_ms - HEALTH_CHECK_MS):
                return True
            failed = 0
    return False


def persistent_finding(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> OrchestratorFinding | None:
    """Return an orchestrator finding that is serious enough to open an incident, or None.

    Examples are a service that is down and a release that does not start. One failing pod among
    several is left to Kubernetes. Docker does not replace replicas, so there one failing replica is
    enough.
    """
    for it in current_findings(window, service, now_ms):
        after_ms = it.meaning.incident_after_ms
        if after_ms is not None and now_ms - it.since_ms >= after_ms:
            return it
    # A finding that is harmless so far must not hide another that has lasted long.
    found = [
        it
        for it in _service_wide_findings(window, service, now_ms)
        if it.meaning.incident_after_ms is None
    ]
    finding = next(
        (it for it in found if not it.is_new_release or _has_persisted(it, now_ms)), None
    )
    view = window.life(service)
    if finding is None or not _has_persisted(finding, now_ms):
        return None
    # A slow start looks like a fault, so allow the startup time that is configured.
    is_awaited = finding.meaning.may_pass and view is not None and view.is_coming(now_ms)
    return None if is_awaited and not finding.is_new_release else finding


def has_failing_replica(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether one replica fails while others work, and the orchestrator will not replace it."""
    return any(it.is_of_one_replica for it in current_findings(window, service, now_ms))


def has_halted_replica(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a signal has suspended one of several replicas."""
    found = current_findings(window, service, now_ms)
    return any(it.kind is OrchestratorFindingKind.HALTED for it in found)


def finding_needing_operator(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> OrchestratorFinding | None:
    """Return a problem reported by the orchestrator that no restart or rollback can fix, or None."""
    found = _service_wide_findings(window, service, now_ms)
    finding = next(iter(found), None) or _new_routing_flaw(window, service, now_ms)
    if finding is None or (finding.is_new_release and finding.serves):
        return finding  # The live release works. It is the new rollout that must be withdrawn.
    changed = released_ms(window, service, now_ms) is not None
    may_fix = finding.meaning.restart_may_fix or (changed and finding.meaning.release_may_bring)
    return None if may_fix else finding


def outage_began_ms(window: SlidingWindow, now_ms: int) -> int | None:
    """Return when users began to fail, even if that is before the window, or None if they are served."""
    impact_ms, failures = user_impact_since_ms(window, now_ms), window.check_failures
    probes = (failures.since_ms(it) for it in failures.current(now_ms) if it.check == PROBE)
    return None if impact_ms is None else min((impact_ms, *probes))


def _new_routing_flaw(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> OrchestratorFinding | None:
    """Return a flaw that blocks the requests of working pods and appeared when users began to fail."""
    flaws = [it for it in current_findings(window, service, now_ms) if it.meaning.blocks_requests]
    began_ms = outage_began_ms(window, now_ms) if flaws else None
    new = (it for it in flaws if began_ms is not None and not is_preexisting(it, began_ms))
    return next(new, None)


def blocks_requests(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether a flaw, such as a wrong selector, keeps requests from the pods of ``service``."""
    flaw = _new_routing_flaw(window, service, now_ms)
    return (flaw is not None and not (flaw.is_guess or flaw.may_be_symptom)) or any(
        it.kind is OrchestratorFindingKind.FINDS_NO_POD
        for it in current_findings(window, service, now_ms)
    )


def _service_wide_findings(
    window: SlidingWindow, service: ServiceName, now_ms: int
) -> list[OrchestratorFinding]:
    """Return the orchestrator's findings about ``service`` that may need a fix.

    They concern the whole service, a new release, or a failing replica that the orchestrator will
    not replace.
    """
    findings = current_findings(window, service, now_ms)
    return [it for it in findings if it.is_new_release or not it.serves or it.is_of_one_replica]


def _has_persisted(finding: OrchestratorFinding, now_ms: int) -> bool:
    if not finding.serves:
        return now_ms - finding.since_ms >= MIN_OUTAGE_AGE_MS
    patient = finding.is_new_release and finding.meaning.may_pass
    return now_ms - finding.since_ms >= (MIN_TRANSIENT_AGE_MS if patient else MIN_FINDING_AGE_MS)
