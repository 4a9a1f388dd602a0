"""Which token marks telemetry as direct evidence, and the error for a sender with the wrong protocol."""

import asyncio
import time
from contextlib import asynccontextmanager
from socket import create_server

import aiohttp
import pytest

from engine.config.loader import EngineSettings, IngestConfig
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.observe.telemetry.records import Batch, LogRecord
from engine.observe.telemetry.samples import AlertObservation, LogObservation
from engine.observe.telemetry.sender_token import agent_token, sender_token
from engine.server.telemetry.live_telemetry import LiveTelemetrySources
from tests.until import until

ALERT = {
    "status": "firing",
    "startsAt": "2026-07-01T12:00:00Z",
    "labels": {"alertname": "Down", "service": "billing"},
}


@asynccontextmanager
async def agent(paths):
    """Yield an agent's sources, its own port, and the list of its observations."""
    with create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    seen = []
    settings = EngineSettings("fleet.toml", ingest=IngestConfig(port=port - 1))
    sources = LiveTelemetrySources(settings, paths, 1, "diagnosis-1", seen.append, SystemClock())
    running = asyncio.create_task(sources.run())
    try:
        async with asyncio.timeout(60):
            while True:
                try:
                    _, writer = await asyncio.open_connection("127.0.0.1", port)
                    break
                except OSError:
                    await asyncio.sleep(0.01)
        writer.close()
        await writer.wait_closed()
        yield sources, port, seen
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def post_alert(port, token):
    async with (
        aiohttp.ClientSession(headers={"Authorization": f"Bearer {token}"}) as session,
        session.post(f"http://127.0.0.1:{port}/alertmanager", json={"alerts": [ALERT]}) as response,
    ):
        return response.status


@pytest.mark.parametrize("is_shared", [True, False])
async def test_only_an_agents_own_token_makes_telemetry_first_hand(tmp_path, is_shared):
    paths = DataPaths(tmp_path).make()
    async with agent(paths) as (_, port, seen):
        token = sender_token(paths) if is_shared else agent_token(paths, "diagnosis-1")

        assert await post_alert(port, token) == 200
        await until(lambda: seen)

    assert [it.relayed for it in seen if isinstance(it, AlertObservation)] == [is_shared]


async def test_a_record_that_cannot_be_processed_is_the_only_one_lost(tmp_path):
    paths = DataPaths(tmp_path).make()
    async with agent(paths) as (sources, _, seen):
        bodies = ("before", b"not text", "after")
        records = tuple(LogRecord(time.time(), "billing", "error", it) for it in bodies)
        sources.intake.offer(Batch(records))
        await until(lambda: sources.register.add("telemetry").left_out)

    assert sources.register.add("telemetry").left_out == 1
    assert [it.template for it in seen if isinstance(it, LogObservation)] == ["before", "after"]


async def test_the_token_of_another_agent_is_rejected(tmp_path):
    paths = DataPaths(tmp_path).make()
    async with agent(paths) as (_, port, _):
        assert await post_alert(port, agent_token(paths, "detection-1")) == 401


@pytest.mark.parametrize(
    ("first_bytes", "named"),
    [
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00", "http/protobuf"),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", "TLS"),
        (b"billing.requests:1|c\r\n\r\n", "not valid HTTP"),
    ],
)
async def test_a_wrong_protocol_is_named_without_a_stack_trace(
    tmp_path, caplog, first_bytes, named
):
    async with agent(DataPaths(tmp_path).make()) as (sources, port, _):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        writer.write(first_bytes)
        await reader.read()
        writer.close()
        await writer.wait_closed()

        why = {it.name: it.why for it in sources.register.states(SystemClock().unix_ms())}

    assert named in why["door /v1/traces"]
    assert not [it for it in caplog.records if it.exc_info]
