"""Votes are verified only when needed for a proof. An unverified vote still exposes equivocation."""

from collections.abc import Sequence

import pytest

from engine.consensus.committee import Committee
from engine.consensus.effects import Effect, Receive, ReportEvidence, Tick
from engine.consensus.messages import Commit, Prepare, ProposalPacket
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import encode
from engine.core.signing import Domain
from lab.simulator.members import HashVerifier
from tests.unit.consensus.speaking import Speaker

OTHER = bytes([2] * 32)
LATE = 4
"""The replica whose votes arrive after the other four have voted."""


class Counting(HashVerifier):
    """A verifier that counts its calls."""

    def __init__(self) -> None:
        self.call_count = 0

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        self.call_count += 1
        return super().verify(public_key, domain, payload, signature)


class Backup:
    """Replica 1 of five in view 0, with a batch that was prepared or committed without ``LATE``.

    If ``but`` is given, that replica has not voted either, so the quorum is one vote short.
    """

    def __init__(self, kind: type[Prepare] | type[Commit], but: int | None = None) -> None:
        self.kind = kind
        self.speaker = it = Speaker()
        me, self.verifier = it.members.ids[1], Counting()
        committee = Committee(it.genesis, self.verifier)
        self.replica = Replica(
            committee, me, it.members.signers[me], ConsensusSettings(), ReplicaStartState()
        )
        self.replica.step(Tick(0))
        self.batch = (it.members.submission(1),)
        self.digest = it.digest(self.batch)
        header = it.pre_prepare(0, 1, self.digest)
        self.replica.step(Receive(it.members.ids[0], encode(ProposalPacket(header, self.batch))))
        for by in (2, 3):
            if kind is Commit or by != but:
                self.receive(by, it.prepare(by, 0, 1, self.digest))
        for by in (0, 2, 3) if kind is Commit else ():
            if by != but:
                self.receive(by, it.commit(by, 0, 1, self.digest))
        assert self.is_proved == (but is None)

    @property
    def is_proved(self) -> bool:
        if self.kind is Prepare:
            return self.replica.phase == "prepared"
        return self.replica.executed == 1

    def receive(self, by: int, frame: bytes) -> Sequence[Effect]:
        return self.replica.step(Receive(self.speaker.members.ids[by], frame))

    def vote(self, digest: bytes, by: int = LATE) -> bytes:
        vote = self.speaker.prepare if self.kind is Prepare else self.speaker.commit
        return vote(by, 0, 1, digest)


def accused(effects: Sequence[Effect]) -> list[str]:
    return [it.evidence.culprit for it in effects if isinstance(it, ReportEvidence)]


def spoiled(frame: bytes) -> bytes:
    return frame[:-1] + bytes([frame[-1] ^ 1])


@pytest.fixture(params=[Prepare, Commit])
def backup(request: pytest.FixtureRequest) -> Backup:
    return Backup(request.param)


@pytest.mark.parametrize("kind", [Prepare, Commit])
def test_votes_are_checked_once_there_are_enough(kind: type[Prepare] | type[Commit]) -> None:
    backup = Backup(kind, but=3)
    calls_before = backup.verifier.call_count

    backup.receive(3, backup.vote(backup.digest, by=3))

    assert backup.verifier.call_count == calls_before + (2 if kind is Prepare else 3)


@pytest.mark.parametrize("kind", [Prepare, Commit])
def test_a_vote_with_an_invalid_signature_does_not_complete_a_quorum(
    kind: type[Prepare] | type[Commit],
) -> None:
    backup = Backup(kind, but=3)

    backup.receive(3, spoiled(backup.vote(backup.digest, by=3)))
    assert not backup.is_proved

    backup.receive(3, backup.vote(backup.digest, by=3))
    assert backup.is_proved


def test_a_late_vote_that_agrees_is_not_checked(backup: Backup) -> None:
    calls_before = backup.verifier.call_count

    backup.receive(LATE, backup.vote(backup.digest))
    backup.receive(LATE, backup.vote(backup.digest))

    assert backup.verifier.call_count == calls_before


def test_a_late_vote_is_evidence_if_its_signer_contradicts_it_afterwards(backup: Backup) -> None:
    backup.receive(LATE, backup.vote(backup.digest))

    assert accused(backup.receive(LATE, backup.vote(OTHER))) == ["agent-4"]


def test_a_late_vote_is_evidence_if_its_signer_contradicted_it_before(backup: Backup) -> None:
    backup.receive(LATE, backup.vote(OTHER))

    assert accused(backup.receive(LATE, backup.vote(backup.digest))) == ["agent-4"]


def test_a_late_vote_is_compared_with_a_forwarded_one(backup: Backup) -> None:
    backup.receive(LATE, backup.vote(backup.digest))

    assert accused(backup.receive(2, backup.vote(OTHER))) == ["agent-4"]


def test_a_late_vote_with_an_invalid_signature_accuses_no_replica(backup: Backup) -> None:
    backup.receive(LATE, spoiled(backup.vote(backup.digest)))

    assert accused(backup.receive(LATE, backup.vote(OTHER))) == []


def test_a_corrupted_late_vote_does_not_hide_a_valid_one_that_follows(backup: Backup) -> None:
    backup.receive(LATE, spoiled(backup.vote(backup.digest)))
    backup.receive(LATE, backup.vote(backup.digest))

    assert accused(backup.receive(LATE, backup.vote(OTHER))) == ["agent-4"]


def test_a_valid_late_vote_is_not_hidden_by_a_corrupted_one_that_follows(backup: Backup) -> None:
    backup.receive(LATE, backup.vote(backup.digest))
    backup.receive(LATE, spoiled(backup.vote(backup.digest)))

    assert accused(backup.receive(LATE, backup.vote(OTHER))) == ["agent-4"]


def test_an_unverified_late_vote_is_never_used_as_proof(backup: Backup) -> None:
    effects = backup.receive(LATE, backup.vote(backup.digest))

    assert all(not isinstance(it, ReportEvidence) for it in effects)
    assert backup.replica.executed == (0 if backup.kind is Prepare else 1)
