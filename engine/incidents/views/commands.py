"""Describes a plan with the exact commands that execute it. No I/O."""

from collections.abc import Mapping

from engine.consensus.cluster.fleet_manifest import Manifest
from engine.consensus.state_machine import Council, IncidentStatus, voting
from engine.consensus.state_machine.state import Incident, Proposal
from engine.core.types import (
    Action,
    Adjust,
    EndSession,
    FlushCache,
    Knob,
    Plan,
    Verdict,
)
from engine.incidents.views.operation_text import action_in_words, hypothesis_in_words
from engine.remediation.resources.bindings import Binding, action_by, turned_by

NOTHING: Mapping[str, Binding] = {}


def proposal_to_show(incident: Incident, council: Council) -> Proposal | None:
    """Return the proposal that was chosen, is awaiting approval, or is being voted on."""
    attempt = incident.attempt
    if attempt.chosen is None and incident.status is IncidentStatus.AWAITING_APPROVAL:
        waiting = [it for it in attempt.proposals.values() if not it.refused]
        if waiting:
            return voting.by_merit(waiting, council.genesis)[0]
    return attempt.live


def commands_in_words(
    plan: Plan, resources: Mapping[str, Binding], fleet: Manifest | None = None
) -> str:
    """Describe each step of a plan with its exact command, and with its node if it runs on one."""
    steps = []
    for action in plan.actions:
        binding = resources.get(action.service)
        if isinstance(action, Action):
            exactly = action_by(binding, action) if binding is not None else ""
        else:
            exactly = turned_by(binding, action) or typed_by_hand(action)
        spec = fleet.spec(action.service) if fleet is not None else None
        node = f" on node {spec.place}" if spec is not None and spec.place else ""
        steps.append(f"{action_in_words(action)}{node}{f': {exactly}' if exactly else ''}")
    return ", then ".join(steps)


def typed_by_hand(action: Adjust | EndSession | FlushCache) -> str:
    """Return the shell command for a database or cache action, or "" if there is none.

    The values come from the proposing agent and a person may paste the command, so only numbers are inserted.
    """
    match action:
        case EndSession(session=session) if _is_number(session):
            return f"psql -c 'select pg_terminate_backend({session})'"
        case Adjust(knob=Knob.CACHE_MB, new=new) if _is_number(new):
            return f"redis-cli config set maxmemory {new}mb"
        case FlushCache():
            return "redis-cli flushall"
        case _:
            return ""


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdecimal()


def would_do(incident: Incident, council: Council, resources: Mapping[str, Binding]) -> str:
    """Describe the fix that the swarm would apply to an incident, and how confident it is."""
    proposal = proposal_to_show(incident, council)
    if proposal is None:
        return ""
    sure = f"{proposal.count(Verdict.ACCEPT)} of {council.genesis.n} agents agree"
    diagnosis = incident.last_diagnosis
    if diagnosis is not None and diagnosis.hypotheses:
        sure += f", {hypothesis_in_words(diagnosis.hypotheses[0])}"
    return f"would {commands_in_words(proposal.plan, resources, council.manifest)} ({sure})"
