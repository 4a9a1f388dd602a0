"""Sends the SLO probe's results to the agents, signed with the probe's own key.

The probe also runs without agents. Results that cannot be sent yet wait in a bounded queue.
"""

import asyncio
import contextlib
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Protocol

from engine.core.codec import Malformed
from engine.core.paths import DataPaths
from engine.core.signing import KeyFileError
from engine.core.types import MAX_ITEMS, Operation, SloProbeReported

if TYPE_CHECKING:
    from engine.consensus.client import Submitter
    from engine.core.interfaces import Bus

MAX_WAITING = 64
"""Maximum number of queued announcements. Beyond it, the oldest are dropped and counted."""
RETRY_EVERY_S = 1.0
SUBMIT_TIMEOUT_S = 15.0
"""A submission hangs while there is no quorum.

After this timeout it is retried, together with newer announcements.
"""

log = logging.getLogger(__name__)


class ProbeSubmitter(Protocol):
    """Interface through which the probe submits operations to the ledger."""

    async def submit(self, operations: Sequence[Operation]) -> int:
        """Submit ``operations`` to the agents as one batch, to be added to the ledger."""
        ...

    async def close(self) -> None:
        """Release the connection."""
        ...


class BusProbeSubmitter:
    """Submits the probe's operations over a dedicated bus connection."""

    def __init__(self, bus: Bus, submitter: Submitter) -> None:
        """Store ``submitter``, which sends the operations, and the message bus connection that it uses."""
        self._bus = bus
        self._submitter = submitter

    async def submit(self, operations: Sequence[Operation]) -> int:
        """Submit ``operations`` as one batch to be added to the ledger, retrying indefinitely."""
        return await self._submitter.submit(operations)

    async def close(self) -> None:
        """Close the bus connection."""
        await self._bus.close()


SubmitterFactory = Callable[[DataPaths], Awaitable[ProbeSubmitter | None]]


async def connect_submitter(paths: DataPaths) -> ProbeSubmitter | None:
    """Connect the probe to the instance's swarm. Return None if there is no swarm yet.

    Raises:
        Malformed: One of the swarm's files is invalid.
        KeyFileError: The probe's key is unusable.
    """
    credential = paths.bus_credential("probe")
    if not (paths.genesis.exists() and credential.exists() and paths.probe_key.exists()):
        return None
    # Imported only when there is a swarm, because these modules would double the probe's startup
    # cost.
    from engine.consensus.bus.nats import NatsBus
    from engine.consensus.client import Submitter
    from engine.consensus.cluster import genesis as genesis_file
    from engine.consensus.ledger.epoch_file import read_unverified_epoch_proofs
    from engine.core.clock import SystemClock
    from engine.core.signing import Ed25519Signer, Ed25519Verifier

    genesis = genesis_file.read(paths.genesis)
    signer = Ed25519Signer.load(paths.probe_key)
    if genesis.probe != signer.public_key:
        raise Malformed(
            f"{paths.probe_key}: the genesis names a different probe key; restart the demo"
        )
    bus = await NatsBus.connect(credential)
    author, verifier, clock = genesis_file.PROBE, Ed25519Verifier(), SystemClock()
    submitter = Submitter(bus, signer, author, genesis, verifier, clock)
    submitter.epoch_proofs = partial(read_unverified_epoch_proofs, paths.epoch_configs)
    for began in submitter.epoch_proofs():
        submitter.follow(began)
    return BusProbeSubmitter(bus, submitter)


class ProbeAnnouncer:
    """Sends the SLO probe's results to the agents in order.

    Results that queue up during one submission are sent together in the next.
    """

    def __init__(self, paths: DataPaths, opener: SubmitterFactory = connect_submitter) -> None:
        """Prepare to send SLO probe results to the agents, given a function that connects to them."""
        self.dropped = 0
        self._paths = paths
        self._opener = opener
        self._submitter: ProbeSubmitter | None = None
        self._waiting: deque[SloProbeReported] = deque()
        self._wake = asyncio.Event()

    def announce(self, probed: SloProbeReported) -> None:
        """Queue an SLO probe result to be sent to the agents as soon as possible."""
        if len(self._waiting) >= MAX_WAITING:
            self._waiting.popleft()
            self.dropped += 1
        self._waiting.append(probed)
        self._wake.set()

    async def run(self) -> None:
        """Send queued SLO probe results to the agents until cancelled."""
        while True:
            await self._wake.wait()
            if not await self._submit(tuple(self._waiting)[:MAX_ITEMS]):
                # While the swarm is unreachable, a new announcement must not trigger an earlier
                # retry.
                await asyncio.sleep(RETRY_EVERY_S)
            elif not self._waiting:
                self._wake.clear()

    async def close(self) -> None:
        """Close the connection to the swarm, if there is one."""
        if self._submitter is not None:
            await self._submitter.close()

    async def _submit(self, announcements: tuple[SloProbeReported, ...]) -> bool:
        try:
            if self._submitter is None:
                self._submitter = await self._opener(self._paths)
            if self._submitter is None:
                return False
            async with asyncio.timeout(SUBMIT_TIMEOUT_S):
                await self._submitter.submit(announcements)
        except (OSError, Malformed, KeyFileError) as error:
            log.warning("not_announced", extra={"why": str(error)})
            return False
        for announcement in announcements:
            with contextlib.suppress(ValueError):
                # A queue overflow may have dropped it in the meantime.
                self._waiting.remove(announcement)
        return True
