"""Exports a service's spans to the engine's OTLP receiver, if there is one."""

import asyncio
from pathlib import Path

import aiohttp
import msgspec

from chaos.fleet.spans import ShopSpanRecorder

EVERY_S = 1.0
TIMEOUT_S = 2.0


class SpanEndpoint(msgspec.Struct, frozen=True):
    """The URL and token of the OTLP receiver, as the receiver has written them to a file."""

    url: str
    token: str


async def export_spans(spans: ShopSpanRecorder, endpoint_file: Path) -> None:
    """Send buffered spans once a second until cancelled.

    Spans that cannot be delivered are dropped.

    The endpoint file is read again each time, because the engine can start and stop independently
    of the demo shop.
    """
    timeout = aiohttp.ClientTimeout(total=TIMEOUT_S)
    async with aiohttp.ClientSession(timeout=timeout) as session:
        while True:
            await asyncio.sleep(EVERY_S)
            endpoint = _read_endpoint(endpoint_file)
            if endpoint is None:
                continue
            body = spans.take()
            if body is not None:
                await _send(session, endpoint, body)


def _read_endpoint(file: Path) -> SpanEndpoint | None:
    try:
        return msgspec.json.decode(file.read_bytes(), type=SpanEndpoint)
    except OSError, msgspec.DecodeError:
        return None


async def _send(session: aiohttp.ClientSession, endpoint: SpanEndpoint, body: bytes) -> None:
    headers = {"Authorization": f"Bearer {endpoint.token}", "Content-Type": "application/json"}
    try:
        async with session.post(f"{endpoint.url}/v1/traces", data=body, headers=headers) as answer:
            await answer.read()
    except aiohttp.ClientError, TimeoutError, OSError:
        pass  # Losing some telemetry is acceptable and is part of a drill.
