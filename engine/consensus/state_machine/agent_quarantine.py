"""Quarantine of Byzantine agents: their votes no longer count, and all thresholds stay the same.

Earlier operations of a quarantined agent remain valid, because at most f agents are quarantined and
every threshold tolerates f. Evidence against more than f agents violates the fault model: the
replicas halt at that entry, and an operator must investigate.
"""

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import AgentId, EquivocationProven


def apply_evidence(state_machine: MachineState, operation: EquivocationProven) -> None:
    """Verify the evidence in the operation and quarantine the culprit."""
    if operation.culprit not in state_machine.genesis.agent_keys():
        raise OperationIgnored("no such agent")
    if operation.culprit in state_machine.proven:
        raise OperationIgnored("this agent is already quarantined")
    if not state_machine.evidence_checker(operation, state_machine.epoch_configs):
        raise OperationIgnored("the two messages do not prove Byzantine behaviour")
    _exclude_agent(state_machine, operation.culprit)


def quarantine_agent(state_machine: MachineState, culprit: AgentId, why: str) -> None:
    """Quarantine an agent whose two contradicting signed operations are both in the log."""
    if culprit not in state_machine.proven:
        state_machine.emit("convicted", note=f"{culprit}: {why}")
        _exclude_agent(state_machine, culprit)


def _exclude_agent(state_machine: MachineState, culprit: AgentId) -> None:
    if len(state_machine.quarantined) >= state_machine.genesis.f:
        state_machine.excess.add(culprit)
        state_machine.emit(
            "violated",
            note=(
                f"more than f agents are proven Byzantine, including {culprit}: an operator must "
                "investigate"
            ),
        )
        return
    state_machine.quarantined.add(culprit)
    for incident in state_machine.open_incidents:
        # With one voter fewer, a threshold may have become unreachable.
        try_to_decide(state_machine, incident)
