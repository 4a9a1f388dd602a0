"""The status socket returns only the status, immediately, even if a service or client hangs."""

import asyncio
from pathlib import Path

import pytest

from engine.core.clock import SystemClock
from engine.core.process.scheduler import current_scheduler
from engine.core.types import ServiceName
from engine.integrations.command.binding import CommandBinding
from engine.observe.fleet.manifest import FleetStatus, ReportedFleetStatus, ServiceStatus
from engine.observe.platforms.observed_state import ObservedState, StateUnavailableError
from engine.observe.telemetry.adapters.local_status import LocalStatus
from engine.observe.telemetry.samples import MissedScrape, Observation, StatusObservation
from engine.observe.telemetry.source_register import SourceRegister
from engine.remediation.actuator import status_socket
from engine.remediation.actuator.status_socket import serve_status_socket
from engine.remediation.resources.bindings import LocalBinding
from engine.remediation.resources.executor_store import ExecutorStore
from engine.remediation.resources.reader import ServiceStateReader
from tests.single_reads import fetch_status
from tests.until import until

STATUS = FleetStatus((ServiceStatus(ServiceName("orders"), True, None),))


async def test_an_agent_receives_the_status_and_notices_when_it_is_unavailable(
    tmp_path: Path,
) -> None:
    directory = tmp_path.joinpath(*["deep" * 10] * 4)
    directory.mkdir(parents=True)
    seen: list[Observation] = []
    client = LocalStatus(directory / "status.sock", seen.append, SystemClock())

    await client.ask()
    async with serve_status_socket(directory / "status.sock", lambda: STATUS):
        await client.ask()

    missed, observation = seen
    assert isinstance(missed, MissedScrape)
    assert missed.source == "status"
    assert isinstance(observation, StatusObservation)
    assert observation.status == STATUS


async def test_a_partial_status_is_flagged_on_its_source(tmp_path: Path) -> None:
    sources = SourceRegister()
    client = LocalStatus(tmp_path / "status.sock", lambda _: None, SystemClock(), register=sources)
    fleet_status = ReportedFleetStatus(
        STATUS.services, partly="connections are checked only every 30 s"
    )

    async with serve_status_socket(tmp_path / "status.sock", lambda: fleet_status):
        await client.ask()

    (source,) = sources.states(SystemClock().unix_ms())
    assert (source.speaks, source.loses, source.why) == (True, True, fleet_status.partly)


async def test_a_client_that_never_stops_sending_is_disconnected_and_blocks_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(status_socket, "CLIENT_TIMEOUT_S", 0.3)
    path = tmp_path / "status.sock"

    async def talk() -> None:
        _, writer = await asyncio.open_unix_connection(path)
        try:
            while True:
                writer.write(b"restart " * 1_000)
                await writer.drain()
        finally:
            writer.close()

    async with serve_status_socket(path, lambda: STATUS):
        talking = asyncio.create_task(talk())
        assert await fetch_status(path) == STATUS
        with pytest.raises(ConnectionError):
            await talking
        assert await fetch_status(path) == STATUS


async def test_a_hung_service_delays_no_other_and_is_not_reported_as_down(
    tmp_path: Path,
) -> None:
    poll_counts = {"hangs": 0, "silent": 0, "well": 0}

    async def read_state(binding: LocalBinding) -> ObservedState:
        assert isinstance(binding, CommandBinding)
        poll_counts[binding.status[1]] += 1
        if binding.status[1] == "hangs":
            await asyncio.Event().wait()
        if binding.status[1] == "silent":
            raise StateUnavailableError("cannot connect")
        return ObservedState(alive=True, run="7 5", pid=7, started_ms=5_000)

    bindings = {name: CommandBinding(("/bin/echo", name), ("/bin/true",)) for name in poll_counts}
    reader = ServiceStateReader(
        bindings, ExecutorStore(tmp_path / "hands.sqlite"), SystemClock(), read_state
    )
    running = asyncio.create_task(reader.run())

    await until(lambda: reader.status.services)
    assert [it.name for it in reader.status.services] == ["well"]
    for _ in range(100):
        assert reader.status.services
    assert poll_counts == {"hangs": 1, "silent": 1, "well": 1}
    running.cancel()


async def test_a_follower_receives_a_change_without_asking_and_notices_the_actuators_end(tmp_path):
    down = FleetStatus((ServiceStatus(ServiceName("orders"), False, None),))
    current, changed, seen = [STATUS], asyncio.Event(), []
    following = asyncio.create_task(
        LocalStatus(tmp_path / "status.sock", seen.append, SystemClock()).run()
    )

    async with serve_status_socket(tmp_path / "status.sock", lambda: current[0], changed):
        await until(lambda: any(getattr(it, "status", None) == STATUS for it in seen))
        current[0] = down
        changed.set()
        await until(lambda: getattr(seen[-1], "status", None) == down)
    await until(lambda: isinstance(seen[-1], MissedScrape))

    following.cancel()


async def test_input_from_a_follower_ends_the_actuators_idle_state(tmp_path):
    async with serve_status_socket(tmp_path / "status.sock", lambda: STATUS):
        reader, writer = await asyncio.open_unix_connection(tmp_path / "status.sock")
        writer.write(status_socket.FOLLOW_REQUEST)
        assert await reader.readline() == await reader.readline() != b""
        current_scheduler().allow_idle(0)
        assert current_scheduler().is_idle

        writer.write(b"\n")

        await until(lambda: not current_scheduler().is_idle)
        writer.close()


async def test_an_older_actuator_that_closes_after_one_status_is_asked_again(tmp_path):
    async def serve(reader, writer):
        try:
            writer.write(b'{"services": []}\n')
            writer.write_eof()
            await reader.read()
        finally:
            writer.close()

    seen = []
    async with await asyncio.start_unix_server(serve, tmp_path / "status.sock"):
        following = asyncio.create_task(
            LocalStatus(tmp_path / "status.sock", seen.append, SystemClock()).run()
        )
        await until(lambda: sum(isinstance(it, StatusObservation) for it in seen) >= 2)
        following.cancel()
