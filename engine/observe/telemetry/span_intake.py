"""Ingest endpoint that passes the demo fleet's spans to the engine's telemetry buffer.

The demo fleet reads the address and token from a private file in the data directory, which exists
while the engine listens. A user's fleet is configured by its operator instead.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import asynccontextmanager

import msgspec

from engine.core.clock import Clock
from engine.core.io.files import PRIVATE, replace_file
from engine.core.net.access import ListenConfig
from engine.core.net.token import load_or_create_token
from engine.core.paths import DataPaths
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.listener import serve_ingest
from engine.observe.telemetry.records import TraceSpan

TAKE_EVERY_S = 0.5


@asynccontextmanager
async def serve_span_intake(
    paths: DataPaths, keep: Callable[[Sequence[TraceSpan], int], None], clock: Clock
) -> AsyncGenerator[None]:
    """Run an OTLP endpoint for the demo shop's spans while the context is open.

    The given callback receives the new spans and the current time in Unix milliseconds.

    Raises:
        Malformed: The token file is not private.
    """
    intake, token = Intake(), load_or_create_token(paths.ingest_token)
    async with serve_ingest(intake, token, ListenConfig(), clock) as (_, port):
        address = {"url": f"http://127.0.0.1:{port}", "token": token}
        replace_file(paths.fleet_endpoint, msgspec.json.encode(address), mode=PRIVATE)
        taking = asyncio.create_task(_take(intake, keep, clock))
        try:
            yield
        finally:
            taking.cancel()
            paths.fleet_endpoint.unlink(missing_ok=True)


async def _take(
    intake: Intake, keep: Callable[[Sequence[TraceSpan], int], None], clock: Clock
) -> None:
    while True:
        await asyncio.sleep(TAKE_EVERY_S)
        keep([it for it in intake.take() if isinstance(it, TraceSpan)], clock.unix_ms())
