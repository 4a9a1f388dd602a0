"""The set of voting replicas in an epoch (the committee), and checks of their signed messages."""

from collections.abc import Callable
from functools import lru_cache
from weakref import ref

from engine.consensus.clients import Key, open_submission_header
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.cluster.quorum import weak_quorum_of
from engine.consensus.digests import batch_digester
from engine.consensus.frame_cache import VerifiedFrameCache
from engine.consensus.messages import (
    AnyMessage,
    ConsensusMessage,
    Packet,
    decode_packet,
    open_message,
)
from engine.core.codec import Malformed, encode, split_signed
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AgentId, Signed

_CONSENSUS, _SUBMISSION = Domain.CONSENSUS, Domain.SUBMISSION
"""Looked up once, because accessing an ``Enum`` member costs as much as decoding a vote."""
MAX_CACHED_DIGESTS = 32
"""Number of cached batch digests, which is more than the number of batches in flight."""


class FrameRejected(ValueError):
    """A received message was rejected, for the reason in the error text.

    This is not evidence against its sender.
    """


class OtherEpoch(FrameRejected):
    """A received message belongs to another epoch of this cluster. Its signature was not verified."""

    def __init__(self, epoch: int) -> None:
        """Record ``epoch``, the epoch that the rejected message belongs to."""
        super().__init__("from another epoch")
        self.epoch = epoch


class Committee:
    """The replicas of one cluster and epoch. Signs and verifies their messages."""

    def __init__(
        self,
        genesis: Genesis,
        verifier: Verifier,
        unpack: Callable[[bytes], Packet] = decode_packet,
    ) -> None:
        """Take the replicas and their keys from ``genesis``. ``unpack`` decodes received packets."""
        self.genesis = genesis
        self.n = genesis.n
        self.f = genesis.f
        self.quorum = genesis.quorum
        self.weak_quorum = weak_quorum_of(genesis.f)
        self.cluster = genesis.cluster
        self.epoch = genesis.epoch
        self.base = genesis.base
        """The number of the entry before this epoch, and the chain digest that this epoch starts from."""
        self.ids: tuple[AgentId, ...] = tuple(member.id for member in genesis.agents)
        self._keys = tuple(member.public_key for member in genesis.agents)
        self._author_keys = genesis.author_keys()
        self.index_of = {agent: index for index, agent in enumerate(self.ids)}.get
        """Return an agent's replica number, or None if it is not a member."""
        self.verifier = verifier
        self.unpack = unpack
        self.digest_of = lru_cache(MAX_CACHED_DIGESTS)(batch_digester(self.cluster, self.epoch))
        """Return the digest of a batch, which is the value that replicas vote on."""
        self._following: Callable[[], Committee | None] = lambda: None
        """A weak reference, so that the first committee does not keep all later ones in memory."""
        self._messages: VerifiedFrameCache[AnyMessage] = VerifiedFrameCache()
        self._submissions: VerifiedFrameCache[Key] = VerifiedFrameCache()
        """Cache of the frames whose signature was verified."""
        self._known_message = self._messages.get
        self.known_submission = self._submissions.get
        """Return the submission key of an already verified frame, or None for any other frame."""

    def amended(self, epoch_config: Genesis) -> Committee:
        """Return the set of voting replicas for the given epoch configuration.

        Keys may change between epochs, but the number of replicas and the quorum size do not.
        """
        following = self._following()
        if following is None or following.genesis != epoch_config:
            following = Committee(epoch_config, self.verifier, self.unpack)
            self._following = ref(following)
            assert (following.n, following.f) == (self.n, self.f), (
                "a new epoch cannot change n or f"
            )
            following.quorum = self.quorum
        return following

    def clear_caches(self) -> None:
        """Release the cached messages and batches. An epoch's committee is kept after the epoch ends."""
        self._messages.clear()
        self._submissions.clear()
        self.digest_of.cache_clear()

    def key_of(self, replica: int) -> bytes:
        """Return the public key of the replica with this number."""
        return self._keys[replica]

    def primary_of(self, view: int) -> int:
        """Return the number of the replica that leads the PBFT view ``view`` (its primary).

        The rotation is fixed, even if a replica is quarantined.
        """
        return view % self.n

    def sign(self, signer: Signer, message: ConsensusMessage) -> bytes:
        """Sign a consensus message, and return the encoded message with its signature."""
        payload = encode(message)
        return encode(Signed(payload, signer.sign(_CONSENSUS, payload)))

    def read(self, frame: bytes) -> AnyMessage:
        """Decode the message in ``frame`` without verifying its signature.

        Raises:
            FrameRejected: The frame is malformed, from another cluster or epoch, or not from a member.
        """
        try:
            message = open_message(frame)
        except Malformed as error:
            raise FrameRejected(f"malformed: {error}") from None
        if message.cluster != self.cluster:
            raise FrameRejected("from another cluster")
        if message.epoch != self.epoch:
            raise OtherEpoch(message.epoch)
        if message.replica >= self.n:
            raise FrameRejected("sender is not a member")
        return message

    def signed(self, frame: bytes, message: AnyMessage) -> bool:
        """Check whether ``frame``, the signed form of ``message``, has a valid signature of its sender."""
        if self._known_message(frame) is not None:
            return True
        payload, signature = split_signed(frame)
        key = self._keys[message.replica]
        if not self.verifier.verify(key, _CONSENSUS, payload, signature):
            return False
        self._messages.keep(frame, message)
        return True

    def open(self, frame: bytes) -> AnyMessage:
        """Decode the message in ``frame`` and verify its signature.

        Raises:
            FrameRejected: The frame cannot be decoded or its signature is invalid.
        """
        known = self._known_message(frame)
        if known is not None:
            return known
        message = self.read(frame)
        if not self.signed(frame, message):
            raise FrameRejected("invalid signature")
        return message

    def read_submission(self, frame: bytes) -> Key:
        """Return the (author, counter) ID of an encoded submission without verifying its signature.

        Raises:
            FrameRejected: The frame is malformed, from another cluster or epoch, or from an unknown author.
        """
        known = self.known_submission(frame)
        if known is not None:
            return known
        try:
            heading = open_submission_header(frame)
        except Malformed as error:
            raise FrameRejected(f"malformed submission: {error}") from None
        if heading.cluster != self.cluster or heading.epoch != self.epoch:
            raise FrameRejected("submission for another cluster or epoch")
        if heading.author not in self._author_keys:
            raise FrameRejected("submission from an unknown author")
        if not 0 <= heading.counter < 2**62:
            raise FrameRejected("submission counter is out of range")
        return heading.author, heading.counter

    def check_submission(self, frame: bytes, key: Key) -> None:
        """Check that an encoded submission was signed by its author.

        ``key`` is the submission's (author, counter) ID.

        Raises:
            FrameRejected: The signature is invalid.
        """
        if self.known_submission(frame) is not None:
            return
        payload, signature = split_signed(frame)
        author_key = self._author_keys[key[0]]
        if not self.verifier.verify(author_key, _SUBMISSION, payload, signature):
            raise FrameRejected("invalid signature on the submission")
        self._submissions.keep(frame, key)

    def open_submission(self, frame: bytes) -> Key:
        """Verify the signature of an encoded submission and return its (author, counter) ID.

        Raises:
            FrameRejected: The frame cannot be decoded or its signature is invalid.
        """
        key = self.read_submission(frame)
        self.check_submission(frame, key)
        return key
