"""A port that is already in use disables only its ingest endpoint."""

import asyncio
from pathlib import Path
from socket import create_server

import pytest

from engine.config.loader import EngineSettings, IngestConfig
from engine.core.clock import SystemClock
from engine.core.paths import DataPaths
from engine.server.telemetry import live_telemetry
from engine.server.telemetry.live_telemetry import LiveTelemetrySources


async def test_an_endpoint_opens_once_its_port_is_free_while_everything_else_keeps_running(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live_telemetry, "BIND_RETRY_S", 0.01)
    with create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        settings = EngineSettings("fleet.toml", ingest=IngestConfig(port=port - 1))
        paths = DataPaths(tmp_path).make()
        sources = LiveTelemetrySources(settings, paths, 1, "agent", print, SystemClock())
        running = asyncio.create_task(sources.run())
        await asyncio.sleep(0.2)
        assert not running.done()
    async with asyncio.timeout(20):
        while True:
            try:
                _, writer = await asyncio.open_connection("127.0.0.1", port)
                break
            except OSError:
                await asyncio.sleep(0.01)
    writer.close()
    await writer.wait_closed()
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
