"""Applies a ledger file to the state machine, from the first entry or from a saved state."""

import sqlite3
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.ledger.archives import StoredEntryRow, open_ledger_readonly
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.consensus.state_machine.entry_times import Timestamp, with_timestamps
from engine.core.codec import Malformed, decode
from engine.core.io.strict_path import StrictPath
from engine.core.signing import Ed25519Verifier
from engine.core.types import LedgerEntry
from engine.reports.incidents.bootstrap_files import read_bootstrap_files

PAGE = 1024
"""Number of entries read per query. The ledger's writer can continue between queries."""


class AppliedEntry(NamedTuple):
    """A ledger entry and the events that applying it produced."""

    entry: LedgerEntry
    events: Sequence[StateEvent]
    received_ms: int
    """Unix milliseconds: the time that the agents recorded, or else the time of receipt."""


class LedgerFileReplayer:
    """Reads a ledger file and applies its entries to a state machine. It never writes to the file."""

    def __init__(self, path: Path) -> None:
        """Open the ledger file ``path``, and read the policy and the fleet next to it.

        Raises:
            Malformed: A file cannot be used. The message names it and the fix.
        """
        self.path = path
        if not StrictPath(path).is_file():
            raise Malformed(
                f"{path}: no ledger found; specify a data directory, or the ledger.sqlite "
                "of an instance or a drill"
            )
        try:
            with open_ledger_readonly(path) as (database, _):
                meta = dict(database.execute("SELECT name, value FROM meta").fetchall())
            self.genesis = decode(meta.get("genesis", b""), Genesis)
        except (sqlite3.Error, Malformed, TypeError) as error:
            raise Malformed(f"{path}: not a valid ledger: {error}; use another copy") from None
        if "begins" in meta:
            raise Malformed(
                f"{path}: the oldest entries of this agent's ledger were pruned; use the "
                "engine's ledger, which is complete"
            )
        self.rules, self.manifest, self.doubts = read_bootstrap_files(path, self.genesis)
        self._verifier = Ed25519Verifier()

    def replay(self, state: bytes | None = None) -> Replay:
        """Create a state machine for replaying the ledger, wrapped in a ``Replay``.

        It starts before the first entry, or from the saved snapshot ``state`` if one is given.

        Raises:
            Malformed: The state was saved by another release.
        """
        verifier = self._verifier
        state_machine = IncidentStateMachine(
            self.genesis, self.rules, self.manifest, verifier, make_evidence_checker(verifier)
        )
        replay = Replay(state_machine)
        if state is not None:
            replay.resume(state)
        return replay

    def row(self, number: int) -> StoredEntryRow | None:
        """Return the database row of the ledger entry with the given sequence number, or None.

        Raises:
            Malformed: The ledger is damaged.
        """
        rows = self._rows(number, 1) if number > 0 else []
        return rows[0] if rows and rows[0].number == number else None

    def follow(self, replay: Replay, last: int | None = None) -> Iterator[AppliedEntry]:
        """Apply the next ledger entries to the state machine in ``replay``, and yield each one.

        Stop after the sequence number ``last``, or at the end of the ledger if it is None.

        Raises:
            Malformed: The ledger is damaged.
        """
        return (step for step, _ in self.follow_dated(replay, last))

    def follow_dated(
        self, replay: Replay, last: int | None = None
    ) -> Iterator[tuple[AppliedEntry, Timestamp]]:
        """Apply the next ledger entries to ``replay``, and yield each one with its timestamp.

        The timestamp also shows whether the agents recorded it or it is the engine's time of
        receipt. Stop after the sequence number ``last``, if given.

        Raises:
            Malformed: The ledger is damaged.
        """
        for entry, time, chain in self._dated(replay.epochs.head[0] + 1, last):
            events = replay.apply(entry)
            if replay.epochs.head != (entry.sequence_number, chain):
                raise Malformed(
                    f"{self.path}: entry {entry.sequence_number} does not match the hash "
                    "chain; use another copy"
                )
            yield AppliedEntry(entry, events, time.at_ms), time

    def entries(
        self, first: int, last: int | None = None
    ) -> Iterator[tuple[LedgerEntry, bytes, int]]:
        """Yield the ledger entries with sequence numbers from ``first`` to ``last``.

        Each comes with the ledger's hash-chain digest at that entry, and its time in Unix milliseconds.

        Raises:
            Malformed: The ledger is damaged.
        """
        return ((entry, chain, time.at_ms) for entry, time, chain in self._dated(first, last))

    def newest(self) -> int:
        """Return the sequence number of the newest entry, or 0 if there is none.

        Raises:
            Malformed: the ledger is damaged.
        """
        upper = 1
        while self._rows(upper, 1):
            upper *= 2
        return bisect_left(range(1, upper), True, key=lambda number: not self._rows(number, 1))

    def _dated(
        self, first: int, last: int | None
    ) -> Iterator[tuple[LedgerEntry, Timestamp, bytes]]:
        entries = with_timestamps(self._stored(first), self.genesis)
        return takewhile(lambda it: last is None or it[0].sequence_number <= last, entries)

    def _stored(self, first: int) -> Iterator[tuple[LedgerEntry, int, bytes]]:
        while rows := self._rows(first, PAGE):
            yield from (
                (decode(row.entry, LedgerEntry), row.received_ms, row.chain) for row in rows
            )
            first = rows[-1].number + 1

    def _rows(self, first: int, limit: int) -> list[StoredEntryRow]:
        try:
            with open_ledger_readonly(self.path) as (_, shelf):
                return shelf.rows(first, limit)
        except (sqlite3.Error, Malformed) as error:
            raise Malformed(f"{self.path}: {error}") from None
