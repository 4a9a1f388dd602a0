"""Requests snapshots of evidence when an incident opens, and stores those that reach the engine."""

import asyncio
from pathlib import Path

import structlog
from msgspec.structs import replace

from engine.agents.symptoms.probe_evidence import incident_probe_targets
from engine.consensus.cluster.epoch_config import amendments_of
from engine.consensus.state_machine import IncidentStateMachine
from engine.consensus.state_machine.state import IncidentStatus
from engine.core.codec import encode
from engine.core.interfaces import Bus
from engine.core.process.scheduler import next_tick
from engine.core.types import AuthorId
from engine.observe.checks.evidence.describe import blocked_workers, occasion, summary_lines
from engine.observe.checks.evidence.model import EvidenceSnapshot, decode_snapshot, snapshot_digest
from engine.observe.checks.evidence.read.store import SnapshotStore
from engine.observe.platforms.discovered import may_hold_queues
from engine.server.delivery.evidence_recorder import (
    REQUEST_SUBJECT,
    SnapshotReceipt,
    SnapshotRequest,
)
from engine.stream.state import IncidentRow, ScreenState

POLL_INTERVAL_S = 0.5
REQUEST_POLLS = (0, 4, 20, 60)
"""The polls after an incident's opening at which the request is sent, because the bus may lose one."""
MAX_WAITING = 64
MAX_SUMMARIES = 64
MAX_SHOWN_LINES = 3


log = structlog.get_logger()


class EvidenceIntake:
    """The engine's side of snapshots: requests, the store, and a summary for UI clients."""

    def __init__(self, ledger: Path, state_machine: IncidentStateMachine) -> None:
        """Use the store next to the ledger file ``ledger``."""
        self._state_machine = state_machine
        self._store = SnapshotStore(ledger.parent)
        self._summaries: dict[str, tuple[str, ...]] = {}
        self.blocked_workers: dict[str, str] = {}
        """By incident, a sentence about a service whose workers all waited for one peer."""
        # An incident that opened before the engine started is past the moment of its opening.
        self._polls = {it.key: REQUEST_POLLS[-1] for it in state_machine.open_incidents}
        if self._polls:
            for _, snapshot in reversed(list(self._store.read())):
                self._summarize(snapshot)

    async def run(self, bus: Bus) -> None:
        """Request and store snapshots until cancelled."""
        arrived: asyncio.Queue[tuple[str, bytes]] = asyncio.Queue(MAX_WAITING)

        def receive(subject: str, raw: bytes) -> None:
            if not arrived.full():
                arrived.put_nowait((subject.partition(".")[2], raw))

        await bus.subscribe("snapshot.*", receive)
        while True:
            while not arrived.empty():
                if self._accept(*(message := arrived.get_nowait())):
                    receipt = SnapshotReceipt(snapshot_digest(message[1]))
                    await bus.publish(REQUEST_SUBJECT, encode(receipt))
            for request in self._due_requests():
                await bus.publish(REQUEST_SUBJECT, encode(request))
            await next_tick(POLL_INTERVAL_S)

    def in_state(self, state: ScreenState) -> ScreenState:
        """Return the UI ``state`` with a summary of the newest snapshot in each incident."""
        if not self._summaries:
            return state

        def in_row(row: IncidentRow) -> IncidentRow:
            return replace(row, snapshot=self._summaries.get(row.key))

        return replace(
            state,
            incident=in_row(state.incident) if state.incident is not None else None,
            beside={key: in_row(row) for key, row in state.beside.items()},
        )

    def _due_requests(self) -> list[SnapshotRequest]:
        confirmed = [
            it
            for it in self._state_machine.open_incidents
            if it.status is not IncidentStatus.CLAIMED
        ]
        self._polls = {it.key: self._polls.get(it.key, -1) + 1 for it in confirmed}
        requests: list[SnapshotRequest] = []
        for incident in confirmed:
            if self._polls[incident.key] in REQUEST_POLLS:
                direct = [str(it.signal.service) for it in incident.anomalies]
                direct += [
                    it.callee for it in self._state_machine.manifest.call if it.caller in direct
                ]
                others = sorted(incident_probe_targets([incident], self._state_machine.manifest))
                services = tuple(dict.fromkeys((*direct, *others)))
                requests.append(SnapshotRequest(incident.key, services))
        return requests

    def _accept(self, author: str, raw: bytes) -> bool:
        """Store a snapshot if it describes its sender's machine. Return whether it was stored."""
        snapshot = decode_snapshot(raw)
        # The bus lets each sender publish only on its own subject.
        node = amendments_of(self._state_machine.genesis).nodes.get(AuthorId(author), "")
        if snapshot is None or snapshot.node != node or not (node or author == "actuator"):
            log.warning("evidence_refused", sender=author)
            return False
        self._summarize(snapshot)
        try:
            self._store.save(raw)
        except OSError as error:
            log.warning("evidence_not_stored", why=str(error))
            return False
        return True

    def _summarize(self, snapshot: EvidenceSnapshot) -> None:
        lines = summary_lines(snapshot)[:MAX_SHOWN_LINES]
        is_news = snapshot.services or snapshot.incident not in self._summaries
        if snapshot.incident in self._state_machine.incidents and lines and is_news:
            self._summaries[snapshot.incident] = (f"saved {occasion(snapshot)}:", *lines)
            brokers = [
                it.name
                for it in self._state_machine.manifest.service
                if it.stateful and may_hold_queues(it.name, it.kind)
            ]
            if sentence := blocked_workers(snapshot, brokers):
                self.blocked_workers.setdefault(snapshot.incident, sentence)
            for key in list(self._summaries)[:-MAX_SUMMARIES]:
                del self._summaries[key]
                self.blocked_workers.pop(key, None)
