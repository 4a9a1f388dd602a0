"""Validation of the agents' records of times and user impact, and of saved evidence. No I/O.

These operations change no state. Readers combine them: ``engine.consensus.state_machine.entry_times`` and
``engine.reports.incidents.postmortem.probe_evidence``.
"""

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine.machine_state import MachineState, OperationIgnored
from engine.core.types import EntryTimes, EvidenceSaved, ImpactMeasured, ProbeSummary


def check_entry_times(state_machine: MachineState, operation: EntryTimes) -> None:
    """Validate an agent's timestamps for ledger entries: each must refer to an earlier entry."""
    if not operation.times:
        raise OperationIgnored("the report lists no entry")
    if not all(0 < it.entry < state_machine.sequence_number for it in operation.times):
        raise OperationIgnored("the report lists an entry that does not precede it")


def check_probe_summary(state_machine: MachineState, operation: ProbeSummary) -> None:
    """Validate an agent's summary of its probe results during an incident.

    The incident must be closed, and the counts and times must be plausible.
    """
    incident = state_machine.incidents.get(operation.incident)
    if incident is None or not incident.status.is_closed:
        raise OperationIgnored("no such closed incident")
    if not all(it.count > 0 and 0 <= it.last_age_ms <= it.first_age_ms for it in operation.runs):
        raise OperationIgnored(
            "the summary has a period without probes, or one that ends before it begins"
        )


def check_impact(state: MachineState, operation: ImpactMeasured) -> None:
    """Validate an agent's count of the users' requests during a closed incident."""
    incident = state.incidents.get(operation.incident)
    if incident is None or not incident.status.is_closed:
        raise OperationIgnored("no such closed incident")
    if not 0 <= operation.failed <= operation.requests:
        raise OperationIgnored("the number of failed requests is negative or exceeds the total")
    if not 0 <= operation.last_age_ms <= operation.first_age_ms:
        raise OperationIgnored("the last failure precedes the first")


def check_saved_evidence(state: MachineState, operation: EvidenceSaved) -> None:
    """Validate an executor's record that it saved an evidence snapshot. An executor may name only its own node."""
    if operation.incident not in state.incidents:
        raise OperationIgnored("no such incident")
    if operation.node != amendments_of(state.genesis).nodes.get(state.author, ""):
        raise OperationIgnored("the snapshot is from another node than its author")
    if len(operation.digest) != 32 or operation.size_bytes < 0:
        raise OperationIgnored("the snapshot's digest or size is invalid")
