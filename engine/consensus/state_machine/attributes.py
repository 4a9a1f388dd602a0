"""State transitions and queries for the attributes on which agents agree."""

from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.consensus.state_machine.probation import end_probation
from engine.consensus.state_machine.recovery_status import RECOVERY, RecoveryStatus
from engine.core.types import AttributeReported, AuthorId
from engine.observe.fleet.finding_refs import is_plain_name

MAX_ATTRIBUTES_PER_AGENT = 512
"""An agent that reports more attributes evicts only its own oldest report."""
MAX_VALUE_ITEMS = 8


def reported_attribute(
    state: MachineState, agent: AuthorId, subject: str, name: str
) -> tuple[str, ...]:
    """Return the value that one agent currently reports, or an empty tuple."""
    return state.attributes.get(agent, {}).get((subject, name), ())


def agreed_attribute(state: MachineState, subject: str, name: str) -> tuple[str, ...]:
    """Return the value that most agents report if they are at least f+1, or else an empty tuple."""
    reporters: dict[tuple[str, ...], list[AuthorId]] = {}
    for agent in state.attributes:
        if value := reported_attribute(state, agent, subject, name):
            reporters.setdefault(value, []).append(agent)
    agreed = (value for value, agents in reporters.items() if state.includes_honest_agent(agents))
    return min(agreed, key=lambda value: (-len(reporters[value]), value), default=())


def has_recovery_status(state: MachineState, incident: str, status: RecoveryStatus) -> bool:
    """Check whether the agents agree on ``status`` for the recovery of the given incident."""
    return agreed_attribute(state, incident, RECOVERY) == (status,)


def apply_attribute_report(state: MachineState, report: AttributeReported) -> None:
    """Store an agent's report, and emit the event ``attribute`` if the agreed value changes."""
    key = (report.subject, report.name)
    incident = next((it for it in state.incidents if it == report.subject), None)
    names = (report.name, *report.value, *(() if incident else (report.subject,)))
    if not (all(key) and all(map(is_plain_name, names))):
        raise OperationIgnored("an attribute consists of plain names or a known incident's key")
    if len(report.value) > MAX_VALUE_ITEMS:
        raise OperationIgnored(f"an attribute's value has at most {MAX_VALUE_ITEMS} items")
    if reported_attribute(state, state.author, *key) == report.value:
        raise OperationIgnored("this agent has already reported this")
    before = agreed_attribute(state, *key)
    reports = state.attributes.setdefault(state.author, {})
    reports.pop(key, None)
    if report.value:
        reports[key] = report.value
    if len(reports) > MAX_ATTRIBUTES_PER_AGENT:
        del reports[next(iter(reports))]
    if (agreed := agreed_attribute(state, *key)) != before:
        state.emit("attribute", incident, note=" ".join((report.name, *agreed)))
    if incident and has_recovery_status(state, incident, RecoveryStatus.LASTED):
        end_probation(state, incident)
