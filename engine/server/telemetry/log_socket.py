"""The actuator's socket for streaming the logs of containers and the journal.

Docker's socket and cluster credentials grant control as well as read access, so agents do not hold
them. A client sends the name of a configured log and a start time in Unix seconds. It then receives
the output of the log command until either side ends. All clients of a log share one command. Any
other client input is ignored.
"""

import asyncio
from collections.abc import AsyncGenerator, Mapping
from contextlib import asynccontextmanager, nullcontext

import structlog

from engine.core.paths import DataPaths
from engine.core.process.socket_file import run_until_disconnect, serve_socket
from engine.observe.telemetry.actuator_logs import parse_log_request
from engine.observe.telemetry.log_commands import Argv, LogOpener
from engine.server.checks.access_log_taps import LogTap
from engine.server.telemetry.shared_log import SharedLog

REQUEST_TIMEOUT_S = 5.0
MAX_CONNECTIONS = 2_048
"""Concurrent connections: the engine and five agents for each of 300 services."""

log = structlog.get_logger()


@asynccontextmanager
async def serve_log_socket(
    paths: DataPaths,
    logs: Mapping[str, Argv],
    openers: Mapping[str, LogOpener] | None = None,
    taps: Mapping[str, LogTap] | None = None,
) -> AsyncGenerator[None]:
    """Serve logs on a Unix socket. ``logs`` maps each log's name to the command that prints it.

    A log in ``openers`` is opened without its command. A log in ``taps`` is followed all the time.
    """
    openers, taps = openers or {}, taps or {}
    shared = {
        name: SharedLog(argv, openers.get(name), taps.get(name)) for name, argv in logs.items()
    }
    callers = 0

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal callers
        callers += 1
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                request = parse_log_request(await reader.readline())
            if request.log not in logs or callers > MAX_CONNECTIONS:
                log.warning("log_not_relayed", log=request.log, callers=callers)
                return
            # A log may be silent for days, so only EOF shows that the client has disconnected.
            await run_until_disconnect(
                shared[request.log].stream_lines(request.since_s, writer), reader.read()
            )
        except (OSError, TimeoutError, ValueError) as error:
            log.warning("log_not_relayed", why=str(error) or type(error).__name__)
        finally:
            callers -= 1

    tapped = [asyncio.create_task(shared[name].follow_for_tap()) for name in taps]
    try:
        async with (
            serve_socket(paths.log_socket, handle_connection, shared=True)
            if logs
            else nullcontext()
        ):
            yield
    finally:
        for task in tapped:
            task.cancel()
        await asyncio.gather(*tapped, return_exceptions=True)
