"""Compares the observers' readings with the known parts, and turns differences into changes. No I/O."""

import hashlib
import hmac
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from engine.core.codec import digest_of, encode
from engine.core.limitation import Limitation
from engine.core.quantities import pluralize
from engine.core.types import (
    ChangeInitiator,
    ChangeKind,
    ChangeObserved,
    Digest,
    ObjectRef,
    ServiceName,
)
from engine.observe.changes.data_settings import named_database
from engine.observe.changes.diffs import (
    MAX_NAME_CHARS,
    MAX_VERSION_CHARS,
    file_access,
    is_version_change,
    masked_details,
    masked_diff,
    summary_of,
)
from engine.observe.changes.history import (
    PartKey,
    SavedState,
    ServiceHistory,
    TrackerOutput,
    slot_of,
)
from engine.observe.changes.machine.permissions import (
    PathAccess,
    PermissionChange,
    restore_command,
    restore_obstacle,
)
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.masking import Redactor, mask_label
from engine.observe.changes.model import Change, ServiceState
from engine.observe.changes.observer import Part, PartsReading
from engine.observe.changes.rate_limit import ChangeRate
from engine.observe.changes.restored_secrets import restored_secrets
from engine.observe.changes.undo_risks import undo_risks
from engine.observe.changes.undo_steps import undo_step
from engine.observe.checks.collector import ServiceTarget

MAX_PARTS = 1_024
"""For each service. Further parts are not tracked."""
MAX_CHANGES_PER_READING = 12
"""For each service. The last change lists the further parts, so that one upgrade cannot fill the ledger."""
MAX_COMMAND_CHARS = 1_000
MAX_STEP_CHARS = 300
MAX_LISTED_PARTS = 200
DISCOVERY_DELAY_MS = 120_000
"""How long an observer may take to find a new part. One that is older was merely overlooked."""
_PLAIN_NAME = re.compile(r"[A-Za-z0-9_.:/@-]{0,120}")
_PATH_KEYS = ("file", "link", "checkout", "section_file", "program")
_KIND_ORDER = {kind: index for index, kind in enumerate(ChangeKind)}


def object_ref(kind: ChangeKind, name: str, node: str = "") -> ObjectRef:
    """Return the ledger's name for a changed object: its plain name, or else a digest of the name."""
    if not _PLAIN_NAME.fullmatch(name):
        name = f"sha256:{digest_of('object', name.encode(errors='replace')).hex()[:32]}"
    return ObjectRef(kind.value, name, node)


class _Difference(NamedTuple):
    key: PartKey
    new: Part | None
    """None if the part was deleted."""
    at_ms: int
    observer: str


class ChangeTracker:
    """The known parts, the saved states and the recent changes of the services on one machine."""

    def __init__(
        self,
        key: bytes,
        redact: Redactor,
        node: str = "",
        ignores: Callable[[str], bool] = lambda _: False,
    ) -> None:
        """Start without any history. ``key`` makes the digests useless for guessing a secret."""
        self._key, self._redact, self._node, self._ignores = key, redact, node, ignores
        self._groups: dict[str, str] = {}
        self.histories: dict[str, ServiceHistory] = {}
        self.read_ms: dict[str, int] = {}
        """When each observer's last reading was taken."""
        self.output = TrackerOutput()
        self._parts: dict[PartKey, Part] = {}
        self._held: dict[PartKey, _Difference] = {}
        """The differences that are not recorded yet, because their parts change too often."""
        self._rates: dict[PartKey, ChangeRate] = {}
        self._overfull: set[str] = set()
        self._undone: set[str] = set()
        """The paths at which the previous update found the effect of an undo."""

    def load(self, histories: Iterable[ServiceHistory], part_of: Callable[[Digest], Part]) -> None:
        """Continue stored histories. ``part_of`` returns the version of a part that has a digest."""
        for history in histories:
            self.histories[history.service] = history
            for slot in {*history.parts, *(s for it in history.states.values() for s in it.parts)}:
                if self._ignores(slot.partition(" ")[2]):
                    history.parts.pop(slot, None)
                    history.remove_from_all_states(slot)
                    self.output.services.add(history.service)
            self._parts |= {it.key: it for it in map(part_of, history.parts.values())}

    def known(self) -> dict[PartKey, Part]:
        """Return the last reading of every part."""
        newest = self._parts | {key: it.new for key, it in self._held.items()}
        return {key: it for key, it in newest.items() if it is not None}

    def update(
        self,
        readings: Mapping[str, PartsReading],
        now_ms: int,
        reverting: Collection[str] = (),
    ) -> None:
        """Compare readings, keyed by observer, with the known parts, and add the result to ``output``.

        The changes to the services in ``reverting`` are recorded as Incident Commander's own.
        A reading takes time, so services that share a file may show its undo one reading apart.
        """
        held_before = set(self._held)
        for observer, reading in readings.items():
            self._note_groups(reading.groups)
            if reading.is_complete and observer not in self.history(HOST, now_ms).first_read_ms:
                self.histories[HOST].first_read_ms[observer] = now_ms
                self.output.services.add(HOST)
            for key in reading.forgotten:
                if key in self._parts and all(it.key != key for it in reading.parts):
                    self.histories[key[0]].remove_from_all_states(slot_of(key))
                self._forget_part(key)
            for part in reading.parts:
                if not self._ignores(part.name):
                    is_forgotten = part.key in reading.forgotten
                    self._see(
                        replace(part, changed_ms=0) if is_forgotten else part, observer, now_ms
                    )
            for key in reading.removed:
                self._see_removal(key, observer, now_ms)
            self.read_ms[observer] = now_ms
        earlier, self._undone = self._undone, self._paths_of(reverting)
        undone = self._undone | earlier if reverting else self._undone
        due: dict[str, list[_Difference]] = {}
        for key, difference in self._held.items():
            rate = self._rates[key]
            is_undone = key[0] in reverting or not undone.isdisjoint(self._paths(key))
            if reverting and not is_undone and key not in held_before:
                continue
            if rate.allows(now_ms) or (is_undone and not rate.is_volatile):
                due.setdefault(key[0], []).append(difference)
        for service, differences in due.items():
            paths = list(filter(None, (self._paths(it.key) for it in differences)))
            is_shared = bool(paths) and not any(map(undone.isdisjoint, paths))
            is_ours = service in reverting or is_shared
            self._record(self.histories[service], differences, now_ms, is_ours)

    def record_held(self, service: str, now_ms: int) -> None:
        """Record the differences that were held back, so that the service's state is exact for an undo."""
        held = [it for key, it in self._held.items() if key[0] == service]
        if differences := [it for it in held if not self._rates[it.key].is_volatile]:
            self._record(self.histories[service], differences, now_ms, is_ours=False)

    def note_undo(self, service: str, *, is_running: bool) -> None:
        """Store whether an undo runs, so that its changes are recognised after an interruption."""
        if service in self.histories:
            self.histories[service].has_unfinished_undo = is_running
            self.output.services.add(service)

    def add_reminder(self, service: str, text: str) -> None:
        """Put ``text`` before the reminder of the newest undo of ``service``."""
        changes = self.histories[service].changes if service in self.histories else []
        for at, it in reversed(list(enumerate(changes))):
            if isinstance(it.record, ChangeObserved) and it.record.by is ChangeInitiator.SWARM:
                reminder = f"{self._label(text, MAX_COMMAND_CHARS)} {it.reminder}".rstrip()
                changes[at] = replace(it, reminder=reminder)
                self.output.changes.append(changes[at])
                self.output.services.add(service)
                return

    def note_restart(self, service: str) -> None:
        """Treat the recent differences of ``service`` as a deployment, which the rate limit does not delay."""
        for key, rate in self._rates.items():
            if key[0] == service:
                rate.note_deployment()

    def announce(self, change: Change, now_ms: int) -> None:
        """Add a change that was reported to the engine, so that the agents judge it. It cannot be undone."""
        record = change.record
        if not isinstance(record, ChangeObserved) or record.old != record.new:
            return
        history = self.history(record.service, now_ms)
        rate = self._rates.setdefault((record.service, ChangeKind.OTHER, ""), ChangeRate())
        if record not in history.records and rate.allows(now_ms):
            rate.note_recorded(now_ms)
            history.add(change)
            self.output.services.add(record.service)

    def keep_healthy(self, service: str, state: Digest) -> None:
        """Keep ``state`` restorable as the last one that was seen healthy, however old it becomes."""
        history = self.histories.get(service)
        if history is not None and state in history.states and state != history.healthy:
            history.healthy = state
            self.output.services.add(service)

    def forget_oldest_state(self) -> bool:
        """Forget the oldest state that is neither current nor healthy. Return whether there was one."""
        old = [
            (state.left_ms, service, digest)
            for service, history in self.histories.items()
            for digest, state in history.states.items()
            if digest not in {history.current, history.healthy}
        ]
        if old:
            _, service, digest = min(old)
            del self.histories[service].states[digest]
            self.output.services.add(service)
        return bool(old)

    def forget(self, service: str) -> None:
        """Forget everything about a service that is no longer on this machine."""
        del self.histories[service]
        self._parts = {key: it for key, it in self._parts.items() if key[0] != service}
        self._held = {key: it for key, it in self._held.items() if key[0] != service}
        self.output.services.add(service)

    def history(self, service: str, now_ms: int) -> ServiceHistory:
        """Return the history of ``service``, which begins now if it has none."""
        if service not in self.histories:
            first = self._digest("state", service, now_ms)
            self.histories[service] = ServiceHistory(service, first, {first: SavedState({})}, first)
            self.output.services.add(service)
        return self.histories[service]

    def has_migration(
        self, service: str, first: Digest, second: Digest, services: Sequence[ServiceTarget]
    ) -> bool:
        """Check whether the schema of ``service`` or of one of its databases changed between two states."""
        history = self.histories.get(service)
        migrated = [it for it in self.histories.values() if it.migrations_ms]
        # An application with a SQLite file is no database server that others may use.
        embedded = f"{ChangeKind.SCHEMA} /"
        servers = [it for it in migrated if not any(slot.startswith(embedded) for slot in it.parts)]
        used = _data_sources(service, services, [it.service for it in servers])
        times = [at_ms for it in migrated if it.service in used for at_ms in it.migrations_ms]
        return history is None or history.is_separated_by(times, first, second)

    def state_of(self, service: str, services: Sequence[ServiceTarget]) -> ServiceState:
        """Return the current and the restorable states of a service that has a history."""
        history = self.histories[service]
        created = self._created(service)
        states = tuple(it for it in history.states if history.can_restore(it, created))
        releases = (
            it for key, it in self._parts.items() if key[:2] == (service, ChangeKind.RELEASE)
        )
        return ServiceState(
            service=service,
            current=history.current,
            restorable=states,
            before_migration=tuple(
                it for it in states if self.has_migration(service, it, history.current, services)
            ),
            has_release=any(it.startswith(f"{ChangeKind.RELEASE} ") for it in history.parts),
            owner=next(filter(None, (it.owner for it in releases)), None),
            group=self._groups.get(service, ""),
            database=named_database(part for key, part in self._parts.items() if key[0] == service),
            since_ms=min(history.first_read_ms.values(), default=0),
            compared=tuple(
                kind
                for kind in ChangeKind
                if any(it.startswith(f"{kind} ") for it in history.parts)
            ),
        )

    def compared_since(self, observers: Iterable[str]) -> dict[str, int]:
        """Return since when each of these observers of the machine has been read, unless it is ignored."""
        since_ms = self.histories[HOST].first_read_ms if HOST in self.histories else {}
        return {it: since_ms[it] for it in observers if it in since_ms and not self._ignores(it)}

    def changed_paths(self) -> dict[str, PathAccess]:
        """Return the current state of each path that has a recent change of its owner or mode."""
        changes = self.histories[HOST].changes if HOST in self.histories else []
        paths = (it.permissions.after.path for it in changes if it.permissions)
        parts = (self._parts.get((HOST, ChangeKind.OTHER, it)) for it in paths)
        return {it.name: it.use.access for it in parts if it and it.use}

    def gaps(self) -> list[str]:
        """Return one sentence for each part whose changes are not recorded or cannot be undone."""
        return [it.text for it in self.limitations()]

    def limitations(self) -> list[Limitation]:
        """Return why the changes of some parts are not recorded or cannot be undone."""
        read_only: dict[str, list[str]] = {}
        for part in self._parts.values():
            if part.restore and part.is_read_only:
                read_only.setdefault(part.service, []).append(part.name)
        volatile = (key for key in self._held if self._rates[key].is_volatile)
        return [
            *(
                Limitation(
                    f"{self._label(name)} of {service} changes all the time, so its changes are "
                    "neither recorded nor undone.",
                    "If it is data, add it to [changes] ignore.",
                )
                for service, _, name in volatile
            ),
            *(
                Limitation(
                    f"{it} has more than {MAX_PARTS:,} files and other parts.",
                    "Further ones are not tracked.",
                )
                for it in sorted(self._overfull)
            ),
            *(
                Limitation(
                    f"Changes to {self._label(names[0])}"
                    + (f" and {pluralize(len(names) - 1, 'other file')}" if names[1:] else "")
                    + f" of {service} are recorded, but cannot be undone without write access."
                )
                for service, names in read_only.items()
            ),
        ]

    def _created(self, service: str) -> list[str]:
        """Return the slots of the files that were created while ``service`` was observed."""
        own = (it for key, it in self._parts.items() if key[0] == service)
        return [slot_of(it.key) for it in own if "created" in it.restore]

    def _paths(self, key: PartKey) -> set[str]:
        """Return the paths at which the known and the newest version of a part are restored."""
        held = self._held.get(key)
        parts = filter(None, (self._parts.get(key), held.new if held else None))
        return {part.restore[it] for part in parts for it in _PATH_KEYS if it in part.restore}

    def _paths_of(self, services: Collection[str]) -> set[str]:
        """Return the paths at which ``services`` have differences. Other services may share them."""
        return {path for key in self._held if key[0] in services for path in self._paths(key)}

    def _see(self, part: Part, observer: str, now_ms: int) -> None:
        key, old = part.key, self._parts.get(part.key)
        if part == old and key not in self._held:
            return
        history, slot = self.history(part.service, now_ms), slot_of(key)
        first_ms = history.first_read_ms.setdefault(observer, now_ms)
        previous_ms = self.read_ms.get(observer, now_ms)
        is_recent = part.changed_ms >= previous_ms - DISCOVERY_DELAY_MS
        is_new = slot in history.removed or (
            now_ms > first_ms
            and ("created" in part.restore or (is_recent and part.changed_ms > first_ms))
        )
        if old is not None and _is_same(old, part):
            if self._held.pop(key, None):
                self._rates[key].note_difference(now_ms)
            if part.author and not old.author:
                self._add_author(history, part)
            self._keep(history, part, now_ms)
        elif old is None and len(history.parts) + len(self._held) >= MAX_PARTS:
            self._overfull.add(part.service)
        elif old is None and not is_new and key not in self._held:
            self._keep(history, part, now_ms)
        else:
            # A copied file or an old image can carry a time long before the change.
            # A time that has not advanced belongs to an earlier version.
            is_dated = is_recent and (old is None or part.changed_ms > old.changed_ms)
            at_ms = min(part.changed_ms, now_ms) if is_dated else now_ms
            self._hold(_Difference(key, part, at_ms or now_ms, observer), now_ms)

    def _add_author(self, history: ServiceHistory, part: Part) -> None:
        """Complete the newest change of a part whose author has become known only now."""
        named = (part.kind, self._label(part.name))
        own = [at for at, it in enumerate(history.changes) if (it.record.kind, it.name) == named]
        if own and not (change := history.changes[own[-1]]).author:
            author = self._label(part.author, MAX_VERSION_CHARS)
            history.changes[own[-1]] = replace(change, author=author)
            self.output.changes.append(history.changes[own[-1]])

    def _forget_part(self, key: PartKey) -> None:
        self._held.pop(key, None)
        self._rates.pop(key, None)
        if self._parts.pop(key, None):
            del self.histories[key[0]].parts[slot_of(key)]
            self.output.services.add(key[0])

    def _see_removal(self, key: PartKey, observer: str, now_ms: int) -> None:
        if key in self._parts:
            self._hold(_Difference(key, None, now_ms, observer), now_ms)
        else:
            self._held.pop(key, None)

    def _hold(self, difference: _Difference, now_ms: int) -> None:
        key, held = difference.key, self._held.get(difference.key)
        if held is not None and _is_same(held.new, difference.new):
            if held.new is not None and difference.new is not None:
                # The observer has compared this reading with the held one, so it lacks the details.
                extras = {
                    it: getattr(held.new, it) for it in ("details", "reminder", "has_migration")
                }
                self._held[key] = held._replace(new=replace(difference.new, **extras))
            return
        self._held[key] = difference
        rate = self._rates.setdefault(key, ChangeRate())
        rate.note_difference(now_ms)
        history = self.histories[key[0]]
        if rate.is_volatile and slot_of(key) in history.states[history.current].parts:
            history.remove_from_all_states(slot_of(key))
            self.output.services.add(key[0])

    def _keep(self, history: ServiceHistory, part: Part, now_ms: int) -> None:
        """Store a part that has not changed: one that is read for the first time, or has new details."""
        slot = slot_of(part.key)
        version = history.parts.get(slot) or self._version(part)
        self._store(history, part, version)
        if part.restore and slot not in history.states[history.current].parts:
            history.add_to_all_states(slot, version)
            self.output.services.add(part.service)
        if part.is_loaded and slot in history.unloaded:
            self._rates.get(part.key, ChangeRate()).note_deployment()
            self._mark_loaded(history, slot, now_ms)

    def _mark_loaded(self, history: ServiceHistory, slot: str, at_ms: int) -> None:
        waiting = history.unloaded.pop(slot, ())
        self.output.services.add(history.service)
        for index, change in enumerate(history.changes):
            if change.id in waiting:
                history.changes[index] = replace(change, loaded_ms=at_ms)
                self.output.changes.append(history.changes[index])

    def _store(self, history: ServiceHistory, part: Part, version: Digest) -> None:
        part = replace(part, details="", reminder="", has_migration=False)
        if part == self._parts.get(part.key):
            return
        self._parts[part.key] = self.output.versions[version] = part
        history.parts[slot_of(part.key)] = version
        if part.is_read_only or not part.restore:
            history.unrestorable.add(version)
        else:
            history.unrestorable.discard(version)
        self.output.services.add(part.service)

    def _record(
        self, history: ServiceHistory, differences: list[_Difference], now_ms: int, is_ours: bool
    ) -> None:
        """Record the differences of one reading. All restorable ones lead from one state to the next."""
        before, olds = history.current, {it.key: self._parts.get(it.key) for it in differences}
        restorable = self._apply(history, differences, now_ms)
        foreign = {
            it.key
            for it in differences
            if it.new and it.new.is_restored_exactly
            if all(
                state.parts.get(slot_of(it.key)) != history.parts.get(slot_of(it.key))
                for state in history.states.values()
            )
        }
        # The ledger orders changes by time, which must agree with the order of the states.
        floor_ms = max((it.at_ms + 1 for it in history.records if it.old != it.new), default=0)
        times = {it.key: max(it.at_ms, floor_ms) for it in differences if it.key in restorable}
        is_return = False
        if times:
            slots = {*history.states[before].parts, *map(slot_of, restorable)}
            parts = {slot: it for slot, it in history.parts.items() if slot in slots}
            state = history.find_state(parts) or self._digest("state", before, parts, now_ms)
            is_return = state in history.states
            # An interrupted undo has only returned parts to versions that they had before.
            is_ours |= history.has_unfinished_undo and all(
                any(it.parts.get(slot) == parts.get(slot) for it in history.states.values())
                for slot in map(slot_of, restorable)
            )
            history.has_unfinished_undo &= is_ours
            history.enter(state, parts, min(times.values()))
        is_restorable = history.can_restore(before, self._created(history.service))
        urgent = {it.key for it in differences if it.new and it.new.use and it.new.use.locked_out}
        urgent |= restorable
        differences.sort(key=lambda it: (it.key not in urgent, _KIND_ORDER[it.key[1]], it.key))
        # A schema change must be in the ledger whatever else has changed.
        further = [
            it for it in differences[MAX_CHANGES_PER_READING:] if it.key[1] is not ChangeKind.SCHEMA
        ]
        unlisted = {it.key for it in further}
        shown = [it for it in differences if it.key not in unlisted]
        for difference in shown:
            key, at_ms = difference.key, times.get(difference.key, difference.at_ms)
            states = (before, history.current) if key in times else (history.state_at(at_ms),) * 2
            change = self._change(
                olds[key], difference.new, states, at_ms, is_ours and key not in foreign
            )
            change = replace(change, is_restorable=is_restorable)
            if further and difference is shown[min(len(shown), MAX_CHANGES_PER_READING) - 1]:
                change = self._with_further(change, further)
            history.add(change)
            self.output.changes.append(change)
            if not change.loaded_ms:
                history.unloaded.setdefault(slot_of(key), []).append(change.id)
            elif is_return:
                history.unloaded.pop(
                    slot_of(key), None
                )  # The earlier edits were taken back unused.
            else:
                self._mark_loaded(history, slot_of(key), change.loaded_ms)

    def _apply(
        self, history: ServiceHistory, differences: Sequence[_Difference], now_ms: int
    ) -> set[PartKey]:
        """Make the new versions the known ones, and return the parts whose change can be undone."""
        restorable: set[PartKey] = set()
        for key, new, _, _ in differences:
            slot, existed = slot_of(key), key in self._parts
            del self._held[key]
            self._rates[key].note_recorded(now_ms)
            if slot in history.states[history.current].parts or (
                new and new.restore and not existed
            ):
                restorable.add(key)
            history.removed = [it for it in history.removed if it != slot][1 - MAX_PARTS :]
            if new is None:
                del self._parts[key], history.parts[slot]
                history.removed.append(slot)
                continue
            self._store(history, new, self._version(new))
            if new.restore and key not in restorable:
                history.add_to_all_states(slot, history.parts[slot])
        self.output.services.add(history.service)
        return restorable

    def _note_groups(self, groups: Mapping[str, str]) -> None:
        moved = {it for it, group in groups.items() if group != self._groups.get(it, "")}
        self.output.services |= moved & self.histories.keys()
        self._groups.update(groups)

    def _change(
        self,
        old: Part | None,
        new: Part | None,
        states: Sequence[Digest],
        at_ms: int,
        is_ours: bool,
    ) -> Change:
        part = new or old
        assert part is not None
        is_ours = is_ours and part.kind not in {ChangeKind.PACKAGE, ChangeKind.SCHEMA}
        is_ours &= part.service != HOST or part.use is not None
        is_ours |= new is not None and new.is_undo
        author = self._label(new.author, MAX_VERSION_CHARS) if new and not is_ours else ""
        name, diff = self._label(part.name), masked_diff(old, new, self._redact)
        by = ChangeInitiator.DEPLOYMENT if part.owner else ChangeInitiator.UNKNOWN
        permissions, undo = None, old.undo_command if old else ""
        if old and old.use and new and new.use:
            permissions = PermissionChange(old.use.access, new.use)
            if not restore_obstacle(new.use.access, old.use.access):
                undo = restore_command(part.name, new.use.access, old.use.access)
        undo = self._label(undo, MAX_COMMAND_CHARS + 1)
        return Change(
            record=ChangeObserved(
                service=ServiceName(part.service),
                kind=part.kind,
                object=object_ref(part.kind, name, self._node),
                old=states[0],
                new=states[1],
                at_ms=at_ms,
                by=ChangeInitiator.SWARM if is_ours else by,
                has_migration=part.kind is ChangeKind.SCHEMA or part.has_migration,
                replaces_secret=bool(restored_secrets(new, old)),
                undo_risks=undo_risks(new, old),
            ),
            name=name,
            summary=summary_of(old, new, diff, self._redact),
            old_version=self._label(old.version, MAX_VERSION_CHARS) if old else "",
            new_version=self._label(new.version, MAX_VERSION_CHARS) if new else "",
            author="Incident Commander" if is_ours else author,
            diff="\n".join((diff, *masked_details(new, self._redact))) if new else diff,
            loaded_ms=at_ms if new is None or new.is_loaded else 0,
            # A command that is cut off could do something else.
            undo_command=undo if len(undo) <= MAX_COMMAND_CHARS else "",
            reminder=self._label(new.reminder, MAX_COMMAND_CHARS) if new else "",
            owner=part.owner,
            group=self._groups.get(part.service, ""),
            node=self._node,
            undo_step=undo_step(new, old, lambda it: self._label(it, MAX_STEP_CHARS)),
            permissions=permissions,
            is_version_change=is_version_change(old, new, self._redact),
        )

    def _with_further(self, change: Change, further: Sequence[_Difference]) -> Change:
        names = (f"  {it.key[1]} {self._label(it.key[2])}" for it in further[:MAX_LISTED_PARTS])
        return replace(
            change,
            summary=f"{change.summary}, and {pluralize(len(further), 'more part')} changed",
            diff="\n".join((change.diff, "Changed at the same time:", *names)),
            is_version_change=False,
        )

    def _label(self, text: str, limit: int = MAX_NAME_CHARS) -> str:
        return mask_label(text, self._redact, limit)

    def _version(self, part: Part) -> Digest:
        return self._digest("part", part.key, part.content, file_access(part))

    def _digest(self, *values: object) -> Digest:
        return Digest(hmac.digest(self._key, encode(values), "sha256"))


def _is_same(old: Part | None, new: Part | None) -> bool:
    if old is None or new is None:
        return old is new
    if old.changed_ms == new.changed_ms and (_is_digest_of(old, new) or _is_digest_of(new, old)):
        return True  # The file is untouched, and only the permission to copy it differs.
    access = {file_access(old), file_access(new)} - {""}
    return old.content == new.content and len(access) < 2


def _is_digest_of(withheld: Part, copied: Part) -> bool:
    return withheld.content.startswith(b"sha256 ") and (
        withheld.content[7:-1] == hashlib.sha256(copied.content).hexdigest().encode()
    )


def _data_sources(
    service: str, services: Sequence[ServiceTarget], databases: Collection[str]
) -> set[str]:
    """Return ``service`` and the services whose data it may use directly or through a connection pool.

    A database without any known caller may be used by every service.
    """
    targets = {it.name: it for it in services}
    called = {callee for it in services for callee in it.calls}
    found, queue = {service, *(it for it in databases if it not in called)}, [service]
    while queue:
        target = targets.get(name := queue.pop())
        if target is not None and (name == service or target.kind != "http"):
            queue += (it for it in target.calls if it not in found)
            found.update(target.calls)
    return found
