"""Keeps a service running if it is the last healthy instance, or could not start again. No I/O."""

from engine.agents.symptoms.instance_health import is_healthy
from engine.agents.symptoms.start_tests import failing_start
from engine.consensus.cluster.generic_actions import is_exhausted_restart
from engine.consensus.cluster.plan_nodes import SPANS_SEVERAL_NODES, is_rolling
from engine.consensus.state_machine import IncidentLifecycleState, IncidentStateMachine
from engine.consensus.state_machine.attributes import agreed_attribute
from engine.core.types import (
    RedeployRelease,
    RemediationPlan,
    Repair,
    RestartService,
    RevertChange,
    RollBack,
)
from engine.observe.checks.host.starts import StartOutcome
from engine.observe.fleet.instances import label_of, siblings_of
from engine.observe.telemetry.sliding_window import SlidingWindow

OBSTACLE = "plan-obstacle"
"""The attribute that says why the agents propose no plan: the attempt, followed by ``obstacle_ids``."""
_SEVERAL_NODES, _LAST_HEALTHY, _CANNOT_START = "several-nodes", "last-healthy", "cannot-start"
_START_FAILURES: dict[str, str] = {
    StartOutcome.NAME: "one of its host names does not resolve",
    StartOutcome.DEPENDENCY: "one of its dependencies accepts no new connection",
    StartOutcome.CONFIGURATION: "its configuration does not load",
}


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
    plan: RemediationPlan, state_machine: IncidentStateMachine, window: SlidingWindow, now_ms: int
) -> str:
    """Return why ``plan`` cannot or must not begin, or ""."""
    return _describe(obstacle_ids(plan, state_machine, window, now_ms), state_machine)


def obstacle_ids(
    plan: RemediationPlan, state_machine: IncidentStateMachine, window: SlidingWindow, now_ms: int
) -> tuple[str, ...]:
    """Return the obstacle of a plan as the ledger stores it, or nothing if it has none."""
    fleet, catalogue = state_machine.manifest, state_machine.effective_policy.catalogue
    if failing := failing_start(plan, window, now_ms):
        return (_CANNOT_START, *failing)
    # Only the later steps of a rolling plan are checked in their turn.
    actions = plan.actions[:1] if is_rolling(plan, fleet, catalogue) else plan.actions
    last = next((it for it in actions if is_last_healthy(it, window, now_ms)), None)
    return () if last is None else (_LAST_HEALTHY, last.service)


def agreed_obstacle(incident: IncidentLifecycleState, state_machine: IncidentStateMachine) -> str:
    """Return why the agents have withheld their plan in the current attempt, or ""."""
    value = agreed_attribute(state_machine, incident.key, OBSTACLE)
    return (
        _describe(value[1:], state_machine) if value[:1] == (str(incident.attempt.number),) else ""
    )


def _describe(ids: tuple[str, ...], state_machine: IncidentStateMachine) -> str:
    if len(ids) == 2 and ids[0] == _LAST_HEALTHY:
        label = label_of(state_machine.manifest, ids[1])
        return f"the fix would interrupt {label}, which is the last healthy instance"
    if len(ids) == 3 and ids[0] == _CANNOT_START and ids[2] in _START_FAILURES:
        label = label_of(state_machine.manifest, ids[1])
        return f"{label} would not start again after a restart, because {_START_FAILURES[ids[2]]}"
    return SPANS_SEVERAL_NODES if ids == (_SEVERAL_NODES,) else ""
