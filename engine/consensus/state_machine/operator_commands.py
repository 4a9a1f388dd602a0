"""State transitions for the operator commands freeze, unfreeze, take over and note."""

from engine.consensus.cluster.certificate import approval_digest
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.state import IncidentStatus
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import (
    AttemptApproved,
    AutomationFrozen,
    AutomationUnfrozen,
    CommandId,
    IncidentTakenOver,
    NoteAdded,
    PlanApproved,
    PlanRequested,
)

MAX_COMMANDS_PER_OPERATOR = 1024
"""Number of command IDs kept per operator, enough to cover any that a client may still retry."""


def deduplicate_command(state_machine: MachineState, command: CommandId) -> None:
    """Record the command's ID, and raise ``OperationIgnored`` if the operator has used it before.

    An ID is used up even if its command is then ignored because the incident has changed. The
    operator must review the incident and submit again with a new ID.
    """
    known = state_machine.commands.setdefault(state_machine.author, {})
    if command in known:
        raise OperationIgnored("this command was already submitted")
    known[command] = None
    if len(known) > MAX_COMMANDS_PER_OPERATOR:
        del known[next(iter(known))]


def apply_freeze(state_machine: MachineState, _: AutomationFrozen) -> None:
    """Stop deciding on plans. The actuator itself stops plans that are already certified."""
    state_machine.frozen = True


def apply_unfreeze(state_machine: MachineState, _: AutomationUnfrozen) -> None:
    """End the freeze, and decide on the plans that passed their vote in the meantime."""
    state_machine.frozen = False
    for incident in state_machine.open_incidents:
        try_to_decide(state_machine, incident)


def apply_takeover(state_machine: MachineState, operation: IncidentTakenOver) -> None:
    """Give the operator control of the incident. The swarm only monitors it from now on."""
    incident = state_machine.seen(operation.incident, operation.version)
    incident.move(IncidentStatus.TAKEN_OVER)
    state_machine.note_intervention(incident)


def apply_note(state_machine: MachineState, operation: NoteAdded) -> None:
    """Check that the note's incident exists. The note stays in the log and changes no state."""
    if operation.incident not in state_machine.incidents:
        raise OperationIgnored("no such incident")


def keep_signed_approval(
    state: MachineState, approval: PlanApproved | AttemptApproved | PlanRequested
) -> None:
    """Store the submission of an approval that took effect, and drop those of ended attempts."""
    if not state.keeps("signed_approvals"):
        return
    proposals = (it for one in state.open_incidents for it in one.attempt.proposals.values())
    needed = {approval_digest(it.approval) for it in proposals}
    known = state.signed_approvals | {approval_digest(approval): state.signed}
    state.signed_approvals = {digest: raw for digest, raw in known.items() if digest in needed}
