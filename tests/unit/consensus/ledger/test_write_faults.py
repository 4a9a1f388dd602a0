"""Each write to the ledger and the journals is made to fail in turn.

No data may be lost, and no in-memory head may be ahead of the disk.
"""

import asyncio
import shutil
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import pytest

from engine.agents.planning.vote.statement_log import StatementFile
from engine.consensus.effects import MinViewRecord
from engine.consensus.ledger.gaps import Gap, find_gap
from engine.consensus.ledger.integrity import ledger_damage
from engine.consensus.ledger.replay import Replay
from engine.consensus.ledger.snapshot_keeper import SnapshotKeeper, start_ledger_from_snapshot
from engine.consensus.ledger.sqlite import LedgerDamaged, SqliteLedger
from engine.consensus.vote_log import VoteLog
from engine.core.codec import Malformed
from engine.core.io.files import replace_file
from engine.core.process.disk_space import RetriedWrites
from engine.core.types import AutomationFrozen, CommandId, OutcomeKind
from engine.outputs.notify.delivery import DeliveredState, DeliveryAction
from engine.outputs.notify.engine_status import NotificationStage
from engine.outputs.notify.journal import DeliveryIntent
from engine.outputs.notify.journal import DeliveryJournal as NotifierJournal
from engine.remediation.actuator.authorization import ActionRequest
from engine.remediation.actuator.journal import ActionJournal as ActuatorJournal
from tests.cluster_harness import AGENTS, ClusterHarness, restart
from tests.disk_faults import DISK_FULL, FAULTS, Fault, FaultyDisk, faulty_disk
from tests.unit.consensus.ledger.chronicle import Chronicle
from tests.unit.consensus.ledger.test_follower_faults import with_gaps
from tests.unit.consensus.ledger.test_snapshot_keeper import PERIOD, Swarm
from tests.unit.consensus.test_runtime import Four
from tests.unit.remediation.actuator.fake_orchestrator import Machine, certify
from tests.until import until

WRITE_ERRORS = (OSError, sqlite3.OperationalError)
each_fault = pytest.mark.parametrize("fault", FAULTS, ids=str)


@pytest.fixture
def disk() -> Iterator[FaultyDisk]:
    with faulty_disk() as made:
        yield made


@pytest.fixture(scope="module")
def log(tmp_path_factory: pytest.TempPathFactory) -> Chronicle:
    return Chronicle(tmp_path_factory.mktemp("log"))


@pytest.fixture(scope="module")
def swarm(tmp_path_factory: pytest.TempPathFactory) -> Swarm:
    """Return a log whose last entry proves a snapshot, with two periods of older entries to archive."""
    made = Swarm(tmp_path_factory.mktemp("swarm"))
    made.go_on_to(3 * PERIOD)
    made.sum_up(*AGENTS[:4])
    return made


def succeeds(write: Callable[[], object]) -> bool:
    try:
        write()
    except WRITE_ERRORS:
        return False
    return True


def after_crash(path: Path) -> Path:
    """Return a copy of the file as a process that is killed now would leave it."""
    directory = path.parent.with_name(f"{path.parent.name}-crashed")
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(path.parent, directory, ignore=shutil.ignore_patterns("*-shm"))
    return directory / path.name


def new_file(tmp_path: Path, after: int, name: str = "ledger.sqlite") -> Path:
    (tmp_path / str(after)).mkdir()
    return tmp_path / str(after) / name


# --- the ledger, its archives and its snapshot ------------------------------------------------------


@each_fault
def test_the_head_of_a_ledger_matches_its_file(
    log: Chronicle, tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    """The first batch changes a key, the second ends the epoch, and the third starts the next."""
    batches = (log.entries[:2], log.entries[2:-1], log.entries[-1:])
    for after in disk.each_write():
        path = new_file(tmp_path, after)
        with closing(SqliteLedger(path, log.genesis)) as store:
            disk.fail(fault, after)
            appends = [partial(store.append, batch, 0) for batch in batches]
            for write in (*appends, store.sync, partial(store.keep_seal, log.seal())):
                if not succeeds(write):
                    disk.repair()
                    with closing(SqliteLedger(after_crash(path), log.genesis)) as stored:
                        assert store.head == stored.head
                        assert store.epochs.kept() == stored.epochs.kept()
                    write()
            disk.repair()
            with closing(SqliteLedger(after_crash(path), log.genesis)) as stored:
                assert list(stored.read_all()) == log.entries
                assert (stored.head, stored.seal) == (log.epochs.head, log.seal())
                assert stored.epochs.kept() == log.epochs.kept()


@each_fault
def test_a_gap_is_detached_wholly_or_not_at_all(
    log: Chronicle, tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    damaged = with_gaps(log, tmp_path / "damaged.sqlite", Gap(30, 40))
    for after in disk.each_write():
        path = shutil.copy(damaged, new_file(tmp_path, after))
        disk.fail(fault, after)
        with suppress(LedgerDamaged):
            SqliteLedger(path, log.genesis, detach_after_gap=True).close()
        disk.repair()

        with closing(SqliteLedger(path, log.genesis, detach_after_gap=True)) as store:
            assert (store.head[0], find_gap(path)) == (29, Gap(30, 40))
            assert all(store.next_detached(n).number == n for n in range(41, 50))  # type: ignore[union-attr]


@pytest.mark.parametrize(
    ("fault", "archives"), [(DISK_FULL, None), (FAULTS[1], 1)], ids=["engine-full", "agent-EIO"]
)
def test_snapshots_and_archives_lose_no_entry(
    swarm: Swarm,
    tmp_path: Path,
    disk: FaultyDisk,
    monkeypatch: pytest.MonkeyPatch,
    fault: Fault,
    archives: int | None,
) -> None:
    monkeypatch.setattr("engine.consensus.ledger.archives.ENTRIES_PER_ARCHIVE", PERIOD)
    genesis = swarm.harness.genesis

    def start(store: SqliteLedger) -> tuple[Replay, SnapshotKeeper]:
        replay = Replay(swarm.harness.new_state_machine())
        keeper = SnapshotKeeper(replay, store, period=PERIOD, archives=archives)
        for entry in store.read_all(keeper.start()):
            replay.apply(entry)
            keeper.on_applied(entry.sequence_number)
        return replay, keeper

    for after in disk.each_write():
        path = new_file(tmp_path, after)
        with closing(SqliteLedger(path, genesis)) as store:
            store.append(swarm.entries, 0)
            _, keeper = start(store)
            disk.fail(fault, after)
            keeper.settle()
            keeper.settle()
            disk.repair()

            with closing(SqliteLedger(after_crash(path), genesis)) as stored:
                replay, restarted = start(stored)
                assert restarted.kept >= keeper.kept
                assert replay.state() == swarm.one.replay.state()
                for _ in range(3):
                    restarted.settle()
                assert restarted.kept == 3 * PERIOD
                assert list(stored.read_all()) == swarm.entries[stored.begins[0] :]
                assert archives or ledger_damage(stored.path, genesis) == ""


@each_fault
def test_a_successor_takes_over_a_snapshot_after_a_failed_attempt(
    swarm: Swarm, tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    genesis = swarm.harness.genesis
    for after in disk.each_write():
        with closing(SqliteLedger(new_file(tmp_path, after), genesis)) as store:
            take_over = partial(start_ledger_from_snapshot, swarm.one.store.path, store, [genesis])
            disk.fail(fault, after)
            assert succeeds(take_over) == bool(store.head[0])
            disk.repair()
            take_over()

            keeper = SnapshotKeeper(Replay(swarm.harness.new_state_machine()), store, period=PERIOD)
            assert keeper.start() - 1 == store.head[0] == 3 * PERIOD


@pytest.mark.parametrize(
    "open_file",
    [lambda path: SqliteLedger(path, ClusterHarness().genesis), ActuatorJournal, NotifierJournal],
    ids=["ledger", "actuator", "notifier"],
)
def test_a_full_disk_is_not_reported_as_a_damaged_file(
    tmp_path: Path, disk: FaultyDisk, open_file: Callable[[Path], SqliteLedger]
) -> None:
    """The advice for a damaged file is to move or restore it, which would lose its content here."""
    path = tmp_path / "file.sqlite"
    open_file(path).close()
    disk.fail(DISK_FULL)

    with pytest.raises((LedgerDamaged, Malformed), match="keep the file"):
        open_file(path)

    disk.repair()
    open_file(path).close()


# --- agents ---------------------------------------------------------------------------------------


@each_fault
def test_the_vote_log_keeps_every_record_that_it_confirmed(
    tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    first, second, compacted, last = (MinViewRecord(view) for view in range(4))
    for after in disk.each_write():
        path = new_file(tmp_path, after, "votes")
        with closing(VoteLog(path)) as votes:
            disk.fail(fault, after)
            confirmed = [it for it in (first, second) if succeeds(partial(votes.append, [it]))]
            is_compacted = succeeds(partial(votes.replace, [compacted]))
            disk.repair()
            votes.append([last])

        with closing(VoteLog(path, may_begin=False)) as reopened:
            is_new = reopened.records == (compacted, last)
            assert is_new or (not is_compacted and reopened.records == (*confirmed, last))


@each_fault
def test_the_statement_log_keeps_every_statement_that_it_confirmed(
    tmp_path: Path, disk: FaultyDisk, monkeypatch: pytest.MonkeyPatch, fault: Fault
) -> None:
    """The file is compacted at the fifth statement. The sixth is written after the disk is repaired."""
    monkeypatch.setattr("engine.agents.planning.vote.statement_log.MAX_KEPT", 2)
    statements = {name: AutomationFrozen(CommandId(name)) for name in "abcdef"}
    for after in disk.each_write():
        path = new_file(tmp_path, after, "spoken")
        with closing(StatementFile(path)) as kept:
            disk.fail(fault, after)
            for name, statement in statements.items():
                if name == "f":
                    disk.repair()
                is_confirmed = succeeds(partial(kept.remember, name, statement))
                # An agent sends every statement that it can recall.
                assert is_confirmed == (kept.recall(name) is not None)

        with closing(StatementFile(path)) as reopened:
            assert [*map(reopened.recall, statements)] == [*map(kept.recall, statements)]


@pytest.mark.parametrize("fault", FAULTS[:2], ids=str)
async def test_replicas_agree_on_one_ledger_after_any_failed_write(
    tmp_path: Path, disk: FaultyDisk, monkeypatch: pytest.MonkeyPatch, fault: Fault
) -> None:
    """An agent waits while the disk is full. On an I/O error it exits, and the test restarts it as its supervisor would."""
    monkeypatch.setattr("engine.core.process.disk_space.POLL_INTERVAL_S", 0.01)
    four = Four(tmp_path)
    for agent in four.members.ids:
        four.start(agent)
    submitter = four.submitter()
    exits = 0

    def heads() -> set[int]:
        return {store.head[0] for store in four.stores.values()}

    def supervise(decision: asyncio.Task[int]) -> bool:
        nonlocal exits
        if disk.failures:
            disk.repair()
        for agent, task in list(four.tasks.items()):
            if task.done():
                assert isinstance(task.exception(), WRITE_ERRORS)
                exits += 1
                four.stores[agent].close()
                four.start(agent)
        return decision.done() and len(heads()) == 1 and min(heads()) >= decision.result()

    try:
        for after in disk.each_write():
            disk.fail(fault, after)
            decision = asyncio.create_task(
                submitter.submit([AutomationFrozen(CommandId(str(after)))])
            )
            await until(partial(supervise, decision), 120)
    finally:
        for agent in list(four.tasks):
            await four.stop(agent)
        await four.bus.close()

    assert bool(exits) == (fault != DISK_FULL)
    for store in four.stores.values():
        with closing(SqliteLedger(store.path, store.genesis)) as stored:
            frames = [frame for entry in stored.read_all() for frame in entry.batch]
            assert len(frames) == len(set(frames)) == after + 1
            assert stored.head == four.stores[four.members.ids[0]].head


# --- the actuator ---------------------------------------------------------------------------------


@each_fault
async def test_the_actuator_acts_once_and_reports_it(
    tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    """The actuator exits when its journal fails. Agents resend the request after its restart."""
    harness = ClusterHarness()
    order = ActionRequest(certify(harness, restart()))
    for after in disk.each_write():
        machine = Machine(new_file(tmp_path, after), harness)
        disk.fail(fault, after)
        with suppress(sqlite3.OperationalError):
            await machine.execute(order)
        disk.repair()
        with closing(machine.journal):
            machine.path = after_crash(machine.path)
        await machine.restart()
        await machine.execute(order)

        assert len(machine.shop.effects) == 1
        assert set(machine.log.outcomes) == {("StepExecuted", 0, OutcomeKind.DONE)}
        assert machine.journal.unsettled() == []
        machine.journal.close()


@each_fault
def test_a_freeze_takes_effect_at_once_and_is_stored_when_the_disk_allows(
    tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    for after in disk.each_write():
        path = new_file(tmp_path, after)
        with closing(ActuatorJournal(path)) as journal:
            disk.fail(fault, after)
            assert journal.freeze(1, b"digest", b"signed")
            assert journal.frozen
            disk.repair()

            assert journal.freeze_state == (True, 1, b"signed")
            with closing(ActuatorJournal(after_crash(path))) as stored:
                assert stored.freeze_state == journal.freeze_state
                assert stored.unfreeze(2)
                assert not stored.freeze(1, b"digest")


@each_fault
def test_an_unfreeze_takes_effect_only_once_it_is_stored(
    tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    for after in disk.each_write():
        path = new_file(tmp_path, after)
        with closing(ActuatorJournal(path)) as journal:
            disk.fail(fault, after)
            journal.freeze(1, b"digest")
            is_unfrozen = succeeds(partial(journal.unfreeze, 2))
            disk.repair()

            assert journal.frozen != is_unfrozen
            with closing(ActuatorJournal(after_crash(path))) as stored:
                assert stored.frozen != is_unfrozen


# --- the notifier ---------------------------------------------------------------------------------


@each_fault
def test_the_notifier_continues_and_stores_its_journal_once_it_can(
    tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    """A receipt that is never stored would page somebody a second time after a restart."""
    intent, receipt = (
        DeliveryIntent(DeliveryAction.OPEN, 1, "digest"),
        DeliveredState(NotificationStage.PEOPLE, number=1),
    )
    for after in disk.each_write():
        path = new_file(tmp_path, after)
        with closing(NotifierJournal(path)) as journal:
            disk.fail(fault, after)
            journal.keep(b"state")
            journal.intend("pager", "sent", intent)
            journal.receive("pager", "sent", receipt)
            journal.intend("pager", "pending", intent)
            journal.keep_sheet("sent", b"page")
            assert journal.delivery_state("pager", "sent") == (receipt, None)
            disk.repair()
            journal.keep(b"state")  # The notifier calls this at every step.

            with closing(NotifierJournal(after_crash(path))) as stored:
                assert (stored.state, stored.sheet("sent")) == (b"state", b"page")
                assert stored.delivery_state("pager", "sent") == (receipt, None)
                assert stored.delivery_state("pager", "pending") == (None, intent)


# --- files that the engine derives from entries -----------------------------------------------------


async def test_the_newest_failed_write_of_a_file_is_repeated(
    tmp_path: Path, disk: FaultyDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.core.process.disk_space.POLL_INTERVAL_S", 0.001)
    path, writes = tmp_path / "charters.json", RetriedWrites()
    retrying = asyncio.create_task(writes.run())
    disk.fail(DISK_FULL)

    for content in ("older", "newer"):
        writes.write("charters", partial(replace_file, path, content))
    await until(lambda: disk.failures > 2)
    disk.repair()
    await until(path.exists)

    retrying.cancel()
    assert path.read_text() == "newer"
