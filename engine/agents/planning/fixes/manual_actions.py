"""The actions that an operator may start by hand, and the check that one is safe. No I/O.

An action is possible if the current readings show its exact target. It need not be necessary: an
operator may restart a healthy service. An action that a guard limits to a faulty target, such as
ending a database session, is possible only while a check reports that target.
"""

from collections.abc import Iterator
from typing import NamedTuple

from engine.agents.planning.fixes.certificates import certificate_actions
from engine.agents.planning.fixes.changes import RevertRemedy
from engine.agents.planning.fixes.databases import session_actions
from engine.agents.planning.fixes.disks import disk_actions
from engine.agents.planning.fixes.processes import SHED_S, rollback_actions
from engine.agents.planning.fixes.replicas import replica_actions
from engine.agents.planning.fixes.stopped import StartRemedy
from engine.agents.symptoms.change_suspects import allows_rollback
from engine.agents.symptoms.stopped_services import manual_stop_ms
from engine.agents.symptoms.suppression import is_stopped
from engine.consensus.cluster import action_catalogue
from engine.consensus.cluster.action_catalogue import marked_manual
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.machine_state import OperationIgnored
from engine.consensus.state_machine.plan_requests import require_permitted_plan
from engine.core.lifecycle import ON_DEMAND
from engine.core.types import (
    EndSession,
    FaultKind,
    Hypothesis,
    Policy,
    RemediationPlan,
    Repair,
    RestartService,
    RevertChange,
    RunCommand,
    RuntimeParameterKind,
    ServiceName,
    SetParameter,
    StartService,
)
from engine.observe.telemetry.sliding_window import SlidingWindow

MAX_OFFERED = 24
"""Maximum number of plans that are offered for one service. They must fit on a screen."""


class OfferedPlans(NamedTuple):
    """The plans that an operator may request for a service now, each with one action."""

    plans: tuple[RemediationPlan, ...] = ()
    reason: str = ""
    """Why there are no plans."""


def offered_plans(
    service: str,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    now_ms: int,
    *,
    by_operator: bool = True,
) -> OfferedPlans:
    """Return the plans that the ledger and the agents would accept from an operator now.

    Without ``by_operator``, the plans are for an API client, whose commands need their finding.
    """
    catalogue, name = state_machine.effective_policy.catalogue, ServiceName(service)
    if reason := missing_readings(name, window, now_ms) or _held(name, window):
        return OfferedPlans(reason=reason)
    # Stay below the maximum lifetime, because the signers' clocks may be behind this one.
    not_after_ms = now_ms + state_machine.rules.plan_ttl.of(Policy.ASK) * 9 // 10
    plans, reasons = [], []
    for action in possible_actions(name, window, now_ms):
        plan = action_catalogue.plan(
            (marked_manual(action, is_manual=by_operator),),
            no_hypothesis(name),
            state_machine.manifest,
            not_after_ms,
            catalogue,
        )
        try:
            require_permitted_plan(state_machine, plan)
        except OperationIgnored as ignored:
            reasons.append(str(ignored))
        else:
            plans.append(plan)
    if plans:
        return OfferedPlans(tuple(plans[:MAX_OFFERED]))
    return OfferedPlans(reason=next(iter(reasons), f"no action applies to {service} now"))


def no_hypothesis(service: ServiceName) -> Hypothesis:
    """Return the hypothesis of a plan that claims no fault. Its probability is 0."""
    return Hypothesis(service, FaultKind.ERRORS, 0)


def missing_readings(service: ServiceName, window: SlidingWindow, now_ms: int) -> str:
    """Return why the readings do not show which actions are possible on ``service``, or ""."""
    spec = window.manifest.spec(service)
    if spec is None:
        return f"{service} is not a monitored service"
    if window.status(service) is None and not window.is_stale(now_ms):
        # The user's own commands and the checks' targets need no orchestrator.
        has_actions = any(possible_actions(service, window, now_ms))
        return "" if has_actions else f"no orchestrator reports on {service}"
    is_current = window.knows_status(service, now_ms) and not window.is_stale(now_ms)
    return "" if is_current else f"the status of {service} is out of date"


def possible_actions(service: ServiceName, window: SlidingWindow, now_ms: int) -> Iterator[Repair]:
    """Yield the actions on ``service`` whose targets the current readings show."""
    status, spec = window.status(service), window.manifest.spec(service)
    if (stopped_ms := manual_stop_ms(window, service, now_ms)) is not None:
        yield StartService(service, stopped_ms)
    if (
        status is not None
        and status.process_instance is not None
        and not is_stopped(window, service)
    ):
        # Running a job twice may do harm, and a service that starts on demand has no process.
        if spec is not None and not spec.job and status.exit != ON_DEMAND:
            yield RestartService(service, status.process_instance)
        if allows_rollback(window, service):
            yield from rollback_actions(status, window.manifest)
    for trigger in spec.commands if spec is not None else ():
        yield RunCommand(service, trigger.name, trigger.binding, trigger.has_undo)
    for actions in (session_actions, certificate_actions, disk_actions, replica_actions):
        yield from actions(service, window, now_ms)
    if status is None:
        return
    yield from (EndSession(service, it.session, it.started_ms) for it in status.blockers)
    for parameter in status.parameters:
        lapses_s = SHED_S if parameter.parameter is RuntimeParameterKind.ADMITTED else 0
        for value in parameter.may_be:
            yield SetParameter(
                service, parameter.parameter, parameter.now, value, parameter.about, lapses_s
            )


def safety_objection(plan: RemediationPlan, window: SlidingWindow, now_ms: int) -> str:
    """Return why the readings show ``plan`` to be unsafe or its target to be outdated, or ""."""
    if len(set(plan.actions)) < len(plan.actions):
        return "the plan repeats an action"
    for action in plan.actions:
        if reason := _held(action.service, window):
            return reason
        if not _has_current_target(action, window, now_ms):
            return (
                f"the target of {action_catalogue.tag_of(action)} on {action.service} has changed, "
                "or a safety rule protects it"
            )
    return ""


def _has_current_target(action: Repair, window: SlidingWindow, now_ms: int) -> bool:
    match action:
        case StartService():
            # Agents differ slightly on the time of the stop.
            is_stopped_by_hand = manual_stop_ms(window, action.service, now_ms) is not None
            return is_stopped_by_hand and not StartRemedy().is_outdated(action, window, now_ms)
        case RevertChange():
            state = window.changes.state(action.service)
            return (
                state is not None
                and window.changes.is_current(action.service, now_ms)
                and action.restored in state.restorable
                and not RevertRemedy().is_outdated(action, window, now_ms)
            )
        case _:
            unmarked = marked_manual(action, is_manual=False)
            return unmarked in possible_actions(action.service, window, now_ms)


def _held(service: ServiceName, window: SlidingWindow) -> str:
    """Return why a deployment or a package upgrade forbids actions on ``service``, or ""."""
    observed = window.life(service)
    hold = observed.life.hold if observed is not None else ""
    return f"{service} must be left alone: {hold}" if hold else ""
