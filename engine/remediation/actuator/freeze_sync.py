"""Synchronization of the automation freeze between the actuators of different nodes.

It needs the message bus, but no engine and no quorum. Each actuator publishes its state together
with the signed freeze command, and applies a newer freeze from any peer. An unfreeze never spreads
this way: it comes from an operator, or from the ledger.
"""

import asyncio
import sqlite3
from contextlib import suppress
from typing import TYPE_CHECKING

import structlog

from engine.consensus.cluster.node_status import (
    FREEZE_SUBJECT,
    FreezeStatus,
    actuator_keys,
    read_status,
    sign_status,
)
from engine.core.codec import Malformed
from engine.core.interfaces import Bus
from engine.core.process.scheduler import IDLE_TICK_S, next_tick
from engine.core.signing import Signer, Verifier
from engine.core.types import AuthorId
from engine.remediation.actuator.actuator import Actuator

if TYPE_CHECKING:
    from collections.abc import Callable


CHECK_EVERY_S = 0.25
"""The journal is polled because ``freeze`` on this node writes to it from another process."""
PUBLISH_EVERY_S = 1.0
CURRENT_FOR_S = 5.0
"""After this long without a status from a peer, a freeze may have been missed."""
PEER_TIMEOUT_S = 2.5
"""Two publishing periods and a margin."""
log = structlog.get_logger()


class FreezeSync:
    """Publishes whether one actuator is frozen, and applies newer freezes from the other actuators."""

    def __init__(
        self, actuator: Actuator, author: AuthorId, signer: Signer, verifier: Verifier, bus: Bus
    ) -> None:
        """Prepare to publish the freeze state of ``actuator``, signed under the ID ``author``."""
        self._actuator = actuator
        self._author = author
        self._signer = signer
        self._verifier = verifier
        self._bus = bus
        self._current_until_s = 0.0
        self._received = asyncio.Event()
        self._missed_counter = 0
        self._last_error = ""
        self.on_missed_unfreeze: Callable[[], None] = lambda: None
        """Called when a peer has applied an unfreeze that this actuator has not."""

    async def run(self) -> None:
        """Publish this actuator's freeze state and receive those of its peers, until cancelled."""
        await self._bus.subscribe(f"{FREEZE_SUBJECT}.*", self._receive)
        loop, published, due_s = asyncio.get_running_loop(), None, 0.0
        while True:
            if self._has_peers():
                status = self._status()
                if status != published or loop.time() >= due_s:
                    published, due_s = status, loop.time() + PUBLISH_EVERY_S
                    await self._bus.publish(
                        f"{FREEZE_SUBJECT}.{self._author}", sign_status(status, self._signer)
                    )
            # Peers wait for this status before they act, and a freeze must reach them at once.
            await next_tick(CHECK_EVERY_S, CHECK_EVERY_S if self._has_peers() else IDLE_TICK_S)

    async def wait_until_current(self) -> None:
        """Wait briefly for another actuator's freeze state, if none has arrived recently.

        That happens after a start or a network partition. Agents resend action requests, so a
        request can arrive before the freeze that forbids it.
        """
        loop = asyncio.get_running_loop()
        if not self._has_peers() or loop.time() < self._current_until_s:
            return
        self._received.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(PEER_TIMEOUT_S):
                await self._received.wait()
        self._current_until_s = loop.time() + CURRENT_FOR_S

    def _has_peers(self) -> bool:
        return len(actuator_keys(self._actuator.epoch_configs[-1])) > 1

    def _status(self) -> FreezeStatus:
        cluster = self._actuator.epoch_configs[0].cluster
        return FreezeStatus(cluster, self._author, *self._actuator.freeze_state)

    def _receive(self, _subject: str, payload: bytes) -> None:
        actuator = self._actuator
        try:
            status = read_status(payload, FreezeStatus, actuator.epoch_configs[-1], self._verifier)
            own = actuator.freeze_state
            if status.counter > own.counter and status.freeze:
                actuator.adopt_freeze(status.freeze)
        except (Malformed, OSError, sqlite3.Error) as error:
            if str(error) != self._last_error:
                self._last_error = str(error)
                log.warning("freeze_status_not_applied", why=self._last_error)
            return
        if status.author == self._author:
            return
        self._current_until_s = asyncio.get_running_loop().time() + CURRENT_FOR_S
        self._received.set()
        is_newer = status.counter > max(own.counter, self._missed_counter)
        if own.frozen and not status.frozen and is_newer:
            self._missed_counter = status.counter
            self.on_missed_unfreeze()
