"""The consensus client: signs operations, submits them and retries until they are ordered."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.effects import EpochStartProof
from engine.consensus.epoch_proof import next_committee
from engine.consensus.messages import OrderedReply
from engine.core.clock import Clock
from engine.core.codec import Malformed, decode, encode
from engine.core.interfaces import Bus
from engine.core.ledger_texts import redact_operation
from engine.core.signing import Domain, Signer, Verifier
from engine.core.types import AuthorId, Operation, Signed, Submission

FIRST_RETRY_DELAY_S = 0.25
"""A decision takes about 20 ms, so the client resends after about ten times that."""
MAX_RETRY_DELAY_S = 2.0
MAX_IN_FLIGHT = 64
MAX_WAITING = 256


class Overloaded(RuntimeError):
    """Too many submissions are waiting. This one was not sent and can be retried later."""


@dataclass
class _InFlightSubmission:
    """A submission that awaits consensus, with the sequence number that each replica reported."""

    done: asyncio.Event = field(default_factory=asyncio.Event)
    sequence_by_replica: dict[int, int] = field(default_factory=dict)
    number: int = 0


class Submitter:
    """A client that submits operations to the consensus log for one author, such as an agent."""

    def __init__(
        self,
        bus: Bus,
        signer: Signer,
        author: AuthorId,
        genesis: Genesis,
        verifier: Verifier,
        clock: Clock,
        *,
        after: int = 0,
    ) -> None:
        """Create a client that signs and submits as ``author``.

        Each submission gets an increasing counter, based on the wall clock. ``after`` is a counter
        that the author has already used. New counters exceed it even if the clock was set back
        across a restart.
        """
        self._bus = bus
        self._signer = signer
        self._author = author
        self._committee = Committee(genesis, verifier)
        self._cluster = genesis.cluster
        self.on_epoch_start: Callable[[EpochStartProof], None] = lambda _: None
        """Callback for each new epoch. It receives the proof that the epoch began."""
        self.epoch_proofs: Callable[[], Sequence[EpochStartProof]] = tuple
        """Callback that returns all stored epoch proofs. It is used when one was missed on the bus."""
        self._clock = clock
        self._counter = after
        self._in_flight: dict[int, _InFlightSubmission] = {}
        self._room = asyncio.Semaphore(MAX_IN_FLIGHT)
        self._waiting = 0
        self._subscribed = False

    async def run(self) -> None:
        """Receive the agents' replies until cancelled."""
        await self._subscribe()
        await asyncio.Event().wait()

    async def submit(self, operations: Sequence[Operation]) -> int:
        """Submit ``operations`` as one submission, and return its sequence number once it is ordered.

        Retries forever, so wrap the call in ``asyncio.timeout``. The submission may still be
        ordered after the timeout.

        Raises:
            Overloaded: Too many submissions are already waiting.
        """
        if self._waiting >= MAX_WAITING:
            raise Overloaded(
                f"{self._author}: {self._waiting} submissions are already waiting for consensus"
            )
        await self._subscribe()
        self._waiting += 1
        try:
            async with self._room:
                return await self._insist(self._next_counter(), redact_operation(tuple(operations)))
        finally:
            self._waiting -= 1

    async def _insist(self, counter: int, operations: tuple[Operation, ...]) -> int:
        waiting = self._in_flight[counter] = _InFlightSubmission()
        delay_s = FIRST_RETRY_DELAY_S
        epoch, frame = -1, b""
        try:
            while True:
                # Sign again for a new epoch, with the same counter. Only the copy that is ordered
                # first takes effect.
                if epoch != self._committee.epoch:
                    epoch, frame = self._committee.epoch, self._signed(counter, operations)
                await self._bus.publish(f"submit.{self._author}", frame)
                try:
                    async with asyncio.timeout(delay_s):
                        await waiting.done.wait()
                except TimeoutError:
                    delay_s = min(2 * delay_s, MAX_RETRY_DELAY_S)
                else:
                    return waiting.number
        finally:
            del self._in_flight[counter]

    def _signed(self, counter: int, operations: tuple[Operation, ...]) -> bytes:
        epoch = self._committee.epoch
        payload = encode(Submission(self._cluster, epoch, self._author, counter, operations))
        return encode(Signed(payload, self._signer.sign(Domain.SUBMISSION, payload)))

    def follow(self, began: EpochStartProof) -> None:
        """Switch this client to the next epoch if the given proof that the epoch has started is valid."""
        if began.epoch_config.epoch > self._committee.epoch + 1:
            # An epoch was missed: catch up from the stored proofs.
            for earlier in self.epoch_proofs():
                if earlier.epoch_config.epoch > self._committee.epoch:
                    self._follow(earlier)
        self._follow(began)

    def _follow(self, began: EpochStartProof) -> None:
        try:
            following = next_committee(began, self._committee)
        except FrameRejected:
            return
        self.speak_in(following.genesis)
        self.on_epoch_start(began)

    def speak_in(self, epoch_config: Genesis) -> None:
        """Sign future submissions for the epoch with the given configuration.

        The caller must have verified that configuration.
        """
        self._committee = self._committee.amended(epoch_config)
        for waiting in self._in_flight.values():
            # Replies from the old epoch must not be counted together with those from the new one.
            waiting.sequence_by_replica.clear()

    def _next_counter(self) -> int:
        self._counter = max(self._counter + 1, self._clock.unix_ms() * 1_000_000)
        return self._counter

    def _is_awaited(self, counter: int) -> bool:
        waiting = self._in_flight.get(counter)
        return waiting is not None and not waiting.done.is_set()

    async def _subscribe(self) -> None:
        if self._subscribed:
            return
        self._subscribed = True
        for agent in self._committee.ids:
            await self._bus.subscribe(f"ordered.{agent}", self._on_message)

    def _on_message(self, _subject: str, payload: bytes) -> None:
        if b"began" in payload[:16]:
            with suppress(Malformed):
                self.follow(decode(payload, EpochStartProof))
            return
        try:
            notice = self._committee.read(payload)
            if not isinstance(notice, OrderedReply):
                return
            # Skip the signature check if no submission in the reply is still awaited.
            own = [
                counter
                for author, counter in notice.submissions
                if author == self._author and self._is_awaited(counter)
            ]
            if not own or not self._committee.signed(payload, notice):
                return
        except FrameRejected:
            return
        for counter in own:
            waiting = self._in_flight[counter]
            waiting.sequence_by_replica[notice.replica] = notice.sequence_number
            # f + 1 matching replies include one from an honest agent.
            agreeing = list(waiting.sequence_by_replica.values()).count(notice.sequence_number)
            if agreeing >= self._committee.weak_quorum:
                waiting.number = notice.sequence_number
                waiting.done.set()
