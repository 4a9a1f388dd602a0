"""A change tracker whose histories survive a restart, and that keeps working on a full disk."""

import errno
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path

import structlog
from msgspec.structs import replace

from engine.core.io.sqlite_files import open_rebuildable
from engine.core.limitation import Limitation
from engine.core.types import Digest
from engine.observe.changes.history import TrackerOutput
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.masking import Redactor, mask_label
from engine.observe.changes.model import Change, EarlierSecrets, ServiceState, StateRisks
from engine.observe.changes.observer import Part
from engine.observe.changes.restored_secrets import restored_secrets
from engine.observe.changes.settings import ChangesConfig
from engine.observe.changes.store.private_store import FILE_NAME, STORE_ERRORS, PrivateStore
from engine.observe.changes.tracker import ChangeTracker
from engine.observe.changes.undo_risks import merged_risks, undo_risks
from engine.observe.checks.collector import ServiceTarget

MAX_UNSAVED_CHANGES = 512
"""The number of changes that wait in memory while the store cannot be written."""
MAX_NAMED_SECRETS = 6
MAX_SECRET_NAME_CHARS = 120
MAX_COMPARISONS = 8_192

log = structlog.get_logger()


class StoredTracker:
    """A ``ChangeTracker`` together with its private store."""

    def __init__(
        self, directory: Path, config: ChangesConfig, redact: Redactor, node: str = ""
    ) -> None:
        """Load the stored histories. A damaged store is replaced, and an unusable one is kept in memory."""
        self._config, self._directory = config, directory
        self._open_error: Exception | None = None
        self._save_error: Exception | None = None
        self._is_full = False
        self._redact = redact
        self._compared: dict[tuple[Digest | None, Digest], list[str]] = {}
        """The names of the earlier secrets, by the current and the saved version of a part."""
        self._risks: dict[tuple[Digest | None, Digest | None], tuple[str, ...]] = {}
        self.on_undelivered: Callable[[], None] = lambda: None
        """Called when there are new changes for the engine."""

        def load(path: Path | None) -> tuple[PrivateStore, ChangeTracker]:
            store = PrivateStore(path)
            try:
                tracker = ChangeTracker(store.key, redact, node, config.ignores)
                tracker.load(store.histories(), store.part)
                tracker.read_ms = store.read_ms()
            except STORE_ERRORS:
                store.close()
                raise
            return store, tracker

        try:
            file = directory / FILE_NAME
            self._store, self.tracker = open_rebuildable(file, lambda: load(directory))
        except STORE_ERRORS as error:
            self._open_error = error.with_traceback(None)
            self._store, self.tracker = load(None)

    def keep_only(self, services: Collection[str]) -> None:
        """Delete the saved states, with their secrets, of all services but ``services``."""
        for service in self.tracker.histories.keys() - {HOST, *services}:
            self.tracker.forget(service)

    def save(self, *, always: bool = False) -> None:
        """Store what the tracker has produced, if anything. After a failure, the next call tries again."""
        tracker = self.tracker
        if not (always or tracker.output.services):
            return
        # The fingerprints of a part can change while its version stays the same.
        updated = set(tracker.output.versions)
        self._risks = {pair: it for pair, it in self._risks.items() if updated.isdisjoint(pair)}
        has_changes = bool(tracker.output.changes)
        try:
            self._write()
            self._store.limit_outbox(self._config.max_bytes)
            while self._store.size > self._config.max_bytes and tracker.forget_oldest_state():
                self._is_full = True
                self._write()
            self._save_error = None
        except STORE_ERRORS as error:
            self._save_error = error.with_traceback(None)
            kept = {it for history in tracker.histories.values() for it in history.versions()}
            output = tracker.output
            output.versions = {key: it for key, it in output.versions.items() if key in kept}
            del output.changes[:-MAX_UNSAVED_CHANGES]
        if has_changes:
            self.on_undelivered()

    def parts(self, service: str, state: Digest) -> tuple[Part, ...] | None:
        """Return the parts of a saved state, or None if it is no longer kept or cannot be read."""
        history, unsaved = self.tracker.histories.get(service), self.tracker.output.versions
        if history is None or state not in history.states:
            return None
        try:
            versions = history.states[state].parts.values()
            return tuple(unsaved.get(it) or self._store.part(it) for it in versions)
        except STORE_ERRORS as error:
            log.warning("saved_state_unreadable", service=service, why=str(error))
            return None

    def state_of(self, service: str, services: Sequence[ServiceTarget]) -> ServiceState:
        """Return the states of a service that has a history, with the secrets and risks of each."""
        state = self.tracker.state_of(service, services)
        found = (EarlierSecrets(it, self._earlier_secrets(service, it)) for it in state.restorable)
        risks = (StateRisks(it, self._risks_of(service, it)) for it in state.restorable)
        return replace(
            state,
            earlier_secrets=tuple(it for it in found if it.names),
            risks=tuple(it for it in risks if it.risks),
        )

    def _risks_of(self, service: str, state: Digest) -> tuple[str, ...]:
        history = self.tracker.histories[service]
        now, then = history.states[history.current].parts, history.states[state].parts
        pairs = {(now.get(it), then.get(it)) for it in {*now, *then} if now.get(it) != then.get(it)}
        if len(self._risks) >= MAX_COMPARISONS:
            self._risks.clear()
        for pair in pairs - self._risks.keys():
            with suppress(*STORE_ERRORS):  # The undo refuses a state that it cannot read.
                self._risks[pair] = undo_risks(*map(self._part, pair))
        return merged_risks(self._risks.get(it, ()) for it in pairs)

    def _part(self, version: Digest | None) -> Part | None:
        if version is None:
            return None
        return self.tracker.output.versions.get(version) or self._store.part(version)

    def _earlier_secrets(self, service: str, state: Digest) -> tuple[str, ...]:
        history = self.tracker.histories[service]
        current, names = history.states[history.current].parts, list[str]()
        for slot, saved in history.states[state].parts.items():
            if current.get(slot) != saved:
                try:
                    names += self._compare(current.get(slot), saved)
                except STORE_ERRORS:
                    names.append(slot.partition(" ")[2])  # An unreadable part may hold a secret.
        names = list(dict.fromkeys(names))
        if (more := len(names) - MAX_NAMED_SECRETS) > 0:
            names[MAX_NAMED_SECRETS:] = [f"{more} more"]
        return tuple(mask_label(it, self._redact, MAX_SECRET_NAME_CHARS) for it in names)

    def _compare(self, current: Digest | None, saved: Digest) -> list[str]:
        if (current, saved) not in self._compared:
            if len(self._compared) >= MAX_COMPARISONS:
                self._compared.clear()
            now, then = self._part(current), self._part(saved)
            self._compared[current, saved] = restored_secrets(now, then)
        return self._compared[current, saved]

    def undelivered(self, max_bytes: int) -> tuple[int, list[Change]]:
        """Return the oldest stored changes that the engine has not confirmed, with a serial number."""
        try:
            return self._store.undelivered(max_bytes)
        except STORE_ERRORS as error:
            self._save_error = error.with_traceback(None)
            return 0, []

    def confirm(self, serial: int) -> bool:
        """Record that the engine has stored the changes up to ``serial``. Return whether that worked."""
        try:
            self._store.confirm(serial)
        except STORE_ERRORS:
            return False
        return True

    def gaps(self) -> list[str]:
        """Return one sentence for each limit or error that keeps changes from being recorded or undone."""
        return [it.text for it in self.limitations()]

    def limitations(self) -> list[Limitation]:
        """Return each limit or error that keeps changes from being recorded or undone."""
        found = self.tracker.limitations()
        if error := self._open_error or self._save_error:
            fix = "Free space on that disk" if _is_disk_full(error) else "Check that disk"
            if self._open_error or not _is_disk_full(error):
                fix += ", and then restart Incident Commander"
            found.append(
                Limitation(
                    f"Saved states cannot be written to {self._directory}: {error}.",
                    f"They are lost at the next restart. {fix}.",
                )
            )
        if self._is_full:
            found.append(
                Limitation(
                    "Older changes can no longer be undone, because the saved states reached "
                    f"{self._config.max_size_mb} MiB.",
                    "Raise [changes] max_size_mb.",
                )
            )
        return found

    def close(self) -> None:
        """Save the time of the last readings, and close the store."""
        self.save(always=True)
        self._store.close()

    def _write(self) -> None:
        self._store.save(self.tracker.output, self.tracker.histories, self.tracker.read_ms)
        self.tracker.output = TrackerOutput()


def _is_disk_full(error: Exception) -> bool:
    if isinstance(error, OSError):
        return error.errno == errno.ENOSPC
    return getattr(error, "sqlite_errorname", "") == "SQLITE_FULL"
