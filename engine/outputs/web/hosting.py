"""Runs the web interface in the engine's process.

With the setting ``public_url``, the notifier runs the same server instead, because the links in
notifications must also work while the engine is down.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import structlog

from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.outputs.notify.channel_setup import zone_of
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web import device_routes
from engine.outputs.web.address import read_web_address
from engine.outputs.web.app import WebApp
from engine.outputs.web.server import PageServer

LOCAL_PORT = 4331
"""The port if ``listen`` is not set. The default of ``listen`` stays free for an instance behind a proxy."""

log = structlog.get_logger()


def engine_web_server(paths: DataPaths, config: NotifyConfig, clock: Clock) -> PageServer:
    """Return the server for an instance without ``public_url``."""
    app = WebApp(paths, clock, zone=zone_of(config))
    device_routes.install(app)
    host, _, port = config.listen.rpartition(":")
    if config.listen != NotifyConfig().listen:
        return PageServer(app, clock, host.strip("[]"), int(port))
    # A browser keeps its device key per port, so the previous port comes first.
    return PageServer(app, clock, host, read_web_address(paths).port or LOCAL_PORT, (LOCAL_PORT, 0))


@asynccontextmanager
async def serve_web_in_engine(
    paths: DataPaths, config: NotifyConfig | None, clock: Clock
) -> AsyncGenerator[None]:
    """Serve the web interface for the duration of the context, unless the notifier serves it."""
    config = config or NotifyConfig()
    if config.public_url:
        yield
        return
    task = asyncio.create_task(_run_guarded(engine_web_server(paths, config, clock)))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


async def _run_guarded(server: PageServer) -> None:
    try:
        await server.run()
    except Exception:
        # A bug in the web interface must not stop the engine.
        log.exception("web_stopped")
