"""Replay starts from a snapshot that a quorum signed, or from the first entry if there is none."""

import shutil
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot import read_snapshot, snapshot_path, write_snapshot
from engine.consensus.ledger.snapshot_keeper import SnapshotKeeper, start_ledger_from_snapshot
from engine.consensus.ledger.sqlite import LedgerDamaged, SqliteLedger, open_ledger
from engine.core.codec import NO_DIGEST
from engine.core.types import AgentId, LedgerEntry, Operation, StateDigestReported
from engine.reports.incidents.views.timelines import IncidentTimelines
from tests.cluster_harness import AGENTS, ClusterHarness, restart
from tests.unit.consensus.ledger.ledger_writer import Notary

PERIOD = 16


class Follower:
    """One process that applies its own ledger to the state machine."""

    def __init__(self, harness: ClusterHarness, directory: Path) -> None:
        directory.mkdir(exist_ok=True)
        self.store = SqliteLedger(
            directory / "ledger.sqlite", harness.state_machine.epoch_configs[0]
        )
        self.replay = Replay(harness.new_state_machine())
        self.timelines = IncidentTimelines(self.replay.state_machine)
        self.keeper = SnapshotKeeper(self.replay, self.store, self.timelines, period=PERIOD)
        self.applied = 0
        for entry in self.store.read_all(self.keeper.start()):
            self._apply_entry(entry)
        self.keeper.settle()

    def _apply_entry(self, entry: LedgerEntry) -> None:
        events = self.replay.apply(entry)
        self.timelines.ordered(entry, events, entry.sequence_number)
        self.keeper.on_applied(entry.sequence_number)
        self.applied += 1

    def take(self, entry: LedgerEntry) -> None:
        self.store.append([entry], 0)
        self._apply_entry(entry)
        self.keeper.settle()


class Swarm:
    """A growing log and its followers."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.harness = ClusterHarness()
        self.notary = Notary(self.harness, directory / "notary")
        self.entries: list[LedgerEntry] = []
        self.one = self.follower()

    def follower(self, name: str = "one") -> Follower:
        return Follower(self.harness, self.directory / name)

    def order(self, *batch: bytes) -> None:
        entry = self.notary.entry(len(self.entries) + 1, *batch)
        self.entries.append(entry)
        self.one.take(entry)

    def submit(self, agent: AgentId, operation: Operation) -> None:
        self.order(self.harness.sign(agent, operation)[1])

    def go_on_to(self, number: int) -> None:
        while len(self.entries) < number:
            self.order()

    def sum_up(self, *agents: AgentId) -> None:
        """Make the agents report any state digests that are due, as their processes would."""
        for agent in agents:
            summed = self.one.keeper.due(agent)
            assert summed is not None
            self.submit(agent, summed)


@pytest.fixture
def swarm(tmp_path: Path) -> Swarm:
    swarm = Swarm(tmp_path)
    swarm.harness.run_to_acted(restart())
    for _, _, signed in swarm.harness.log:
        swarm.order(signed)
    swarm.go_on_to(2 * PERIOD)
    return swarm


def test_a_start_replays_only_the_entries_after_the_newest_proven_snapshot(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:4])
    swarm.go_on_to(2 * PERIOD + 10)

    again = swarm.follower()

    assert (again.keeper.kept, again.applied) == (2 * PERIOD, 10)
    assert again.replay.state() == swarm.one.replay.state()
    assert again.timelines.state() == swarm.one.timelines.state()
    assert {event.lane for event in again.timelines.news} == {"timeline", "ledger"}


def test_no_more_digests_are_reported_once_a_quorum_has_reported(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:4])

    assert [swarm.one.keeper.due(agent) for agent in AGENTS] == [None] * 5
    assert len(swarm.entries) == 2 * PERIOD + 4


def test_three_of_five_prove_nothing(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:3])

    assert swarm.one.keeper.kept == 0
    assert swarm.one.keeper.due(AGENTS[0]) is None
    assert swarm.one.keeper.due(AGENTS[4]) is not None
    assert swarm.follower().applied == len(swarm.entries)


def test_a_state_that_differs_from_the_quorums_is_logged_and_not_saved(swarm: Swarm) -> None:
    with capture_logs() as logs:
        for agent in AGENTS[:4]:
            swarm.submit(agent, StateDigestReported(2 * PERIOD, NO_DIGEST))

    assert [line["event"] for line in logs] == ["state_differs_from_quorum"]
    assert not snapshot_path(swarm.one.store.path).exists()


def test_an_agent_that_was_offline_does_not_report_an_outdated_digest(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:4])
    swarm.go_on_to(3 * PERIOD)
    swarm.sum_up(*AGENTS[:4])

    again = swarm.follower()

    assert again.keeper.due(AGENTS[4]) is None


def _harm(path: Path, how: str) -> None:
    snapshot = read_snapshot(path)
    assert snapshot is not None
    match how:
        case "torn":
            path.write_bytes(path.read_bytes()[:-40])
        case "garbage":
            path.write_bytes(b"\xff" * 99)
        case "few voices":
            write_snapshot(path, type(snapshot)(snapshot.number, snapshot.state, snapshot.sums[:3]))
        case "one voice four times":
            sums = snapshot.sums[:1] * 4
            write_snapshot(path, type(snapshot)(snapshot.number, snapshot.state, sums))
        case "another number":
            write_snapshot(path, type(snapshot)(PERIOD, snapshot.state, snapshot.sums))
        case "another state":
            state = snapshot.state[:99] + bytes([snapshot.state[99] ^ 1]) + snapshot.state[100:]
            write_snapshot(path, type(snapshot)(snapshot.number, state, snapshot.sums))


@pytest.mark.parametrize(
    "how",
    ["torn", "garbage", "few voices", "one voice four times", "another number", "another state"],
)
def test_a_damaged_snapshot_causes_a_full_replay_and_a_log_message(swarm: Swarm, how: str) -> None:
    swarm.sum_up(*AGENTS[:4])
    _harm(snapshot_path(swarm.one.store.path), how)

    with capture_logs() as logs:
        again = swarm.follower()

    assert again.applied == len(swarm.entries)
    assert again.replay.state() == swarm.one.replay.state()
    assert logs[0]["event"] == "snapshot_not_used"
    assert "the whole ledger is replayed" in logs[0]["remedy"]
    # The snapshot that the log proves is rewritten at once.
    assert again.keeper.kept == 2 * PERIOD


def test_a_snapshot_with_a_different_schema_is_not_used(
    swarm: Swarm, monkeypatch: pytest.MonkeyPatch
) -> None:
    swarm.sum_up(*AGENTS[:4])
    monkeypatch.setattr("engine.consensus.ledger.replay.STATE_VERSION", 99)

    again = swarm.follower()

    assert again.applied == len(swarm.entries)
    assert list(again.timelines.ledger()) == list(swarm.one.timelines.ledger())


def test_a_snapshot_that_is_ahead_of_its_ledger_is_not_used(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:4])
    other = swarm.directory / "other"
    other.mkdir()
    shutil.copy(snapshot_path(swarm.one.store.path), other)

    assert swarm.follower("other").applied == 0


def test_a_ledger_can_start_from_a_snapshot_that_a_quorum_signed(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:4])
    swarm.go_on_to(2 * PERIOD + 10)
    source, genesis = swarm.one.store.path, swarm.harness.genesis
    (swarm.directory / "new").mkdir()
    store = SqliteLedger(swarm.directory / "new" / "ledger.sqlite", genesis)

    start_ledger_from_snapshot(source, store, [genesis])
    store.append(swarm.entries[2 * PERIOD :], 0)
    store.close()
    again = open_ledger(swarm.directory / "new" / "ledger.sqlite")
    replay = Replay(swarm.harness.new_state_machine())
    following = list(again.read_all(SnapshotKeeper(replay, again, period=PERIOD).start()))
    for entry in following:
        replay.apply(entry)

    assert following == swarm.entries[2 * PERIOD :]
    assert again.head == swarm.one.store.head
    assert replay.state() == swarm.one.replay.state()


@pytest.mark.parametrize("how", ["few voices", "another state", "torn", "another cluster's"])
def test_a_snapshot_not_signed_by_a_quorum_of_the_same_cluster_is_not_used(
    swarm: Swarm, how: str
) -> None:
    swarm.sum_up(*AGENTS[:4])
    source, genesis = swarm.one.store.path, swarm.harness.genesis
    if how == "another cluster's":
        genesis = ClusterHarness(name="other").genesis
    else:
        _harm(snapshot_path(source), how)
    store = SqliteLedger(swarm.directory / "new.sqlite", genesis)

    with capture_logs() as logs:
        start_ledger_from_snapshot(source, store, [genesis])

    assert store.head[0] == 0
    assert [line["event"] for line in logs] == ["snapshot_not_used"]


def test_a_truncated_ledger_cannot_be_used_without_its_snapshot(swarm: Swarm) -> None:
    swarm.sum_up(*AGENTS[:4])
    store = SqliteLedger(swarm.directory / "ledger.sqlite", swarm.harness.genesis)
    start_ledger_from_snapshot(swarm.one.store.path, store, [swarm.harness.genesis])
    snapshot_path(store.path).unlink()

    with pytest.raises(LedgerDamaged, match=r"Move both .* and the ledger away"):
        SnapshotKeeper(Replay(swarm.harness.new_state_machine()), store, period=PERIOD).start()


def test_entries_before_a_snapshot_move_to_archives(
    swarm: Swarm, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.consensus.ledger.archives.ENTRIES_PER_ARCHIVE", PERIOD // 2)
    swarm.sum_up(*AGENTS[:4])
    swarm.order()

    archive = swarm.one.store.path.with_suffix(".archive")
    assert len(list(archive.iterdir())) == 2
    assert list(swarm.one.store.read_all()) == swarm.entries
    assert swarm.follower().applied == 5


def test_a_full_disk_skips_the_snapshot_but_does_not_stop_progress(
    swarm: Swarm, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    with monkeypatch.context() as while_full, capture_logs() as logs:
        while_full.setattr("engine.consensus.ledger.snapshot_keeper.write_snapshot", full)
        swarm.sum_up(*AGENTS[:4])
        swarm.go_on_to(3 * PERIOD)
    assert [line["event"] for line in logs] == ["snapshot_not_kept"]
    assert swarm.one.keeper.kept == 0

    swarm.sum_up(*AGENTS[:4])
    assert swarm.one.keeper.kept == 3 * PERIOD


def test_no_snapshot_is_written_before_the_ledger_has_its_entries(swarm: Swarm) -> None:
    follower, behind = swarm.follower("two"), [*swarm.entries]
    swarm.sum_up(*AGENTS[:4])
    for entry in swarm.entries:
        follower.replay.apply(entry)
        follower.keeper.on_applied(entry.sequence_number)

    follower.keeper.settle()
    assert follower.keeper.kept == 0

    follower.store.append(behind, 0)
    follower.keeper.settle()
    assert follower.keeper.kept == 2 * PERIOD
