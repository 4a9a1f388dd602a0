"""Collects the demo shop's telemetry for an agent or the engine."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

from engine.config.loader import EngineSettings, demo_settings_of
from engine.consensus.cluster.bootstrap import wait_for_file
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.observe.fleet.manifest import read_endpoints
from engine.observe.telemetry.cadence import EVERY_SECOND
from engine.observe.telemetry.shop_counters import CounterScraper
from engine.observe.telemetry.sliding_window import SlidingWindow

if TYPE_CHECKING:
    from engine.server.telemetry.live_telemetry import LiveTelemetrySources

INTERVAL_MS = EVERY_SECOND.health_ms
"""Time between two health checks and process readings."""


async def collect_demo(
    paths: DataPaths,
    sources_for: Callable[[EngineSettings], LiveTelemetrySources],
    window: SlidingWindow,
    clock: Clock,
) -> None:
    """Declare the cadence of the shop's sources, wait for the shop, and run them until cancelled."""
    window.cadence = EVERY_SECOND  # From now on, a source that does not deliver is missing.
    await wait_for_file(paths.endpoints)
    endpoints = read_endpoints(paths.endpoints)
    sources = sources_for(demo_settings_of(paths) or EngineSettings())
    counters = CounterScraper(
        endpoints,
        window.manifest,
        sources.see,
        window.own_time,
        clock,
        sources.phase_ms,
        EVERY_SECOND.calls_ms,
    )
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(sources.run(INTERVAL_MS))
        tasks.create_task(counters.run())
