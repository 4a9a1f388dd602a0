"""Consensus benchmark with five replicas, a real NATS server, ledgers and synced vote logs.

The replicas and the client run in this process, each with its own connection, so that one clock
measures their CPU time. The server process is measured separately. Each batch holds one submission,
so concurrent submissions become separate decisions.
"""

import asyncio
import signal
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from time import perf_counter, process_time

import msgspec

from engine.consensus.bus import server
from engine.consensus.bus.nats import NatsBus
from engine.consensus.client import Submitter
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.runtime import ReplicaRuntime
from engine.consensus.settings import settings_of
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.observe.host.procfs import read_cpu_seconds
from lab.bench.committee import OPERATOR, BenchCommittee
from lab.bench.signature_counting import CountingVerifier, SignatureTally

N = 5
ECHO = b"echo"


class BusCost(msgspec.Struct, frozen=True):
    """The average cost of one consensus decision over NATS."""

    cpu_ms: float
    floor_ms: float
    server_ms: float
    signed: float
    checked: float
    operations: int
    latency_ms: float
    """Time from a submission until f + 1 replicas confirm its position in the log."""
    echo_ms: float
    """Round-trip time of a single message between two connections."""


class NatsCommittee:
    """Five running replicas connected through NATS. Created by ``running_committee``."""

    def __init__(self, bench: BenchCommittee, submitter: Submitter, pid: int, echo: Echo) -> None:
        self._bench = bench
        self._submitter = submitter
        self._pid = pid
        self._echo = echo

    async def measure(self, decisions: int, operations: int, concurrency: int = 1) -> BusCost:
        """Run a number of consensus rounds and return the mean cost of a round.

        The arguments set the number of rounds, the operations per round and how many rounds may run
        concurrently.
        """
        tally = self._bench.tally
        tally.clear()
        room = asyncio.Semaphore(concurrency)
        server_started, started = read_cpu_seconds(self._pid), process_time()
        waited = await asyncio.gather(*(self._decide(operations, room) for _ in range(decisions)))
        spent, server_spent = process_time() - started, read_cpu_seconds(self._pid) - server_started
        echoed = [await self._echo.round_trip_s() for _ in range(decisions)]
        return BusCost(
            1000 * spent / decisions, 1000 * tally.floor_s() / decisions,
            1000 * server_spent / decisions,
            len(tally.signed) / decisions, len(tally.checked) / decisions, operations,
            1000 * sum(waited) / decisions, 1000 * sum(echoed) / decisions,
        )  # fmt: skip

    async def _decide(self, operations: int, room: asyncio.Semaphore) -> float:
        """Submit one batch of operations and return the seconds until consensus is reached on it.

        The given semaphore limits the number of concurrent submissions.
        """
        async with room:
            clock = perf_counter()
            await self._submitter.submit(self._bench.operations(operations))
            return perf_counter() - clock


class Echo:
    """Measures the round-trip time between two NATS connections.

    The test message is too short to be a consensus message, so the replicas ignore it.
    """

    def __init__(self, near: tuple[str, NatsBus], far: tuple[str, NatsBus]) -> None:
        """Set the two endpoints, each an agent ID with its bus connection."""
        self._near, self._far = near, far
        self._received = asyncio.Event()
        self._answering: asyncio.Task[None] | None = None

    async def open(self) -> None:
        """Subscribe both NATS connections to the echo messages."""
        (near, near_bus), (far, far_bus) = self._near, self._far
        await far_bus.subscribe(f"pbft.{near}.{far}", self._answer)
        await near_bus.subscribe(f"pbft.{far}.{near}", self._on_message)
        await far_bus.flush()
        await near_bus.flush()

    def _answer(self, _subject: str, payload: bytes) -> None:
        if payload == ECHO:
            answer = self._far[1].publish(f"pbft.{self._far[0]}.{self._near[0]}", ECHO)
            self._answering = asyncio.create_task(answer)

    def _on_message(self, _subject: str, payload: bytes) -> None:
        if payload == ECHO:
            self._received.set()

    async def round_trip_s(self) -> float:
        """Publish one message and return the seconds until the reply arrives."""
        self._received.clear()
        started = perf_counter()
        await self._near[1].publish(f"pbft.{self._near[0]}.{self._far[0]}", ECHO)
        async with asyncio.timeout(5):
            await self._received.wait()
        return perf_counter() - started


@asynccontextmanager
async def running_committee(directory: Path) -> AsyncGenerator[NatsCommittee]:
    """Run a NATS server, five replicas and a client for the duration of the context."""
    tally = SignatureTally()
    bench = BenchCommittee(N, tally)
    paths = DataPaths(directory / "run").make()
    prepared = server.prepare(paths, bench.ids)
    async with AsyncExitStack() as stack:
        nats = await asyncio.create_subprocess_exec(
            *prepared.argv, stderr=asyncio.subprocess.DEVNULL
        )
        stack.push_async_callback(_end, nats)
        await prepared.wait_ready()
        verifier, clock = CountingVerifier(tally), SystemClock()
        settings = msgspec.structs.replace(settings_of(bench.genesis), batch_submissions=1)
        buses: dict[str, NatsBus] = {}
        for agent in bench.ids:
            home = paths.agent(agent)
            home.mkdir(exist_ok=True)
            bus = await NatsBus.connect(paths.bus_credential(agent))
            stack.push_async_callback(bus.close)
            buses[agent] = bus
            store = SqliteLedger(home / "ledger.sqlite", bench.genesis)
            stack.callback(store.close)
            runtime = ReplicaRuntime.open(
                agent=agent, genesis=bench.genesis, signer=bench.signers[agent],
                verifier=verifier, bus=bus, store=store, votes=home / "votes", clock=clock,
                settings=settings,
            )  # fmt: skip
            stack.push_async_callback(_cancel, asyncio.create_task(runtime.run()))
        bus = await NatsBus.connect(paths.bus_credential(OPERATOR))
        stack.push_async_callback(bus.close)
        author = bench.operator
        submitter = Submitter(bus, author, OPERATOR, bench.genesis, verifier, clock)
        echo = Echo(*list(buses.items())[1:3])
        await echo.open()
        yield NatsCommittee(bench, submitter, nats.pid, echo)


async def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def _end(process: asyncio.subprocess.Process) -> None:
    if process.returncode is None:
        process.send_signal(signal.SIGTERM)
        await process.wait()
