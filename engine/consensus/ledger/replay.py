"""Replay of ledger entries through the state machine: the only path from entries to events. No I/O."""

from typing import Any, NamedTuple, cast

import msgspec

from engine.consensus.clients import ClientTable, submission_in
from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.committee import Committee
from engine.consensus.epochs import Epochs, SavedEpochState
from engine.consensus.state_machine import IncidentStateMachine, StateEvent, state_digests
from engine.consensus.state_machine.contradiction import AssessmentHistory
from engine.consensus.state_machine.packing import Packer, make_unpacker
from engine.core.codec import Malformed, encode
from engine.core.types import (
    AgentId,
    AuthorId,
    EquivocationProven,
    LedgerEntry,
    StateDigestReported,
    Submission,
)

STATE_VERSION = 1
"""Version of the ``Replay.state`` encoding. Increment it when existing parts change their meaning."""


class SignedStateDigest(NamedTuple):
    """An agent's digest of the state after an entry, with the signed submission that carried it."""

    epoch: int
    summed: StateDigestReported
    signed: bytes


class Replay:
    """Feeds ledger entries to the state machine in order. Duplicate submissions are applied once."""

    def __init__(self, state_machine: IncidentStateMachine) -> None:
        """Start before the first ledger entry. The given state machine must be in its initial state."""
        self.state_machine = state_machine
        self.epochs = Epochs(Committee(state_machine.genesis, state_machine.verifier))
        """The epochs so far, which determine the valid keys."""
        self.proofs: dict[AgentId, EquivocationProven] = {}
        """The first evidence against each agent that the log proves to be Byzantine."""
        self.sums: dict[AgentId, SignedStateDigest] = {}
        """Each agent's newest state digest among the entries applied by this object."""
        self._clients = ClientTable()
        self._memory = AssessmentHistory()

    def apply(self, entry: LedgerEntry) -> list[StateEvent]:
        """Apply the next entry and return the resulting events."""
        events: list[StateEvent] = []
        agents = self.state_machine.genesis.agent_keys()
        for submission, frame in self._clients.fresh_frames(entry):
            followed = self.state_machine.apply(entry.sequence_number, submission, frame)
            events += followed
            if submission.author in agents:
                self._note(self._memory.record(submission, frame))
            for event in followed:
                if event.kind == "convicted" and isinstance(event.operation, EquivocationProven):
                    self._note(event.operation)
                elif event.kind == "summed":
                    self._keep_sum(submission, frame)
        if self.epochs.take(entry):
            events += self._begin()
        return events

    def _begin(self) -> list[StateEvent]:
        """Switch the state machine to the new epoch that the ledger has just reached."""
        before, epoch_config = self.state_machine.genesis.agent_keys(), self.epochs.epoch_config
        assert isinstance(epoch_config, EpochConfig), (
            "every epoch after the first has an EpochConfig"
        )
        events = self.state_machine.begin(epoch_config)
        for agent, key in epoch_config.agent_keys().items():
            if before[agent] != key:
                self._memory.forget(agent)
                self.proofs.pop(agent, None)
        return events

    def _note(self, proof: EquivocationProven | None) -> None:
        if proof is not None:
            self.proofs.setdefault(proof.culprit, proof)

    def _keep_sum(self, submission: Submission, frame: bytes) -> None:
        agent = AgentId(submission.author)
        self.sums[agent] = SignedStateDigest(
            submission.epoch, self.state_machine.sums[agent], frame
        )

    def newest_counter(self, author: AuthorId) -> int:
        """Return the highest counter among the submissions of ``author`` in the ledger, or 0."""
        return self._clients.newest(author)

    def holds(self, author: AuthorId, counter: int) -> bool:
        """Check whether the submission (``author``, ``counter``) is in the log."""
        return self._clients.knows((author, counter))

    def clients(self) -> ClientTable:
        """Return an independent copy of the record of which submissions are already in the ledger."""
        return ClientTable.knowing(self._clients.kept())

    # --- snapshots --------------------------------------------------------------------------------

    def state(self) -> bytes:
        """Serialize all state that affects later entries. The same log always gives the same bytes."""
        packer = Packer()
        parts = {
            "head": self.epochs.head,
            "epochs": self.epochs.kept(),
            "clients": self._clients.kept(),
            "memory": self._memory.kept(),
            "proofs": self.proofs,
            "council": state_digests.export_state(self.state_machine),
        }
        packed = packer.pack(parts)
        return encode((STATE_VERSION, list(packer.kinds.items()), packed))

    def resume(self, state: bytes) -> None:
        """Restore a serialized ``state``, so that replay continues after it instead of at the first entry.

        Raises:
            Malformed: The state is invalid or from an incompatible release. Nothing was changed.
        """
        parts = _decode_state(state)
        kept = parts["epochs"]
        committee = self.epochs.committees[0]
        epochs = Epochs(committee, head=parts["head"], kept=kept)
        submissions = {
            agent: [(submission_in(frame), frame) for frame in frames]
            for agent, frames in parts["memory"].items()
        }
        later_configs = [it for it in epochs.epoch_configs if isinstance(it, EpochConfig)]
        state_digests.restore_state(self.state_machine, parts["council"], later_configs)
        self.epochs, self.proofs = epochs, parts["proofs"]
        self._clients = ClientTable.knowing(parts["clients"])
        self._memory.resume(submissions)


def snapshot_head_and_epochs(state: bytes) -> tuple[tuple[int, bytes], SavedEpochState]:
    """Return the ledger position and the epoch state stored in the serialized snapshot ``state``.

    The position is the last entry's number and the ledger's hash after it.

    Raises:
        Malformed: The state is invalid or from an incompatible release.
    """
    parts = _decode_state(state)
    return parts["head"], parts["epochs"]


def _decode_state(state: bytes) -> dict[str, Any]:
    try:
        shape, kinds, packed = msgspec.msgpack.decode(state)
        if shape != STATE_VERSION:
            raise Malformed(
                f"the snapshot has format {shape}, but this release uses format {STATE_VERSION}"
            )
        return cast("dict[str, Any]", make_unpacker(dict(kinds))(packed))
    except (msgspec.MsgspecError, TypeError, ValueError, LookupError, RecursionError) as error:
        raise Malformed(str(error)) from None
