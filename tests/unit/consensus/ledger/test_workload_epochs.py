"""Workloads that come and go for months must not fill the snapshot or the file of epochs."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from engine.consensus.cluster.epoch_config import EpochConfig
from engine.consensus.cluster.genesis import ACTUATOR
from engine.consensus.committee import Committee
from engine.consensus.effects import EpochStartProof
from engine.consensus.epochs import Epochs, SavedEpochState
from engine.consensus.ledger.epoch_file import read_unverified_epoch_proofs, write_epoch_proofs
from engine.consensus.ledger.replay import Replay
from engine.core.codec import Malformed, decode, encode
from engine.core.types import (
    MAX_ITEMS,
    AddedWorkload,
    AuthorId,
    LedgerEntry,
    Operation,
    RemovedWorkload,
    ServiceName,
    WorkloadsChanged,
)
from tests.cluster_harness import OPERATOR, VERIFIER, ClusterHarness
from tests.unit.consensus.cluster.test_watched_workloads import BOUND, COUPONS, watched

CHANGES = 20
MAX_BYTES_PER_CHANGE = 400


def workload(name: str) -> AddedWorkload:
    return replace(COUPONS, service=ServiceName(name), workload=f"shop/Deployment/{name}")


class BusyCluster:
    """The replay of a ledger with many discovered workloads."""

    def __init__(self) -> None:
        self._harness = ClusterHarness()
        self.replay = Replay(ClusterHarness().state_machine)
        self._apply(OPERATOR, self._harness.edited(replace(watched(), call=())))
        for batch in range(3):
            added = tuple(workload(f"app-{batch}-{it}") for it in range(MAX_ITEMS))
            self._apply(ACTUATOR, WorkloadsChanged(added))

    def churn(self) -> None:
        """Replace a preview again and again, and delete and restore a listed workload."""
        for it in range(CHANGES):
            gone = (f"preview-{it - 1}", f"app-0-{it % 3}") if it % 2 else ("cart",)
            added = (f"preview-{it}", "cart") if it % 2 else (f"preview-{it}",)
            removed = tuple(RemovedWorkload(ServiceName(name), BOUND) for name in gone)
            self._apply(ACTUATOR, WorkloadsChanged(tuple(map(workload, added)), removed))

    def _apply(self, author: AuthorId, operation: Operation) -> None:
        epochs = self.replay.epochs
        before = self._harness.genesis = epochs.epoch_config
        self.replay.apply(
            LedgerEntry(epochs.head[0] + 1, 0, (self._harness.sign(author, operation)[1],), ())
        )
        assert epochs.boundary is not None
        while epochs.epoch_config is before:
            self.replay.apply(LedgerEntry(epochs.head[0] + 1, 0, (), ()))

    def write(self, path: Path) -> tuple[EpochStartProof, ...]:
        configs = self.replay.epochs.epoch_configs
        proofs = tuple(EpochStartProof(it, ()) for it in configs if isinstance(it, EpochConfig))
        write_epoch_proofs(path, proofs)
        return proofs


def test_a_change_of_workloads_adds_only_its_difference_to_the_snapshot() -> None:
    cluster = BusyCluster()
    before = len(cluster.replay.state())

    cluster.churn()

    state, resumed = cluster.replay.state(), Replay(ClusterHarness().state_machine)
    assert len(state) - before < CHANGES * MAX_BYTES_PER_CHANGE
    resumed.resume(state)
    assert resumed.epochs.epoch_configs == cluster.replay.epochs.epoch_configs
    assert resumed.state_machine.manifest.spec(f"preview-{CHANGES - 1}") is not None
    assert resumed.state() == state


def test_the_ledgers_copy_of_the_epochs_restores_their_hashes() -> None:
    cluster = BusyCluster()
    cluster.churn()
    epochs = cluster.replay.epochs

    kept = decode(encode(epochs.kept()), SavedEpochState)
    resumed = Epochs(Committee(epochs.epoch_configs[0], VERIFIER), kept=kept)

    assert [it.base for it in resumed.committees] == [it.base for it in epochs.committees]


def test_a_change_of_workloads_adds_only_its_difference_to_the_file(tmp_path: Path) -> None:
    cluster, path = BusyCluster(), tmp_path / "charters.json"
    cluster.write(path)
    before = path.stat().st_size

    cluster.churn()
    proofs = cluster.write(path)

    assert path.stat().st_size - before < CHANGES * MAX_BYTES_PER_CHANGE
    assert read_unverified_epoch_proofs(path) == proofs


def test_a_file_that_starts_with_a_difference_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "charters.json"
    BusyCluster().write(path)
    lines = path.read_bytes().splitlines()
    path.write_bytes(b"".join([lines[0], *lines[2:]]))

    with pytest.raises(Malformed, match="Remove the file"):
        read_unverified_epoch_proofs(path)


def test_an_epoch_that_is_long_over_keeps_no_cached_batches() -> None:
    *old, previous, _ = BusyCluster().replay.epochs.committees

    assert previous.digest_of.cache_info().currsize
    assert not any(it.digest_of.cache_info().currsize for it in old)
