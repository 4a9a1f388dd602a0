"""Decides from its measurements whether a drill run passed. No I/O."""

from chaos.drill.agent_kill import AgentFaultResult
from chaos.drill.byzantine_agent import PROVABLE_KINDS
from chaos.drill.environment import ByzantineAgentSpec
from chaos.drill.measurement import RunRecord
from chaos.fleet.order_integrity import OrderIntegrity


def failure_of(record: RunRecord, integrity: OrderIntegrity | None) -> str:
    """Return why a run failed, or ``""`` if it passed. No I/O."""
    if not record.took_effect:
        return "the fault did not take effect"
    if not record.undone:
        return "the fault is still active"
    if integrity is None or not integrity.quiet:
        return "orders were still pending at the end"
    if not integrity.equal:
        return "acknowledged orders, orders in the database and stock taken differ"
    return _swarm_failure(record) if record.policy == "swarm" else ""


def _swarm_failure(record: RunRecord) -> str:
    """Return what the swarm did wrong or failed to do, or ``""`` if its response was correct."""
    if record.needless_actions:
        return f"needless actions: {record.needless_actions}"
    if record.target is None:
        return ""
    if record.to_hand_over and not record.recovered:
        if not record.escalated:
            return "neither recovered nor escalated"
        return "" if record.diagnosis_right else "escalated without the correct cause"
    if not record.recovered:
        return "not recovered"
    if not record.diagnosis_right:
        return "the cause was not found"
    if record.fault_present_at_recovery:
        return "recovered while the fault was still active"
    if not record.certificate_verified:
        return "the ledger that holds the certificate does not verify to its end"
    return ""


def quarantine_failure(record: RunRecord, byzantine_agent: ByzantineAgentSpec | None) -> str:
    """Describe any agent that was wrongly quarantined or wrongly left in the swarm. No I/O.

    Only the agent that the drill made misbehave, if any, may be quarantined. Return ``""`` if all is correct.
    """
    if record.policy != "swarm":
        return ""
    right = (
        {byzantine_agent.agent}
        if byzantine_agent is not None and byzantine_agent.kind in PROVABLE_KINDS
        else set()
    )
    honest = set(record.quarantined) - (
        {byzantine_agent.agent} if byzantine_agent is not None else set()
    )
    if honest:
        return f"honest agents were quarantined: {', '.join(sorted(honest))}"
    if set(record.quarantined) - right:
        return f"{', '.join(record.quarantined)} was quarantined without proof"
    return f"{', '.join(right)} was not quarantined" if right - set(record.quarantined) else ""


def swarm_recovery_failure(budget: int | None, whole: int, harmed: AgentFaultResult | None) -> str:
    """Describe how the swarm is still degraded at the end of a drill, or return ``""`` if it is not.

    Args:
        budget: How many more agent failures the swarm can tolerate, or None if the drill did not affect that.
        whole: How many it could tolerate at the start.
        harmed: The agents that the drill killed.
    """
    if budget is not None and budget < whole:
        return f"the fault budget is {budget} of {whole} at the end"
    if harmed is not None and harmed.back_s is None:
        return f"not all of {', '.join(harmed.victims)} came back"
    return ""
