"""Takes snapshots of evidence in the actuator or a node's process, and delivers them to the engine."""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from threading import BoundedSemaphore
from typing import Annotated, NamedTuple

import msgspec
import structlog
from msgspec.structs import replace

from engine.consensus.client import Overloaded
from engine.consensus.cluster.action_catalogue import tag_of
from engine.core.clock import Clock
from engine.core.interfaces import Bus
from engine.core.process.daemon_thread import run_in_daemon_thread
from engine.core.redaction import redact_example
from engine.core.types import EvidenceSaved, IncidentKey, Repair
from engine.observe.checks.collector import Collector, ServiceTarget
from engine.observe.checks.evidence.model import (
    EvidenceSnapshot,
    SnapshotTrigger,
    encode_snapshot,
    snapshot_digest,
)
from engine.observe.checks.evidence.read.machine import read_machine
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.observe.checks.evidence.selection import RequestLimiter, suspect_services
from engine.observe.checks.model import CheckReport, FindingSeverity
from engine.remediation.actuator.actuator import EVIDENCE_TIMEOUT_S, Reporter
from engine.server.delivery.change_delivery import ChangeSender

REQUEST_SUBJECT = "snapshots.engine"
TOOL_MARGIN_S = 0.5
"""Stack tools are ended this long before the time limit, so that the other results are kept."""
OPENING_TIME_FACTOR = 3
RESEND_INTERVAL_S = 10.0
MAX_UNDELIVERED = 16
MAX_READERS = 3
"""Maximum number of threads that read the machine. A thread can hang on a process that does."""

log = structlog.get_logger()


class SnapshotRequest(msgspec.Struct, frozen=True, tag="take"):
    """The engine's request for a snapshot, because an incident has opened."""

    incident: Annotated[str, msgspec.Meta(max_length=1_024)]
    services: tuple[str, ...]


class SnapshotReceipt(msgspec.Struct, frozen=True, tag="stored"):
    """The engine's confirmation that it has stored a snapshot."""

    digest: bytes


class MachineView(NamedTuple):
    """The current check results, services and collectors of this machine."""

    report: Callable[[], CheckReport]
    services: Callable[[], Sequence[ServiceTarget]]
    collectors: Callable[[], Sequence[Collector]] = tuple


class EvidenceRecorder:
    """Takes the snapshots of one machine, and keeps each until the engine has stored it."""

    def __init__(
        self, directory: Path, clock: Clock, timeout_s: float = EVIDENCE_TIMEOUT_S
    ) -> None:
        """Load the snapshots that are still undelivered from the actuator's ``directory``."""
        self._store = SnapshotStore(directory)
        self._clock = clock
        self._timeout_s = timeout_s
        self._limiter = RequestLimiter()
        self._readers = BoundedSemaphore(MAX_READERS)
        self._query_reader = BoundedSemaphore(1)
        """A reader for queries that hangs must not use up the readers of incidents."""
        stored = [raw for raw, _ in islice(self._store.read(), MAX_UNDELIVERED)]
        self._undelivered: dict[bytes, bytes] = {snapshot_digest(it): it for it in reversed(stored)}
        self._unrecorded: asyncio.Queue[EvidenceSaved] = asyncio.Queue(MAX_UNDELIVERED)
        self._taken = asyncio.Event()
        self.cloud_collectors: Callable[[], Sequence[Collector]] = tuple
        """The collectors of a fleet in a cloud, which run without the host's checks."""
        self.machine: MachineView | None = None
        """None while the direct checks are off. No snapshots are taken then."""
        self.node = ""
        self.changes = ChangeSender()
        """The access to the machine's recorded parts, for queries."""

    async def before_action(self, incident: str, action: Repair) -> None:
        """Take a snapshot before ``action`` runs. This never fails, and ends within the time limit."""
        await self._take(self._before(incident, action), (action.service,))

    async def save_stacks(self, incident: str, action: Repair) -> bool:
        """Take a snapshot with extra time for stack tools, and return whether it was read to its end."""
        about = self._before(incident, action)
        return await self._take(about, (action.service,), is_thorough=True)

    async def read_now(self, services: Sequence[str]) -> EvidenceSnapshot | None:
        """Return a snapshot of ``services`` without storing it, or None if snapshots are off."""
        if self.machine is None:
            return None
        named = services or [it.name for it in self.machine.services()]
        about = EvidenceSnapshot(
            at_ms=self._clock.unix_ms(), trigger=SnapshotTrigger.INCIDENT_OPENED
        )
        return await self._read(self.machine, about, named, OPENING_TIME_FACTOR, self._query_reader)

    def _before(self, incident: str, action: Repair) -> EvidenceSnapshot:
        return EvidenceSnapshot(
            at_ms=self._clock.unix_ms(),
            trigger=SnapshotTrigger.BEFORE_ACTION,
            incident=incident,
            action=f"{tag_of(action)} {action.service}",
        )

    async def run(
        self, bus: Bus, author: str, reporter: Reporter, may_record: Callable[[], bool]
    ) -> None:
        """Serve the engine's requests, deliver snapshots and record their digests, until cancelled.

        ``may_record`` returns whether the ledger's format has ``EvidenceSaved``.
        """
        requests: asyncio.Queue[SnapshotRequest] = asyncio.Queue(MAX_UNDELIVERED)
        decoder = msgspec.msgpack.Decoder(SnapshotRequest | SnapshotReceipt)

        def receive(_subject: str, payload: bytes) -> None:
            with suppress(msgspec.DecodeError, asyncio.QueueFull):
                message = decoder.decode(payload)
                if isinstance(message, SnapshotRequest):
                    requests.put_nowait(message)
                elif self._undelivered.pop(message.digest, None):
                    self._store.remove(message.digest)

        await bus.subscribe(REQUEST_SUBJECT, receive)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._deliver(bus, f"snapshot.{author}"))
            tasks.create_task(self._record(reporter, may_record))
            while True:
                await self._serve(await requests.get())

    async def _serve(self, request: SnapshotRequest) -> None:
        if self.machine is None:
            return
        is_concerned = (
            not self.node
            or any(it.name in request.services for it in self.machine.services())
            or any(it.severity is FindingSeverity.CRITICAL for it in self.machine.report().findings)
        )
        if is_concerned and self._limiter.admit(request.incident, time.monotonic()):
            about = EvidenceSnapshot(
                at_ms=self._clock.unix_ms(),
                trigger=SnapshotTrigger.INCIDENT_OPENED,
                incident=request.incident,
            )
            # No action waits for the snapshot of an opening, so slow tools get more time.
            await self._take(about, request.services, is_thorough=True)

    async def _take(
        self, about: EvidenceSnapshot, named: Sequence[str], *, is_thorough: bool = False
    ) -> bool:
        """Take and store a snapshot, and return whether it is complete."""
        if self.machine is None:
            return False
        factor = OPENING_TIME_FACTOR if is_thorough else 1
        try:
            snapshot = await self._read(self.machine, about, named, factor, self._readers)
            raw = encode_snapshot(snapshot)
        except Exception:
            # This process also executes fixes, which must not depend on a snapshot.
            log.exception("evidence_not_taken")
            return False
        digest = snapshot_digest(raw)
        log.info("evidence_taken", digest=digest.hex()[:12], trigger=str(about.trigger))
        self._undelivered[digest] = raw
        for old in list(self._undelivered)[:-MAX_UNDELIVERED]:
            del self._undelivered[old]
        if about.incident and not self._unrecorded.full():
            saved = EvidenceSaved(IncidentKey(about.incident), self.node, digest, len(raw))
            self._unrecorded.put_nowait(saved)
        # On a full or hanging disk, the copy in memory still reaches the engine.
        with suppress(OSError):
            async with asyncio.timeout(TOOL_MARGIN_S / 2):
                await run_in_daemon_thread(self._store.save, raw)
        self._taken.set()
        return not snapshot.gaps

    async def _read(
        self,
        machine: MachineView,
        about: EvidenceSnapshot,
        named: Sequence[str],
        factor: int,
        readers: BoundedSemaphore,
    ) -> EvidenceSnapshot:
        """Return as much of the machine's state as can be read within the time limit."""
        report, services = machine.report(), machine.services()
        unavailable = tuple(it for it in report.collectors if it.error or not it.ran_ms)
        steps = [replace(about, node=self.node, findings=report.findings, unavailable=unavailable)]
        suspects = suspect_services(named, report.findings, services)
        limit_s = factor * self._timeout_s - TOOL_MARGIN_S / 2
        deadline_s = time.monotonic() + limit_s - TOOL_MARGIN_S

        def read() -> None:
            if not readers.acquire(blocking=False):
                raise RuntimeError("earlier snapshots are still being read")
            try:
                read_machine(steps[0], suspects, services, redact_example, deadline_s, steps.append)
            finally:
                readers.release()

        try:
            async with asyncio.timeout(limit_s):
                await run_in_daemon_thread(read)
        except Exception as error:
            reason = redact_example(str(error))[:200] or "the time limit was reached"
            return replace(steps[-1], gaps=(f"The snapshot is incomplete: {reason}.",))
        return steps[-1]

    async def _deliver(self, bus: Bus, subject: str) -> None:
        while True:
            self._taken.clear()
            for raw in tuple(self._undelivered.values()):
                await bus.publish(subject, raw)
            with suppress(TimeoutError):
                async with asyncio.timeout(RESEND_INTERVAL_S if self._undelivered else None):
                    await self._taken.wait()

    async def _record(self, reporter: Reporter, may_record: Callable[[], bool]) -> None:
        while True:
            saved = await self._unrecorded.get()
            if may_record():
                with suppress(Overloaded):
                    await reporter.submit([saved])
