"""Describes the actions that an operator may request for a service now. No I/O."""

from collections.abc import Mapping

from engine.agents.planning.fixes.manual_actions import offered_plans
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.codec import encode
from engine.observe.telemetry.sliding_window import SlidingWindow
from engine.outputs.summary.formatting import capitalize_first
from engine.remediation.resources.bindings import Binding
from engine.reports.incidents.views.operation_text import actions_in_words
from engine.reports.incidents.views.plan_details import plan_details
from engine.stream.queries import OfferedAction


def offered_actions(
    service: str,
    state_machine: IncidentStateMachine,
    window: SlidingWindow,
    resources: Mapping[str, Binding],
    now_ms: int,
    host: str = "",
) -> tuple[tuple[OfferedAction, ...], str]:
    """Return the actions that are possible on ``service``, and the reason if there are none.

    ``host`` is the name of the engine's machine, on which an action runs unless its service has a node.
    """
    offered = offered_plans(service, state_machine, window, now_ms)
    actions = []
    for plan in offered.plans:
        details = plan_details(plan, state_machine, resources, window, now_ms, host=host)
        actions.append(
            OfferedAction(
                text=capitalize_first(actions_in_words(plan)),
                command=details.steps[0].command,
                host=details.steps[0].host,
                risk=plan.risk,
                plan=encode(plan),
                warnings=(details.warning_line,) if details.warning_line else (),
            )
        )
    return tuple(actions), offered.reason
