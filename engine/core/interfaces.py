"""Interfaces for the message bus, ledger storage and executors. Each has several implementations."""

from collections.abc import Callable, Sequence
from typing import Protocol

import msgspec

from engine.core.types import InstanceId, LedgerEntry, OutcomeKind, Repair

Handler = Callable[[str, bytes], None]
"""Callback for one message's subject and payload. It must return at once and bound its own queue."""


class Bus(Protocol):
    """An untrusted message transport between processes, with no delivery guarantee.

    The implementation uses NATS (``engine.consensus.bus.nats``). Subjects are dot-separated tokens.
    In a subscription, ``*`` matches one token.
    """

    async def publish(self, subject: str, payload: bytes) -> None:
        """Send ``payload`` to the current subscribers of ``subject``. Without any, it is lost."""
        ...

    async def subscribe(self, subject: str, handler: Handler) -> None:
        """Call ``handler`` for each message on ``subject``, in order of arrival."""
        ...

    @property
    def dropped(self) -> int:
        """Number of messages dropped because a queue was full."""
        ...

    async def close(self) -> None:
        """Stop all subscriptions."""
        ...


class EntryStore(Protocol):
    """Append-only storage for the ledger, the log of operations that the agents agreed on.

    Appended entries survive a process crash. They are guaranteed to survive a power failure only
    after ``sync``.
    """

    def append(self, entries: Sequence[LedgerEntry], received_ns: int) -> None:
        """Append the next entries atomically.

        Raises:
            ValueError: The entries are not next in sequence.
        """
        ...

    def sync(self) -> None:
        """Flush all appended entries to disk."""
        ...

    def read(self, first: int, limit: int) -> Sequence[LedgerEntry]:
        """Return up to ``limit`` entries, starting at sequence number ``first``."""
        ...

    @property
    def head(self) -> tuple[int, bytes]:
        """The sequence number and the hash-chain value of the ledger's last entry.

        An empty ledger gives 0 and the hash of the cluster's initial configuration.
        """
        ...


class ActionKey(msgspec.Struct, frozen=True):
    """The idempotency key of one step of an authorized remediation plan.

    An executor runs an action only once per key.
    """

    certificate: bytes
    step: int
    undo: bool = False


class ExecutorReport(msgspec.Struct, frozen=True):
    """An executor's result for one action."""

    outcome: OutcomeKind
    process_instance: InstanceId | None = msgspec.field(name="generation", default=None)
    """The process instance that is now running."""
    reason: str = ""
    """One of a few fixed explanations for users. It is never parsed."""


class Executor(Protocol):
    """Executes actions on real services. Only the actuator has one, and nothing else makes changes."""

    async def perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Execute ``action`` unless its precondition no longer holds.

        The call is idempotent: repeating a ``key`` returns the result of the first call.

        Raises:
            OSError: The executor is unreachable, so the outcome is unknown.
        """
        ...

    async def observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Look up, without executing anything, whether the action with the idempotency key ``key`` ran.

        The outcome is done, not done (so the action may still be executed) or unknown.

        Raises:
            OSError: The executor is unreachable, so the outcome is unknown.
        """
        ...
