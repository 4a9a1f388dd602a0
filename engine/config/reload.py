"""Detection of changes to an instance's settings, so that telemetry sources can be reloaded at run time."""

import asyncio
from collections.abc import Callable

import structlog

from engine.config.loader import EngineSettings, settings_of
from engine.core.codec import Malformed
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.core.process.scheduler import next_tick
from engine.observe.fleet.manifest import Manifest

POLL_INTERVAL_S = 2.0

log = structlog.get_logger()


async def watch_settings(
    paths: DataPaths,
    known: Callable[[], EngineSettings | None],
    changed: asyncio.Event,
    fleet: Callable[[], Manifest | None] = lambda: None,
) -> None:
    """Set the event ``changed`` whenever the settings on disk differ from those in use.

    ``known`` returns the settings in use. The demo has none, so this returns at once there. The
    file that is polled is the one that records the settings' original path. It is written after the
    settings, so they are complete by then. ``fleet`` returns the fleet whose discovered workloads
    the settings in use include.
    """
    seen = (0, 0)  # Force a first check: the settings may have changed since they were read.
    while known() is not None:
        await next_tick(POLL_INTERVAL_S)
        stamp = _stamp(paths)
        if stamp == seen:
            continue
        seen = stamp
        try:
            if settings_of(paths, fleet()) != known():
                changed.set()
        except (Malformed, OSError) as error:
            log.warning("settings_unreadable", why=str(error), remedy=f"{COMMAND} fleet set FILE")


def _stamp(paths: DataPaths) -> tuple[int, int]:
    try:
        found = paths.settings_origin.stat()
    except OSError:
        return 0, 0
    return found.st_ino, found.st_mtime_ns
