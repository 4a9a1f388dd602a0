"""The engine as a whole, while its disk is full and the agents on other nodes go on."""

import asyncio
from pathlib import Path
from typing import cast

import pytest

from engine.bus.memory import MemoryBus
from engine.bus.nats import NatsBus
from engine.clock import SystemClock
from engine.codec import encode
from engine.consensus.announce import Announced
from engine.ledger.reading import read_database
from engine.paths import RunPaths
from engine.process.supervisor import Supervisor
from engine.service.engine import Engine
from engine.stream.access import Listen
from engine.teller.situation import Situation
from tests.court import AGENTS, CHECKOUT, MANIFEST, Court
from tests.disk_faults import faulty_disk
from tests.unit.ledger.notary import Notary
from tests.until import until


async def test_the_notifier_learns_of_an_incident_that_the_engine_cannot_store(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engine.ledger.follower.LOOK_EVERY_S", 0.005)
    sent: list[Situation] = []

    async def send(_informer: object, situation: Situation) -> None:
        sent.append(situation)

    monkeypatch.setattr("engine.service.teller_client.Informer.tell", send)
    court, paths = Court(), RunPaths(tmp_path / "run").make()
    court.open()
    entries = Notary(court, paths.root).entries
    bus, clock = MemoryBus(), SystemClock()
    constitution = (court.genesis, court.rules, MANIFEST)
    supervisor = Supervisor(clock, lambda _states: None)
    engine = Engine(paths, constitution, cast(NatsBus, bus), supervisor, clock, Listen())
    running = asyncio.create_task(engine.run())
    try:
        # The last file that the engine writes while it starts.
        await until(lambda: (sent and paths.fleet_door.exists()) or running.done())
        with faulty_disk() as disk:
            disk.fail()
            for entry in entries:
                await bus.publish(f"ledger.{AGENTS[0]}", encode(Announced(entry, b"")))
            await until(lambda: running.done() or (sent[-1].troubles and sent[-1].ledger))

        assert not running.done(), running.result()
        assert [it.key for it in sent[-1].troubles] == [CHECKOUT]
        assert sent[-1].entries_missing
        await until(lambda: not sent[-1].ledger)
        assert list(read_database(paths.engine_ledger).entries) == entries
    finally:
        running.cancel()
        await asyncio.wait([running])
