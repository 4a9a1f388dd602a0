"""The offline ledger verifier, which trusts only the public keys that it is given. No I/O."""

from collections.abc import Iterable, Mapping, Sequence

import msgspec

from engine.consensus.clients import ClientTable
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.commit_certificate import InvalidProof, Seal, check_entry, verify_seal
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.epochs import Epochs
from engine.core.signing import Verifier
from engine.core.types import AuthorId, LedgerEntry, Submission


class LedgerVerificationReport(msgspec.Struct, frozen=True):
    """The result of a successful verification. A failed one raises an exception instead."""

    cluster: bytes
    entries: int
    chain: bytes
    submissions: tuple[tuple[int, Submission], ...]
    """All submissions with their sequence numbers, in order and deduplicated: the state machine's input."""
    sealed: bool
    """Whether a quorum has confirmed where the ledger ends."""
    epoch_configs: tuple[Genesis, ...]
    """The genesis and the configuration of every later epoch in the ledger."""


def verify_genesis(genesis: Genesis, trusted_keys: Mapping[AuthorId, bytes]) -> None:
    """Check that each member's public key in ``genesis`` matches the one in ``trusted_keys``.

    Raises:
        InvalidProof: A key is untrusted or shared, or the number of agents is wrong.
    """
    for author, key in genesis.author_keys().items():
        if author not in trusted_keys:
            raise InvalidProof(f"genesis: the key of {author} is not among the trusted keys")
        if trusted_keys[author] != key:
            raise InvalidProof(f"genesis: the key of {author} differs from the trusted key")
    if len(genesis.agents) != genesis.n:
        raise InvalidProof(
            f"genesis: n is {genesis.n}, but {len(genesis.agents)} agents are listed"
        )
    if len({member.public_key for member in genesis.agents}) != genesis.n:
        raise InvalidProof("genesis: two agents share a key, so one of them could vote twice")


class LedgerVerifier:
    """Verifies a ledger one entry at a time, so that it need not fit in memory."""

    def __init__(
        self, genesis: Genesis, trusted_keys: Mapping[AuthorId, bytes], verifier: Verifier
    ) -> None:
        """Start verifying a ledger at the cluster's initial configuration (``genesis``).

        Raises:
            InvalidProof: A member's public key in that configuration is not the trusted one.
        """
        verify_genesis(genesis, trusted_keys)
        self._cluster = genesis.cluster
        self._verifier = verifier
        self._clients = ClientTable()
        self.epochs = Epochs(Committee(genesis, verifier), keeps_all=True)
        """The epochs so far, which determine the valid keys."""

    def take(self, entry: LedgerEntry) -> Sequence[Submission]:
        """Verify the next entry and return its submissions, without duplicates.

        Raises:
            InvalidProof: A check failed. The message gives the entry and the reason.
        """
        number, committee = self.epochs.head[0] + 1, self.epochs.committee
        if entry.sequence_number != number:
            raise InvalidProof(
                f"found entry {entry.sequence_number} where entry {number} was expected"
            )
        check_entry(entry, committee)
        try:
            for frame in entry.batch:
                committee.open_submission(frame)
        except FrameRejected as error:
            raise InvalidProof(f"entry {number}: {error}") from None
        self.epochs.take(entry)
        return self._clients.fresh(entry)

    def end(self, seal: Seal | None, *, require_seal: bool = True) -> LedgerVerificationReport:
        """Verify that ``seal``, a quorum's signed proof, shows that the ledger ends at the last entry.

        Return the verification report, which does not list the submissions.

        Raises:
            InvalidProof: The seal is missing or invalid, so the ledger may be truncated.
        """
        number, chain = self.epochs.head
        if seal is None and require_seal:
            raise InvalidProof(
                f"no seal (the signed end of the ledger) at entry {number}: later entries may "
                "be missing"
            )
        if seal is not None:
            _verify_seal(seal, self.epochs, self._verifier)
        epoch_configs = tuple(self.epochs.epoch_configs)
        return LedgerVerificationReport(
            self._cluster, number, chain, (), seal is not None, epoch_configs
        )


def verify_ledger(
    genesis: Genesis,
    entries: Iterable[LedgerEntry],
    seal: Seal | None,
    trusted_keys: Mapping[AuthorId, bytes],
    verifier: Verifier,
    *,
    require_seal: bool = True,
) -> LedgerVerificationReport:
    """Verify a whole ledger: its genesis, entry numbers, signatures, hash chain and end.

    ``seal`` is a quorum's signed proof of where the ledger ends. Without it, the ledger may be
    truncated. That is accepted only if ``require_seal`` is False, and the report then shows it.

    Raises:
        InvalidProof: A check failed. The message gives the entry and the reason.
    """
    checked = LedgerVerifier(genesis, trusted_keys, verifier)
    found = [(entry.sequence_number, it) for entry in entries for it in checked.take(entry)]
    report = checked.end(seal, require_seal=require_seal)
    return msgspec.structs.replace(report, submissions=tuple(found))


def _verify_seal(seal: Seal, epochs: Epochs, verifier: Verifier) -> None:
    """Verify a quorum's signed proof of where the ledger ends.

    If the ledger ends at an epoch boundary, a quorum of either epoch may have signed it.
    """
    number, chain = epochs.head
    *older, newest = epochs.epoch_configs
    if older and newest.base[0] == number:
        try:
            verify_seal(seal, number, chain, older[-1], verifier)
        except InvalidProof:
            pass
        else:
            return
    verify_seal(seal, number, chain, newest, verifier)
