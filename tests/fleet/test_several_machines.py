"""A swarm with its bus, actuator and bootstrap on separate machines, and the loss of a process."""

import asyncio
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from engine.consensus.bus.nats import NatsBus
from engine.consensus.bus.nkey import BusKey
from tests.fleet.commands import ROOT, command
from tests.fleet.machines import FREEZE_PORT, Machines
from tests.until import until

pytestmark = [pytest.mark.fleet, pytest.mark.world, pytest.mark.timeout(300)]


@pytest.fixture(scope="module")
def machines() -> Iterator[Machines]:
    with tempfile.TemporaryDirectory(prefix="machines-") as directory:
        running = Machines(Path(directory))
        try:
            running.start()
            running.wait(running.is_bootstrapped, 60, "the founding")
            yield running
        finally:
            running.stop()


def freeze(machines: Machines, word: str) -> subprocess.CompletedProcess[str]:
    """Run an operator's command without an engine."""
    at = (
        "--data-dir",
        str(machines.shared),
        "--actuator",
        f"{machines.host('actuator')}:{FREEZE_PORT}",
    )
    key = str(machines.paths("engine").operator_key)
    return subprocess.run(
        command(word, *at, "--key", key), cwd=ROOT, capture_output=True, text=True, check=False
    )


async def test_the_swarm_keeps_deciding_while_any_one_bus_server_is_down(
    machines: Machines,
) -> None:
    await machines.decide()
    for name in ("bus-1", "bus-2", "bus-3"):
        machines.kill(name)
        await machines.decide()
        machines.start(name)
        machines.wait(partial(machines.is_ready, name, 2), 20, name)
    await machines.decide()


async def test_an_agent_that_lost_its_directory_cannot_rejoin_with_a_new_key(
    machines: Machines,
) -> None:
    machines.kill("communication-1")
    kept, lost = machines.private("communication-1"), machines.directory / "lost"
    kept.rename(lost)
    machines.start("communication-1")
    machines.wait(lambda: machines.code("communication-1") is not None, 30, "it ends")

    assert machines.code("communication-1") == 1
    assert "does not match the key of communication-1 in the genesis" in machines.log(
        "communication-1"
    )

    shutil.rmtree(kept)
    lost.rename(kept)
    machines.start("communication-1")
    await machines.decide()


async def test_an_actuator_obeys_a_freeze_without_an_engine_and_after_it_was_killed(
    machines: Machines,
) -> None:
    machines.wait(lambda: freeze(machines, "unfreeze").returncode == 0, 30, "the actuator answers")
    machines.kill("engine")
    machines.kill("actuator")
    away = freeze(machines, "freeze")
    machines.start("actuator")

    assert away.returncode == 1
    assert "does not respond. Check that it is running" in away.stderr
    machines.wait(lambda: freeze(machines, "freeze").returncode == 0, 30, "it obeys")
    assert freeze(machines, "unfreeze").stdout.startswith("unfrozen")
    machines.start("engine")
    await machines.decide()


async def test_only_a_known_key_joins_the_bus_and_publishes_only_under_its_own_name(
    machines: Machines, tmp_path: Path
) -> None:
    unauthorized_connect = asyncio.create_task(
        NatsBus.enter(machines.servers, "detection-1", BusKey(tmp_path / "key"))
    )
    agent = await NatsBus.enter(
        machines.servers, "detection-1", BusKey(machines.paths("detection-1").bus_key)
    )
    subjects: list[str] = []
    engine = await NatsBus.enter(
        machines.servers, "engine", BusKey(machines.paths("engine").bus_key)
    )
    await engine.subscribe("status.*", lambda subject, _: subjects.append(subject))
    await engine.flush()

    await agent.publish("status.witness", b"not mine")
    await agent.publish("status.detection-1", b"not well made, but mine")
    await agent.flush()
    await until(lambda: "status.detection-1" in subjects)

    assert "status.witness" not in subjects
    assert not unauthorized_connect.done()
    unauthorized_connect.cancel()
    await asyncio.gather(unauthorized_connect, return_exceptions=True)
    await agent.close()
    await engine.close()
