"""No incoming message makes a replica store, read or send more than its limits allow."""

from collections.abc import Sequence

import pytest

from engine.consensus.cluster.quorum import NEW_VIEW_BYTES, max_view_change_bytes
from engine.consensus.effects import Broadcast, Effect, PacketTrace, ReportEvidence, Send, Submit
from engine.consensus.evidence import MAX_EVIDENCE_BYTES
from engine.consensus.inbox import Inbox
from engine.consensus.log import MAX_ACCEPTED_PER_SLOT, LogSlot
from engine.consensus.messages import (
    Batches,
    Entries,
    FetchBatches,
    PreparedCertificate,
    PreVote,
    RelayPacket,
    StableCheckpoint,
    StableCheckpointPacket,
    ViewChange,
    Vote,
    decode_packet,
)
from engine.consensus.serving import MAX_RESPONSE_BYTES, EntryServer
from engine.consensus.settings import ConsensusSettings, settings_for
from engine.core.types import AgentId, AuthorId, LedgerEntry
from tests.memory_bus import MemoryBus
from tests.unit.consensus.backup import Backup
from tests.unit.consensus.speaking import Speaker

A = bytes([1] * 32)


def test_an_inbox_limits_messages_and_bytes_per_source_and_counts_drops() -> None:
    inbox: Inbox[str] = Inbox(max_messages=2, max_bytes=10)

    taken = [inbox.put("loud", b"xxx", at) for at in range(3)]
    taken.append(inbox.put("large", bytes(11), 3))
    taken.append(inbox.put("quiet", bytes(10), 4))

    assert taken == [True, True, False, False, True]
    assert inbox.dropped == 2
    assert [(source, at) for source, _, at in inbox.take(1)] == [("loud", 0), ("quiet", 4)]
    assert inbox.put("loud", b"xxxxx", 5)


def test_a_slot_keeps_only_its_most_recently_accepted_batches() -> None:
    slot = LogSlot(1, 0)

    for view in (*range(MAX_ACCEPTED_PER_SLOT + 1), 2):
        slot.accept(bytes([view] * 32), b"header of view %d" % view)

    assert [digest[0] for digest in slot.accepted] == [1, 3, 4, 2]


def _refusals(effects: list[Effect]) -> list[str]:
    return [it.refused for it in effects if isinstance(it, PacketTrace)]


def test_a_submission_longer_than_allowed_is_refused_unread() -> None:
    backup = Backup(ConsensusSettings(submission_bytes=100))

    effects = list(backup.replica.step(Submit(bytes(101))))

    assert _refusals(effects) == ["submission of 101 bytes is too long"]


@pytest.mark.parametrize(
    "settings", [ConsensusSettings(pending_per_author=2), ConsensusSettings(pending_submissions=2)]
)
def test_a_submission_is_rejected_with_a_reason_when_too_many_are_pending(
    settings: ConsensusSettings,
) -> None:
    backup = Backup(settings)

    refusals = [
        _refusals(list(backup.replica.step(Submit(backup.submission(it))))) for it in (1, 2, 3)
    ]

    assert refusals == [[], [], ["too many submissions are waiting"]]
    assert backup.replica.pending == 2


def test_a_batch_of_too_many_bytes_gets_no_vote() -> None:
    backup = Backup(ConsensusSettings(batch_bytes=300))
    batch = [backup.submission(counter) for counter in (1, 2)]
    assert len(batch[0]) <= 300 < sum(map(len, batch))

    assert backup.refusal(0, backup.proposal(1, *batch)) == "batch is too long"
    assert backup.refusal(0, backup.proposal(2, batch[0])) == ""


def test_a_batch_request_returns_known_batches_up_to_the_size_of_one_batch() -> None:
    backup = Backup(ConsensusSettings(batch_bytes=300))
    first, second = (backup.submission(counter) for counter in (1, 2))
    backup.receive(0, backup.proposal(1, first))
    backup.receive(0, backup.proposal(2, second))
    digests = [backup.speaker.digest((it,)) for it in (second, first)]

    answers = [
        decode_packet(effect.frame)
        for requested in (digests, [A])
        for effect in backup.receive(3, FetchBatches(tuple(requested)))
        if isinstance(effect, Send)
    ]

    assert answers == [Batches(((second,),))]


def test_submissions_are_relayed_at_most_one_batch_at_a_time() -> None:
    backup = Backup(ConsensusSettings(batch_bytes=300))
    waiting = [backup.submission(counter) for counter in (1, 2)]
    for submission in waiting:
        backup.replica.step(Submit(submission))

    packets = [
        decode_packet(effect.frame)
        for effect in backup.wait(2 * ConsensusSettings().relay_ms - 50)
        if isinstance(effect, Send)
    ]

    assert packets == [RelayPacket((submission,)) for submission in waiting]


@pytest.mark.parametrize("n", [4, 5, 7, 13, 15, 31])
def test_honest_view_change_messages_stay_within_the_size_limits(n: int) -> None:
    speaker = Speaker(n, (n - 1) // 3)
    committee, period = speaker.committee, settings_for(n, speaker.genesis.f).checkpoint_period
    newest = 2**62
    vote = speaker.prepare(1, newest, newest, A)
    proof = PreparedCertificate(
        speaker.pre_prepare(newest, newest, A), (vote,) * (committee.quorum - 1)
    )
    stable = StableCheckpoint(newest, A, speaker.stable(newest, A).proof)
    change = speaker.view_change(1, newest, *([proof] * 2 * period), stable=stable)

    beginning = speaker.sign(
        speaker.new_view(
            newest, [change] * committee.quorum, *([proof.pre_prepare] * 2 * period)
        )
    )  # fmt: skip

    assert len(speaker.sign(change)) <= max_view_change_bytes(n, speaker.genesis.f)
    assert len(beginning) <= NEW_VIEW_BYTES
    assert (
        max(NEW_VIEW_BYTES, 2 * max_view_change_bytes(n, speaker.genesis.f)) <= MAX_EVIDENCE_BYTES
    )


def test_a_padded_checkpoint_makes_no_view_change_longer() -> None:
    """A Byzantine replica could pad a message that honest replicas repeat, pushing theirs over the size limit."""
    backup = Backup(ConsensusSettings(checkpoint_period=1))
    committed = backup.speaker.entry(1, backup.submission(1))
    backup.receive(3, Entries((committed,)))
    proof = backup.speaker.stable(1, backup.replica.chain)
    padded = StableCheckpoint(1, proof.chain, (*proof.proof, bytes(NEW_VIEW_BYTES)))

    refused = backup.refusal(2, StableCheckpointPacket(padded))
    taken = backup.refusal(3, StableCheckpointPacket(proof))
    backup.replica.step(Submit(backup.submission(2)))
    backup.receive(3, PreVote(0, 1))
    packets = [decode_packet(it.frame) for it in backup.wait(2_000) if isinstance(it, Broadcast)]

    assert (refused, taken) == ("checkpoint proof has more votes than a quorum", "")
    votes = [it for it in packets if isinstance(it, Vote)]
    changes = [backup.speaker.committee.open(it.frame) for it in votes]
    assert [it.stable for it in changes if isinstance(it, ViewChange)][:1] == [proof]


def test_an_oversized_view_change_message_is_rejected_unverified_and_is_not_evidence() -> None:
    backup = Backup()
    it = backup.speaker
    stuffed = it.view_change(2, 1, PreparedCertificate(bytes(max_view_change_bytes(5, 1)), ()))
    beginning = it.new_view(2, [], bytes(NEW_VIEW_BYTES))

    effects_per_vote = [
        list(backup.receive(by, Vote(it.sign(message))))
        for by, message in ((2, stuffed), (2, beginning))
    ]

    assert [_refusals(effects) for effects in effects_per_vote] == [
        ["view-change exceeds the size limit"],
        ["new-view exceeds the size limit"],
    ]
    assert not any(isinstance(it, ReportEvidence) for effects in effects_per_vote for it in effects)


class Shelf:
    """A ledger with entries so large that only two fit in one response."""

    def __init__(self, length: int) -> None:
        self.entries = [
            LedgerEntry(number, 0, (bytes(MAX_RESPONSE_BYTES // 3 + number),), ())
            for number in range(1, length + 1)
        ]

    @property
    def head(self) -> tuple[int, bytes]:
        return len(self.entries), A

    def append(self, entries: Sequence[LedgerEntry], received_ns: int) -> None:
        self.entries += entries

    def sync(self) -> None:
        """Do nothing, because this stub loses no entries."""

    def read(self, first: int, limit: int) -> list[LedgerEntry]:
        return self.entries[first - 1 : first - 1 + limit]


@pytest.mark.parametrize(("first", "given"), [(1, [1, 2]), (3, [3]), (4, [])])
def test_an_answer_holds_as_many_entries_as_fit_a_frame(first: int, given: list[int]) -> None:
    server = EntryServer(AgentId(AuthorId("agent-0")), MemoryBus(), Shelf(3))

    packet = decode_packet(server.answer(first, 64))

    assert isinstance(packet, Entries)
    assert [entry.sequence_number for entry in packet.entries] == given
