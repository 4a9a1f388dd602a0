"""The remedy for a service whose own pool or heap is exhausted: restart it, with approval. No I/O.

A pool also fills up while its users wait for a dependency or serve a flood. A restart then only
interrupts the requests that still work, so any sign of those causes rules it out.
"""

import re

from msgspec.structs import replace

from engine.agents.planning.fixes.remedy import IncidentView, Remedy
from engine.agents.planning.past_attempts import restarted_services
from engine.agents.symptoms.call_graph import with_dependencies
from engine.agents.symptoms.logged_causes import (
    CAUSE_VALID_MS,
    RECENT_MS,
    find_cause_line,
    is_stray,
    was_fatal,
)
from engine.agents.symptoms.new_errors import repeats_exception
from engine.agents.symptoms.suppression import RECOVERY_WAIT_MS, is_stopped, restart_block_reason
from engine.consensus.cluster.catalogues import RESTART_EXHAUSTED
from engine.consensus.cluster.generic_actions import STALE_POOL, exhausted_restart, instance_digest
from engine.core.types import (
    AssessmentVerdict,
    FaultKind,
    GenericAction,
    Hypothesis,
    Repair,
    ServiceName,
)
from engine.observe.checks.datastores.locks import BLOCKED
from engine.observe.checks.datastores.sessions import SLOW_QUERIES
from engine.observe.checks.traffic.load import MIN_HEAVY_REQUESTS
from engine.observe.checks.traffic.saturation import SATURATION
from engine.observe.telemetry.sliding_window import SlidingWindow

HEAP = "heap"
_RESOURCES = {
    "connections-used-up": "connection-pool",
    "database-read-only": STALE_POOL,  # It may have kept a demoted server.
    "workers-used-up": "worker-pool",
    "threads-used-up": "thread-pool",
    "memory-used-up": HEAP,
}
"""The resource of the service's own process for each logged cause."""
_NOT_ITS_OWN = re.compile(
    r"too many (?:open )?(?:connections|clients)|slots are reserved|max number of clients"
    r"|active connections|\bora-|no more connections|cannot allocate memory|enomem",
    re.IGNORECASE,
)
"""Messages about the limit of a server or of the machine."""


class ExhaustionRemedy(Remedy):
    """Restarts the suspected service once, if it logs that its own pool or heap is exhausted."""

    actions = (GenericAction,)
    kind = RESTART_EXHAUSTED
    requirement = "that the service's own pool or heap is exhausted for no reason outside it"

    def propose(self, hypothesis: Hypothesis, view: IncidentView) -> list[Repair]:
        """Return the restart of the suspected service, if this agent would accept it."""
        if (action := _restart_of(hypothesis.service, view)) is None:
            return []
        return [action] if self.assess(action, hypothesis, view) is AssessmentVerdict.ACCEPT else []

    def explain(self, action: Repair, suspected: Hypothesis, view: IncidentView) -> Hypothesis:
        """Return the hypothesis that a resource of the service is used up. A stale pool only causes errors."""
        is_stale = isinstance(action, GenericAction) and action.target.name == STALE_POOL
        return replace(suspected, kind=FaultKind.ERRORS if is_stale else FaultKind.USED_UP)

    def assess(
        self, action: Repair, hypothesis: Hypothesis, view: IncidentView
    ) -> AssessmentVerdict:
        """Accept the restart if this agent sees the same exhaustion, and no cause outside the service."""
        verdict = self._assess_exhaustion(action, view)
        is_blocked = restart_block_reason(view.window, action.service, view.now_ms)
        is_early = verdict is AssessmentVerdict.ACCEPT and is_blocked
        return AssessmentVerdict.ABSTAIN if is_early else verdict

    def is_pending(self, hypothesis: Hypothesis, view: IncidentView) -> bool:
        """Check whether the restart only has to wait for the short pause after the service's start.

        Each agent counts that pause from its own first response, so it ends at different times.
        """
        service, window, now_ms = hypothesis.service, view.window, view.now_ms
        observed, action = window.life(service), _restart_of(service, view)
        return (
            observed is not None
            and action is not None
            and now_ms - observed.serving_ms < RECOVERY_WAIT_MS
            and bool(restart_block_reason(window, service, now_ms))
            and self._assess_exhaustion(action, view) is AssessmentVerdict.ACCEPT
        )

    def _assess_exhaustion(self, action: Repair, view: IncidentView) -> AssessmentVerdict:
        service, window, now_ms = action.service, view.window, view.now_ms
        spec = window.manifest.spec(service)
        if (
            spec is None
            or spec.stateful
            or spec.job
            or service in restarted_services(view.incident)
        ):
            return AssessmentVerdict.REJECT
        if self.is_outdated(action, window, now_ms) or has_external_cause(service, window, now_ms):
            return AssessmentVerdict.REJECT
        # Without a reading of its sockets, a wait for a dependency cannot be ruled out.
        is_known = window.checks.sockets(service, now_ms).listens
        is_due = action == _restart_of(service, view) and is_known
        return AssessmentVerdict.ACCEPT if is_due else AssessmentVerdict.ABSTAIN

    def is_outdated(self, action: Repair, window: SlidingWindow, now_ms: int) -> bool:
        """Check whether the exhausted process has ended, or another cause has been found."""
        status = window.status(action.service)
        if status is None or not window.knows_status(action.service, now_ms):
            return False
        return (
            not isinstance(action, GenericAction)
            or not status.alive
            or status.process_instance is None
            or instance_digest(status.process_instance) != action.precondition
            or has_external_cause(action.service, window, now_ms)
            or _has_other_error_now(action, window, now_ms)
        )


def _has_other_error_now(action: GenericAction, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether another error has replaced the one that ``action`` removes. Silence proves nothing."""
    service, line = action.service, find_cause_line(window, action.service, now_ms)
    # An exception without a known cause may be an effect of the exhaustion.
    lines = window.logs(service, now_ms - (RECENT_MS if line else CAUSE_VALID_MS), now_ms)
    if any(_RESOURCES.get(it.cause) == action.target.name for it in lines):
        return False
    if line is None:
        # An exception that was logged beside the exhaustion has not replaced it.
        earlier = window.logs(service, 0, now_ms - CAUSE_VALID_MS - RECENT_MS)
        return repeats_exception(window, service, now_ms, {it.template for it in earlier})
    is_other = _RESOURCES.get(line.cause) != action.target.name
    return is_other and not is_stray(line, window, service, now_ms)


def _restart_of(service: ServiceName, view: IncidentView) -> GenericAction | None:
    window = view.window
    spec, status = window.manifest.spec(service), window.status(service)
    if spec is None or status is None or status.process_instance is None:
        return None
    resource = exhausted_resource(service, window, view.now_ms)
    return (
        exhausted_restart(service, resource, spec.node, status.process_instance)
        if resource
        else None
    )


def exhausted_resource(service: ServiceName, window: SlidingWindow, now_ms: int) -> str:
    """Return which of its own pools, or its heap, ``service`` logs as exhausted, or an empty string."""
    line = find_cause_line(window, service, now_ms)
    if line is None or _NOT_ITS_OWN.search(line.template):
        return ""
    # An exit has freed the heap already.
    return "" if was_fatal(line, window, service) else _RESOURCES.get(line.cause, "")


def is_kept_busy(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    """Check for a surge of requests, or for slow or blocked queries, that are not critical yet."""
    checks, manifest = window.checks, window.manifest
    needed = with_dependencies((service,), manifest) - {service}
    flooded = checks.emerging(SATURATION.id, now_ms, MIN_HEAVY_REQUESTS)
    return not flooded.isdisjoint((service, *manifest.callers_of(service))) or any(
        not needed.isdisjoint(checks.emerging(it.id, now_ms)) for it in (BLOCKED, SLOW_QUERIES)
    )


def has_external_cause(service: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    """Check for a flood, a fault of the machine, or a dependency that is slow, locked or unreachable."""
    checks, manifest = window.checks, window.manifest
    needed = with_dependencies((service,), manifest) - {service}
    near, spec = {service, *needed}, manifest.spec(service)
    return (
        checks.sockets(service, now_ms).waits_for is not None
        or is_kept_busy(service, window, now_ms)
        or any(_is_unwell(it, window, now_ms) for it in needed)
        or any(
            it.is_cause
            and it.is_critical
            and not (it.service == service and it.check.restart_helps)
            and (
                not near.isdisjoint((it.service, *it.affected))
                or (it.check.id == SATURATION.id and it.service in manifest.callers_of(service))
                or (
                    not (it.service or it.recorded.preexisting)
                    and spec is not None
                    and it.recorded.object.node == spec.node
                )
            )
            for it in checks.current(now_ms)
        )
    )


def _is_unwell(dependency: ServiceName, window: SlidingWindow, now_ms: int) -> bool:
    return bool(
        window.dead_for(dependency, now_ms)[0]
        or window.is_halted(dependency, now_ms)
        or is_stopped(window, dependency)
        or window.bad_answers(dependency, 0, now_ms)
        or window.checks.sockets(dependency, now_ms).owes_response
    )
