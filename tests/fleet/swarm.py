"""Five replicas in one process, with a real NATS server and real keys, files and sockets."""

import asyncio
import signal
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from engine.consensus.bus import server
from engine.consensus.bus.nats import NatsBus
from engine.consensus.client import Submitter
from engine.consensus.cluster.catalogues import NEWEST
from engine.consensus.cluster.genesis import AgentMember, Genesis
from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.runtime import ReplicaRuntime
from engine.core.clock import SystemClock
from engine.core.codec import NO_DIGEST
from engine.core.paths import DataPaths
from engine.core.signing import Ed25519Signer, Ed25519Verifier
from engine.core.types import AgentId, AgentRole, AuthorId, LedgerEntry, TraceEvent

OPERATOR = AuthorId("operator")


class Swarm:
    """The components of a swarm. Agents can be started and stopped individually."""

    def __init__(self, directory: Path, n: int = 5, f: int = 1) -> None:
        self.paths = DataPaths(directory / "run").make()
        self.clock = SystemClock()
        self.verifier = Ed25519Verifier()
        self.ids = tuple(AgentId(AuthorId(f"agent-{index}")) for index in range(n))
        self.signers = {agent: Ed25519Signer.generate() for agent in self.ids}
        self.operator = Ed25519Signer.generate()
        members = tuple(
            AgentMember(agent, AgentRole.DETECTION, self.signers[agent].public_key)
            for agent in self.ids
        )
        self.genesis = Genesis(
            name="swarm", nonce=bytes(32), epoch=0, n=n, f=f, agents=members,
            operators={OPERATOR: self.operator.public_key},
            actuator=Ed25519Signer.generate().public_key, probe=b"",
            policy=NO_DIGEST, catalogue=NEWEST.digest, manifest=NO_DIGEST,
        )  # fmt: skip
        self.bus_server = server.prepare(self.paths, self.ids)
        self.runtimes: dict[AgentId, ReplicaRuntime] = {}
        self.stores: dict[AgentId, SqliteLedger] = {}
        self.executed: dict[AgentId, list[LedgerEntry]] = {agent: [] for agent in self.ids}
        self.trace: list[TraceEvent] = []
        self._tasks: dict[AgentId, asyncio.Task[None]] = {}
        self._buses: dict[str, NatsBus] = {}
        self._nats: asyncio.subprocess.Process | None = None

    async def start_nats(self) -> None:
        self._nats = await asyncio.create_subprocess_exec(
            *self.bus_server.argv, stderr=asyncio.subprocess.DEVNULL
        )
        await self.bus_server.wait_ready()

    async def kill_nats(self) -> None:
        assert self._nats is not None
        self._nats.send_signal(signal.SIGKILL)
        await self._nats.wait()

    async def bus(self, user: str) -> NatsBus:
        if user not in self._buses:
            self._buses[user] = await NatsBus.connect(self.paths.bus_credential(user))
        return self._buses[user]

    async def start(self, agent: AgentId) -> ReplicaRuntime:
        directory = self.paths.agent(agent)
        directory.mkdir(exist_ok=True)
        store = self.stores[agent] = SqliteLedger(directory / "ledger.sqlite", self.genesis)
        bus = await NatsBus.connect(self.paths.bus_credential(agent))
        runtime = self.runtimes[agent] = ReplicaRuntime.open(
            agent=agent,
            genesis=self.genesis,
            signer=self.signers[agent],
            verifier=self.verifier,
            bus=bus,
            store=store,
            votes=directory / "votes",
            clock=self.clock,
            on_execute=lambda entry: self.executed[agent].append(entry),
            on_trace=self.trace.append,
        )
        self._buses[agent] = bus
        self._tasks[agent] = asyncio.create_task(runtime.run())
        return runtime

    async def stop(self, agent: AgentId) -> None:
        """Stop an agent between two awaits. Unsynced data is lost."""
        task = self._tasks.pop(agent)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        await self._buses.pop(agent).close()
        self.stores[agent].close()

    async def submitter(self) -> Submitter:
        return Submitter(
            await self.bus(OPERATOR), self.operator, OPERATOR, self.genesis, self.verifier,
            self.clock,
        )  # fmt: skip

    def batches(self, agent: AgentId) -> list[tuple[bytes, ...]]:
        return [entry.batch for entry in self.stores[agent].read_all()]

    async def close(self) -> None:
        for agent in list(self._tasks):
            await self.stop(agent)
        for bus in self._buses.values():
            await bus.close()
        if self._nats is not None and self._nats.returncode is None:
            await self.kill_nats()


@asynccontextmanager
async def swarm(directory: Path) -> AsyncGenerator[Swarm]:
    """Yield a swarm with its server and all agents running."""
    made = Swarm(directory)
    try:
        await made.start_nats()
        for agent in made.ids:
            await made.start(agent)
        yield made
    finally:
        await made.close()
