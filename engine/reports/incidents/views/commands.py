"""Describes a plan with the exact commands that execute it. No I/O."""

import shlex
from collections.abc import Mapping

from msgspec.structs import replace

from engine.consensus.state_machine import IncidentStateMachine, IncidentStatus, voting
from engine.consensus.state_machine.state import IncidentLifecycleState, ProposalState
from engine.core.types import (
    Action,
    AssessmentVerdict,
    EndSession,
    FlushCache,
    GuardedAction,
    RemediationPlan,
    Repair,
    RunCommand,
    RuntimeParameterKind,
    SetParameter,
    StartService,
)
from engine.observe.fleet.instances import label_of
from engine.observe.fleet.manifest import Manifest
from engine.outputs.summary.names import labelled
from engine.remediation.resources.bindings import (
    Binding,
    LocalBinding,
    describe_action,
    describe_adjustment,
)
from engine.remediation.resources.store_commands import STORE_COMMANDS
from engine.remediation.user_actions import BindingsWithActions
from engine.reports.incidents.views.operation_text import action_in_words, hypothesis_in_words

NO_BINDINGS: Mapping[str, Binding] = {}


def proposal_to_show(
    incident: IncidentLifecycleState, state_machine: IncidentStateMachine
) -> ProposalState | None:
    """Return the incident's proposed fix to display: the one chosen, awaiting approval or in voting."""
    attempt = incident.attempt
    if attempt.chosen is None and incident.status is IncidentStatus.AWAITING_APPROVAL:
        waiting = [it for it in attempt.proposals.values() if not it.refused]
        if waiting:
            return voting.by_merit(waiting, state_machine.genesis)[0]
    return attempt.live


def describe_plan_commands(
    plan: RemediationPlan, resources: Mapping[str, Binding], fleet: Manifest | None = None
) -> str:
    """Describe each step of a plan with its exact command, and its node if the service is on one."""
    steps = []
    for action in plan.actions:
        exactly = settings_command(action, resources)
        spec = fleet.spec(action.service) if fleet is not None else None
        node = f" on node {spec.node}" if spec is not None and spec.node else ""
        if fleet is not None and (name := label_of(fleet, action.service)) != action.service:
            words = action_in_words(replace(action, service=name))
        else:
            words = f"{action_in_words(action)}{node}"
        steps.append(f"{words}{f': {exactly}' if exactly else ''}")
    return ", then ".join(steps)


def settings_command(action: Repair, resources: Mapping[str, Binding]) -> str:
    """Return the command that the service's settings give for ``action``, or "" if they give none."""
    binding = resources.get(action.service)
    if isinstance(action, Action):
        return describe_action(binding, action) if binding is not None else ""
    if isinstance(action, RunCommand):
        return _user_command(action, resources)
    if isinstance(action, StartService):
        return binding.resume_line if isinstance(binding, LocalBinding) else ""
    if isinstance(action, GuardedAction):
        return ""  # The handler determines the commands from a fresh reading.
    return describe_adjustment(binding, action) or manual_command(action)


def _user_command(action: RunCommand, resources: Mapping[str, Binding]) -> str:
    """Return the command line that has the digest in ``action``, with its undo command."""
    known = resources.actions if isinstance(resources, BindingsWithActions) else {}
    found = known.get(action.binding)
    if found is None:
        # Reports about the past have no settings, but an approver must know that the command is hidden.
        is_live = isinstance(resources, BindingsWithActions)
        return "its command line is not known here; check the settings" if is_live else ""
    if action.is_undo:
        return shlex.join(found.undo)
    undo = f" (to undo: {shlex.join(found.undo)})" if found.undo else ""
    return f"{shlex.join(found.run)}{undo}"


def manual_command(action: SetParameter | EndSession | FlushCache) -> str:
    """Return the shell command for a database or cache action, or "" if there is none.

    The values come from the proposing agent and a person may paste the command, so only numbers are inserted.
    """
    stores = STORE_COMMANDS.all.values()
    match action:
        case EndSession(session=session) if _is_number(session):
            lines = [it.end_session_line(session) for it in stores if it.end_session_line]
        case SetParameter(parameter=RuntimeParameterKind.CACHE_MB, new=new) if _is_number(new):
            lines = [it.cache_size_line(new) for it in stores if it.cache_size_line]
        case FlushCache():
            lines = [it.flush_line for it in stores if it.flush_line]
        case _:
            lines = []
    return " or ".join(lines)


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdecimal()


def describe_proposed_fix(
    incident: IncidentLifecycleState,
    state_machine: IncidentStateMachine,
    resources: Mapping[str, Binding],
) -> str:
    """Describe the fix that the swarm would apply to an incident, and how confident it is."""
    proposal = proposal_to_show(incident, state_machine)
    if proposal is None:
        return ""
    accepts, votes = proposal.count(AssessmentVerdict.ACCEPT), len(proposal.assessments)
    sure = f"{accepts} of {state_machine.genesis.n} agents agree"
    if 1 < votes < state_machine.genesis.n:
        # A timeline keeps this text, and shows it next to the final count.
        share = "" if accepts == votes else f"{accepts} of "
        sure = f"{share}the first {votes} votes in favor"
    if incident.last_conclusive_diagnosis is not None:
        sure += f", {hypothesis_in_words(labelled(state_machine, proposal.plan.hypothesis))}"
    return (
        f"would {describe_plan_commands(proposal.plan, resources, state_machine.manifest)} ({sure})"
    )
