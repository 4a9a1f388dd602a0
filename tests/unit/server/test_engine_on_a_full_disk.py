"""The engine as a whole, while its disk is full and the agents on other nodes go on."""

import asyncio
from pathlib import Path
from typing import cast

import pytest

from engine.consensus.announce import EntryAnnouncement
from engine.consensus.bus.nats import NatsBus
from engine.consensus.ledger.reading import open_database
from engine.core.clock import SystemClock
from engine.core.codec import encode
from engine.core.net.access import ListenConfig
from engine.core.paths import DataPaths
from engine.core.process.supervisor import Supervisor
from engine.outputs.notify.engine_status import EngineStatusReport
from engine.server.engine import Engine
from tests.cluster_harness import AGENTS, CHECKOUT, MANIFEST, ClusterHarness
from tests.disk_faults import faulty_disk
from tests.memory_bus import MemoryBus
from tests.unit.consensus.ledger.ledger_writer import Notary
from tests.until import until


async def test_the_notifier_learns_of_an_incident_that_the_engine_cannot_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.consensus.ledger.follower.POLL_INTERVAL_S", 0.005)
    sent: list[EngineStatusReport] = []

    async def send(_informer: object, situation: EngineStatusReport) -> None:
        sent.append(situation)

    monkeypatch.setattr("engine.server.views.notifier_client.NotifierClient.send_status", send)
    harness, paths = ClusterHarness(), DataPaths(tmp_path / "run").make()
    harness.open()
    entries = Notary(harness, paths.root).entries
    bus, clock = MemoryBus(), SystemClock()
    epoch_config = (harness.genesis, harness.rules, MANIFEST)
    supervisor = Supervisor(clock, lambda _states: None)
    engine = Engine(paths, epoch_config, cast(NatsBus, bus), supervisor, clock, ListenConfig())
    running = asyncio.create_task(engine.run())
    try:
        # The last file that the engine writes while it starts.
        await until(lambda: (sent and paths.fleet_endpoint.exists()) or running.done())
        with faulty_disk() as disk:
            disk.fail()
            for entry in entries:
                await bus.publish(f"ledger.{AGENTS[0]}", encode(EntryAnnouncement(entry, b"")))
            await until(lambda: running.done() or (sent[-1].problems and sent[-1].ledger))

        assert not running.done(), running.result()
        assert [it.key for it in sent[-1].problems] == [CHECKOUT]
        assert sent[-1].entries_missing
        assert sent[-1].is_catching_up  # No agent has confirmed where the ledger ends.
        await until(lambda: not sent[-1].ledger)
        assert list(open_database(paths.engine_ledger).whole().entries) == entries
    finally:
        running.cancel()
        await asyncio.wait([running])
