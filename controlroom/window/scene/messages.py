"""A columnar table of the traced consensus messages, for drawing. No I/O.

Each trace record becomes one row and is drawn once. In a large swarm, the records of one phase of
one round beyond ``MAX_INDIVIDUAL_RECORDS`` are aggregated into one row per pair of roles. Each row stores its
displayed departure and arrival time, so that drawing depends only on the render time.
"""

from collections import OrderedDict
from collections.abc import Mapping, Sequence
from enum import IntEnum
from typing import NamedTuple

import numpy as np

from controlroom.window.scene.buffers import Column, Floats, Mask, Numbers
from controlroom.window.scene.missing import (
    WAIT_S,
    BroadcastKey,
    MissingDelivery,
    MissingDeliveryDetector,
)
from controlroom.window.scene.palette import KIND_NAMES
from controlroom.window.scene.time_stretch import flights
from controlroom.window.timeline import TimedMessage

CAPACITY = 1 << 18
"""Maximum number of rows, which exceeds the engine's trace size. When full, the older half is dropped."""
CHUNK = 2_048
"""Number of rows per chunk. A time query skips chunks that have no message in flight."""
MAX_INDIVIDUAL_RECORDS = 600
"""Maximum number of records per phase and round that are drawn individually (24 agents send 552)."""
MAX_ROUNDS = 8_192
"""Maximum number of rounds whose start time is remembered."""
LINGERS_S = 0.35
"""Duration of the flash at the receiver of an accepted message."""
FALLS_S = 1.1
"""Duration of the fall of a rejected or missing message."""
NOTICED_S = WAIT_S + 0.2
"""Delay after sending at which a missing message is drawn, since only then is it known to be missing."""
LOST_S = 1.0
"""Duration of a missing message's flight before it falls."""
_SLOTTED = frozenset({"pre-prepare", "prepare", "commit"})
_VOTES = 3
"""Number of message kinds at the start of the palette that are votes."""
_BY_VIEW = frozenset({"view-change", "new-view"})


class MessageFate(IntEnum):
    """The delivery outcome of a message."""

    TAKEN = 0
    REFUSED = 1
    MISSING = 2
    """Other agents received the message but this one did not. This is inferred, not recorded."""


class MessageRows(NamedTuple):
    """A set of messages as parallel arrays, with one row per message."""

    number: Numbers
    """The record number: that of the first record if aggregated, and negative for a missing message."""
    sender: Numbers
    """The sending agent's index in the genesis."""
    receiver: Numbers
    kind: Numbers
    """Index into ``palette.KIND_NAMES``."""
    view: Numbers
    sequence_number: Numbers
    digest: Numbers
    leave_s: Floats
    arrive_s: Floats
    flight_ms: Floats
    """The real latency of the message."""
    fate: Numbers
    twin: Numbers
    """0 for a normal message, or 1 or 2 for the two versions of conflicting messages."""
    records: Numbers
    """Number of records that the row represents. 0 for a missing message."""

    def where(self, chosen: Mask | Numbers) -> MessageRows:
        """Return the rows selected by a boolean mask or an index array."""
        if chosen.dtype == np.bool_:
            chosen = np.flatnonzero(chosen)
        return MessageRows._make([column.take(chosen) for column in self])


_TYPES = {
    "sender": np.int16, "receiver": np.int16, "kind": np.uint8, "fate": np.uint8, "twin": np.uint8,
    "leave_s": np.float64, "arrive_s": np.float64, "flight_ms": np.float32, "records": np.int32,
}  # fmt: skip
_KIND = {name: i for i, name in enumerate(KIND_NAMES)}
_OTHER = len(KIND_NAMES) - 1
_Phase = tuple[str, int, int]


class _SenderPhase:
    """The messages that one agent sent in one phase of a consensus round.

    It holds the hash of the first message and the messages' row indexes, to detect and mark conflicting ones.
    """

    __slots__ = ("digest", "rows", "twins")

    def __init__(self, digest: int) -> None:
        self.digest = digest
        self.rows: list[int] = []
        self.twins = False


class MessageTable:
    """The table of traced consensus messages, which can be queried by render time."""

    def __init__(
        self,
        index: Mapping[str, int],
        groups: Sequence[int],
        late_s: float = 0.0,
        *,
        complete: bool = False,
    ) -> None:
        """Create an empty table.

        Args:
            index: Each agent's index, by ID.
            groups: The index of each agent's role.
            late_s: Display delay for all messages. Live trace records arrive a few tenths of a second late.
            complete: Whether to show messages as missing if only some agents received them.
        """
        self._missing = MissingDeliveryDetector(index) if complete else None
        self.lacks: dict[int, MissingDelivery] = {}
        """The missing messages, by their (negative) record number."""
        self._lacking: dict[tuple[BroadcastKey, str], int] = {}
        self._index = index
        self._groups = groups
        self._late_s = late_s
        self._columns: dict[str, Column] = {
            name: np.zeros(CAPACITY, _TYPES.get(name, np.int64)) for name in MessageRows._fields
        }
        self._length = 0
        self._first = np.full(CAPACITY // CHUNK, np.inf)
        self._last = np.full(CAPACITY // CHUNK, -np.inf)
        self._starts: OrderedDict[object, float] = OrderedDict()
        self._phases: OrderedDict[_Phase, int] = OrderedDict()
        self._sender_phases: OrderedDict[tuple[int, int, int, int], _SenderPhase] = OrderedDict()
        self._bundles: dict[tuple[object, ...], int] = {}
        self.taken = 0
        """Number of records received."""
        self.aggregated = 0
        """Number of records that were aggregated into another record's row."""
        self.unknown_agent_records = 0
        """Number of records that name an unknown agent."""
        self.forgotten = 0
        """Number of records whose rows were dropped because the table was full."""
        self.reasons: dict[int, str] = {}
        """The rejection reason of each rejected message, by record number."""
        self.contradictions: dict[tuple[int, int, int, int], tuple[int, int]] = {}
        """The two conflicting digests, keyed by sender, kind, view and sequence number."""

    @property
    def rows(self) -> MessageRows:
        """All rows of the table, as array views."""
        return MessageRows._make(
            self._columns[name][: self._length] for name in MessageRows._fields
        )

    # --- adding records ---------------------------------------------------------------------------

    def take(self, records: Sequence[TimedMessage]) -> None:
        """Add traced consensus messages to the table from which they are drawn. Pass each one only once."""
        for at in range(0, len(records), CHUNK):
            self._take(records[at : at + CHUNK])

    def _take(self, records: Sequence[TimedMessage]) -> None:
        self.taken += len(records)
        known = [
            sent
            for sent in records
            if sent.event.sender in self._index and sent.event.receiver in self._index
        ]
        self.unknown_agent_records += len(records) - len(known)
        if not known:
            return
        self._begin_rounds(known)
        start = np.array([self._starts[_round_of(sent)] for sent in known])
        sent_s = np.array([sent.sent_s for sent in known])
        received_s = np.array([sent.received_s for sent in known])
        leave, arrive = flights(start, sent_s, received_s)
        for index, sent in enumerate(known):
            self._put(sent, leave[index] + self._late_s, arrive[index] + self._late_s)
        if self._missing is not None:
            self._seek(self._missing, known)

    def _seek(self, missing: MissingDeliveryDetector, known: Sequence[TimedMessage]) -> None:
        """Add a table row for each consensus message that has not reached a receiver in time.

        If the message turns out to have arrived after all, its row is hidden.
        """
        for sent in known:
            broadcast = missing.record_delivery(sent)
            row = self._lacking.pop((broadcast, sent.event.receiver), None) if broadcast else None
            if row is not None:
                self._columns["leave_s"][row] = np.inf
        for lack in missing.overdue():
            self._miss(lack)

    def _miss(self, lack: MissingDelivery) -> None:
        row = self._room()
        event, number = lack.first.event, -len(self.lacks) - 1
        leave = lack.first.sent_s + self._late_s + NOTICED_S
        values = (
            number, self._index[lack.broadcast.sender], self._index[lack.receiver],
            _KIND.get(event.kind, _OTHER), event.view, event.sequence_number,
            int.from_bytes(event.digest[:8].ljust(8, b"\0"), "big", signed=True),
            leave, leave + LOST_S, 0.0, MessageFate.MISSING, 0, 0,
        )  # fmt: skip
        for name, value in zip(MessageRows._fields, values, strict=True):
            self._columns[name][row] = value
        self._span(row, leave, leave + LOST_S + FALLS_S)
        self.lacks[number] = lack
        self._lacking[lack.broadcast, lack.receiver] = row

    def _begin_rounds(self, known: Sequence[TimedMessage]) -> None:
        """Record the start time of each new consensus round: the send time of its earliest message.

        Once recorded, a start time does not change.
        """
        begun: dict[object, float] = {}
        for sent in known:
            name = _round_of(sent)
            begun[name] = min(sent.sent_s, begun.get(name, sent.sent_s))
        for name, t_s in begun.items():
            self._starts.setdefault(name, t_s)
        while len(self._starts) > MAX_ROUNDS:
            oldest = next(iter(self._starts))
            if oldest in begun:
                break
            del self._starts[oldest]

    def _put(self, sent: TimedMessage, leave: float, arrive: float) -> None:
        event = sent.event
        kind = _KIND.get(event.kind.partition(" ")[0], _OTHER)
        sender, receiver = self._index[event.sender], self._index[event.receiver]
        fate = MessageFate.REFUSED if event.refused else MessageFate.TAKEN
        digest = int.from_bytes(event.digest[:8].ljust(8, b"\0"), "big", signed=True)
        # A rejected message is no evidence against its sender: it may be another agent's forwarded
        # vote.
        phase_key = (sender, kind, event.view, event.sequence_number)
        sender_phase = None if event.refused else self._record_digest(event.kind, phase_key, digest)
        twin = (
            0
            if sender_phase is None or not sender_phase.twins
            else 1 + (digest != sender_phase.digest)
        )
        if (
            not twin
            and fate is MessageFate.TAKEN
            and self._aggregate(sent, sender, receiver, arrive)
        ):
            return
        row = self._room()
        values = (
            sent.number, sender, receiver, kind, event.view, event.sequence_number, digest,
            leave, arrive, 1000 * (sent.received_s - sent.sent_s), fate, twin, 1,
        )  # fmt: skip
        for name, value in zip(MessageRows._fields, values, strict=True):
            self._columns[name][row] = value
        if sender_phase is not None:
            sender_phase.rows.append(row)
        if event.refused:
            self.reasons[sent.number] = event.refused
        self._span(row, leave, arrive + (FALLS_S if fate else LINGERS_S))

    def _span(self, row: int, leave: float, gone: float) -> None:
        chunk = row // CHUNK
        self._first[chunk] = min(self._first[chunk], leave)
        self._last[chunk] = max(self._last[chunk], gone)

    def _record_digest(
        self, name: str, key: tuple[int, int, int, int], digest: int
    ) -> _SenderPhase | None:
        """Record the hash of a message that an agent sent in one phase of a consensus round.

        If the agent sends a different hash in the same phase, all its messages of that phase are
        marked as conflicting.
        """
        if name not in _SLOTTED:
            return None
        sender_phase = self._sender_phases.get(key)
        if sender_phase is None:
            sender_phase = self._sender_phases[key] = _SenderPhase(digest)
            if len(self._sender_phases) > MAX_ROUNDS * 8:
                self._sender_phases.popitem(last=False)
        elif digest != sender_phase.digest and not sender_phase.twins:
            sender_phase.twins = True
            self._columns["twin"][sender_phase.rows] = 1
            self.contradictions[key] = (sender_phase.digest, digest)
        return sender_phase

    def _aggregate(self, sent: TimedMessage, sender: int, receiver: int, arrive: float) -> bool:
        """Merge a message into a shared table row if its consensus phase has too many to draw singly.

        The limit is ``MAX_INDIVIDUAL_RECORDS``. Returns True if the message was merged.
        """
        event = sent.event
        phase = (event.kind, event.view, event.sequence_number)
        count = self._phases.get(phase, 0)
        self._phases[phase] = count + 1
        if len(self._phases) > MAX_ROUNDS:
            self._phases.popitem(last=False)
        if count < MAX_INDIVIDUAL_RECORDS:
            return False
        bundle = (phase, self._groups[sender], self._groups[receiver])
        row = self._bundles.get(bundle)
        if row is None:
            self._bundles[bundle] = self._length
            return False
        self.aggregated += 1
        self._columns["records"][row] += 1
        longest = max(self._columns["arrive_s"][row], arrive)
        self._columns["arrive_s"][row] = longest
        self._span(row, self._columns["leave_s"][row], longest + LINGERS_S)
        return True

    def _room(self) -> int:
        if self._length == CAPACITY:
            self._forget_half()
        self._length += 1
        return self._length - 1

    def _forget_half(self) -> None:
        half = CAPACITY // 2
        self.forgotten += int(self._columns["records"][:half].sum())
        numbers = set(self._columns["number"][:half].tolist())
        self.reasons = {n: why for n, why in self.reasons.items() if n not in numbers}
        for column in self._columns.values():
            column[:half] = column[half:].copy()
        self._length = half
        chunks = half // CHUNK
        self._first[:chunks], self._last[:chunks] = self._first[chunks:], self._last[chunks:]
        self._first[chunks:], self._last[chunks:] = np.inf, -np.inf
        self._bundles = {name: row - half for name, row in self._bundles.items() if row >= half}
        self._lacking = {name: row - half for name, row in self._lacking.items() if row >= half}
        for sender_phase in self._sender_phases.values():
            sender_phase.rows = [row - half for row in sender_phase.rows if row >= half]
        while len(self.contradictions) > MAX_ROUNDS:
            del self.contradictions[next(iter(self.contradictions))]

    # --- queries ----------------------------------------------------------------------------------

    def in_flight(self, t_s: float) -> MessageRows:
        """Return the consensus messages that are visible at ``t_s``.

        A message is visible in flight and during the short animation of its arrival or loss.
        """
        chunks = np.flatnonzero((self._first <= t_s) & (self._last >= t_s))
        found = [self._chunk_in_flight(int(chunk), t_s) for chunk in chunks]
        chosen = np.concatenate(found) if found else np.zeros(0, np.int64)
        return self.rows.where(chosen)

    def _chunk_in_flight(self, chunk: int, t_s: float) -> Numbers:
        rows = slice(chunk * CHUNK, min((chunk + 1) * CHUNK, self._length))
        columns = self._columns
        gone = columns["arrive_s"][rows] + np.where(columns["fate"][rows], FALLS_S, LINGERS_S)
        return rows.start + np.flatnonzero((columns["leave_s"][rows] <= t_s) & (gone >= t_s))

    def votes(self, from_s: float, to_s: float) -> MessageRows:
        """Return the consensus votes whose animation starts between ``from_s`` and ``to_s``.

        Votes are the pre-prepare, prepare and commit messages that their receiver accepted.
        """
        chunks = np.flatnonzero((self._first <= to_s) & (self._last >= from_s))
        found = []
        for chunk in chunks.tolist():
            rows = slice(chunk * CHUNK, min((chunk + 1) * CHUNK, self._length))
            leave = self._columns["leave_s"][rows]
            chosen = (leave >= from_s) & (leave <= to_s)
            chosen &= (self._columns["kind"][rows] < _VOTES) & (self._columns["fate"][rows] == 0)
            found.append(rows.start + np.flatnonzero(chosen))
        return self.rows.where(np.concatenate(found) if found else np.zeros(0, np.int64))


def _round_of(sent: TimedMessage) -> object:
    """Return a key that all messages of one consensus round share.

    A message that belongs to no round gets a key of its own.
    """
    event = sent.event
    if event.kind.removeprefix("passed-on ") in _SLOTTED:
        return (event.view, event.sequence_number)
    if event.kind in _BY_VIEW:
        return ("view", event.view)
    return (event.kind, event.sender, event.sequence_number, sent.sent_s)


def opacity(rows: MessageRows, t_s: float) -> Floats:
    """Return each consensus message's opacity at ``t_s``: 1 in flight, then fading to 0."""
    after = t_s - rows.arrive_s
    last = np.where(rows.fate != MessageFate.TAKEN, FALLS_S, LINGERS_S)
    left: Floats = np.clip(1.0 - np.maximum(after, 0.0) / last, 0.0, 1.0)
    return left
