"""Replicas, a submitter and a follower on the in-memory bus, with real keys and files."""

import asyncio
import errno
import os
from collections.abc import AsyncGenerator, Sequence
from pathlib import Path

import pytest

from engine.consensus.announce import EntryAnnouncement, LedgerFetch
from engine.consensus.client import MAX_WAITING, Overloaded, Submitter
from engine.consensus.clients import ClientTable
from engine.consensus.cluster.epoch_changes import EpochChanges
from engine.consensus.cluster.epoch_config import claim
from engine.consensus.cluster.genesis import Genesis
from engine.consensus.effects import AnyRecord, EpochStartProof
from engine.consensus.ledger.follower import LedgerFollower
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.ledger.verify import verify_ledger
from engine.consensus.messages import Checkpoint, OrderedReply, ProposalPacket
from engine.consensus.runtime import BUSY_TICK_S, ApplicationState, ReplicaRuntime
from engine.consensus.serving import MAX_RESPONSES_PER_TICK
from engine.consensus.settings import ConsensusSettings
from engine.consensus.vote_log import VoteLog
from engine.core.clock import SystemClock
from engine.core.codec import decode, encode
from engine.core.io.files import MIN_FREE_BYTES
from engine.core.process.disk_space import DiskSpaceGuard
from engine.core.process.scheduler import current_scheduler
from engine.core.signing import Domain, Verifier
from engine.core.types import (
    AgentId,
    AgentKeyReplaced,
    AutomationFrozen,
    CommandId,
    LedgerEntry,
    Signed,
    Submission,
    TraceEvent,
)
from lab.simulator.members import OPERATOR, Members
from tests.forgery import with_forged_signature
from tests.memory_bus import MemoryBus
from tests.unit.consensus.one import One
from tests.unit.consensus.speaking import Speaker
from tests.until import until


class Four:
    """Four replicas on one bus."""

    def __init__(self, directory: Path) -> None:
        self.bus = MemoryBus()
        self.members = Members(4, 1)
        self.clock = SystemClock()
        self.trace: list[TraceEvent] = []
        self.executed: list[int] = []
        self.runtimes: dict[AgentId, ReplicaRuntime] = {}
        self.stores: dict[AgentId, SqliteLedger] = {}
        self.tasks: dict[AgentId, asyncio.Task[None]] = {}
        self.directory = directory

    def start(self, agent: AgentId) -> None:
        genesis = self.members.genesis
        store = SqliteLedger(self.directory / f"{agent}.sqlite", genesis)
        self.stores[agent] = store
        self.runtimes[agent] = ReplicaRuntime.open(
            agent=agent, genesis=genesis, signer=self.members.signers[agent],
            verifier=self.members.verifier, bus=self.bus, store=store,
            votes=self.directory / f"{agent}.votes", clock=self.clock,
            on_execute=lambda entry: self.executed.append(entry.sequence_number),
            on_trace=self.trace.append,
        )  # fmt: skip
        self.tasks[agent] = asyncio.create_task(self.runtimes[agent].run())

    async def stop(self, agent: AgentId) -> None:
        self.tasks[agent].cancel()
        await asyncio.gather(self.tasks.pop(agent), return_exceptions=True)
        self.stores[agent].close()

    def submitter(self) -> Submitter:
        members = self.members
        return Submitter(
            self.bus, members.operator, OPERATOR, members.genesis, members.verifier, self.clock
        )


@pytest.fixture
async def four(tmp_path: Path) -> AsyncGenerator[Four]:
    made = Four(tmp_path)
    for agent in made.members.ids:
        made.start(agent)
    yield made
    for agent in list(made.tasks):
        await made.stop(agent)
    await made.bus.close()


def _freeze(name: str) -> list[AutomationFrozen]:
    return [AutomationFrozen(CommandId(name))]


async def test_what_is_submitted_gets_one_number_everywhere(four: Four) -> None:
    submitter = four.submitter()

    async with asyncio.timeout(10):
        numbers = await asyncio.gather(*(submitter.submit(_freeze(f"{n}")) for n in range(20)))

    await until(lambda: len({store.head for store in four.stores.values()}) == 1)
    assert max(numbers) == next(iter(four.stores.values())).head[0]
    await until(lambda: all(it.ready and it.phase == "idle" for it in four.runtimes.values()))


async def test_every_message_is_traced_with_send_and_receive_timestamps(four: Four) -> None:
    async with asyncio.timeout(10):
        await four.submitter().submit(_freeze("x"))

    await until(lambda: {"pre-prepare", "prepare", "commit"} <= {it.kind for it in four.trace})
    votes = [it for it in four.trace if it.kind == "commit"]
    assert all(0 < it.sent_ns <= it.received_ns for it in votes)
    assert all(it.sender != it.receiver and len(it.digest) == 8 for it in votes)


async def test_a_restarted_replica_resumes_where_it_stopped(four: Four) -> None:
    submitter = four.submitter()
    late = four.members.ids[3]
    async with asyncio.timeout(10):
        await submitter.submit(_freeze("before"))
        await four.stop(late)
        for name in ("one", "two", "three"):
            await submitter.submit(_freeze(name))
        four.start(late)

        await until(lambda: four.stores[late].head == four.stores[four.members.ids[0]].head)
        caught_up = four.stores[late].head[0]
        await submitter.submit(_freeze("after"))
        await until(lambda: four.stores[late].head[0] > caught_up)


async def test_a_submission_can_be_passed_to_a_replica_directly(four: Four) -> None:
    four.runtimes[four.members.ids[2]].submit(four.members.submission(1))

    await until(lambda: all(store.head[0] == 1 for store in four.stores.values()))


async def test_a_follower_that_comes_late_fetches_everything_and_is_sealed(four: Four) -> None:
    members, followed = four.members, list[LedgerEntry]()
    async with asyncio.timeout(10):
        for name in range(5):
            await four.submitter().submit(_freeze(f"{name}"))
    store = SqliteLedger(four.directory / "engine.sqlite", members.genesis)
    follower = LedgerFollower(
        four.bus, members.genesis, members.verifier, store, four.clock,
        lambda entry, _ns: followed.append(entry),
    )  # fmt: skip
    following = asyncio.create_task(follower.run())

    await until(lambda: follower.sealed and store.head[0] == 5)

    following.cancel()
    assert [entry.sequence_number for entry in followed] == [1, 2, 3, 4, 5]
    keys = members.genesis.author_keys()
    assert verify_ledger(members.genesis, followed, store.seal, keys, members.verifier).sealed


async def test_a_follower_accepts_no_entry_without_a_valid_proof(tmp_path: Path) -> None:
    bus, speaker = MemoryBus(), Speaker(4, 1)
    store = SqliteLedger(tmp_path / "engine.sqlite", speaker.genesis)
    taken: list[LedgerEntry] = []
    follower = LedgerFollower(
        bus, speaker.genesis, speaker.members.verifier, store, SystemClock(),
        lambda entry, _ns: taken.append(entry),
    )  # fmt: skip
    following = asyncio.create_task(follower.run())
    submission = speaker.members.submission(1)
    await until(lambda: len(bus._subscriptions) == 8)

    await bus.publish("ledger.agent-0", b"garbage")
    await bus.publish("ledger.agent-0", encode(EntryAnnouncement(speaker.entry(1, voters=2), b"")))
    await bus.publish("head.agent-0", b"garbage of some length")
    await bus.publish(
        "ledger.agent-1", encode(EntryAnnouncement(speaker.entry(2, submission), b""))
    )
    await bus.publish("ledger.agent-1", encode(EntryAnnouncement(speaker.entry(1), b"")))

    await until(lambda: len(taken) == 2)
    assert [entry.batch for entry in taken] == [(), (submission,)]
    following.cancel()
    await bus.close()


async def test_agents_answer_followers_only_within_limits(four: Four) -> None:
    async with asyncio.timeout(10):
        await four.submitter().submit(_freeze("x"))
    announced: list[bytes] = []

    def on_message(_subject: str, payload: bytes) -> None:
        announced.append(payload)

    agent = four.members.ids[0]
    await four.bus.subscribe(f"ledger.{agent}", on_message)
    for payload in (b"garbage", encode(LedgerFetch(agent, 0, 5)), encode(LedgerFetch(agent, 9, 5))):
        await four.bus.publish("fetch.engine", payload)
    for _ in range(50):
        await four.bus.publish("fetch.engine", encode(LedgerFetch(agent, 1, 5)))

    await until(lambda: announced)
    assert len(announced) < 10


async def test_an_idle_replica_keeps_its_limit_on_fetches(four: Four) -> None:
    await four.submitter().submit(_freeze("x"))
    await until(lambda: all(it.ready and it.phase == "idle" for it in four.runtimes.values()))
    agent, announced, loop = four.members.ids[0], list[bytes](), asyncio.get_running_loop()
    await four.bus.subscribe(f"ledger.{agent}", lambda _, payload: announced.append(payload))
    current_scheduler().allow_idle(0)

    started_s = loop.time()
    for _ in range(200):
        await four.bus.publish("fetch.engine", encode(LedgerFetch(agent, 1, 1)))
        await asyncio.sleep(0.001)

    ticks = 2 + (loop.time() - started_s) / BUSY_TICK_S
    assert 0 < len(announced) <= ticks * MAX_RESPONSES_PER_TICK


async def test_one_byzantine_replica_cannot_fake_a_confirmation_to_an_author(
    tmp_path: Path,
) -> None:
    speaker, bus = Speaker(4, 1), MemoryBus()
    submitter = Submitter(
        bus, speaker.members.operator, OPERATOR, speaker.genesis, speaker.members.verifier,
        SystemClock(),
    )  # fmt: skip
    sent = asyncio.create_task(submitter.submit(_freeze("x")))
    await until(lambda: submitter._in_flight)
    counter = next(iter(submitter._in_flight))

    def notice(by: int, number: int) -> bytes:
        return speaker.sign(OrderedReply(*speaker.head, by, number, ((OPERATOR, counter),)))

    for frame in (
        notice(0, 7),
        notice(0, 7),
        with_forged_signature(notice(1, 9)),
        notice(1, 8),
        b"x",
    ):
        await bus.publish("ordered.agent-0", frame)
    await until(lambda: len(submitter._in_flight[counter].sequence_by_replica) == 2)
    assert not sent.done()

    await bus.publish("ordered.agent-2", notice(2, 7))
    assert await sent == 7
    await bus.close()


async def test_an_author_that_exceeds_the_submission_limits_gets_an_error() -> None:
    speaker, bus = Speaker(4, 1), MemoryBus()
    submitter = Submitter(
        bus, speaker.members.operator, OPERATOR, speaker.genesis, speaker.members.verifier,
        SystemClock(),
    )  # fmt: skip
    waiting = [asyncio.create_task(submitter.submit(_freeze("x"))) for _ in range(MAX_WAITING)]
    await until(lambda: submitter._waiting == MAX_WAITING)

    with pytest.raises(Overloaded):
        await submitter.submit(_freeze("one too many"))

    for task in waiting:
        task.cancel()
    await asyncio.gather(*waiting, return_exceptions=True)
    await bus.close()


async def test_an_author_switches_to_the_new_epoch_once_an_old_quorum_proves_it() -> None:
    speaker, bus, members = Speaker(4, 1), MemoryBus(), Members(4, 1)
    changes = EpochChanges(speaker.genesis, members.verifier, 64)
    _, key = members.successor(members.ids[3], 1)
    order = AgentKeyReplaced(
        CommandId("r"), members.ids[3], key.public_key,
        claim(members.ids[3], speaker.genesis, key),
    )  # fmt: skip
    assert changes.order(1, OPERATOR, 0, order) == ""
    epoch_config = changes.build_next_config(bytes(32))
    votes = [speaker.sign(Checkpoint(*speaker.head, it, *epoch_config.base)) for it in range(3)]
    received_epochs: list[int] = []

    def on_message(_subject: str, payload: bytes) -> None:
        received_epochs.append(decode(decode(payload, Signed).payload, Submission).epoch)

    await bus.subscribe(f"submit.{OPERATOR}", on_message)
    submitter = Submitter(
        bus, members.operator, OPERATOR, speaker.genesis, members.verifier, SystemClock()
    )
    started_epochs: list[int] = []
    submitter.on_epoch_start = lambda began: started_epochs.append(began.epoch_config.epoch)
    sent = asyncio.create_task(submitter.submit(_freeze("x")))
    await until(lambda: received_epochs)

    for proof in (votes[:2], votes):
        await bus.publish("ordered.agent-0", encode(EpochStartProof(epoch_config, tuple(proof))))
    await until(lambda: 1 in received_epochs)

    assert started_epochs == [1]
    assert sorted(set(received_epochs)) == [0, 1]
    sent.cancel()
    await asyncio.gather(sent, return_exceptions=True)
    await bus.close()


class Diary(SqliteLedger):
    """A ledger that records how far it was synced and how far it was appended."""

    def __init__(self, path: Path, genesis: Genesis) -> None:
        super().__init__(path, genesis)
        self.synced: list[int] = []

    def sync(self) -> None:
        super().sync()
        self.synced.append(self.head[0])


async def test_votes_are_discarded_only_after_their_entries_are_synced(
    tmp_path: Path,
) -> None:
    """An unsynced entry can be lost in a power failure, but its votes cannot."""
    members, clock, bus = Members(4, 1), SystemClock(), MemoryBus()
    diaries, tasks = list[Diary](), list[asyncio.Task[None]]()
    for agent in members.ids:
        diary = Diary(tmp_path / f"{agent}.sqlite", members.genesis)
        runtime = ReplicaRuntime.open(
            agent=agent, genesis=members.genesis, signer=members.signers[agent],
            verifier=members.verifier, bus=bus, store=diary, votes=tmp_path / f"{agent}.votes",
            clock=clock, settings=ConsensusSettings(checkpoint_period=4),
        )  # fmt: skip
        diaries.append(diary)
        tasks.append(asyncio.create_task(runtime.run()))
    submitter = Submitter(bus, members.operator, OPERATOR, members.genesis, members.verifier, clock)

    async with asyncio.timeout(10):
        for number in range(5):
            await submitter.submit(_freeze(f"{number}"))
        await until(lambda: all(diary.synced for diary in diaries))

    assert all(diary.synced[0] >= 4 for diary in diaries)
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def test_a_vote_is_on_disk_before_an_entry_that_depends_on_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In one round, an older entry is decided, then a vote is cast, then a newer entry is decided."""
    one = One(tmp_path)
    it, append = one.speaker, one.store.append
    batches = [(it.members.submission(number),) for number in (1, 2)]
    first, second = (it.digest(batch) for batch in batches)
    appended: list[int] = []

    def checked(entries: Sequence[LedgerEntry], received_ns: int) -> None:
        written = one.votes.read_bytes()
        for entry in entries:
            own = it.commit(1, 0, entry.sequence_number, it.digest(entry.batch))
            assert own in entry.commits, "the others alone are no quorum"
            assert own in written, (
                f"entry {entry.sequence_number} holds a vote that can be forgotten"
            )
        appended.append(len(entries))
        append(entries, received_ns)

    monkeypatch.setattr(one.store, "append", checked)
    await one.listening()
    for number, batch in enumerate(batches, 1):
        header = it.pre_prepare(0, number, it.digest(batch))
        await one.receive(0, encode(ProposalPacket(header, batch)))
    for by in (2, 3):
        await one.receive(by, it.prepare(by, 0, 1, first))
    await until(lambda: one.runtime.phase == "prepared")

    for by in (0, 2, 3):
        await one.receive(by, it.commit(by, 0, 1, first))
        if by:
            await one.receive(by, it.prepare(by, 0, 2, second))
        await one.receive(by, it.commit(by, 0, 2, second))

    await until(lambda: one.task.done() or one.store.head[0] == 2)
    if one.task.done():
        one.task.result()
    assert appended == [2], "both in one round, or nothing is shown"
    await one.close()


class Counting:
    """A verifier that counts its calls."""

    def __init__(self, verifier: Verifier) -> None:
        self._verifier = verifier
        self.call_count = 0

    def verify(self, public_key: bytes, domain: Domain, payload: bytes, signature: bytes) -> bool:
        self.call_count += 1
        return self._verifier.verify(public_key, domain, payload, signature)


async def test_an_author_verifies_only_as_many_confirmations_as_it_needs(four: Four) -> None:
    members, verifier = four.members, Counting(four.members.verifier)
    submitter = Submitter(
        four.bus, members.operator, OPERATOR, members.genesis, verifier, four.clock
    )

    async with asyncio.timeout(10):
        await submitter.submit(_freeze("x"))
    await until(lambda: all(store.head[0] == 1 for store in four.stores.values()))

    assert verifier.call_count == 2


async def test_voting_pauses_while_the_disk_is_full_and_then_resumes(
    four: Four, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The failed write leaves no partial data, and no restart is needed."""
    free = [0]
    monkeypatch.setattr("engine.core.process.disk_space.POLL_INTERVAL_S", 0.01)
    for runtime in four.runtimes.values():
        monkeypatch.setattr(runtime, "_room", DiskSpaceGuard(four.directory, lambda _: free[0]))
    append = VoteLog.append

    def without_a_reserve(votes: VoteLog, records: Sequence[AnyRecord]) -> None:
        if not free[0]:
            raise OSError(errno.ENOSPC, "No space left on device")
        append(votes, records)

    monkeypatch.setattr(VoteLog, "append", without_a_reserve)

    submitted = asyncio.create_task(four.submitter().submit(_freeze("x")))

    await until(lambda: not all(vars(it)["_room"].is_there for it in four.runtimes.values()))
    assert not all(runtime.ready for runtime in four.runtimes.values())
    assert {store.head[0] for store in four.stores.values()} == {0}
    free[0] = MIN_FREE_BYTES
    async with asyncio.timeout(20):
        assert await submitted == 1
    await until(lambda: all(runtime.ready for runtime in four.runtimes.values()))


async def test_a_vote_that_fails_on_a_full_disk_is_written_once_there_is_space(
    four: Four, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A quota gives no advance warning, so the write itself fails partway through."""
    fails = [3]
    write = os.write

    def short_of_room(file: int, data: bytes) -> int:
        if fails[0] and len(data) > 100:
            fails[0] -= 1
            write(file, data[:50])
            raise OSError(errno.EDQUOT, "Disk quota exceeded")
        return write(file, data)

    monkeypatch.setattr("engine.core.process.disk_space.POLL_INTERVAL_S", 0.01)
    monkeypatch.setattr("engine.consensus.vote_log.os.write", short_of_room)
    async with asyncio.timeout(20):
        await four.submitter().submit(_freeze("x"))
        await until(lambda: {store.head[0] for store in four.stores.values()} == {1})

    assert fails == [0]
    for agent in four.members.ids:
        await four.stop(agent)
        votes = VoteLog(four.directory / f"{agent}.votes", may_begin=False)
        votes.close()
        assert votes.records


async def test_a_replica_does_not_reread_a_ledger_whose_authors_and_epochs_are_known(
    tmp_path: Path,
) -> None:
    speaker = Speaker()
    store = SqliteLedger(tmp_path / "ledger", speaker.genesis)
    entries = [speaker.entry(n, speaker.members.submission(n)) for n in range(1, 4)]
    store.append(entries, 0)
    clients = ClientTable()
    for entry in entries:
        clients.note(entry)
    known = ClientTable.knowing(clients.kept())
    members, bus = speaker.members, MemoryBus()
    VoteLog(tmp_path / "votes", may_begin=True).close()

    def read(first: int, _limit: int) -> Sequence[LedgerEntry]:
        raise AssertionError(f"entry {first} is read")

    store.read = read  # type: ignore[method-assign]
    runtime = ReplicaRuntime.open(
        agent=members.ids[1], genesis=members.genesis, signer=members.signers[members.ids[1]],
        verifier=members.verifier, bus=bus, store=store, votes=tmp_path / "votes",
        clock=SystemClock(), application_state=ApplicationState(clients=known, epochs=store.epochs.kept()),
    )  # fmt: skip

    assert runtime.executed == 3
    assert known.knows((OPERATOR, 3))
    assert known.kept() == clients.kept()
