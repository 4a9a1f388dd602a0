"""Sends telemetry from the engine's host to remote agents, signed like a node's reports."""

import asyncio
from collections.abc import Callable

from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.cluster.genesis import Genesis
from engine.core.clock import Clock
from engine.core.interfaces import Bus
from engine.core.paths import RunPaths
from engine.core.signing import Ed25519Signer
from engine.server.nodes.reporter import Eyes
from engine.server.nodes.reports import ENGINE
from engine.telemetry.records import Point, Span
from engine.telemetry.samples import Observation

__all__ = ["ENGINE", "OwnEyes", "own_key"]

LOOK_EVERY_S = 1.0


def own_key(paths: RunPaths) -> Ed25519Signer:
    """Load or create the engine's reporting key. It is valid once an operator has registered it.

    Raises:
        KeyFileError: The key file cannot be used.
    """
    return Ed25519Signer.load_or_create(paths.engine / "eyes.key")


class OwnEyes:
    """Publishes the engine's observations once its reporting key is registered."""

    def __init__(self, paths: RunPaths, constitution: Callable[[], Genesis], clock: Clock) -> None:
        """Create the reporter. It stays silent while all agents run on the engine's host."""
        self._paths = paths
        self._constitution = constitution
        self._clock = clock
        self._eyes: Eyes | None = None

    def see(self, seen: Observation) -> None:
        """Forward one observation."""
        if self._eyes is not None:
            self._eyes.see(seen)

    def remember(self, record: Point | Span) -> None:
        """Forward one metric sample or span."""
        if self._eyes is not None:
            self._eyes.remember(record)

    async def run(self, bus: Bus) -> None:
        """Wait until the key is registered, then publish reports until cancelled."""
        # Another process registers the key, so there is no event to wait for.
        while ENGINE not in amendments_of(self._constitution()).posts:  # noqa: ASYNC110
            await asyncio.sleep(LOOK_EVERY_S)
        signer = own_key(self._paths)
        self._eyes = Eyes(self._constitution().cluster, ENGINE, signer, self._clock)
        await self._eyes.run(bus)
