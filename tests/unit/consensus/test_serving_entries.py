"""How a replica serves ledger entries to its peers."""

from collections.abc import Sequence

from engine.consensus.messages import Entries
from engine.consensus.serving import EntryServer
from engine.core.codec import decode
from engine.core.types import AgentId, AuthorId, LedgerEntry
from tests.memory_bus import MemoryBus


class Gone:
    """A ledger whose archives were removed."""

    head = (9, b"")

    def append(self, entries: Sequence[LedgerEntry], received_ns: int) -> None:
        raise AssertionError("nothing is added")

    def sync(self) -> None:
        raise AssertionError("nothing is added")

    def read(self, first: int, limit: int) -> Sequence[LedgerEntry]:
        raise ValueError(f"the archive with entry {first} is gone")


def test_a_replica_that_lost_old_entries_serves_none_and_continues() -> None:
    server = EntryServer(AgentId(AuthorId("detection-1")), MemoryBus(), Gone())

    assert decode(server.answer(1, 10), Entries) == Entries(())
