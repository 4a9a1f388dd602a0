"""The engine's follower with a failing disk, and with a gap in its stored ledger."""

import asyncio
import sqlite3
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from engine.consensus.announce import EntryAnnouncement
from engine.consensus.ledger.follower import LedgerFollower
from engine.consensus.ledger.gaps import Gap, find_gap
from engine.consensus.ledger.reading import open_database
from engine.consensus.ledger.sqlite import LedgerDamaged, SqliteLedger, open_ledger
from engine.consensus.messages import ReplicaStatusMessage
from engine.consensus.serving import EntryServer
from engine.core.clock import SystemClock
from engine.core.codec import Malformed, encode
from engine.core.types import LedgerEntry
from tests.cluster_harness import AGENTS, VERIFIER
from tests.disk_faults import FAULTS, Fault, FaultyDisk, faulty_disk
from tests.memory_bus import MemoryBus
from tests.unit.consensus.ledger.chronicle import Chronicle
from tests.until import until


@pytest.fixture(autouse=True)
def short_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engine.consensus.ledger.follower.POLL_INTERVAL_S", 0.001)


@pytest.fixture
def disk() -> Iterator[FaultyDisk]:
    with faulty_disk() as made:
        yield made


@pytest.fixture(scope="module")
def log(tmp_path_factory: pytest.TempPathFactory) -> Chronicle:
    """Return a log whose entry 1 is a key change and whose last entry starts the new epoch."""
    return Chronicle(tmp_path_factory.mktemp("log"))


class Cluster:
    """A follower, and agents that report their heads and serve a whole ledger."""

    def __init__(self, log: Chronicle, path: Path) -> None:
        self.log, self.path, self.bus = log, path, MemoryBus()
        self.store = SqliteLedger(path, log.genesis, detach_after_gap=True)
        self.agents_ledger = SqliteLedger(Path(":memory:"), log.genesis)
        self.agents_ledger.append(log.entries, 0)
        self.is_serving = True
        self.delivered: list[LedgerEntry] = []
        self.receipts_ms: list[int] = []
        self.follower = LedgerFollower(
            self.bus, log.genesis, VERIFIER, self.store, SystemClock(), self._deliver
        )

    def _deliver(self, entry: LedgerEntry, _received_ns: int) -> None:
        self.delivered.append(entry)
        self.receipts_ms.append(self.follower.received_ms)

    async def announce(self, entries: Sequence[LedgerEntry]) -> None:
        for entry in entries:
            await self.bus.publish(f"ledger.{AGENTS[0]}", encode(EntryAnnouncement(entry, b"")))

    async def serve(self) -> None:
        requests: list[bytes] = []
        await self.bus.subscribe("fetch.*", lambda _subject, payload: requests.append(payload))
        head = self.log.epochs.head
        statuses = [
            ReplicaStatusMessage(self.log.genesis.cluster, 1, it, 0, True, *head, 0)
            for it in range(4)
        ]
        packets = [bytes(8) + self.log.sign(it.replica, it) for it in statuses]
        while True:
            for agent, packet in zip(AGENTS, packets, strict=False):
                await self.bus.publish(f"head.{agent}", packet)
                if requests and self.is_serving:
                    await EntryServer(agent, self.bus, self.agents_ledger).announce_again(
                        requests[-1]
                    )
            requests.clear()
            await asyncio.sleep(0.005)

    async def assert_complete(self) -> None:
        follower = self.follower
        await until(lambda: follower.is_complete and follower.sealed)
        assert follower.fault is None
        assert list(open_database(self.path).whole().entries) == self.log.entries
        with closing(open_ledger(self.path)) as reopened:
            assert reopened.epochs.kept() == self.log.epochs.kept()


@asynccontextmanager
async def running(log: Chronicle, path: Path, *, serve: bool = True) -> AsyncGenerator[Cluster]:
    cluster = Cluster(log, path)
    tasks = [asyncio.create_task(cluster.follower.run())]
    if serve:
        tasks.append(asyncio.create_task(cluster.serve()))
    await asyncio.sleep(0)  # Both tasks subscribe in their first step.
    try:
        yield cluster
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
        cluster.store.close()
        cluster.agents_ledger.close()
    assert all(task.cancelled() for task in tasks)


def stored_head(path: Path) -> int:
    with closing(sqlite3.connect(path)) as database:
        return int(database.execute("SELECT count(*) FROM entries").fetchone()[0])


def with_gaps(log: Chronicle, path: Path, *gaps: Gap) -> Path:
    """Write the ledger as release 7098983c left it after failed writes. Entry n was received at n seconds."""
    with closing(SqliteLedger(path, log.genesis)) as store:
        for entry in log.entries:
            store.append([entry], entry.sequence_number, 1_000 * entry.sequence_number)
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        database.executemany("DELETE FROM entries WHERE sequence_number BETWEEN ? AND ?", gaps)
    return path


async def test_entries_reach_the_engine_while_sqlite_is_full_and_are_stored_later(
    log: Chronicle, tmp_path: Path
) -> None:
    async with running(log, tmp_path / "ledger.sqlite") as it:
        # SQLite raises this limit to the current size of the database.
        it.store._database.execute("PRAGMA max_page_count = 1")
        await until(lambda: it.follower.fault and it.delivered == log.entries)

        assert it.store.head[0] == it.follower.executed == stored_head(it.path) < len(log.entries)
        assert it.follower.fault is not None
        assert "disk is full" in it.follower.fault.why
        assert not it.follower.is_complete

        it.store._database.execute("PRAGMA max_page_count = 100000")
        await it.assert_complete()
        assert it.delivered == log.entries
        assert [ms for _, ms in it.store.read_stamped()] == it.receipts_ms


@pytest.mark.parametrize("fault", FAULTS, ids=str)
async def test_no_failed_write_loses_or_repeats_an_entry(
    log: Chronicle, tmp_path: Path, disk: FaultyDisk, fault: Fault
) -> None:
    """Of the last three entries, one is within an epoch, one ends it, and one starts the next."""
    for after in disk.each_write():
        path = tmp_path / f"{after}.sqlite"
        with closing(SqliteLedger(path, log.genesis)) as store:
            store.append(log.entries[:-3], 0)
        async with running(log, path) as it:
            disk.fail(fault, after)
            await until(lambda: len(it.delivered) == 3 and (disk.failures or it.follower.sealed))
            disk.repair()

            assert it.store.head[0] == stored_head(path)
            await it.assert_complete()
            assert it.delivered == log.entries[-3:]


async def test_a_follower_with_a_full_buffer_reports_it_and_fetches_the_rest_later(
    log: Chronicle, tmp_path: Path, disk: FaultyDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.consensus.ledger.follower.MAX_UNSAVED_BYTES", 4_000)
    async with running(log, tmp_path / "ledger.sqlite") as it:
        disk.fail()
        await until(lambda: it.follower.fault)

        assert 0 < len(it.delivered) < 10
        assert it.follower.fault is not None
        assert "stopped receiving entries" in it.follower.fault.why

        disk.repair()
        await it.assert_complete()
        assert it.delivered == log.entries


async def test_a_follower_that_gets_no_entries_reports_a_fault(
    log: Chronicle, tmp_path: Path
) -> None:
    async with running(log, tmp_path / "ledger.sqlite") as it:
        it.is_serving = False
        await until(lambda: it.follower.fault)
        assert not it.follower.is_complete

        it.is_serving = True
        await it.assert_complete()


@pytest.mark.parametrize(
    "gaps", [(Gap(10, 20),), (Gap(1, 1),), (Gap(3, 3), Gap(40, 48))], ids=["one", "first", "two"]
)
async def test_gaps_of_an_earlier_release_are_filled_and_receipt_times_are_kept(
    log: Chronicle, tmp_path: Path, gaps: tuple[Gap, ...]
) -> None:
    path = with_gaps(log, tmp_path / "ledger.sqlite", *gaps)
    assert find_gap(path) == gaps[0]

    async with running(log, path) as it:
        await it.assert_complete()

        assert it.delivered == log.entries[gaps[0].first - 1 :]
        due = {n: gap.last + 1 for gap in gaps for n in range(gap.first, gap.last + 1)}
        expected = [1_000 * due.get(n, n) for n in range(1, len(log.entries) + 1)]
        assert [ms for _, ms in it.store.read_stamped()] == expected
        assert it.receipts_ms == expected[gaps[0].first - 1 :]
    assert find_gap(path) is None


async def test_a_gap_that_no_agent_fills_is_reported_and_survives_a_restart(
    log: Chronicle, tmp_path: Path
) -> None:
    path = with_gaps(log, tmp_path / "ledger.sqlite", Gap(10, 20))

    async with running(log, path, serve=False) as it:
        forged = log.entry(12, 0, voters=(0, 1))
        await it.announce([*log.entries[9:11], forged])
        await until(lambda: it.follower.fault and len(it.delivered) == 2)

        assert it.follower.fault is not None
        assert "entries 12 to 20 are missing" in it.follower.fault.why
    assert find_gap(path) == Gap(12, 20)
    with pytest.raises(Malformed, match="entries 12 to 20 are missing"):
        open_database(path).whole()

    async with running(log, path) as it:
        await it.assert_complete()


async def test_a_forged_entry_after_a_gap_is_replaced_by_the_agents_copy(
    log: Chronicle, tmp_path: Path
) -> None:
    path = with_gaps(log, tmp_path / "ledger.sqlite", Gap(10, 20))
    with closing(sqlite3.connect(path, isolation_level=None)) as database:
        forged = encode(log.entry(21, 0, voters=(0, 1)))
        database.execute("UPDATE entries SET entry = ? WHERE sequence_number = 21", (forged,))

    async with running(log, path, serve=False) as it:
        await it.announce(log.entries[9:20])
        await until(lambda: it.follower.fault and "entry 21 is" in it.follower.fault.why)
        await it.announce(log.entries[20:21])
        await until(lambda: it.store.head == log.epochs.head)

    assert list(open_database(path).whole().entries) == log.entries


def test_only_the_writer_may_open_a_ledger_with_a_gap(log: Chronicle, tmp_path: Path) -> None:
    path = with_gaps(log, tmp_path / "ledger.sqlite", Gap(10, 20))

    with pytest.raises(LedgerDamaged):
        open_ledger(path)

    assert stored_head(path) == len(log.entries) - 11


async def test_a_follower_catches_up_until_its_last_entry_and_again_after_a_pause(
    log: Chronicle, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running(log, tmp_path / "ledger.sqlite") as it:
        it.is_serving = False
        for entry in log.entries[:-1]:
            await it.announce([entry])
            await until(lambda entry=entry: entry in it.delivered)
            assert it.follower.is_catching_up

        it.is_serving = True
        await until(lambda: not it.follower.is_catching_up)
        assert it.delivered == log.entries

        monkeypatch.setattr("engine.consensus.ledger.follower.SILENCE_NS", 0)
        await until(lambda: it.follower.is_catching_up)
