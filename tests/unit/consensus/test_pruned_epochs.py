"""Old epochs that change only workloads are pruned, and all keys and policies stay proven."""

import gc
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.catalogues import NEWEST, RELEASED
from engine.consensus.cluster.epoch_history import RECENT_EPOCHS, find_epoch
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.cluster.policy import Limits, Rules
from engine.consensus.committee import Committee, FrameRejected
from engine.consensus.digests import batch_digest
from engine.consensus.effects import EpochStartProof, Receive
from engine.consensus.epoch_proof import next_committee
from engine.consensus.epochs import Epochs
from engine.consensus.evidence import BAD_NEW_VIEW, make_evidence_checker
from engine.consensus.ledger.compressed import compress_bytes
from engine.consensus.ledger.epoch_file import (
    add_epoch_proof,
    append_epoch_proofs,
    encode_epoch_proofs,
    newest_stored_epoch,
    read_epoch_configs,
    write_epoch_proofs,
)
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot import SignedSnapshot, digest_of_state, verify_snapshot
from engine.consensus.ledger.verify import verify_ledger
from engine.consensus.messages import (
    Checkpoint,
    Commit,
    Entries,
    NewView,
    StableCheckpoint,
    ViewChange,
)
from engine.consensus.replica import Replica
from engine.consensus.resume import ReplicaStartState
from engine.consensus.settings import settings_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.core.codec import Malformed, encode
from engine.core.types import (
    CatalogueUpgraded,
    EquivocationProven,
    LedgerEntry,
    RemovedWorkload,
    StateDigestReported,
    WorkloadsChanged,
)
from tests.cluster_harness import AGENTS, MANIFEST, OPERATOR, VERIFIER, ClusterHarness, signer_of
from tests.unit.consensus.cluster.test_host_workloads import BOUND, FLEET, new_caller

PRUNED, POLICY_EPOCH = 3, 6
FORMAT_5_1 = next(it for it in RELEASED if it.version == (5, 1))


class History:
    """A ledger in which previews come and go, with a change of policy in ``POLICY_EPOCH``."""

    def __init__(self, changes, catalogue=NEWEST):
        self.harness = ClusterHarness()
        self.genesis = replace(self.harness.genesis, catalogue=catalogue.digest)
        self.harness.genesis = self.genesis
        self.replay = self.new_replay()
        self.entries, self.proofs = [], []
        self._end_epoch(OPERATOR, self.harness.edited(FLEET))
        self.churn(POLICY_EPOCH - 2)
        self._end_epoch(OPERATOR, self.harness.configured(Rules(limits=Limits(attempts=2))))
        self.churn(changes)

    def churn(self, changes):
        """In each epoch, add one preview and remove the previous one."""
        for _ in range(changes):
            added = self.harness.genesis.amendments.workloads.added
            removed = tuple(RemovedWorkload(it.service, BOUND) for it in added)
            report = new_caller(f"preview-{len(self.proofs):04}")
            self._end_epoch(ACTUATOR, WorkloadsChanged(report.added, removed, report.links))

    def new_replay(self):
        return Replay(IncidentStateMachine(self.genesis, self.harness.rules, MANIFEST, VERIFIER))

    def upgrade(self):
        self._end_epoch(OPERATOR, CatalogueUpgraded(self.harness.command(), encode(NEWEST)))

    def _end_epoch(self, author, operation):
        epochs, batch = self.replay.epochs, (self.harness.sign(author, operation)[1],)
        while epochs.epoch_config.epoch == len(self.proofs):
            self.entries.append(LedgerEntry(len(self.entries) + 1, 0, batch, ()))
            self.replay.apply(self.entries[-1])
            batch = ()
        config = self.harness.genesis = epochs.epoch_config
        self.proofs.append(self.proof_of(config))

    def sign(self, kind, epoch, index, *fields):
        message = kind(self.genesis.cluster, epoch, index, *fields)
        return self.replay.epochs.committee.sign(signer_of(AGENTS[index]), message)

    def proof_of(self, config, voters=4):
        votes = (self.sign(Checkpoint, config.epoch - 1, it, *config.base) for it in range(voters))
        return EpochStartProof(config, tuple(votes))

    def committed(self, entry, epoch):
        vote = (0, entry.sequence_number, batch_digest(self.genesis.cluster, epoch, entry.batch))
        commits = tuple(self.sign(Commit, epoch, it, *vote) for it in range(4))
        return LedgerEntry(entry.sequence_number, 0, entry.batch, commits)

    @property
    def kept_proofs(self):
        kept = []
        for it in self.proofs:
            add_epoch_proof(kept, it)
        return kept


@pytest.fixture(scope="module")
def history():
    return History(RECENT_EPOCHS + 5)


def test_a_thousand_additions_and_removals_cost_no_more_than_a_hundred(tmp_path, monkeypatch):
    # This table has a limit of its own, which a hundred submissions must reach too.
    monkeypatch.setattr("engine.consensus.clients.REMEMBERED_PER_AUTHOR", 50)
    history, path = History(100), tmp_path / "charters.json"

    def cost():
        write_epoch_proofs(path, history.kept_proofs)
        verifier = Mock(wraps=VERIFIER)
        configs = read_epoch_configs(path, history.genesis, verifier)
        assert configs == history.replay.epochs.epoch_configs
        assert configs == history.replay.state_machine.epoch_configs
        gc.collect()
        return {
            "file bytes": path.stat().st_size,
            "snapshot bytes": len(history.replay.state()),
            "database bytes": len(encode(history.replay.epochs.kept())),
            "signature checks": verifier.verify.call_count,
            "committees in memory": sum(type(it) is Committee for it in gc.get_objects()),
        }

    before = cost()
    history.churn(900)

    # Larger entry numbers take a few more bytes.
    assert {name: it for name, it in cost().items() if it > 1.05 * before[name]} == {}


def test_the_epochs_around_a_change_of_policy_and_the_recent_ones_are_kept(history):
    newest = len(history.proofs)

    assert [it.epoch for it in history.replay.epochs.epoch_configs] == [
        *(0, 1, POLICY_EPOCH - 1, POLICY_EPOCH),
        *range(newest - RECENT_EPOCHS + 1, newest + 1),
    ]


def test_format_5_1_keeps_every_epoch_and_so_its_state_digests():
    history = History(RECENT_EPOCHS + 5, FORMAT_5_1)
    unpruned = history.new_replay()
    unpruned.epochs = Epochs(Committee(history.genesis, VERIFIER), keeps_all=True)
    for entry in history.entries:
        unpruned.apply(entry)

    assert digest_of_state(history.replay.state()) == digest_of_state(unpruned.state())
    assert history.kept_proofs == history.proofs


def test_a_start_verifies_few_epochs_of_format_5_1_but_every_change_of_keys(tmp_path):
    history, path, verifier = History(100, FORMAT_5_1), tmp_path / "epochs", Mock(wraps=VERIFIER)
    proofs = history.proofs
    write_epoch_proofs(path, proofs)

    assert len(read_epoch_configs(path, history.genesis, verifier)) == 1 + len(proofs)
    assert verifier.verify.call_count == 4 * (RECENT_EPOCHS + 2)
    proofs[9] = EpochStartProof(
        replace(proofs[9].epoch_config, actuator=bytes(32)), proofs[9].proof
    )
    write_epoch_proofs(path, proofs)
    with pytest.raises(Malformed, match="epoch 10"):
        read_epoch_configs(path, history.genesis, VERIFIER)


def test_pruning_begins_with_the_upgrade_to_format_5_2(tmp_path):
    history, path = History(5, FORMAT_5_1), tmp_path / "charters.json"
    history.upgrade()
    upgraded = len(history.proofs)
    history.churn(RECENT_EPOCHS + 5)
    write_epoch_proofs(path, history.kept_proofs)
    resumed = history.new_replay()
    resumed.resume(history.replay.state())

    configs = read_epoch_configs(path, history.genesis, VERIFIER)
    assert [it.epoch for it in configs[: upgraded + 2]] == [*range(upgraded + 1), upgraded + 6]
    assert configs == resumed.state_machine.epoch_configs
    assert resumed.state() == history.replay.state()


def test_the_verifier_derives_every_epoch_from_the_ledger(history):
    ends = [it.epoch_config.after for it in history.proofs]
    entries = (
        history.committed(it, sum(end < it.sequence_number for end in ends))
        for it in history.entries
    )
    keys = history.genesis.author_keys()

    report = verify_ledger(history.genesis, entries, None, keys, VERIFIER, require_seal=False)

    assert report.epoch_configs[1:] == tuple(it.epoch_config for it in history.proofs)


def test_a_gap_needs_a_quorum_and_cannot_contain_a_change_of_keys_or_policy(history):
    committee = Committee(history.proofs[0].epoch_config, VERIFIER)
    last = history.proofs[POLICY_EPOCH - 2].epoch_config

    assert next_committee(history.proof_of(last), committee).genesis == last
    for proof in (
        history.proof_of(last, voters=3),
        history.proof_of(replace(last, actuator=bytes(32))),
        history.proofs[POLICY_EPOCH - 1],
    ):
        with pytest.raises(FrameRejected):
            next_committee(proof, committee)


def test_a_node_that_stopped_in_a_pruned_epoch_catches_up(history, tmp_path):
    path = tmp_path / "charters.json"
    write_epoch_proofs(path, history.proofs[:PRUNED])
    missing = [
        it for it in history.kept_proofs if it.epoch_config.epoch > newest_stored_epoch(path)
    ]

    with pytest.raises(Malformed, match="are missing"):
        append_epoch_proofs(path, encode_epoch_proofs(missing[1:]))
    append_epoch_proofs(path, encode_epoch_proofs(missing))

    assert newest_stored_epoch(path) == len(history.proofs)
    assert (
        read_epoch_configs(path, history.genesis, VERIFIER) == history.replay.epochs.epoch_configs
    )


@pytest.mark.parametrize("voted_in", [0, PRUNED])
def test_a_replica_with_an_old_vote_log_reaches_the_newest_epoch(history, voted_in):
    first, source = Committee(history.genesis, VERIFIER), history.replay.epochs
    records = history.proofs[:voted_in][-1:]
    epochs = Epochs(first, head=source.head, kept=source.kept())
    resume = ReplicaStartState(source.head, records=records, epochs=epochs)
    agent, settings = AGENTS[4], settings_of(history.genesis)
    replica = Replica(first, agent, signer_of(agent), settings, resume, lambda _: ())
    entry = history.committed(LedgerEntry(source.head[0] + 1, 0, (), ()), len(history.proofs))

    for _ in range(len(source.committees) + 1):
        replica.step(Receive(AGENTS[0], encode(Entries((entry,)))))

    assert (replica.epoch, replica.executed) == (len(history.proofs), entry.sequence_number)


def test_a_snapshot_that_was_signed_in_a_pruned_epoch_is_valid(history):
    harness, state = ClusterHarness(), b"state"
    harness.genesis = history.proofs[PRUNED - 1].epoch_config
    report = StateDigestReported(1, digest_of_state(state))
    sums = tuple(harness.sign(it, report)[1] for it in AGENTS[:4])
    snapshot, committees = (
        SignedSnapshot(1, compress_bytes(state), sums),
        history.replay.epochs.committees,
    )

    assert verify_snapshot(snapshot, committees) == state
    with pytest.raises(Malformed, match="quorum"):
        verify_snapshot(replace(snapshot, sums=sums[:3]), committees)


def test_conflicting_votes_of_a_pruned_epoch_are_evidence(history):
    votes = sorted(history.sign(Checkpoint, PRUNED, 2, 16, bytes([it] * 32)) for it in (1, 2))
    charge = EquivocationProven(AGENTS[2], "double-checkpoint", *votes)
    configs = history.replay.epochs.epoch_configs

    assert find_epoch(configs, PRUNED) is None
    assert make_evidence_checker(VERIFIER)(charge, configs)


def test_an_honest_new_view_of_a_pruned_epoch_is_no_evidence(history):
    start = StableCheckpoint(*history.proofs[PRUNED - 1].epoch_config.base, ())
    votes = tuple(history.sign(ViewChange, PRUNED, it, 1, start, ()) for it in range(4))
    frame = history.sign(NewView, PRUNED, 1, 1, votes, ())
    charge = EquivocationProven(AGENTS[1], BAD_NEW_VIEW, frame, b"")

    assert not make_evidence_checker(VERIFIER)(charge, history.replay.epochs.epoch_configs)
