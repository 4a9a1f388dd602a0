"""Quarantine of Byzantine agents: their votes no longer count, and all thresholds stay the same.

Earlier operations of a quarantined agent remain valid, because at most f agents are quarantined and
every threshold tolerates f. Evidence against more than f agents violates the fault model: the
replicas halt at that entry, and an operator must investigate.
"""

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.vote_and_approval import try_to_decide
from engine.core.types import AgentId, EquivocationProven


def apply_evidence(docket: MachineState, operation: EquivocationProven) -> None:
    """Verify the evidence in the operation and quarantine the culprit."""
    if operation.culprit not in docket.genesis.agent_keys():
        raise OperationIgnored("no such agent")
    if operation.culprit in docket.proven:
        raise OperationIgnored("this agent is already quarantined")
    if not docket.convict(operation, docket.constitutions):
        raise OperationIgnored("the two messages do not prove Byzantine behaviour")
    _exclude_agent(docket, operation.culprit)


def quarantine_agent(docket: MachineState, culprit: AgentId, why: str) -> None:
    """Quarantine an agent whose two contradicting signed operations are both in the log."""
    if culprit not in docket.proven:
        docket.tell("convicted", note=f"{culprit}: {why}")
        _exclude_agent(docket, culprit)


def _exclude_agent(docket: MachineState, culprit: AgentId) -> None:
    if len(docket.convicted) >= docket.genesis.f:
        docket.excess.add(culprit)
        docket.tell(
            "violated",
            note=(
                f"more than f agents are proven Byzantine, including {culprit}: an operator must "
                "investigate"
            ),
        )
        return
    docket.convicted.add(culprit)
    for incident in docket.open_incidents:
        # With one voter fewer, a threshold may have become unreachable.
        try_to_decide(docket, incident)
