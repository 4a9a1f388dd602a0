"""Copying and hashing of a consensus replica's state, for the model checker and the Twins test.

Copies share immutable objects, the application and the committee, whose signature cache does not
affect behavior. Two replicas with the same hash respond identically to every event, except for
timing and evidence. The hash omits timestamps, timeout counters, votes that can no longer affect a
decision, and everything in a certificate except what it proves.
"""

import hashlib
from collections import deque
from collections.abc import Callable, Hashable
from copy import copy
from types import FunctionType, MethodType

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee
from engine.consensus.log import LogSlot
from engine.consensus.messages import PrePrepare, ViewChange, open_message
from engine.consensus.replica import Replica
from engine.consensus.state import ReplicaState
from engine.consensus.view_changer import ViewChanger
from engine.core.types import LedgerEntry
from lab.simulator.members import HashSigner, HashVerifier

_IGNORED_ATTRIBUTES = frozenset({
    "signer", "_verifier", "out", "_accused", "shown_to", "forwarded_votes", "failed_views", "pace",
    "proof", "new_view_frame", "view_change_frame", "_replayed",
})  # fmt: skip
"""Attributes used only for evidence or timeouts, and certificates whose meaning is stored elsewhere."""
_STAMP = "_ms"
_PLAIN: frozenset[type] = frozenset({str, bytes, int, float, bool, type(None)})


def copy_replica(replica: Replica) -> Replica:
    """Return an independent copy of ``replica`` in the same state."""
    found = _copied(replica, {})
    assert isinstance(found, Replica)
    return found


def replica_digest(replica: Replica) -> bytes:
    """Return a 32-byte digest of the replica's state that does not depend on PYTHONHASHSEED."""
    return hashlib.sha256(repr(_frozen(replica, {})).encode()).digest()


_VALUES: tuple[type, ...] = (
    *_PLAIN, frozenset, tuple, type, FunctionType, Committee, HashSigner, HashVerifier,
)  # fmt: skip
_SHARED: dict[type, bool] = {}
_SLOTS: dict[type, tuple[str, ...]] = {}


def _is_shared(kind: type) -> bool:
    """Check whether copies of a replica can share objects of the type ``kind`` without copying them."""
    known = _SHARED.get(kind)
    if known is None:
        if issubclass(kind, msgspec.Struct):
            known = kind.__struct_config__.frozen
        else:
            known = issubclass(kind, _VALUES)
        _SHARED[kind] = known
    return known


def _attributes(thing: object) -> dict[str, object]:
    kind = type(thing)
    slots = _SLOTS.get(kind)
    if slots is None:
        slots = _SLOTS[kind] = tuple(
            name for it in kind.__mro__ for name in getattr(it, "__slots__", ())
        )
    return {name: getattr(thing, name) for name in slots} if slots else thing.__dict__


# --- copies --------------------------------------------------------------------------------------


def _copied(thing: object, made: dict[int, object]) -> object:
    kind = type(thing)
    if kind in _PLAIN or _is_shared(kind):
        return thing
    copier = _COPIERS.get(kind)
    if copier is not None:
        return copier(thing, made)
    known = made.get(id(thing))
    if known is not None:
        return known
    twin = copy(thing) if isinstance(thing, msgspec.Struct) else object.__new__(kind)
    made[id(thing)] = twin
    for name, value in _attributes(thing).items():
        if type(value) not in _PLAIN:
            value = _copied(value, made)
        setattr(twin, name, value)
    return twin


def _copied_dict(thing: dict[Hashable, object], made: dict[int, object]) -> object:
    return {key: _copied(value, made) for key, value in thing.items()} if thing else {}


def _copied_method(thing: MethodType, made: dict[int, object]) -> object:
    return MethodType(thing.__func__, _copied(thing.__self__, made))


_COPIERS: dict[type, Callable[..., object]] = {
    dict: _copied_dict,
    list: lambda thing, made: [_copied(item, made) for item in thing],
    deque: lambda thing, made: deque(_copied(item, made) for item in thing),
    set: lambda thing, _made: set(thing),
    MethodType: _copied_method,
}


# --- canonical form -------------------------------------------------------------------------------


def _frozen(thing: object, seen: dict[int, int]) -> object:
    kind = type(thing)
    if kind in _PLAIN:
        return thing
    freeze = _CANONICALIZERS.get(kind)
    if freeze is not None:
        return freeze(thing, seen)
    if isinstance(thing, Genesis):
        return thing.epoch  # A log has only one configuration per epoch.
    if isinstance(thing, msgspec.Struct) and _is_shared(kind):
        return meaning_of(thing) if isinstance(thing, ViewChange) else _batch_of(thing)
    if isinstance(thing, tuple):
        if thing and isinstance(thing[0], ViewChange):
            return meaning_of(thing[0])  # The accompanying frame is redundant.
        return [_frozen(item, seen) for item in thing]
    if _is_shared(kind):
        return kind.__name__
    if id(thing) in seen:
        return f"again {seen[id(thing)]}"
    seen[id(thing)] = len(seen)
    attributes = _attributes(thing)
    if isinstance(thing, LogSlot):
        attributes = attributes | _settled(thing)
    elif isinstance(thing, ViewChanger):
        attributes = attributes | _joined(attributes)
    return {
        name: _frozen(attributes[name], seen)
        for name in sorted(attributes)
        if name not in _IGNORED_ATTRIBUTES and not name.endswith(_STAMP)
    }


def meaning_of(vote: ViewChange) -> tuple[object, ...]:
    """Return the content of a VIEW-CHANGE message without its signatures, for comparing states."""
    headers = [open_message(it.pre_prepare) for it in vote.prepared]
    shown = tuple(
        (it.view, it.sequence_number, it.digest) for it in headers if isinstance(it, PrePrepare)
    )
    return vote.replica, vote.view, vote.stable.sequence_number, shown


def _batch_of(thing: msgspec.Struct) -> object:
    return (
        ("entry", *thing.batch) if isinstance(thing, LedgerEntry) else msgspec.msgpack.encode(thing)
    )


def _settled(slot: LogSlot) -> dict[str, object]:
    """Return the vote fields of a log position to ignore when hashing the replica's state.

    These are the votes of consensus phases that are already complete. Each field is mapped to None.
    """
    over: dict[str, object] = {}
    if "commit" in slot.own or slot.entry is not None:
        over["prepares"] = None
    if slot.entry is not None:
        over["commits"] = None
    return over


def _joined(attributes: dict[str, object]) -> dict[str, object]:
    """Return the view change fields without the parts to ignore when hashing the replica's state.

    View change votes no longer matter once the view has started, or if another replica is its primary.
    """
    state = attributes["_state"]
    assert isinstance(state, ReplicaState)
    mine = state.is_primary and not state.entered
    pre_votes = attributes["_pre_votes"]
    assert isinstance(pre_votes, dict)
    pending = {replica: view for replica, view in pre_votes.items() if view > state.view}
    return {"_pre_votes": pending, **({"_newest": None} if state.view and not mine else {})}


def _frozen_dict(thing: dict[Hashable, object], seen: dict[int, int]) -> object:
    if all(type(key) is int for key in thing):
        # The keys are replica or sequence numbers, so insertion order is irrelevant.
        return [(key, _frozen(thing[key], seen)) for key in sorted(thing)]  # type: ignore[type-var]
    return [(_frozen(key, seen), _frozen(value, seen)) for key, value in thing.items()]


_CANONICALIZERS: dict[type, Callable[..., object]] = {
    dict: _frozen_dict,
    list: lambda thing, seen: [_frozen(item, seen) for item in thing],
    deque: lambda thing, seen: [_frozen(item, seen) for item in thing],
    set: lambda thing, _seen: sorted(thing),
    frozenset: lambda thing, _seen: sorted(thing),
    MethodType: lambda _thing, _seen: "method",
}
