"""The decision to escalate a suspected fault because no permitted action fixes it. No I/O."""

from engine.agents.planning.fixes.processes import has_own_symptoms
from engine.agents.planning.fixes.repair_planning import plan
from engine.agents.symptoms.backlogs import growing_queue
from engine.agents.symptoms.broken_links import answers_any_caller
from engine.agents.symptoms.check_causes import needs_operator
from engine.agents.symptoms.delayed_sources import lacks_reason_to_restart
from engine.agents.symptoms.exception_surges import own_error_spike
from engine.agents.symptoms.external_faults import has_stale_pool
from engine.agents.symptoms.logged_causes import (
    find_cause_line,
    is_unmanaged,
    line_needing_operator,
    released_ms,
    was_fatal,
)
from engine.agents.symptoms.new_errors import repeats_exception
from engine.agents.symptoms.orchestrator_findings import finding_needing_operator
from engine.agents.symptoms.persistent_slowness import is_slow_but_working, stays_slow_after_restart
from engine.agents.symptoms.probe_evidence import user_impact_since_ms
from engine.agents.symptoms.site_outages import services_of_failing_sites
from engine.agents.symptoms.suppression import is_overdue, is_widespread_failure
from engine.agents.symptoms.traffic_suspects import fails_only_on_some_routes, fails_since_start
from engine.consensus.cluster.catalogues import Catalogue
from engine.core.types import FaultKind, Hypothesis, RestartService, ServiceName
from engine.observe.fleet.manifest import Manifest
from engine.observe.telemetry.sliding_window import SlidingWindow

_EXTERNAL_FAULT_KINDS = (FaultKind.UNREACHABLE, FaultKind.REFUSED)
"""Faults that lie outside the named service, so restarting it would not help."""
_CALLER_OBSERVED_KINDS = (FaultKind.ERRORS, FaultKind.SLOW, FaultKind.HANG)
"""Faults that are inferred from the effect on the service's callers."""


def needs_escalation(
    suspected: Hypothesis,
    window: SlidingWindow,
    manifest: Manifest,
    now_ms: int,
    catalogue: Catalogue,
) -> bool:
    """Check whether, on this agent's evidence, only an operator can fix the suspected fault."""
    service = suspected.service
    if has_stale_pool(window, service, now_ms) and not is_unmanaged(window, service):
        return False  # The errors that it logs come from those connections.
    if (
        suspected.kind is FaultKind.FAILED  # Running a failed job twice may do harm.
        or is_unmanaged(window, service)
        or is_widespread_failure(window, service, now_ms)
        or line_needing_operator(window, service, now_ms) is not None
        or needs_operator(window, service, now_ms)
        or finding_needing_operator(window, service, now_ms) is not None
        or not has_own_symptoms(suspected, window)
        or growing_queue(window, service, now_ms)
    ):
        return True
    throws = suspected.kind is FaultKind.ERRORS and (
        own_error_spike(window, service, now_ms) is not None
        or _throws_for_site(window, service, now_ms)
        or fails_since_start(window, service, now_ms)
        or fails_only_on_some_routes(window, service, now_ms)
    )
    throws = throws or _was_restarted_for_memory(window, service, now_ms)
    users_fail = user_impact_since_ms(window, now_ms) is not None
    is_unexplained = lacks_reason_to_restart(window, service, now_ms)
    if is_unexplained and service in window.checks.delayed:
        return True  # Only a guarded remedy undoes its changes.
    if throws or is_unexplained or (users_fail and is_overdue(window, service, now_ms)):
        # It throws exceptions or does not start. A restart would not help, but a rollback may.
        return released_ms(window, service, now_ms) is None
    if window.is_stale(now_ms) or not window.knows_status(service, now_ms):
        return False  # Without current data, the agent cannot tell whether a fix exists.
    spec = manifest.spec(service)
    if (
        spec is not None
        and spec.kind != "http"
        and suspected.kind in _CALLER_OBSERVED_KINDS
        and answers_any_caller(window, service, now_ms)
    ):
        return True  # A datastore is not restarted on evidence from its callers alone.
    slow = suspected.kind is FaultKind.SLOW and stays_slow_after_restart(window, service, now_ms)
    # The diagnosing agent may not have seen yet that the service is only slow.
    slow = slow or (
        suspected.kind in _CALLER_OBSERVED_KINDS and is_slow_but_working(window, service, now_ms)
    )
    if suspected.kind not in _EXTERNAL_FAULT_KINDS and not slow:
        return False
    found = plan((suspected,), window, manifest, now_ms, now_ms, frozenset(), catalogue)
    return found is None or any(isinstance(it, RestartService) for it in found.actions)


def _was_restarted_for_memory(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` ran out of memory, and its orchestrator has already tried a restart."""
    view, line = window.life(service), find_cause_line(window, service, now_ms)
    if view is None or line is None:
        return False
    return view.life.again and was_fatal(line, window, service)


def _throws_for_site(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` answers each probe of its site with an exception of an unknown kind."""
    return (
        service in services_of_failing_sites(window, now_ms)
        and any(
            it.is_site_outage and it.service == service and it.recorded.value in (200, 500)
            for it in window.checks.critical(now_ms)
        )
        and repeats_exception(window, service, now_ms)
        and find_cause_line(window, service, now_ms) is None
    )
