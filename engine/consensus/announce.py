"""Ledger replication messages: the announcement of an executed entry and the request for older ones."""

import msgspec

from engine.core.types import AgentId, LedgerEntry


class EntryAnnouncement(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """An agent's announcement of a ledger entry that it executed, with its commit certificate."""

    entry: LedgerEntry
    chain: bytes
    """The sender's chain digest after the entry. It is unverified and for display only."""


class LedgerFetch(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """A request that an agent resend its ledger entries, starting at sequence number ``first``."""

    agent: AgentId
    first: int
    limit: int
