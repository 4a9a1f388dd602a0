"""A fake engine for window tests: a real hub in a thread, with real signature checks."""

import asyncio
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from engine.consensus.cluster import genesis as genesis_module
from engine.consensus.cluster.genesis import AgentMember, Genesis
from engine.core.codec import NO_DIGEST, decode
from engine.core.paths import DataPaths
from engine.core.signing import Domain, Ed25519Signer, Ed25519Verifier
from engine.core.types import (
    AgentId,
    AgentRole,
    AuthorId,
    Operation,
    Signed,
    Submission,
    TraceEvent,
)
from engine.stream.direct_commands import DirectCommandVerifier
from engine.stream.hub import Hub, open_hub
from engine.stream.local_instances import EngineLocator
from engine.stream.remote import RemoteEngine
from engine.stream.saved_engines import SavedEngine
from engine.stream.state import ScreenState
from engine.stream.wire import CommandReply, Lane, LaneEvent, SignedCommand
from tests import incident_states

if TYPE_CHECKING:
    from engine.stream.deploy_commands import DeployCommand
    from engine.stream.drill_commands import DrillCommand

TIMEOUT_S = 10.0


class LiveEngine:
    """An engine that publishes the test's states and accepts operator-signed commands."""

    def __init__(self, directory: Path) -> None:
        self.paths = DataPaths(directory / "run").make()
        self.key = Ed25519Signer.load_or_create(self.paths.operator_key)
        members = tuple(
            AgentMember(AgentId(AuthorId(name)), AgentRole(role), bytes([index]) * 32)
            for index, (name, role) in enumerate(incident_states.AGENTS.items())
        )
        operators = {AuthorId("anna"): self.key.public_key}
        digests = (NO_DIGEST, NO_DIGEST, NO_DIGEST)
        genesis = Genesis("shop", b"n" * 32, 1, 5, 1, members, operators, b"a" * 32, b"", *digests)
        genesis_module.write(genesis, self.paths.genesis)
        self.genesis = genesis
        self.locator = EngineLocator(root=self.paths.root)
        self.commands: list[Operation] = []
        self.orders: list[DeployCommand | DrillCommand] = []
        self._desk = DirectCommandVerifier(genesis, Ed25519Verifier())
        self._loop = asyncio.new_event_loop()
        self._hub: Hub | None = None
        self._over = asyncio.Event()
        self._thread: threading.Thread | None = None

    async def _take(self, command: SignedCommand) -> CommandReply:
        now_ms = time.time_ns() // 1_000_000
        if command.about == "drill":
            self.orders.append(self._desk.take_drill(command.payload, now_ms))
            return CommandReply(command.id, accepted=True)
        if command.about == "deploy":
            self.orders.append(self._desk.take(command.payload, command.seen, now_ms))
            return CommandReply(command.id, accepted=True)
        signed = decode(command.payload, Signed)
        assert Ed25519Verifier().verify(
            self.key.public_key, Domain.SUBMISSION, signed.payload, signed.signature
        )
        self.commands += decode(signed.payload, Submission).operations
        return CommandReply(command.id, accepted=True)

    def start(self) -> None:
        """Start serving in a thread."""
        serving = threading.Event()

        async def serve() -> None:
            async with open_hub(
                self.paths, epoch=1, on_command=self._take, epoch_config=lambda: self.genesis
            ) as hub:
                self._hub = hub
                serving.set()
                await self._over.wait()

        self._thread = threading.Thread(
            target=lambda: self._loop.run_until_complete(serve()), name="test engine"
        )
        self._thread.start()
        assert serving.wait(TIMEOUT_S)

    def as_remote(self) -> RemoteEngine:
        """Return this engine as a remote operator with a separate key connects to it."""
        assert self._hub is not None
        known = SavedEngine(self._hub.address, AuthorId("anna"), self.genesis.cluster)
        return RemoteEngine(known, self.key)

    def stop(self) -> None:
        """Stop the thread."""
        if self._thread is not None:
            self._loop.call_soon_threadsafe(self._over.set)
            self._thread.join(TIMEOUT_S)
        self._loop.close()

    def _call_on_hub(self, action: Callable[[Hub], None]) -> None:
        hub = self._hub
        assert hub is not None
        self._loop.call_soon_threadsafe(lambda: action(hub))

    def publish(self, state: ScreenState) -> None:
        """Publish ``state`` to all UI clients."""
        self._call_on_hub(lambda hub: hub.publish(state))

    def trace(self, *events: TraceEvent) -> None:
        """Publish trace events."""
        lane_events = [LaneEvent(Lane.TRACE, trace=event) for event in events]
        self._call_on_hub(lambda hub: hub.publish_events(lane_events))
