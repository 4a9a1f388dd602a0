"""The probation of a fix, which earns trust only if its fault stays away. From format 5 on. No I/O."""

from msgspec.structs import replace

from engine.consensus.state_machine.earned_trust import sharing_trust
from engine.consensus.state_machine.machine_state import MachineState
from engine.consensus.state_machine.state import (
    ActionTrackRecord,
    IncidentLifecycleState,
    IncidentSignature,
    record_key,
)
from engine.core.types import FaultKind, Hypothesis, IncidentKey

_SYMPTOM_KINDS = frozenset({FaultKind.ERRORS, FaultKind.HANG, FaultKind.SLOW, FaultKind.USED_UP})
"""One fault may be diagnosed as any of these, depending on which symptom shows first."""
_CHANGE_KINDS = frozenset({FaultKind.BAD_DEPLOY, FaultKind.BAD_SETTINGS})
"""Another bad change says nothing about the undo of an earlier one."""


def relapsed_incidents(state: MachineState, incident: IncidentLifecycleState) -> list[IncidentKey]:
    """Return the incidents whose fix is on probation, and whose fault has returned as ``incident``."""
    diagnosis = incident.last_conclusive_diagnosis
    if diagnosis is None or not state.includes_honest_agent(incident.witnesses):
        return []
    return [
        key
        for key, fixed in state.probation.items()
        if fixed.closed_at <= incident.opened_at and _is_same_fault(fixed, diagnosis.hypotheses[0])
    ]


def _is_same_fault(fixed: IncidentSignature, suspected: Hypothesis) -> bool:
    is_alike = fixed.fault is suspected.kind or {fixed.fault, suspected.kind} <= _SYMPTOM_KINDS
    return fixed.service == suspected.service and is_alike and suspected.kind not in _CHANGE_KINDS


def begin_probation(
    state: MachineState, incident: IncidentLifecycleState, signature: IncidentSignature
) -> None:
    """Put the fix of an incident that has just closed on probation, and fail the fixes that it disproves."""
    for key in relapsed_incidents(state, incident):
        _settle(state, key, has_lasted=False)
    if any(helped for *_, helped in signature.repairs):
        state.probation[incident.key] = signature


def end_probation(state: MachineState, key: IncidentKey) -> None:
    """Count the fix of the incident ``key`` as a success, unless its fault is back."""
    is_back = any(key in relapsed_incidents(state, it) for it in state.open_incidents)
    # A fault that is back fails the fix when its incident closes.
    if key in state.probation and not is_back:
        _settle(state, key, has_lasted=True)


def _settle(state: MachineState, key: IncidentKey, *, has_lasted: bool) -> None:
    signature = state.probation.pop(key)
    for service, repair, _ in (it for it in signature.repairs if it[2]):
        record = state.records.setdefault(record_key(service, repair), ActionTrackRecord())
        record.helped = record.helped + 1 if has_lasted else 0
        record.failed += not has_lasted
        for name in () if has_lasted else sharing_trust(service, state.effective_policy):
            state.records.get(record_key(name, repair), record).helped = 0
    if not has_lasted:
        repairs = tuple((service, repair, False) for service, repair, _ in signature.repairs)
        failed = replace(signature, repairs=repairs)
        state.memory[:] = [failed if it.incident == key else it for it in state.memory]
