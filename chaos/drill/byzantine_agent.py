"""A Byzantine agent for drills: a real agent process whose outgoing messages are altered.

Like a compromised agent, it has its own key and bus user. ``ByzantineBehavior`` maps each honest message to
the messages sent in its place (no I/O), and ``ByzantineBus`` sends them. The agent behaves honestly
until it is signalled to begin. The engine is unaware of this: a drill starts the process in place
of an agent (``python -m chaos.drill.byzantine_agent``).
"""

import argparse
import asyncio
import random
import signal
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec
import structlog

from engine.cli import CommandError
from engine.cli.common.component import run_component
from engine.cli.serve.agent import agent_id
from engine.consensus.clients import submission_in
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.digests import batch_digest
from engine.consensus.messages import (
    Commit,
    Packet,
    Prepare,
    PrePrepare,
    ProposalPacket,
    Vote,
    decode_packet,
    encode_packet,
)
from engine.core.codec import Malformed, encode
from engine.core.interfaces import Bus, Handler
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Ed25519Verifier, Signer
from engine.core.types import (
    AgentId,
    AssessmentVerdict,
    AuthorId,
    EquivocationProven,
    Operation,
    PlanAssessed,
    Signed,
    Submission,
)

KINDS = (
    "conflicting_votes",
    "message_tampering",
    "strategic_delay",
    "invalid_signatures",
    "silent",
    "equivocating_primary",
    "lying_assessor",
    "framing",
    "flood",
)
PROVABLE_KINDS = frozenset({"conflicting_votes", "equivocating_primary", "lying_assessor"})
"""Kinds that produce two contradicting signatures. No other kind may get an agent quarantined."""
PRIMARY_KINDS = frozenset({"strategic_delay", "silent", "equivocating_primary"})
"""Kinds that do the most harm when the Byzantine agent is the primary."""
DELAY_MS = 600
"""Message delay, just below the timeout after which the primary is replaced."""
FLOOD_FACTOR = 40
"""Number of messages sent for each honest message."""
MAX_DELAYED_MESSAGES = 4096
_FRAME_PREFIX_BYTES = 8
"""Number of bytes that precede each frame on the bus."""

log = structlog.get_logger()


class OutgoingBusMessage(NamedTuple):
    """A message to publish, optionally after a delay."""

    subject: str
    payload: bytes
    delay_ms: int = 0


class ByzantineBehavior:
    """Computes the messages that a Byzantine agent sends in place of its honest ones."""

    def __init__(
        self, kind: str, me: AgentId, signer: Signer, genesis: Genesis, chance: random.Random
    ) -> None:
        """Set up one kind of misbehaviour for an agent, using only that agent's own signing key.

        Raises:
            ValueError: The kind of misbehaviour is unknown.
        """
        if kind not in KINDS:
            raise ValueError(
                f"unknown Byzantine behaviour {kind!r}; choose one of: {', '.join(KINDS)}"
            )
        self._kind = kind
        self._me = me
        self._signer = signer
        self._genesis = genesis
        self._chance = chance
        self._committee = Committee(genesis, Ed25519Verifier())
        self._peers = [agent for agent in self._committee.ids if agent != me]
        self._counter = 0
        self._framed = 0

    def outgoing(self, subject: str, payload: bytes) -> Sequence[OutgoingBusMessage]:
        """Return the messages that the misbehaving agent sends in place of the given honest message."""
        honest = OutgoingBusMessage(subject, payload)
        word = subject.split(".", 1)[0]
        match self._kind:
            case "silent":
                return () if word in {"pbft", "head", "submit", "ordered"} else (honest,)
            case "lying_assessor" if word == "submit":
                return (honest, *self._other_assessments(payload))
            case "framing" if word == "submit":
                return (honest, *self._accusations(payload))
            case _ if word != "pbft":
                return (honest,)
            case "message_tampering":
                return (OutgoingBusMessage(subject, self._flipped(payload)),)
            case "strategic_delay":
                return (OutgoingBusMessage(subject, payload, DELAY_MS),)
            case "invalid_signatures":
                return (honest, *self._forgeries(subject, payload))
            case "flood":
                return (honest,) * FLOOD_FACTOR
            case "conflicting_votes" | "equivocating_primary":
                return self._split(subject, payload)
            case _:
                return (honest,)

    def _flipped(self, payload: bytes) -> bytes:
        offset = self._chance.randrange(_FRAME_PREFIX_BYTES, len(payload))
        changed = payload[offset] ^ (1 << self._chance.randrange(8))
        return payload[:offset] + bytes([changed]) + payload[offset + 1 :]

    def _forgeries(self, subject: str, payload: bytes) -> Sequence[OutgoingBusMessage]:
        """Return a forged copy of a vote in the name of every agent, with invalid signatures."""
        message = self._vote_in(payload)
        if message is None:
            return ()
        forged = []
        for replica_index in range(self._committee.n):
            lie = msgspec.structs.replace(message, replica=replica_index, digest=bytes(32))
            frame = encode(Signed(encode(lie), self._chance.randbytes(64)))
            forged.append(OutgoingBusMessage(subject, payload[:_FRAME_PREFIX_BYTES] + frame))
        return forged

    def _vote_in(self, payload: bytes) -> Prepare | Commit | None:
        try:
            packet = decode_packet(payload[_FRAME_PREFIX_BYTES:])
            if not isinstance(packet, Vote):
                return None
            message = self._committee.read(packet.frame)
        except Malformed, FrameRejected:
            return None
        return message if isinstance(message, (Prepare, Commit)) else None

    # --- equivocation -----------------------------------------------------------------------------

    def _split(self, subject: str, payload: bytes) -> Sequence[OutgoingBusMessage]:
        """Return messages that give half of the peers the honest content and the rest a conflicting one."""
        lie = self._lie(decode_packet(payload[_FRAME_PREFIX_BYTES:]))
        if lie is None or subject != f"pbft.{self._me}":
            return (OutgoingBusMessage(subject, payload),)
        other = payload[:_FRAME_PREFIX_BYTES] + encode_packet(lie)
        half = len(self._peers) // 2
        return [
            OutgoingBusMessage(f"{subject}.{peer}", payload if index < half else other)
            for index, peer in enumerate(self._peers)
        ]

    def _lie(self, packet: Packet) -> Packet | None:
        if not isinstance(packet, (Vote, ProposalPacket)):
            return None
        message = self._committee.read(packet.frame)
        if self._committee.ids[message.replica] != self._me:
            return None
        if self._kind == "conflicting_votes" and isinstance(message, (Prepare, Commit)):
            lie = msgspec.structs.replace(message, digest=self._chance.randbytes(32))
            return Vote(self._committee.sign(self._signer, lie))
        if self._kind == "equivocating_primary" and isinstance(message, PrePrepare):
            if not isinstance(packet, ProposalPacket):
                return None
            batch = (*packet.batch, self._submission(()))
            digest = batch_digest(self._committee.cluster, self._committee.epoch, batch)
            header = msgspec.structs.replace(message, digest=digest)
            return ProposalPacket(self._committee.sign(self._signer, header), batch)
        return None

    # --- false operations for the state machine ---------------------------------------------------

    def _submission(self, operations: tuple[Operation, ...], above: int = 0) -> bytes:
        self._counter = max(self._counter, above) + 1
        genesis = self._genesis
        author = AuthorId(self._me)
        submission = Submission(genesis.cluster, genesis.epoch, author, self._counter, operations)
        payload = encode(submission)
        return encode(Signed(payload, self._signer.sign(Domain.SUBMISSION, payload)))

    def _other_assessments(self, payload: bytes) -> Sequence[OutgoingBusMessage]:
        """Return a signed message that reverses each of this agent's votes on a plan in ``payload``."""
        submission = submission_in(payload)
        lies = tuple(
            msgspec.structs.replace(it, verdict=_opposite(it.verdict))
            for it in submission.operations
            if isinstance(it, PlanAssessed)
        )
        if not lies:
            return ()
        return (
            OutgoingBusMessage(f"submit.{self._me}", self._submission(lies, submission.counter)),
        )

    def _accusations(self, payload: bytes) -> Sequence[OutgoingBusMessage]:
        """Return a message that falsely accuses another agent of voting twice, a different one per call.

        The forged evidence is valid except for the accused agent's signature.
        """
        if self._framed >= len(self._peers):
            return ()
        victim = self._peers[self._framed]
        self._framed += 1
        replica_index = self._committee.index_of(victim)
        assert replica_index is not None, "the peers are members"
        head = (self._committee.cluster, self._committee.epoch, replica_index, 0, 1)
        frames = [
            self._committee.sign(self._signer, Commit(*head, bytes([byte]) * 32)) for byte in (1, 2)
        ]
        charge = EquivocationProven(victim, "double-commit", *sorted(frames))
        submission = submission_in(payload)
        return (
            OutgoingBusMessage(
                f"submit.{self._me}", self._submission((charge,), submission.counter)
            ),
        )


def _opposite(verdict: AssessmentVerdict) -> AssessmentVerdict:
    return (
        AssessmentVerdict.REJECT
        if verdict is AssessmentVerdict.ACCEPT
        else AssessmentVerdict.ACCEPT
    )


class ByzantineBus:
    """A bus wrapper that alters outgoing messages with ``ByzantineBehavior``. Incoming ones are unchanged."""

    def __init__(self, bus: Bus, treason: ByzantineBehavior) -> None:
        """Wrap ``bus``. Messages are unchanged until ``begin`` is called."""
        self._bus = bus
        self._treason = treason
        self._begun = False
        self._in_flight: set[asyncio.Task[None]] = set()

    def begin(self) -> None:
        """Start altering outgoing messages."""
        log.warning("treason_begins")
        self._begun = True

    async def publish(self, subject: str, payload: bytes) -> None:
        """Publish ``payload``, or its Byzantine replacement once ``begin`` has been called."""
        if not self._begun:
            await self._bus.publish(subject, payload)
            return
        for parcel in self._treason.outgoing(subject, payload):
            if not parcel.delay_ms:
                await self._bus.publish(parcel.subject, parcel.payload)
            elif len(self._in_flight) < MAX_DELAYED_MESSAGES:
                task = asyncio.create_task(self._later(parcel))
                self._in_flight.add(task)
                task.add_done_callback(self._in_flight.discard)

    async def _later(self, parcel: OutgoingBusMessage) -> None:
        await asyncio.sleep(parcel.delay_ms / 1000)
        await self._bus.publish(parcel.subject, parcel.payload)

    async def subscribe(self, subject: str, handler: Handler) -> None:
        """Subscribe on the underlying bus, without altering incoming messages."""
        await self._bus.subscribe(subject, handler)

    @property
    def dropped(self) -> int:
        """Number of messages that the underlying bus has dropped."""
        return self._bus.dropped

    async def close(self) -> None:
        """Cancel the delayed messages and close the underlying bus."""
        for task in self._in_flight:
            task.cancel()
        await self._bus.close()


def choose_byzantine_agent(kind: str, agents: Sequence[AgentId]) -> AgentId:
    """Return the agent that a drill makes Byzantine.

    This is the initial primary for the kinds in ``PRIMARY_KINDS``, and the last agent otherwise.
    """
    return agents[0] if kind in PRIMARY_KINDS else agents[-1]


async def _run_byzantine_agent(paths: DataPaths, agent: AgentId, kind: str) -> None:
    from engine.server.agent.agent_process import (
        run_agent,  # Drills import this module only for its names.
    )

    loop = asyncio.get_running_loop()

    def corrupted(bus: Bus, signer: Signer, genesis: Genesis) -> Bus:
        lying = ByzantineBus(
            bus, ByzantineBehavior(kind, agent, signer, genesis, random.Random(kind))
        )
        loop.add_signal_handler(signal.SIGUSR1, lying.begin)
        return lying

    # An early SIGUSR1 from the drill must not terminate this process.
    loop.add_signal_handler(signal.SIGUSR1, lambda: None)
    await run_agent(paths, agent, corrupted)


def main() -> int:
    """Run one agent of an instance. The agent becomes Byzantine on SIGUSR1."""
    parser = argparse.ArgumentParser(prog="python -m chaos.drill.byzantine_agent")
    parser.add_argument("--data-dir", type=Path, required=True)
    parser.add_argument("--id", type=agent_id, required=True)
    parser.add_argument("--kind", choices=KINDS, required=True)
    args = parser.parse_args()
    try:
        return run_component(_run_byzantine_agent(DataPaths(args.data_dir), args.id, args.kind))
    except CommandError as error:
        sys.stderr.write(f"chaos.drill.byzantine_agent: {error}\n")
        return error.exit_code


if __name__ == "__main__":
    sys.exit(main())
