"""The web server as a process of its own, in an installation by root. It has no key and no settings."""

import asyncio
import sys
from pathlib import Path

from engine.core.clock import SystemClock
from engine.core.io.shared_files import granted
from engine.core.paths import DataPaths
from engine.core.process.child_config import read_child_config, write_child_config
from engine.core.process.logging_setup import log_to_stderr
from engine.core.process.parent_watch import shutdown_event
from engine.core.process.until import run_until_event
from engine.outputs.notify.channel_setup import zone_of
from engine.outputs.notify.settings import NotifyConfig
from engine.outputs.web import device_routes
from engine.outputs.web.app import WebApp
from engine.outputs.web.hosting import engine_web_server
from engine.outputs.web.server import PageServer
from engine.outputs.web.site_socket import RemoteSite


def write_web_config(paths: DataPaths, config: NotifyConfig) -> None:
    """Store the part of ``[notify]`` that the web server needs, which has no secret."""
    needed = NotifyConfig(public_url=config.public_url, listen=config.listen, zone=config.zone)
    write_child_config(paths.web_config, needed)


async def run_web_server(paths: DataPaths) -> None:
    """Serve the web interface until the process is asked to stop."""
    log_to_stderr("web")
    config, clock = read_child_config(granted(paths.web_config), NotifyConfig), SystemClock()
    if config.public_url:
        site = RemoteSite(paths.site_socket)
        app = WebApp(paths, clock, config.public_url, zone_of(config), site)
        device_routes.install(app)
        host, _, port = config.listen.rpartition(":")
        server = PageServer(app, clock, host.strip("[]"), int(port))
    else:
        server = engine_web_server(paths, config, clock)
    await run_until_event(shutdown_event(), server.run())


if __name__ == "__main__":
    asyncio.run(run_web_server(DataPaths(Path(sys.argv[1]))))
