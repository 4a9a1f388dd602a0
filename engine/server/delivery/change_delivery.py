"""Delivers a machine's changes with their diffs to the engine over the bus, until it confirms them.

Agents may not subscribe to these subjects, so they never receive a diff.
"""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from engine.core.codec import digest_of, encode
from engine.core.interfaces import Bus
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.types import Digest, Policy
from engine.observe.changes.machine.subjects import HOST
from engine.observe.changes.model import Change
from engine.observe.checks.acceptance import Acceptance
from engine.stream.queries import Diagnostics, QueryFailed

if TYPE_CHECKING:
    from collections.abc import Callable

    from engine.observe.changes.runner import ChangeRecorder
    from engine.observe.fleet.manifest import Manifest

ENGINE_SUBJECT = "changelog.engine"
MAX_BATCH_BYTES = 256 << 10
"""Well below the bus's limit for one message."""
RESEND_INTERVAL_S = 5.0
RESCAN_TIMEOUT_S = 7.0
"""Argo Rollouts and Flagger wait 10 s for a verdict."""


class BatchReceipt(msgspec.Struct, frozen=True, tag="receipt"):
    """The engine's confirmation that it has stored a batch of changes."""

    batch: Digest


class HealthyStates(msgspec.Struct, frozen=True, tag="healthy"):
    """The last state of each service that the agents have judged healthy. It must stay restorable."""

    states: dict[str, Digest]


class Acceptances(msgspec.Struct, frozen=True, tag="accepted"):
    """What people have just accepted as normal. Each machine passes it to its checks."""

    accepted: frozenset[Acceptance]


class AnnouncedChange(msgspec.Struct, frozen=True, tag="announced"):
    """A change that was reported to the engine. The service's machine adds it to its report."""

    change: Change


def batch_digest(raw: bytes) -> Digest:
    """Return the digest by which the engine confirms an encoded batch of changes."""
    return digest_of("change-batch", raw)


class ChangeSender:
    """The connection between a machine's change recorder and the engine."""

    def __init__(self, node: str = "") -> None:
        """``node`` is empty for the engine's own machine."""
        self.node = node
        self.recorder: ChangeRecorder | None = None
        """Set while the machine's changes are recorded."""
        self.current_fleet: Callable[[], Manifest | None] = lambda: None
        """Returns the fleet with its newest automation modes, whose change restarts no recorder."""
        self.accepted = frozenset[Acceptance]()
        self._listing = asyncio.Lock()

    def trusted(self) -> set[str]:
        """Return the services whose own automation modes allow a fix, whatever the policy is."""
        services = fleet.service if (fleet := self.current_fleet()) else ()
        return {it.name for it in services if set(it.modes.values()) - {Policy.OBSERVE}}

    async def inventory(self, service: str) -> Diagnostics:
        """Return the answer to an ``InventoryQuery``.

        Raises:
            QueryFailed: No part of the service is known.
        """
        from engine.core.redaction import redact_configuration
        from engine.observe.changes.inventory import list_items
        from engine.stream.inventories import as_answer

        known = self.recorder.stored.tracker.known() if self.recorder is not None else {}
        parts = [it for it in known.values() if it.service == service != HOST]
        if not parts:
            raise QueryFailed("the changes of this service are not recorded")
        async with self._listing:
            return as_answer(await run_in_daemon_thread(list_items, parts, redact_configuration))

    async def rescan(self, service: str) -> Diagnostics:
        """Read the parts of ``service`` now, and return once the engine has stored their changes.

        Raises:
            QueryFailed: A part cannot be read, or the engine does not confirm the changes.
        """
        if (recorder := self.recorder) is not None:
            try:
                async with asyncio.timeout(RESCAN_TIMEOUT_S):
                    await recorder.current(service)
                    while recorder.stored.undelivered(MAX_BATCH_BYTES)[1]:  # noqa: ASYNC110
                        await asyncio.sleep(0.1)
            except OSError as error:
                raise QueryFailed(str(error) or "the changes were not read in time") from None
        return Diagnostics()

    def _receive_acceptances(self, _subject: str, payload: bytes) -> None:
        with suppress(msgspec.DecodeError):
            self.accepted = msgspec.msgpack.decode(payload, type=Acceptances).accepted

    async def run(self, bus: Bus, author: str) -> None:
        """Send the undelivered changes and apply the engine's messages, until cancelled."""
        await bus.subscribe(ENGINE_SUBJECT, self._receive_acceptances)
        if (recorder := self.recorder) is None:
            return
        stored, wake = recorder.stored, asyncio.Event()
        awaited: dict[Digest, int] = {}
        decoder = msgspec.msgpack.Decoder(BatchReceipt | HealthyStates | AnnouncedChange)

        def receive(_subject: str, payload: bytes) -> None:
            with suppress(msgspec.DecodeError):
                message: BatchReceipt | HealthyStates | AnnouncedChange = decoder.decode(payload)
                match message:
                    case BatchReceipt(batch):
                        if batch in awaited and stored.confirm(awaited.pop(batch)):
                            wake.set()
                    case HealthyStates(states):
                        for service, state in states.items():
                            stored.tracker.keep_healthy(service, state)
                        stored.save()
                    case AnnouncedChange(change):
                        recorder.announce(change)

        stored.on_undelivered = wake.set
        await bus.subscribe("changelog.*", receive)
        while True:
            wake.clear()
            serial, changes = stored.undelivered(MAX_BATCH_BYTES)
            if changes:
                raw = encode(changes)
                awaited.clear()
                awaited[batch_digest(raw)] = serial
                await bus.publish(f"changes.{author}", raw)
            with suppress(TimeoutError):
                async with asyncio.timeout(RESEND_INTERVAL_S if changes else None):
                    await wake.wait()
