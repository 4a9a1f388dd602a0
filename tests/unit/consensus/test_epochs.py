"""Only an operator's signed command for this cluster starts a new epoch."""

import pytest

from engine.consensus.checkpoint import ReplicaDiverged
from engine.consensus.cluster.epoch_config import EpochConfig, claim
from engine.consensus.cluster.policy import Limits, Rules
from engine.consensus.effects import EpochStartProof
from engine.consensus.epochs import Epochs
from engine.consensus.resume import first_committee_with_key, vote_log_committee
from engine.consensus.settings import ConsensusSettings
from engine.core.codec import encode
from engine.core.signing import Domain
from engine.core.types import AgentKeyReplaced, CommandId, PolicyChanged, Signed, Submission
from lab.simulator.members import OPERATOR, HashSigner
from tests.unit.consensus.speaking import Speaker

PERIOD = 4


class Log:
    """The sequence of epoch configurations in a log written by the test."""

    def __init__(self, key: str = "successor") -> None:
        self.speaker = Speaker()
        self.epochs = Epochs(self.speaker.committee, ConsensusSettings(checkpoint_period=PERIOD))
        self.agent = self.speaker.members.ids[2]
        self.signer = HashSigner(key.encode())

    def order(self) -> AgentKeyReplaced:
        """Return the operator's command to replace the key of agent 2."""
        claimed = claim(self.agent, self.speaker.genesis, self.signer)
        return AgentKeyReplaced(CommandId("replace"), self.agent, self.signer.public_key, claimed)

    def write(self, *batch: bytes) -> bool:
        return self.epochs.take(self.speaker.entry(self.epochs.head[0] + 1, *batch))

    def end_epoch(self) -> None:
        self.write(self.speaker.members.signed(OPERATOR, 1, self.order()))
        while not self.write():
            pass


def test_a_key_change_among_other_operations_is_found_and_ends_the_epoch_on_schedule() -> None:
    log = Log()
    members = log.speaker.members

    log.write(members.signed(OPERATOR, 1, members.note(1), log.order(), members.note(2)))

    assert log.epochs.boundary == 3 * PERIOD
    assert log.epochs.last_of(0) == 3 * PERIOD


def test_a_policy_change_ends_the_epoch_and_appears_in_the_next_config() -> None:
    log = Log()
    rules = Rules(limits=Limits(attempts=2))
    order = PolicyChanged(CommandId("policy"), encode(rules))

    log.write(log.speaker.members.signed(OPERATOR, 1, order))
    resumed = Epochs(
        log.speaker.committee,
        ConsensusSettings(checkpoint_period=PERIOD),
        log.epochs.head,
        log.epochs.kept(),
    )
    assert log.epochs.revision == (1, 1)
    while not log.write():
        pass

    epoch_config = log.epochs.epoch_config
    assert isinstance(epoch_config, EpochConfig)
    assert (epoch_config.rules, epoch_config.policy, epoch_config.after) == (
        rules,
        rules.digest,
        3 * PERIOD,
    )
    assert epoch_config.agents == log.speaker.genesis.agents
    assert log.epochs.revision == (2, 0)
    while resumed.epoch_config.epoch == 0:
        resumed.take(log.speaker.entry(resumed.head[0] + 1))
    assert resumed.epoch_config == epoch_config


def test_an_invalid_key_change_has_no_effect() -> None:
    log = Log()
    foreign = Submission(bytes(32), 0, OPERATOR, 1, (log.order(),))  # type: ignore[arg-type]
    payload = encode(foreign)
    signature = log.speaker.members.operator.sign(Domain.SUBMISSION, payload)

    log.write(
        b"words alone: configured, replaced",
        b"cut off behind its tag: " + encode("type") + encode("configured"),
        encode("type") + encode("replaced"),
        encode(Signed(payload, signature)),
    )

    assert log.epochs.boundary is None


def test_saved_epoch_state_continues_like_the_original_log() -> None:
    log = Log()
    log.end_epoch()
    members = log.speaker.members
    late = HashSigner(b"late")
    claimed = claim(log.agent, log.epochs.epoch_config, late)
    order = AgentKeyReplaced(CommandId("again"), log.agent, late.public_key, claimed)
    log.write(members.signed(OPERATOR, 2, order, epoch=1))
    kept = Epochs(
        Log().speaker.committee,
        ConsensusSettings(checkpoint_period=PERIOD),
        log.epochs.head,
        log.epochs.kept(),
    )

    assert kept.boundary is not None
    assert kept.boundary == log.epochs.boundary
    while kept.epoch_config.epoch == 1:
        entry = log.speaker.entry(kept.head[0] + 1)
        assert kept.take(entry) == log.epochs.take(entry)
    assert kept.head == log.epochs.head
    assert kept.epoch_configs == log.epochs.epoch_configs


def test_every_sequence_number_belongs_to_exactly_one_epoch_starting_with_epoch_0() -> None:
    log = Log()
    log.end_epoch()
    boundary = log.epochs.head[0]

    numbers = (0, 1, boundary, boundary + 1, boundary + 1000)
    assert [log.epochs.committee_at(it).epoch for it in numbers] == [0, 0, 0, 1, 1]


def test_the_hash_chain_includes_the_epoch_configs() -> None:
    log = Log()
    order = log.speaker.members.signed(OPERATOR, 1, log.order())
    entries, chains = [log.speaker.entry(1, order)], [log.epochs.head[1]]
    while not log.epochs.take(entries[-1]):
        chains.append(log.epochs.head[1])
        entries.append(log.speaker.entry(len(entries) + 1))
    chains.append(log.epochs.head[1])

    for previous, entry, chain in zip(chains, entries, chains[1:], strict=False):
        assert log.epochs.follows(previous, entry, chain)
        assert not log.epochs.follows(previous, entry, bytes(32))
    assert not log.epochs.follows(bytes(32), entries[-1], chains[-1])


# --- the epoch in which a replica starts ----------------------------------------------------------


def test_votes_of_an_epoch_that_the_ledger_lost_are_kept_in_that_epoch() -> None:
    log = Log()
    log.end_epoch()
    began = EpochStartProof(log.epochs.epoch_config, ())  # type: ignore[arg-type]

    emptied = vote_log_committee(Log().epochs, [began])
    known = vote_log_committee(log.epochs, [began])

    assert emptied is not None
    assert known is not None
    assert known is log.epochs.committees[1]
    assert (emptied.epoch, emptied.genesis) == (1, known.genesis)


def test_votes_of_another_epoch_than_the_ledgers_stop_the_replica() -> None:
    log, other = Log(), Log("another successor")
    log.end_epoch()
    other.end_epoch()
    began = EpochStartProof(other.epochs.epoch_config, ())  # type: ignore[arg-type]

    with pytest.raises(ReplicaDiverged, match="An operator must investigate"):
        vote_log_committee(log.epochs, [began])


def test_a_key_votes_from_the_first_epoch_on_that_names_it() -> None:
    log = Log()
    log.end_epoch()
    first = log.speaker.members.signers[log.agent]

    assert first_committee_with_key(first.public_key, log.agent, log.epochs).epoch == 0
    assert first_committee_with_key(log.signer.public_key, log.agent, log.epochs).epoch == 1
    # Votes signed with a key that was never valid count in no epoch.
    assert first_committee_with_key(bytes(32), log.agent, log.epochs).epoch == 0
