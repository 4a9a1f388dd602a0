"""Tracking of the stable checkpoint: the newest that a quorum signed and this replica has reached."""

from engine.consensus.committee import Committee
from engine.consensus.log import certificate_of
from engine.consensus.messages import Ballot, StableCheckpoint


class ReplicaDiverged(RuntimeError):
    """This replica's history differs from a quorum's. It must stop so that an operator can investigate.

    Either more than f replicas are Byzantine, or this replica's state is corrupt.
    """


class Checkpoints:
    """One replica's PBFT checkpoints: the latest stable one, and the votes for newer ones."""

    def __init__(self, committee: Committee) -> None:
        """Treat the start of the epoch as the first stable checkpoint. It needs no votes."""
        self._committee = committee
        self.stable = StableCheckpoint(*committee.base, ())
        self.votes: dict[int, dict[int, Ballot]] = {}
        self._reached: dict[int, bytes] = {}
        self._offered: StableCheckpoint | None = None

    def record_executed(self, number: int, chain: bytes) -> None:
        """Record that this replica has executed up to the given entry, and the ledger hash at that entry."""
        self._reached[number] = chain

    def offer(self, stable: StableCheckpoint) -> None:
        """Record a verified stable checkpoint, to take effect once this replica has executed up to that entry."""
        newest = self._offered.sequence_number if self._offered else 0
        if stable.sequence_number > max(newest, self.stable.sequence_number):
            self._offered = stable

    def count(self, number: int) -> None:
        """If a quorum has voted for the checkpoint at entry ``number``, make it the next stable one.

        It takes effect once this replica has executed that entry.
        """
        votes = self.votes.get(number, {})
        for chain in sorted({ballot.digest for ballot in votes.values()}):
            if proof := certificate_of(
                votes, chain, self._committee.quorum, self._committee.signed
            ):
                self.offer(StableCheckpoint(number, chain, proof))

    def advance(self) -> bool:
        """Make the newest quorum-signed checkpoint stable, if this replica has executed up to it.

        Return True if the stable checkpoint changed.

        Raises:
            ReplicaDiverged: This replica reached the checkpoint with a different ledger hash.
        """
        offered = self._offered
        if offered is None or offered.sequence_number not in self._reached:
            return False
        own = self._reached[offered.sequence_number]
        if own != offered.chain:
            raise ReplicaDiverged(
                f"the ledgers have diverged at entry {offered.sequence_number}: a quorum "
                f"has hash {offered.chain.hex()[:12]}, and this replica has "
                f"{own.hex()[:12]}. Stop this replica and compare the ledgers."
            )
        self.adopt(offered)
        return True

    def adopt(self, stable: StableCheckpoint) -> None:
        """Set the stable checkpoint, and discard the data kept for it and for earlier checkpoints."""
        self.stable = stable
        number = stable.sequence_number
        self.votes = {key: value for key, value in self.votes.items() if key > number}
        self._reached = {key: value for key, value in self._reached.items() if key > number}
        if self._offered is not None and self._offered.sequence_number <= number:
            self._offered = None
