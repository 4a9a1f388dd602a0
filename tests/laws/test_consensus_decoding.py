"""A replica rejects any invalid bytes, with no other effect."""

from contextlib import suppress
from typing import get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engine.consensus.effects import PacketTrace, Receive, Submit, Tick
from engine.consensus.messages import (
    Batches,
    Entries,
    Fetch,
    FetchBatches,
    Packet,
    PreVote,
    ProposalPacket,
    RelayPacket,
    StableCheckpointPacket,
    Vote,
    decode_packet,
    encode_packet,
    open_message,
)
from engine.core.codec import Malformed, decode, encode, make_signed_decoder, split_signed
from engine.core.types import Signed
from lab.simulator.cluster import SimulatedCluster
from lab.simulator.members import OPERATOR
from tests.ledgers import parse_export
from tests.unit.consensus.speaking import Speaker

SPEAKER = Speaker(4, 1)
SUBMISSION = SPEAKER.members.submission(1)
DIGEST = SPEAKER.digest((SUBMISSION,))
PACKETS = (
    ProposalPacket(SPEAKER.pre_prepare(0, 1, DIGEST), (SUBMISSION,)),
    Vote(SPEAKER.prepare(2, 0, 1, DIGEST)),
    Vote(SPEAKER.commit(0, 0, 1, DIGEST)),
    Vote(SPEAKER.sign(SPEAKER.view_change(0, 1, SPEAKER.prepared(0, 1, DIGEST)))),
    RelayPacket((SUBMISSION,)),
    Fetch(1, 10),
    PreVote(0, 1),
    Entries((SPEAKER.entry(1, SUBMISSION),)),
    FetchBatches((DIGEST,)),
    Batches(((SUBMISSION,),)),
    StableCheckpointPacket(SPEAKER.stable(64, DIGEST)),
)
GENUINE = [encode_packet(packet) for packet in PACKETS]


@given(st.binary(max_size=400))
def test_garbage_is_refused(data: bytes) -> None:
    cluster = SimulatedCluster(4, 1, seed=0)
    node = cluster.nodes[cluster.members.ids[1]][0]
    assert node.replica is not None

    effects = node.replica.step(Receive(cluster.members.ids[0], data))

    assert all(isinstance(effect, PacketTrace) and effect.refused for effect in effects)
    assert all(isinstance(it, PacketTrace) for it in node.replica.step(Submit(data)))


@settings(max_examples=300)
@given(st.sampled_from(GENUINE), st.integers(0, 10_000), st.integers(1, 255))
def test_one_changed_byte_never_changes_what_is_agreed(frame: bytes, at: int, by: int) -> None:
    cluster = SimulatedCluster(4, 1, seed=0)
    node = cluster.nodes[cluster.members.ids[1]][0]
    cluster.checker.submitted.add(SUBMISSION)
    changed = bytearray(frame)
    changed[at % len(frame)] ^= by

    node.step(Tick(cluster.now_ms))
    node.step(Receive(cluster.members.ids[0], bytes(changed)))

    # The checker in ``step`` would raise on a violation. Also check that no replica signed twice.
    assert not cluster.checker.quarantined
    assert node.head[0] == 0


@given(st.binary(max_size=200))
def test_what_decodes_has_one_encoding(data: bytes) -> None:
    with suppress(Malformed):
        assert encode(open_message(encode(Signed(data, bytes(64))))) == data
    with suppress(Malformed):
        assert encode_packet(decode_packet(data)) == data


def test_every_message_and_packet_survives_a_round_trip() -> None:
    assert {type(packet) for packet in PACKETS} == set(get_args(Packet))
    for packet, frame in zip(PACKETS, GENUINE, strict=True):
        assert decode_packet(frame) == packet
        if isinstance(packet, Vote):
            assert encode(open_message(packet.frame)) == split_signed(packet.frame)[0]


@pytest.mark.parametrize("length", [0, 1, 255, 256, 65_535, 65_536])
def test_a_signed_payload_is_found_whatever_its_length(length: int) -> None:
    payload, signature = bytes([1]) * length, bytes([2]) * 64

    assert split_signed(encode(Signed(payload, signature))) == (payload, signature)


@pytest.mark.parametrize("length", [3, 255, 256, 65_535, 65_536])
def test_a_signed_payload_is_read_from_its_one_encoding_alone(length: int) -> None:
    around = 2 if length < 258 else 3 if length < 65_539 else 5
    payload = encode(bytes(length - around))
    assert len(payload) == length
    signed, signature = encode(Signed(payload, bytes(64))), b"\xc4\x40" + bytes(64)
    open_bytes = make_signed_decoder(bytes)

    for array in (b"\x92", b"\xdc\x00\x02", b"\xdd\x00\x00\x00\x02"):
        for kind, width in ((b"\xc4", 1), (b"\xc5", 2), (b"\xc6", 4)):
            if length >= 256**width:
                continue
            frame = array + kind + length.to_bytes(width, "big") + payload + signature
            if frame == signed:
                assert open_bytes(frame) == bytes(length - around)
            else:
                with pytest.raises(Malformed, match="not the canonical encoding of a signed bytes"):
                    open_bytes(frame)


def test_a_signature_of_another_length_is_malformed() -> None:
    signed = decode(SPEAKER.prepare(2, 0, 1, DIGEST), Signed)
    for signature in (signed.signature[:-1], signed.signature + b"?"):
        with pytest.raises(Malformed, match="64"):
            open_message(encode(Signed(signed.payload, signature)))


@given(st.text(st.characters(codec="ascii"), max_size=300))
def test_an_invalid_export_is_rejected_with_its_line_number(text: str) -> None:
    with pytest.raises(Malformed, match="line"):
        parse_export(text)


def test_a_flooding_author_does_not_displace_other_authors() -> None:
    cluster = SimulatedCluster(4, 1, seed=0)
    node = cluster.nodes[cluster.members.ids[1]][0]
    assert node.replica is not None
    flooder = cluster.members.ids[2]

    for counter in range(1, 400):
        node.replica.step(Submit(cluster.members.submission(counter, flooder)))
    node.replica.step(Submit(cluster.members.submission(1, OPERATOR)))

    assert node.replica.pending == cluster.settings.pending_per_author + 1
