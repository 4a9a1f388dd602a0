"""A simulated client that resends its submissions until they appear in the log."""

from collections.abc import Callable, Iterable, Iterator

from engine.consensus.clients import ClientTable, Key
from engine.core.types import AuthorId, Operation
from lab.simulator.members import HashSigner, Members

RESEND_MS = 500
FIRST_COUNTER = 1_000_000
"""The first submission counter, above the range that scenarios use."""


class Outbox:
    """The submissions of one simulated client that are not in the replicated log yet.

    They survive crashes, because real clients retry too.
    """

    def __init__(
        self, members: Members, author: AuthorId, signer: HashSigner, first: int = FIRST_COUNTER
    ) -> None:
        self._members = members
        self.author = author
        self._signer = signer
        self._counter = first
        self.waiting: dict[Key, tuple[tuple[Operation, ...], int]] = {}

    def write(self, *operations: Operation) -> None:
        """Queue ``operations`` as one submission that is due immediately."""
        self._counter += 1
        self.put(self._counter, *operations)

    def put(self, counter: int, *operations: Operation) -> None:
        """Queue ``operations`` as one submission, with ``counter`` as its sequence number."""
        self.waiting[self.author, counter] = (operations, -RESEND_MS)

    def due(self, clients: ClientTable, now_ms: int, epoch: int) -> Iterable[bytes]:
        """Return the submissions to send or resend now, signed for the given configuration version (epoch).

        Submissions that are already in the log, according to the given per-client table, are dropped.
        """
        return self._due(clients, now_ms, epoch) if self.waiting else ()

    def _due(self, clients: ClientTable, now_ms: int, epoch: int) -> Iterator[bytes]:
        for key, (operations, sent_ms) in list(self.waiting.items()):
            if clients.knows(key):
                del self.waiting[key]
            elif now_ms - sent_ms >= RESEND_MS:
                self.waiting[key] = (operations, now_ms)
                yield self._members.signed(
                    key[0], key[1], *operations, epoch=epoch, signer=self._signer
                )


Offer = Callable[[bytes], None]
"""A function that delivers a submission to the replicas."""
