"""Verifies each step of a plan that runs host by host, and clears the next one. No I/O."""

from collections.abc import Callable, Iterator

from engine.agents.planning.fixes.drains import is_repaired, is_still_drained
from engine.agents.planning.fixes.instance_safety import is_last_healthy
from engine.agents.planning.fixes.remedy import is_on_hold
from engine.agents.planning.stopwatch import Now, Stopwatch
from engine.agents.planning.timeouts import EXPIRY_MARGIN_MS
from engine.agents.symptoms.instance_health import fails_requests, is_up
from engine.consensus.cluster.certificate import certificate_digest
from engine.consensus.cluster.policy import SLOW_STEP_MS
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.rollouts import PendingStep, active_drains, draining_attempt
from engine.core.types import IncidentStep, Operation, ServiceName, StepCleared, StepTimedOut
from engine.observe.telemetry.sliding_window import SlidingWindow

SETTLE_MS = 10_000
"""How long an instance must work after its step. A load balancer needs a few checks to use it again."""
VERIFY_MS = 90_000
"""The least time that an instance gets to become healthy after its step."""
CLEARANCE_MS = 30_000
"""How long a clearance stays valid."""
RENEWAL_MS = 10_000


class StepVerifier:
    """The part of an agent's planner that moves a rolling plan on or stops it, and ends a drain."""

    def __init__(
        self,
        state_machine: IncidentStateMachine,
        window: SlidingWindow,
        stopwatch: Stopwatch,
        once: Callable[..., bool],
    ) -> None:
        """Share the planner's state. ``once`` returns True only the first time that it gets a key."""
        self._state_machine = state_machine
        self._window = window
        self._stopwatch = stopwatch
        self._once = once

    def due(
        self, incident: IncidentLifecycleState, pending: PendingStep, now: Now
    ) -> Iterator[Operation]:
        """Yield the clearance of the pending step, or the report that the step has timed out."""
        body = incident.acting_attempt.body
        assert body is not None, "a pending step belongs to a certificate"
        name = f"{incident.attempt.number} step {pending.step} {pending.undo}"
        reached = self._stopwatch.reached(incident, name, now)
        since, limit_ms = reached, max(VERIFY_MS, self._state_machine.rules.timeouts.recover_ms)
        if pending.is_cleared:
            since = self._stopwatch.reached(incident, f"{name} cleared", now)
            # The last clearance must have expired, so that the step cannot begin after the plan stops.
            limit_ms = 2 * CLEARANCE_MS + EXPIRY_MARGIN_MS + pending.has_started * SLOW_STEP_MS
        waited_ms = now.monotonic_ms - since.monotonic_ms
        if waited_ms >= limit_ms:
            if self._once("elapsed", incident.key, name):
                awaited = IncidentStep.UNDO if pending.undo else IncidentStep.ACT
                yield StepTimedOut(incident.key, incident.attempt.number, awaited)
            return
        renewals = 0 if pending.is_cleared else waited_ms // RENEWAL_MS
        is_open = not pending.is_cleared or (waited_ms < CLEARANCE_MS and not pending.has_started)
        if (
            is_open
            and self._may_begin(pending, reached.unix_ms, now.unix_ms)
            and self._once("step", incident.key, name, str(renewals))
        ):
            digest, until_ms = certificate_digest(body), now.unix_ms + CLEARANCE_MS
            yield StepCleared(incident.key, digest, pending.step, pending.undo, until_ms)

    def keeps_drained(self, incident: IncidentLifecycleState, now: Now) -> bool:
        """Check whether ``incident`` must stay open, because it has yet to put an instance back."""
        attempt = draining_attempt(incident)
        drains = active_drains(attempt) if attempt is not None else ()
        return any(is_still_drained(it, self._window, now.unix_ms) for it in drains)

    def put_back(self, incident: IncidentLifecycleState, now: Now) -> Iterator[Operation]:
        """Yield the clearance for the undo of a drain, once the instance is healthy again."""
        attempt, window, now_ms = draining_attempt(incident), self._window, now.unix_ms
        if attempt is None or attempt.body is None or incident.status.is_automatic:
            return
        action, since = active_drains(attempt)[0], self._stopwatch.reached(incident, "drained", now)
        if (
            not (self._state_machine.frozen or action.service in self._state_machine.planned)
            and self.keeps_drained(incident, now)
            and is_repaired(action, window, now_ms)
            and has_stayed_up(window, action.service, since.unix_ms, now_ms)
            and self._once("put back", incident.key, str(now.monotonic_ms // CLEARANCE_MS))
        ):
            digest = certificate_digest(attempt.body)
            yield StepCleared(
                incident.key, digest, 0, undo=True, not_after_ms=now_ms + CLEARANCE_MS
            )

    def _may_begin(self, pending: PendingStep, since_ms: int, now_ms: int) -> bool:
        window, action = self._window, pending.action
        if self._state_machine.frozen or action.service in self._state_machine.planned:
            return False
        if not window.knows_status(action.service, now_ms) or is_on_hold(action, window):
            return False
        if pending.previous is None:
            return not is_last_healthy(action, window, now_ms)
        service = pending.previous.service
        if not has_stayed_up(window, service, since_ms, now_ms):
            return False
        # An undo may bring the failed requests back, as the operator or the agents have decided.
        return pending.undo or not (
            fails_requests(window, service, now_ms - SETTLE_MS // 2)
            or is_last_healthy(action, window, now_ms)
        )


def has_stayed_up(window: SlidingWindow, service: ServiceName, since_ms: int, now_ms: int) -> bool:
    """Check whether one process of ``service`` has been up for ``SETTLE_MS`` after ``since_ms``."""
    from_ms, status = now_ms - SETTLE_MS, window.status(service)
    alive = window.alive_since(service, from_ms, now_ms)
    return (
        from_ms >= since_ms
        and is_up(window, service, now_ms)
        and bool(alive)
        and all(alive)
        and (
            status is None
            or status.process_instance is None
            or status.process_instance.started_ms <= from_ms
        )
        and window.has_passed_health_check(service, since_ms)
    )
