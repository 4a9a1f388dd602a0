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
    {
        "cluster",
        *("epoch_configs", "changes", "bootstrap_policy", "effective_policy"),
        *("verifier", "evidence_checker"),
    }
)
"""The fields that are derived from the bootstrap files and the epoch configurations."""
_TRANSIENT_FIELDS = frozenset({"author", "signed", "_events"})
"""The fields that are used only while an operation is being applied."""


def apply_state_digest(state_machine: MachineState, operation: StateDigestReported) -> None:
    """Record the hash of the state machine's state that an agent reported for a snapshot."""
    agent = AgentId(state_machine.author)
    newest = state_machine.sums.get(agent)
    if newest is not None and operation.number <= newest.number:
        raise OperationIgnored("the digest is older than this agent's previous digest")
    if not 0 < operation.number < state_machine.sequence_number:
        raise OperationIgnored("the digest is not for an earlier entry")
    state_machine.sums[agent] = operation


def has_digest_quorum(state_machine: MachineState, number: int) -> bool:
    """Check whether a quorum reported the same state hash for ledger entry ``number`` or a later one."""
    counts = Counter(
        reported for reported in state_machine.sums.values() if reported.number >= number
    )
    return max(counts.values(), default=0) >= state_machine.genesis.quorum


def export_state(state_machine: MachineState) -> dict[str, Any]:
    """Return the state machine's fields by name, for a snapshot. Call this only between submissions."""
    names = sorted(
        _names_in(state_machine, state_machine.effective_policy.catalogue.version).items()
    )
    changes = state_machine.changes
    ordered = (changes.ordered, changes.first, changes.used)
    return {"changes": ordered, **{stored: getattr(state_machine, name) for stored, name in names}}


def _names_in(state_machine: MachineState, version: tuple[int, int]) -> dict[str, str]:
    """Return the attributes that a snapshot of this format has, by their stored names."""
    later = {name for name, since in LATER_FIELDS.items() if since > version}
    names = frozenset(vars(state_machine)) - _DERIVED_FIELDS - _TRANSIENT_FIELDS - later
    return {stored_field_name(MachineState, name): name for name in names}


def restore_state(
    state_machine: MachineState,
    exported_state: Mapping[str, Any],
    later_configs: Iterable[EpochConfig],
) -> None:
    """Load an exported state into a fresh state machine.

    The configurations of the kept epochs after the first must be passed too, in order.

    Raises:
        Malformed: The state is from a release with different fields. Nothing was changed.
    """
    effective_policy, changes, epoch_configs = (
        state_machine.effective_policy,
        state_machine.changes,
        list(state_machine.epoch_configs),
    )
    for epoch_config in later_configs:
        changes = changes.following(epoch_config)
        epoch_configs.append(epoch_config)
    if isinstance(epoch_configs[-1], EpochConfig):
        effective_policy = effective_policy_of(epoch_configs[-1], state_machine.bootstrap_policy)
    names = _names_in(state_machine, effective_policy.catalogue.version)
    if set(exported_state) != {"changes", *names}:
        # There is no safe default for a field that the snapshot lacks.
        raise Malformed("the state machine has different fields in this release")
    changes.resume(*exported_state["changes"])
    state_machine.effective_policy, state_machine.changes, state_machine.epoch_configs = (
        effective_policy,
        changes,
        epoch_configs,
    )
    for stored, name in names.items():
        setattr(state_machine, name, exported_state[stored])
