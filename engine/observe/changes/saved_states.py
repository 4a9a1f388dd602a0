"""The interface through which an undo reads the saved states of services. No I/O."""

from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from typing import Protocol

from engine.core.types import Digest
from engine.observe.changes.machine.permissions import PermissionChange
from engine.observe.changes.observer import Part


class SavedStates(Protocol):
    """The private copies of each service's restorable parts. Only the actuator can read them."""

    async def current(self, service: str) -> Digest:
        """Read the service's parts again now, save them, and return the digest of their state."""
        ...

    def parts(self, service: str, state: Digest) -> tuple[Part, ...] | None:
        """Return the restorable parts of a saved state, or None if the state is no longer kept."""
        ...

    def has_migration(self, service: str, first: Digest, second: Digest) -> bool:
        """Check whether the schema of a database that the service uses changed between two states."""
        ...

    def permission_changes(self, change: Digest) -> Sequence[PermissionChange]:
        """Return all recorded changes of the path whose owner or mode ``change`` is about."""
        ...

    def reverting(self, service: str) -> AbstractAsyncContextManager[list[str] | None]:
        """Return a context in which changes to the service are recorded as Incident Commander's own.

        Sentences that are added to the context's list become part of the undo's reminder.
        """
        ...
