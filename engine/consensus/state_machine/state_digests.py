"""State digests and state export for snapshots. An agent may start from a state that a quorum signed.

``standing_of`` and ``resume`` export and restore all state, except what can be derived from the
bootstrap files and the epoch configurations.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

from engine.consensus.cluster.epoch_changes import Charter, law_of
from engine.consensus.state_machine.machine_state import Docket, Ignored
from engine.core.codec import Malformed
from engine.core.types import AgentId, Summed

_FOLLOWS = frozenset(
    {"cluster", "constitutions", "changes", "founding", "law", "verifier", "convict"}
)
"""The fields that are derived from the bootstrap files and the epoch configurations."""
_LATER = frozenset({"cases", "lives", "altering"})
"""The fields that are exported only in format 3 and later, so that older states are unchanged."""
_PASSING = frozenset({"author", "signed", "_happenings"})
"""The fields that are used only while an operation is being applied."""


def summed(docket: Docket, operation: Summed) -> None:
    """Record an agent's newest state digest."""
    agent = AgentId(docket.author)
    newest = docket.sums.get(agent)
    if newest is not None and operation.number <= newest.number:
        raise Ignored("older than what this agent said before")
    if not 0 < operation.number < docket.sequence_number:
        raise Ignored("not about an entry that was there")
    docket.sums[agent] = operation


def is_settled(docket: Docket, number: int) -> bool:
    """Check whether a quorum of agents agrees on the state digest at entry ``number`` or later."""
    counts = Counter(said for said in docket.sums.values() if said.number >= number)
    return max(counts.values(), default=0) >= docket.genesis.quorum


def standing_of(docket: Docket) -> dict[str, Any]:
    """Return the state by field name. Call this only between submissions."""
    kept = sorted(_names_in(docket, docket.law.fold))
    changes = docket.changes
    ordered = (changes.ordered, changes.first, changes.used)
    return {"changes": ordered, **{name: getattr(docket, name) for name in kept}}


def _names_in(docket: Docket, fold: int) -> frozenset[str]:
    later = _LATER if fold < 3 else frozenset[str]()
    return frozenset(vars(docket)) - _FOLLOWS - _PASSING - later


def resume(docket: Docket, standing: Mapping[str, Any], charters: Iterable[Charter]) -> None:
    """Restore ``standing`` into a fresh ``docket``, in the epoch of the last of ``charters``.

    Raises:
        Malformed: The state is from a release with different fields. Nothing was changed.
    """
    law, changes, constitutions = docket.law, docket.changes, list(docket.constitutions)
    for charter in charters:
        law, changes = law_of(charter, docket.founding), changes.following(charter)
        constitutions.append(charter)
    if set(standing) != {"changes", *_names_in(docket, law.fold)}:
        # There is no safe default for a field that the snapshot lacks.
        raise Malformed("the council has other parts in this release")
    changes.resume(*standing["changes"])
    docket.law, docket.changes, docket.constitutions = law, changes, constitutions
    for name in standing.keys() - {"changes"}:
        setattr(docket, name, standing[name])
