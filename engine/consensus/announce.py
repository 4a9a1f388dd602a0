"""Ledger replication messages: the announcement of an executed entry and the request for older ones."""

import msgspec

from engine.core.types import AgentId, LedgerEntry


class EntryAnnouncement(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """An entry that an agent executed. Its commit certificate proves that it is valid."""

    entry: LedgerEntry
    chain: bytes
    """The sender's chain digest after the entry. It is unverified and for display only."""


class LedgerFetch(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A follower's request that one agent announce its entries again, starting at ``first``."""

    agent: AgentId
    first: int
    limit: int
