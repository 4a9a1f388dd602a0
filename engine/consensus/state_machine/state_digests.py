"""State digests and state export for snapshots. An agent may start from a state that a quorum signed.

``export_state`` and ``restore_state`` export and restore all state, except what can be derived from the
bootstrap files and the epoch configurations.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from engine.consensus.cluster.epoch_config import EpochConfig, effective_policy_of
from engine.consensus.state_machine.machine_state import (
    LATER_FIELDS,
    MachineState,
    OperationIgnored,
)
from engine.core.codec import Malformed
from engine.core.types import AgentId, StateDigestReported
from engine.migrations.tables import stored_field_name

_DERIVED_FIELDS = frozenset(
    {"cluster", "constitutions", "changes", "founding", "law", "verifier", "convict"}
)
"""The fields that are derived from the bootstrap files and the epoch configurations."""
_TRANSIENT_FIELDS = frozenset({"author", "signed", "_happenings"})
"""The fields that are used only while an operation is being applied."""


def apply_state_digest(docket: MachineState, operation: StateDigestReported) -> None:
    """Record the hash of the state machine's state that an agent reported for a snapshot."""
    agent = AgentId(docket.author)
    newest = docket.sums.get(agent)
    if newest is not None and operation.number <= newest.number:
        raise OperationIgnored("the digest is older than this agent's previous digest")
    if not 0 < operation.number < docket.sequence_number:
        raise OperationIgnored("the digest is not for an earlier entry")
    docket.sums[agent] = operation


def has_digest_quorum(docket: MachineState, number: int) -> bool:
    """Check whether a quorum reported the same state hash for ledger entry ``number`` or a later one."""
    counts = Counter(said for said in docket.sums.values() if said.number >= number)
    return max(counts.values(), default=0) >= docket.genesis.quorum


def export_state(docket: MachineState) -> dict[str, Any]:
    """Return the state machine's fields by name, for a snapshot. Call this only between submissions."""
    names = sorted(_names_in(docket, docket.law.catalogue.version).items())
    changes = docket.changes
    ordered = (changes.ordered, changes.first, changes.used)
    return {"changes": ordered, **{stored: getattr(docket, name) for stored, name in names}}


def _names_in(docket: MachineState, version: tuple[int, int]) -> dict[str, str]:
    """Return the attributes that a snapshot of this format has, by their stored names."""
    later = {name for name, since in LATER_FIELDS.items() if since > version}
    names = frozenset(vars(docket)) - _DERIVED_FIELDS - _TRANSIENT_FIELDS - later
    return {stored_field_name(MachineState, name): name for name in names}


def restore_state(
    docket: MachineState, standing: Mapping[str, Any], charters: Iterable[EpochConfig]
) -> None:
    """Load an exported state into a fresh state machine.

    The configurations of the kept epochs after the first must be passed too, in order.

    Raises:
        Malformed: The state is from a release with different fields. Nothing was changed.
    """
    law, changes, constitutions = docket.law, docket.changes, list(docket.constitutions)
    for charter in charters:
        changes = changes.following(charter)
        constitutions.append(charter)
    if isinstance(constitutions[-1], EpochConfig):
        law = effective_policy_of(constitutions[-1], docket.founding)
    names = _names_in(docket, law.catalogue.version)
    if set(standing) != {"changes", *names}:
        # There is no safe default for a field that the snapshot lacks.
        raise Malformed("the state machine has different fields in this release")
    changes.resume(*standing["changes"])
    docket.law, docket.changes, docket.constitutions = law, changes, constitutions
    for stored, name in names.items():
        setattr(docket, name, standing[stored])
