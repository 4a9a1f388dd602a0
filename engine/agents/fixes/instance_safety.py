"""Keeps the last healthy instance of a service running, by one agent's readings. No I/O."""

from engine.changes.verdicts.blame import Standing
from engine.consensus.cluster.generic_actions import is_exhausted_restart
from engine.consensus.cluster.instances import label_of, siblings_of
from engine.consensus.cluster.plan_nodes import SPANS_SEVERAL_NODES, unrunnable_reason
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.attributes import agreed_attribute
from engine.core.types import (
    RedeployRelease,
    RemediationPlan,
    Repair,
    RestartService,
    RevertChange,
    RollBack,
    ServiceName,
)
from engine.symptoms.change_suspects import suspected
from engine.symptoms.suppression import is_stopped
from engine.telemetry.sliding_window import SlidingWindow

OBSTACLE = "plan-obstacle"
"""The attribute that says why the agents propose no plan: the attempt, followed by ``obstacle_ids``."""
_SEVERAL_NODES, _LAST_HEALTHY = "several-nodes", "last-healthy"
RECENT_MS = 20_000
MIN_FAILURES, REQUESTS_PER_FAILURE = 2, 20
"""The requests of an instance fail if at least two, and one in twenty, do."""


def request_counts(window: SlidingWindow, service: str, since_ms: int) -> tuple[int, int]:
    """Return the failed and all requests of ``service`` that were counted after ``since_ms``."""
    steps = [it for it in window.checks.requests.since(since_ms) if it.target == service]
    return sum(it.failed for it in steps), sum(it.requests for it in steps)


def fails_requests(window: SlidingWindow, service: str, since_ms: int) -> bool:
    """Check whether more than a stray request of ``service`` has failed after ``since_ms``."""
    failed, requests = request_counts(window, service, since_ms)
    return failed >= MIN_FAILURES and failed * REQUESTS_PER_FAILURE >= requests


def is_up(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether current readings show that ``service`` runs and passes its health check."""
    status = window.status(service)
    return (
        status is not None
        and status.alive
        and window.knows_status(service, now_ms)
        and not (is_stopped(window, service) or window.is_halted(service, now_ms))
        and window.is_answered_well(service, 0)
    )


def is_healthy(window: SlidingWindow, service: ServiceName, now_ms: int) -> bool:
    """Check whether ``service`` is up, serves its requests and runs no blamed change."""
    return (
        is_up(window, service, now_ms)
        and not fails_requests(window, service, now_ms - RECENT_MS)
        and not any(
            it.standing is Standing.BLAMED and not it.is_requested
            for it in suspected(window, (service,))
        )
    )


def is_last_healthy(action: Repair, window: SlidingWindow, now_ms: int) -> bool:
    """Check whether ``action`` would interrupt an instance that is the only healthy one of several.

    If all instances fail, none is protected. An instance that is out of rotation replaces no other.
    """
    interrupts = isinstance(
        action, RestartService | RollBack | RedeployRelease | RevertChange
    ) or is_exhausted_restart(action)
    siblings = siblings_of(window.manifest, action.service)
    if not (interrupts and siblings and is_healthy(window, action.service, now_ms)):
        return False
    servers = window.checks.proxy_servers(window.manifest, now_ms)
    serving = {name for it, name in servers.items() if it.is_in_rotation}
    idle = set(servers.values()) - serving
    return action.service not in idle and not any(
        it not in idle and is_healthy(window, it, now_ms) for it in siblings
    )


def plan_obstacle(
    plan: RemediationPlan, machine: IncidentStateMachine, window: SlidingWindow, now_ms: int
) -> str:
    """Return why ``plan`` cannot or must not begin, or "". Its later steps are checked in their turn."""
    is_blocked = unrunnable_reason(plan, machine.manifest, machine.law.catalogue) or (
        is_last_healthy(plan.actions[0], window, now_ms)
    )
    return _describe(obstacle_ids(plan, machine), machine) if is_blocked else ""


def obstacle_ids(plan: RemediationPlan, machine: IncidentStateMachine) -> tuple[str, ...]:
    """Return the obstacle of a plan that has one, as the ledger stores it."""
    if unrunnable_reason(plan, machine.manifest, machine.law.catalogue):
        return (_SEVERAL_NODES,)
    return (_LAST_HEALTHY, plan.actions[0].service)


def agreed_obstacle(incident: IncidentLifecycleState, machine: IncidentStateMachine) -> str:
    """Return why the agents have withheld their plan in the current attempt, or ""."""
    value = agreed_attribute(machine, incident.key, OBSTACLE)
    return _describe(value[1:], machine) if value[:1] == (str(incident.attempt.number),) else ""


def _describe(ids: tuple[str, ...], machine: IncidentStateMachine) -> str:
    if len(ids) == 2 and ids[0] == _LAST_HEALTHY:
        label = label_of(machine.manifest, ids[1])
        return f"the fix would interrupt {label}, which is the last healthy instance"
    return SPANS_SEVERAL_NODES if ids == (_SEVERAL_NODES,) else ""
