"""A ledger in memory that orders submissions at once and checks no signatures. No I/O."""

from collections.abc import Callable, Sequence

from engine.agents.recording.file import IncidentRecording, RecordedEntry
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.ledger.replay import Replay
from engine.consensus.state_machine import IncidentStateMachine, StateEvent
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import (
    AuthorId,
    CatalogueUpgraded,
    CommandId,
    LedgerEntry,
    Operation,
    OperatorRole,
    Signed,
    Submission,
)

EntryListener = Callable[[LedgerEntry, Sequence[StateEvent], int], None]
"""A function that gets each entry, its events and its time."""
_NO_SIGNATURE = bytes(64)


class UncheckedKeys:
    """A signer and a verifier for a replay, which has none of the private keys."""

    public_key = bytes(32)

    def sign(self, domain: Domain, payload: bytes) -> bytes:
        """Return an empty signature."""
        return _NO_SIGNATURE

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        """Accept every signature."""
        return True


class VirtualLedger:
    """Applies recorded entries and new submissions to the real state machine."""

    def __init__(self, recording: IncidentRecording) -> None:
        self.state_machine = IncidentStateMachine(
            recording.genesis, recording.rules, recording.manifest, UncheckedKeys()
        )
        self.replay = Replay(self.state_machine)
        self.listeners: list[EntryListener] = []

    def apply_recorded(self, entry: RecordedEntry) -> None:
        """Apply an entry under its original number, on which the digests of certificates depend."""
        while self._last_number + 1 < entry.number:
            self._append((), entry.at_ms)
        self._append(entry.submissions, entry.at_ms)

    def submit(self, batch: Sequence[tuple[AuthorId, Operation]], now_ms: int) -> None:
        """Order new operations in one entry, and begin the next epoch if one of them requires it."""
        genesis, counters = self.state_machine.genesis, dict[AuthorId, int]()
        submissions = []
        for author, operation in batch:
            counters[author] = counters.get(author, self.replay.newest_counter(author)) + 1
            submissions.append(
                Submission(
                    self.state_machine.cluster,
                    genesis.epoch,
                    author,
                    counters[author],
                    (operation,),
                )
            )
        self._append(submissions, now_ms)
        while self.replay.epochs.boundary is not None:
            self._append((), now_ms)

    def upgrade(self, now_ms: int) -> None:
        """Switch an older format to the current one, as an instance does when it starts."""
        policy = self.state_machine.effective_policy
        if not policy.catalogue.is_outdated:
            return
        operators = self.state_machine.genesis.operators
        admin = next(it for it in operators if policy.lets(it, OperatorRole.GOVERN))
        self.submit([(admin, CatalogueUpgraded(CommandId("upgrade"), encode(NEWEST)))], now_ms)

    @property
    def _last_number(self) -> int:
        return self.replay.epochs.head[0]

    def _append(self, submissions: Sequence[Submission], at_ms: int) -> None:
        frames = tuple(encode(Signed(encode(it), _NO_SIGNATURE)) for it in submissions)
        entry = LedgerEntry(self._last_number + 1, 0, frames, ())
        events = self.replay.apply(entry)
        for listener in self.listeners:
            listener(entry, events, at_ms)
