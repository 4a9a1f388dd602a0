"""The socket on which the process that runs the direct checks publishes their results.

The server sends each ``CheckReport`` as one line of JSON. A client can only request probes of
the sites, by sending ``PROBE_REQUEST``, or deep collection, by sending any other byte.
"""

import asyncio
from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path

import msgspec

from engine.config.loader import EngineSettings
from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.core.process.scheduler import current_scheduler
from engine.core.process.socket_file import call_socket, run_until_disconnect, serve_socket
from engine.core.redacted_fields import FieldRedactor
from engine.observe.checks.model import CheckReport
from engine.observe.checks.runner import CheckScheduler
from engine.observe.checks.settings import ChecksConfig
from engine.observe.checks.tracking import is_fix_target
from engine.observe.telemetry.samples import ChecksObservation, Observation
from engine.observe.telemetry.source_register import SourceRegister
from engine.remediation.resources.bindings import on_this_machine

SOURCE_NAME = "direct checks"
REPORT_INTERVAL_S = 2.0
"""Time between reports while the findings do not change. A change is sent at once."""
CLIENT_TIMEOUT_S = 30.0
"""A connection is closed if the other side does not read or send a report for this long."""
RECONNECT_DELAY_S = 1.0
PROBE_REQUEST = b"p"
MAX_CLIENTS = 64
MAX_REPORT_BYTES = 4 << 20
"""A report with the maximum number of findings and texts needs less than a quarter of this."""


def has_checks(settings: EngineSettings, paths: DataPaths) -> bool:
    """Check whether checks run on this machine, on the machine itself or on a Prometheus server's exporters."""
    reads_exporters = any(it.discovers for it in settings.prometheus) and paths.apart is None
    return has_machine_checks(settings, paths) or (settings.checks.enabled and reads_exporters)


def has_machine_checks(settings: EngineSettings, paths: DataPaths) -> bool:
    """Check whether direct checks run on this machine, because it has services or ``[checks]`` settings."""
    has_trigger = any(it.finding for it in settings.action)
    is_configured = (settings.checks != ChecksConfig() or has_trigger) and paths.apart is None
    return settings.checks.enabled and (is_configured or bool(on_this_machine(settings.resources)))


def serve_check_socket(path: Path, scheduler: CheckScheduler) -> AbstractAsyncContextManager[None]:
    """Send the reports of ``scheduler`` to every client of the socket ``path``."""
    clients: set[asyncio.Event] = set()
    redactor = FieldRedactor(is_fix_target)

    def wake_clients() -> None:
        for changed in clients:
            changed.set()

    async def send(writer: asyncio.StreamWriter, changed: asyncio.Event) -> None:
        while True:
            writer.write(msgspec.json.encode(redactor.redact(scheduler.report)) + b"\n")
            async with asyncio.timeout(CLIENT_TIMEOUT_S):
                await writer.drain()
            await current_scheduler().wait(changed, REPORT_INTERVAL_S)

    async def listen(reader: asyncio.StreamReader) -> None:
        while request := await reader.read(4_096):
            if PROBE_REQUEST in request:
                scheduler.request_probes()
            if request.strip(PROBE_REQUEST):
                scheduler.deepen()
            await asyncio.sleep(0.1)  # A client that floods the socket must not take the CPU.

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if len(clients) >= MAX_CLIENTS:
            return
        clients.add(changed := asyncio.Event())
        try:
            with suppress(OSError):
                await run_until_disconnect(send(writer, changed), listen(reader))
        finally:
            clients.discard(changed)
            writer.transport.abort()

    scheduler.on_change = wake_clients
    return serve_socket(path, handle_connection, shared=True)


async def read_report(path: Path) -> CheckReport | None:
    """Return the current check report from the socket ``path``, or None if none arrives."""
    try:
        async with asyncio.timeout(CLIENT_TIMEOUT_S):
            reader, writer = await call_socket(path, MAX_REPORT_BYTES)
            try:
                return msgspec.json.decode(await reader.readuntil(), type=CheckReport)
            finally:
                writer.close()
    except OSError, EOFError, ValueError, asyncio.LimitOverrunError:
        return None


async def run_checks_now(path: Path, now_ms: int, timeout_s: float) -> CheckReport | None:
    """Request deep collection, and return the report once every working collector has run again.

    After ``timeout_s``, the newest report is returned as it is. Return None if no report arrives.
    """
    report = None
    with suppress(OSError, EOFError, ValueError, asyncio.LimitOverrunError):
        async with asyncio.timeout(timeout_s):
            reader, writer = await call_socket(path, MAX_REPORT_BYTES)
            try:
                writer.write(b"\n")
                while True:
                    report = msgspec.json.decode(await reader.readuntil(), type=CheckReport)
                    if all(it.error or it.ran_ms >= now_ms for it in report.collectors):
                        break
            finally:
                writer.close()
    return report


async def follow_checks(
    path: Path,
    see: Callable[[Observation], None],
    clock: Clock,
    register: SourceRegister,
    suspects: Callable[[], Collection[str]] = frozenset,
    has_new_exception: Callable[[], bool] = bool,
) -> None:
    """Pass each check report from the socket to the given callback, and reconnect until cancelled.

    While any service is suspected (``suspects``), the checks are asked to collect more detailed data.
    """
    source = register.add(SOURCE_NAME, round(1_000 * REPORT_INTERVAL_S))
    decoder, suspected = msgspec.json.Decoder(CheckReport), set[str]()
    while True:
        try:
            reader, writer = await call_socket(path, MAX_REPORT_BYTES)
            try:
                while True:
                    async with asyncio.timeout(CLIENT_TIMEOUT_S):
                        report = decoder.decode(await reader.readuntil())
                    source.spoke(clock.unix_ms())
                    see(ChecksObservation(clock.unix_ms(), report))
                    before, suspected = suspected, set(suspects())
                    if suspected:
                        writer.write(b"\n")
                    # A second incident needs a walk of its own, however far those of the first are apart.
                    if has_new_exception() or (before and suspected - before):
                        writer.write(PROBE_REQUEST)
            finally:
                writer.close()
        except (OSError, EOFError, ValueError, asyncio.LimitOverrunError) as error:
            source.fail(f"the actuator sends no check results: {str(error) or 'timed out'}")
        await asyncio.sleep(RECONNECT_DELAY_S)
