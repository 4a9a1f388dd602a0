"""What each kind of Byzantine agent sends instead of an honest message, using only its own key."""

import asyncio
import random
from collections.abc import Sequence

import msgspec
import pytest

from chaos.drill.byzantine_agent import (
    FLOOD_FACTOR,
    KINDS,
    PRIMARY_KINDS,
    PROVABLE_KINDS,
    ByzantineBehavior,
    ByzantineBus,
    OutgoingBusMessage,
    choose_byzantine_agent,
)
from chaos.drill.environment import ByzantineAgentSpec
from chaos.drill.verdict import quarantine_failure
from engine.consensus.committee import Committee
from engine.consensus.evidence import conflict
from engine.consensus.ledger.byzantine_evidence import make_evidence_checker
from engine.consensus.messages import Commit, PrePrepare, ProposalPacket, Vote, decode_packet
from engine.consensus.state_machine.contradiction import DOUBLE_ASSESSMENT, contradiction
from engine.core.codec import decode, encode
from engine.core.types import (
    AssessmentVerdict,
    Digest,
    EquivocationProven,
    PlanAssessed,
    Signed,
    Submission,
)
from tests.cluster_harness import (
    AGENTS,
    CHECKOUT,
    COMMUNICATION,
    DETECTION,
    VERIFIER,
    ClusterHarness,
    signer_of,
)
from tests.memory_bus import MemoryBus
from tests.unit.chaos.test_report import PASSED

STAMP = bytes(8)
A = bytes([1] * 32)


class Turned:
    """One Byzantine agent of a test cluster, and the messages that it sends."""

    def __init__(self, kind: str, index: int = 4) -> None:
        self.harness = ClusterHarness()
        self.me = AGENTS[index]
        self.replica_index = index
        self.signer = signer_of(self.me, self.harness.name)
        self.committee = Committee(self.harness.genesis, VERIFIER)
        self.head = (self.committee.cluster, self.committee.epoch)
        self.treason = ByzantineBehavior(
            kind, self.me, self.signer, self.harness.genesis, random.Random(1)
        )

    def vote(self) -> bytes:
        vote = Commit(*self.head, self.replica_index, 0, 1, A)
        return STAMP + self.committee.sign(self.signer, vote)

    def send(self, word: str, payload: bytes) -> Sequence[OutgoingBusMessage]:
        return self.treason.outgoing(f"{word}.{self.me}", payload)

    def assessment(self) -> bytes:
        answer = PlanAssessed(CHECKOUT, Digest(A), AssessmentVerdict.ACCEPT, 900)
        return self.harness.sign(self.me, answer)[1]


def submission_in(parcel: OutgoingBusMessage) -> Submission:
    return decode(decode(parcel.payload, Signed).payload, Submission)


def test_conflicting_votes_send_half_of_the_peers_a_different_vote_that_is_proof() -> None:
    turned = Turned("conflicting_votes")

    parcels = turned.send("pbft", turned.vote())

    assert {parcel.subject.split(".")[2] for parcel in parcels} == set(AGENTS) - {turned.me}
    frames = {decode_packet(parcel.payload[8:]) for parcel in parcels}
    first, second = (packet.frame for packet in frames if isinstance(packet, Vote))
    evidence = conflict(first, second, turned.committee)
    assert evidence is not None
    assert (evidence.culprit, evidence.kind) == (turned.me, "double-commit")


def test_an_equivocating_primary_puts_two_batches_in_one_slot() -> None:
    turned = Turned("equivocating_primary", index=0)
    batch = (turned.harness.sign(DETECTION)[1],)
    header = PrePrepare(*turned.head, 0, 0, 1, A)
    proposal = ProposalPacket(turned.committee.sign(turned.signer, header), batch)

    parcels = turned.send("pbft", STAMP + encode(proposal))

    packets = {decode_packet(parcel.payload[8:]) for parcel in parcels}
    first, second = (packet for packet in packets if isinstance(packet, ProposalPacket))
    evidence = conflict(first.frame, second.frame, turned.committee)
    assert evidence is not None
    assert evidence.kind == "double-pre-prepare"
    for packet in (first, second):
        for frame in packet.batch:
            turned.committee.open_submission(frame)


def test_a_lying_assessor_signs_the_opposite_too() -> None:
    turned = Turned("lying_assessor")

    honest, lie = turned.send("submit", turned.assessment())

    kind = contradiction(submission_in(honest), submission_in(lie))
    assert kind == DOUBLE_ASSESSMENT
    proof = EquivocationProven(turned.me, kind, *sorted((honest.payload, lie.payload)))
    assert make_evidence_checker(VERIFIER)(proof, [turned.harness.genesis])


def test_framing_accuses_everyone_else_and_proves_nothing() -> None:
    turned = Turned("framing")
    charges = []
    for _ in range(6):
        charges += [
            operation
            for parcel in turned.send("submit", turned.assessment())
            for operation in submission_in(parcel).operations
            if isinstance(operation, EquivocationProven)
        ]

    assert {charge.culprit for charge in charges} == set(AGENTS) - {turned.me}
    assert not any(
        make_evidence_checker(VERIFIER)(charge, [turned.harness.genesis]) for charge in charges
    )


def test_forged_votes_carry_no_signature_that_holds() -> None:
    turned = Turned("invalid_signatures")

    honest, *forged = turned.send("pbft", turned.vote())

    assert honest.payload == turned.vote()
    assert len(forged) == 5
    for parcel in forged:
        packet = decode_packet(parcel.payload[8:])
        assert isinstance(packet, Vote)
        assert not turned.committee.signed(packet.frame, turned.committee.read(packet.frame))


def test_tampering_changes_one_bit_of_the_message_and_nothing_of_its_stamp() -> None:
    turned = Turned("message_tampering")
    payload = turned.vote()

    (parcel,) = turned.send("pbft", payload)

    assert parcel.payload[:8] == STAMP
    wrong = sum((a ^ b).bit_count() for a, b in zip(payload, parcel.payload, strict=True))
    assert wrong == 1


def test_delaying_silent_and_flooding_agents_behave_as_named() -> None:
    vote = Turned("silent").vote()

    assert Turned("silent").send("pbft", vote) == ()
    assert [parcel.delay_ms for parcel in Turned("strategic_delay").send("pbft", vote)] == [600]
    assert len(Turned("flood").send("pbft", vote)) == FLOOD_FACTOR


@pytest.mark.parametrize("kind", KINDS)
def test_the_status_messages_of_a_byzantine_agent_are_unchanged(kind: str) -> None:
    assert Turned(kind).send("status", b"vitals") == (
        OutgoingBusMessage(f"status.{COMMUNICATION}", b"vitals"),
    )


def test_there_is_no_other_kind() -> None:
    with pytest.raises(ValueError, match="conflicting_votes, message_tampering"):
        Turned("gossip")
    assert set(KINDS) >= PROVABLE_KINDS | PRIMARY_KINDS


def test_the_first_primary_is_chosen_for_attacks_that_need_a_leader() -> None:
    assert choose_byzantine_agent("silent", AGENTS) == AGENTS[0]
    assert choose_byzantine_agent("flood", AGENTS) == AGENTS[-1]


# --- the verdict on a drill -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("kind", "quarantined", "finding"),
    [
        ("conflicting_votes", (COMMUNICATION,), ""),
        ("conflicting_votes", (), "was not quarantined"),
        ("flood", (), ""),
        ("flood", (COMMUNICATION,), "without proof"),
        ("flood", (DETECTION,), "honest"),
        ("conflicting_votes", (COMMUNICATION, DETECTION), "honest"),
        (None, (), ""),
        (None, (DETECTION,), "honest"),
    ],
)
def test_a_drill_passes_only_if_the_right_agents_were_quarantined(
    kind: str | None, quarantined: tuple[str, ...], finding: str
) -> None:
    byzantine_agent = None if kind is None else ByzantineAgentSpec(COMMUNICATION, kind)

    record = msgspec.structs.replace(PASSED, quarantined=quarantined)

    failure = quarantine_failure(record, byzantine_agent)

    assert (finding in failure) if finding else failure == ""


async def test_a_byzantine_bus_is_honest_until_the_attack_starts() -> None:
    below = MemoryBus()
    received: list[bytes] = []

    def on_message(_subject: str, payload: bytes) -> None:
        received.append(payload)

    turned = Turned("silent")
    bus = ByzantineBus(below, turned.treason)
    await bus.subscribe("pbft.*", on_message)
    await bus.publish(f"pbft.{turned.me}", b"before")
    bus.begin()
    await bus.publish(f"pbft.{turned.me}", b"after")
    await bus.publish("pbft.x", b"after")
    await below.publish("pbft.end", b"end")
    async with asyncio.timeout(5):
        while not received or received[-1] != b"end":  # noqa: ASYNC110
            await asyncio.sleep(0)

    assert received == [b"before", b"end"]
    await bus.close()
