"""Everything that a person reads before approving a plan: steps, commands, risk and warnings. No I/O.

Notifications and UI clients get these texts from ``plan_details``, so that they agree.
"""

from collections.abc import Iterable, Mapping

import msgspec

from engine.consensus.state_machine import IncidentStateMachine
from engine.core.types import RemediationPlan, Repair, RevertChange
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.formatting import capitalize_first
from engine.outputs.summary.guarded_phrases import irreversibility_warning
from engine.outputs.summary.names import label, labelled
from engine.outputs.summary.phrases import describe_action, join_with_and
from engine.remediation.resources.bindings import Binding, LocalBinding
from engine.reports.incidents.views.commands import describe_plan_commands
from engine.reports.incidents.views.operation_text import undo_in_words
from engine.reports.incidents.views.plan_warnings import specific_warnings
from engine.reports.incidents.views.step_commands import step_command
from engine.reports.incidents.views.undo_plans import describe_undo_plan
from engine.stream.briefs import FixStep
from engine.stream.changes import ShownChange

ENGINE_HOST = "the engine's host"
"""The name of the machine of the engine's own services, if its real name is not known."""
MAX_REACHED = 4


class PlanDetails(msgspec.Struct, frozen=True):
    """The description of one plan. Its texts come from monitored systems and must not reach an LLM."""

    line: str
    """All steps with their commands, in one line."""
    steps: tuple[FixStep, ...]
    risk: str
    """The risk level, the other services that are affected, and whether the plan can be undone."""
    warnings: tuple[str, ...]
    """The sessions, files, secrets and unsaved data that the plan affects."""
    warning_line: str
    """What cannot be undone, followed by ``warnings``."""


def plan_details(
    plan: RemediationPlan,
    state_machine: IncidentStateMachine,
    resources: Mapping[str, Binding],
    window: SlidingWindow | None = None,
    now_ms: int = 0,
    changes: Iterable[ShownChange] = (),
    host: str = ENGINE_HOST,
) -> PlanDetails:
    """Describe ``plan`` for the person who approves it.

    ``changes`` is the recent part of the change log, and ``host`` names the engine's own machine.
    """
    changes = tuple(changes)
    irreversible = irreversibility_warning(plan)
    warnings = specific_warnings(plan, window, now_ms)
    return PlanDetails(
        line=describe_undo_plan(plan, state_machine, changes)
        or describe_plan_commands(plan, resources, state_machine.manifest),
        steps=tuple(
            FixStep(
                capitalize_first(_step_text(it, plan, state_machine, changes)),
                step_command(it, state_machine, resources, window, now_ms),
                _host_of(it, state_machine, resources, host),
            )
            for it in plan.actions
        ),
        risk=f"{_risk_level(plan, state_machine)}. {irreversible or 'This fix can be undone.'}",
        warnings=warnings,
        warning_line=" ".join(filter(None, (irreversible, *warnings))),
    )


def undo_steps(
    actions: Iterable[Repair], state_machine: IncidentStateMachine, resources: Mapping[str, Binding]
) -> tuple[FixStep, ...]:
    """Describe the steps of an undo, with their commands, for the person who confirms it."""
    return tuple(
        FixStep(
            capitalize_first(undo_in_words(labelled(state_machine, it))),
            f"restore the state {it.restored.hex()[:8]} of {label(state_machine, it.service)} "
            "from before the fix"
            if isinstance(it, RevertChange)
            else step_command(it, state_machine, resources),
            _host_of(it, state_machine, resources, ENGINE_HOST),
        )
        for it in actions
    )


def _step_text(
    action: Repair,
    plan: RemediationPlan,
    state_machine: IncidentStateMachine,
    changes: tuple[ShownChange, ...],
) -> str:
    if isinstance(action, RevertChange):
        step = msgspec.structs.replace(plan, actions=(action,))
        if text := describe_undo_plan(step, state_machine, changes):
            return text
    return describe_action(labelled(state_machine, action), over=False)


def _host_of(
    action: Repair, state_machine: IncidentStateMachine, resources: Mapping[str, Binding], own: str
) -> str:
    binding, spec = resources.get(action.service), state_machine.manifest.spec(action.service)
    if binding is not None and (not isinstance(binding, LocalBinding) or binding.is_in_cloud):
        return "AWS"
    return spec.node if spec is not None and spec.node else own


def _risk_level(plan: RemediationPlan, state_machine: IncidentStateMachine) -> str:
    targets = {it.service for it in plan.actions}
    others = [label(state_machine, it) for it in plan.reached if it not in targets]
    more = len(others[MAX_REACHED:]) + plan.reached_unnamed
    named = [*others[:MAX_REACHED], *([f"{more} more"] if more else [])]
    blast_radius = f"; it also affects {join_with_and(named)}" if named else ""
    return f"{capitalize_first(plan.risk)} risk{blast_radius}"
