"""Test harness for one replica with its runtime, reachable over the bus."""

import asyncio
from collections.abc import Collection
from pathlib import Path

from engine.consensus.ledger.sqlite import SqliteLedger
from engine.consensus.runtime import ApplicationState, ReplicaRuntime
from engine.core.clock import SystemClock
from engine.core.types import AgentId, LedgerEntry
from tests.memory_bus import MemoryBus
from tests.unit.consensus.speaking import Speaker


class One:
    """Replica 1 of five on the in-memory bus. The test plays the other replicas."""

    def __init__(self, directory: Path, quarantined: Collection[AgentId] = ()) -> None:
        self.speaker = Speaker()
        self.bus = MemoryBus()
        self.votes = directory / "votes"
        self.store = SqliteLedger(directory / "ledger.sqlite", self.speaker.genesis)
        self.quarantined = set(quarantined)
        self.applied: list[tuple[int, int]] = []
        self.accused: list[tuple[str, str]] = []
        members = self.speaker.members
        self.runtime = ReplicaRuntime.open(
            agent=members.ids[1],
            genesis=members.genesis,
            signer=members.signers[members.ids[1]],
            verifier=members.verifier,
            bus=self.bus,
            store=self.store,
            votes=self.votes,
            clock=SystemClock(),
            on_evidence=lambda it: self.accused.append((it.culprit, it.kind)),
            application_state=ApplicationState(self.apply, quarantined),
        )
        self.task = asyncio.create_task(self.runtime.run())

    def apply(self, entry: LedgerEntry) -> Collection[AgentId]:
        self.applied.append((entry.sequence_number, self.store.head[0]))
        return self.quarantined

    async def receive(self, by: int, frame: bytes) -> None:
        await self.bus.publish(f"pbft.{self.speaker.members.ids[by]}", bytes(8) + frame)

    async def listening(self) -> None:
        """Wait until the replica has published its status, by which time it has also subscribed."""
        head_received = asyncio.Event()

        def on_head(_subject: str, _payload: bytes) -> None:
            head_received.set()

        await self.bus.subscribe("head.*", on_head)
        async with asyncio.timeout(10):
            await head_received.wait()

    async def close(self) -> None:
        self.task.cancel()
        await asyncio.gather(self.task, return_exceptions=True)
        self.store.close()
        await self.bus.close()
