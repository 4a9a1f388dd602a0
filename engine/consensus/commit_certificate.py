"""Verification that a quorum signed each ledger entry and the ledger's end (its seal). No I/O."""

from collections.abc import Iterable

import msgspec

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.messages import Commit, ReplicaStatusMessage
from engine.core.signing import Verifier
from engine.core.types import LedgerEntry


class InvalidProof(ValueError):
    """The signatures that prove a ledger entry, or the ledger's end, are invalid."""


class Seal(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Proof of where a ledger ends: signed status messages from a quorum, all for the same entry."""

    sequence_number: int
    chain: bytes
    statuses: tuple[bytes, ...]


def check_entry(entry: LedgerEntry, committee: Committee) -> None:
    """Check that a ledger entry carries signed COMMIT votes from exactly a quorum of the replicas.

    Raises:
        InvalidProof: The commit certificate is invalid.
    """
    if entry.sequence_number < 1:
        raise InvalidProof(f"entry {entry.sequence_number}: entry numbers must start at 1")
    digest = committee.digest_of(entry.batch)
    if len(entry.commits) > committee.quorum:
        raise InvalidProof(f"entry {entry.sequence_number}: it has more commit votes than a quorum")
    voters: set[int] = set()
    for frame in entry.commits:
        try:
            vote = committee.read(frame)
            if not isinstance(vote, Commit) or vote.digest != digest:
                raise FrameRejected("not a COMMIT for this batch")
            if (vote.view, vote.sequence_number) != (entry.view, entry.sequence_number):
                raise FrameRejected("for another view or entry")
            if not committee.signed(frame, vote):
                raise FrameRejected("not signed by its sender")
        except FrameRejected as error:
            raise InvalidProof(
                f"entry {entry.sequence_number}: invalid commit vote: {error}"
            ) from None
        voters.add(vote.replica)
    if len(voters) < committee.quorum:
        raise InvalidProof(
            f"entry {entry.sequence_number}: {len(voters)} replicas committed it, but "
            f"{committee.quorum} are required"
        )


def verify_seal(seal: Seal, head: int, chain: bytes, genesis: Genesis, verifier: Verifier) -> None:
    """Verify a quorum's signed proof (``seal``) that the ledger ends at the given entry and hash.

    Raises:
        InvalidProof: The proof is for another entry or hash, or a quorum did not sign it.
    """
    if (seal.sequence_number, seal.chain) != (head, chain):
        raise InvalidProof(
            "the seal (the signed end of the ledger) is for entry "
            f"{seal.sequence_number}, but the ledger ends at entry {head}: entries are "
            "missing or were changed"
        )
    committee = Committee(genesis, verifier)
    sealed = seal_from(seal.statuses[: genesis.n], head, chain, committee)
    if sealed is None:
        raise InvalidProof(
            f"the seal at entry {head} is not signed by a quorum of {genesis.quorum}"
        )


def seal_from(
    frames: Iterable[bytes], head: int, chain: bytes, committee: Committee
) -> Seal | None:
    """Build a proof that the ledger ends at the given entry, from the replicas' signed status messages.

    Return None unless a quorum signed that entry number and the given ledger hash.
    """
    good: dict[int, bytes] = {}
    for frame in frames:
        try:
            status = committee.open(frame)
        except FrameRejected:
            continue
        if isinstance(status, ReplicaStatusMessage) and (status.executed, status.chain) == (
            head,
            chain,
        ):
            good.setdefault(status.replica, frame)
    if len(good) < committee.quorum:
        return None
    statuses = tuple(good[replica] for replica in sorted(good)[: committee.quorum])
    return Seal(head, chain, statuses)
