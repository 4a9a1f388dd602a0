"""The saved states and the recent changes of one service. They refer to contents by digest. No I/O."""

from collections.abc import Collection, Iterable, Mapping

import msgspec

from engine.core.types import ChangeKind, ChangeObserved, Digest
from engine.observe.changes.model import Change
from engine.observe.changes.observer import Part

PartKey = tuple[str, ChangeKind, str]
NO_STATE = Digest(b"")
MAX_CHANGES = 32
"""The number of each service's changes whose states stay restorable, as many as the ledger keeps."""
MAX_MIGRATIONS = 64
MIGRATION_LEAD_MS = 900_000
"""A migration that ran at most this long before a release is assumed to have come with it."""
MIGRATION_LAG_MS = 60_000
"""A migration that ran at most this long after a release is assumed to have come with it."""
_CODE_KINDS = (ChangeKind.RELEASE, ChangeKind.HELM, ChangeKind.ARGO_CD, ChangeKind.FLUX)


def slot_of(key: PartKey) -> str:
    """Return the name of a part within its service's history."""
    return f"{key[1].value} {key[2]}"


class SavedState(msgspec.Struct, omit_defaults=True):
    """One state of a service's restorable parts, and the last period in which the service had it."""

    parts: dict[str, Digest]
    """The digest of each part's version, by slot."""
    entered_ms: int = 0
    """0 for the state of the first reading."""
    left_ms: int = 0
    """0 for the current state."""


class ServiceHistory(msgspec.Struct, omit_defaults=True):
    """Everything that the tracker stores about one service, apart from the contents of its parts."""

    service: str
    current: Digest
    states: dict[Digest, SavedState]
    healthy: Digest
    """The last state that was seen healthy, or the first state. It is always kept."""
    parts: dict[str, Digest] = {}
    """The digest of the current version of every part, restorable or not, by slot."""
    removed: list[str] = []
    """The slots of deleted parts. Their return is a change."""
    changes: list[Change] = []
    """The newest changes without their diffs, oldest first."""
    unloaded: dict[str, list[Digest]] = {}
    """By slot, the ids of the changes that the service does not use yet."""
    migrations_ms: list[int] = []
    """When the service's own schema changed."""
    migrating_releases_ms: list[int] = []
    """When the service got a release with new migration files."""
    first_read_ms: dict[str, int] = {}
    """When each observer first returned a part of this service."""
    unrestorable: set[Digest] = set()
    """The versions of parts that an undo can neither write nor replace, such as a read-only file's."""
    has_unfinished_undo: bool = False

    def add_to_all_states(self, slot: str, version: Digest) -> None:
        """Assume that a part whose earlier versions are unknown was always the same, so that an undo leaves it."""
        for state in self.states.values():
            state.parts.setdefault(slot, version)

    def remove_from_all_states(self, slot: str) -> None:
        """Exclude a part from every undo."""
        for state in self.states.values():
            state.parts.pop(slot, None)

    def find_state(self, parts: Mapping[str, Digest]) -> Digest | None:
        """Return the saved state that has exactly these parts. The current and the healthy one come first."""
        candidates = (self.current, self.healthy, *reversed(self.states))
        return next(
            (it for it in candidates if it in self.states and self.states[it].parts == parts), None
        )

    def enter(self, state: Digest, parts: dict[str, Digest], at_ms: int) -> None:
        """Make ``state`` the current one."""
        if state != self.current:
            self.states[self.current].left_ms = at_ms
            self.states.pop(state, None)
            self.states[state] = SavedState(parts, at_ms)
            self.current = state

    def state_at(self, at_ms: int) -> Digest:
        """Return the state that the service had at a recent time."""
        later = (it for it in self.records if it.at_ms > at_ms and it.old != it.new)
        return next((it.old for it in later), self.current)

    @property
    def records(self) -> list[ChangeObserved]:
        """The ledger's records of the newest changes, oldest first."""
        return [it.record for it in self.changes if isinstance(it.record, ChangeObserved)]

    def add(self, change: Change) -> None:
        """Add a change, and forget the states that only older changes refer to."""
        self.changes.append(msgspec.structs.replace(change, diff=""))
        self.changes.sort(key=lambda it: it.record.at_ms)
        del self.changes[:-MAX_CHANGES]
        if change.record.kind is ChangeKind.SCHEMA:
            self.migrations_ms = sorted([*self.migrations_ms, change.record.at_ms])[
                -MAX_MIGRATIONS:
            ]
        elif isinstance(change.record, ChangeObserved) and change.record.has_migration:
            self.migrating_releases_ms.append(change.record.at_ms)
            del self.migrating_releases_ms[:-MAX_MIGRATIONS]
        kept = {self.current, self.healthy, *(s for it in self.records for s in (it.old, it.new))}
        self.states = {digest: it for digest, it in self.states.items() if digest in kept}
        self.unrestorable &= self.versions()
        ids = {it.id for it in self.changes}
        waiting = {slot: [it for it in of if it in ids] for slot, of in self.unloaded.items()}
        self.unloaded = {slot: of for slot, of in waiting.items() if of}

    def versions(self) -> set[Digest]:
        """Return the digests of all versions of parts that must be kept."""
        saved = (it for state in self.states.values() for it in state.parts.values())
        return {*self.parts.values(), *saved}

    def can_restore(self, state: Digest, created: Collection[str]) -> bool:
        """Check whether an undo can lead from the current state to ``state``.

        ``created`` has the slots of the new files, which an undo removes. It leaves other new parts.
        """
        now, then = self.states[self.current].parts, self.states[state].parts
        slots = [it for it in (*then, *created) if now.get(it) != then.get(it)]
        versions = (parts.get(it) for it in slots for parts in (now, then))
        return state == self.current or (bool(slots) and self.unrestorable.isdisjoint(versions))

    def is_separated_by(self, migrations_ms: Iterable[int], first: Digest, second: Digest) -> bool:
        """Check whether one of the migrations came after the older of two states, or with a later release.

        The answer is yes for a state that is no longer kept.
        """
        if first not in self.states or second not in self.states:
            return True
        if first == second:
            return False
        older, newer = (state for digest, state in self.states.items() if digest in {first, second})
        since_ms, until_ms = older.left_ms, newer.left_ms or float("inf")
        if any(since_ms <= it < until_ms for it in self.migrating_releases_ms):
            return True
        if _code(older) != _code(newer):
            since_ms -= MIGRATION_LEAD_MS
            if older.entered_ms and older.left_ms - older.entered_ms >= 2 * MIGRATION_LAG_MS:
                # The older state ran for a while with the migrations of its own start.
                since_ms = max(since_ms, older.entered_ms + MIGRATION_LAG_MS)
        return any(since_ms <= it <= until_ms for it in migrations_ms)


def _code(state: SavedState) -> dict[str, Digest]:
    return {slot: it for slot, it in state.parts.items() if slot.partition(" ")[0] in _CODE_KINDS}


class TrackerOutput(msgspec.Struct):
    """What the tracker has produced and the store has not saved yet."""

    services: set[str] = set()
    """The services whose histories have changed."""
    versions: dict[Digest, Part] = {}
    changes: list[Change] = []
    """New changes with their diffs, and updated changes without."""
