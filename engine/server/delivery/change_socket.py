"""The socket on which the process that records a machine's changes publishes its report.

The server sends the ``ChangeReport`` as one line of JSON whenever it differs. Clients send nothing.
"""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path

import msgspec

from engine.config.loader import EngineSettings
from engine.core.clock import Clock
from engine.core.process.socket_file import call_socket, run_until_disconnect, serve_socket
from engine.observe.changes.model import ChangeReport
from engine.observe.changes.runner import ChangeRecorder
from engine.observe.telemetry.samples import ChangesObservation, Observation
from engine.remediation.resources.bindings import on_this_machine
from engine.server.delivery.check_socket import (
    CLIENT_TIMEOUT_S,
    MAX_CLIENTS,
    MAX_REPORT_BYTES,
    RECONNECT_DELAY_S,
)

REPEAT_INTERVAL_S = 30.0
"""Time after which an unchanged report is repeated, for agents on other machines that have restarted."""


def records_changes(settings: EngineSettings) -> bool:
    """Check whether changes are recorded on this machine, which needs services that run on it."""
    return settings.changes.enabled and bool(on_this_machine(settings.resources))


def serve_change_socket(path: Path, recorder: ChangeRecorder) -> AbstractAsyncContextManager[None]:
    """Send the reports of ``recorder`` to every client of the socket ``path``."""
    clients: set[asyncio.Event] = set()

    def wake_clients() -> None:
        for changed in clients:
            changed.set()

    async def send(writer: asyncio.StreamWriter, changed: asyncio.Event) -> None:
        while True:
            changed.clear()
            if recorder.report.at_ms:
                writer.write(msgspec.json.encode(recorder.report) + b"\n")
                async with asyncio.timeout(CLIENT_TIMEOUT_S):
                    await writer.drain()
            with suppress(TimeoutError):
                async with asyncio.timeout(REPEAT_INTERVAL_S):
                    await changed.wait()

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(clients) >= MAX_CLIENTS:
            return
        clients.add(changed := asyncio.Event())
        try:
            with suppress(OSError):
                await run_until_disconnect(send(writer, changed), reader.read(1))
        finally:
            clients.discard(changed)
            writer.transport.abort()

    recorder.on_change = wake_clients
    return serve_socket(path, handle_connection, shared=True)


async def follow_changes(path: Path, see: Callable[[Observation], None], clock: Clock) -> None:
    """Pass each change report from the socket to the given callback, and reconnect until cancelled."""
    decoder = msgspec.json.Decoder(ChangeReport)
    while True:
        # The status of the services comes from the same process, and already shows that it is down.
        with suppress(OSError, EOFError, ValueError, asyncio.LimitOverrunError):
            reader, writer = await call_socket(path, MAX_REPORT_BYTES)
            try:
                while True:
                    async with asyncio.timeout(REPEAT_INTERVAL_S + CLIENT_TIMEOUT_S):
                        report = decoder.decode(await reader.readuntil())
                    see(ChangesObservation(clock.unix_ms(), report))
            finally:
                writer.close()
        await asyncio.sleep(RECONNECT_DELAY_S)
