"""The actuator's socket for streaming logs that need privileged access.

Docker's socket and cluster credentials grant control as well as read access, so agents do not hold
them. A client sends the name of a configured log and a start time in Unix seconds. It then receives
the output of the log command until either side ends. All clients of a log share one command. Any
other client input is ignored.
"""

import asyncio
from collections.abc import Mapping
from contextlib import (
    AbstractAsyncContextManager,
    nullcontext,
)

import structlog

from engine.core.paths import DataPaths
from engine.core.process.socket_file import run_until_disconnect, serve_socket
from engine.server.shared_log import SharedLog
from engine.telemetry.actuator_logs import parse_log_request
from engine.telemetry.log_commands import Argv

__all__ = ["serve_log_socket"]

REQUEST_TIMEOUT_S = 5.0
MAX_CONNECTIONS = 2_048
"""Concurrent connections: the engine and five agents for each of 300 services."""

log = structlog.get_logger()


def serve_log_socket(
    paths: DataPaths, logs: Mapping[str, Argv]
) -> AbstractAsyncContextManager[None]:
    """Serve logs on a Unix socket. ``logs`` maps each log's name to the command that prints it."""
    shared = {name: SharedLog(argv) for name, argv in logs.items()}
    callers = 0

    async def attend(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal callers
        callers += 1
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                wish = parse_log_request(await reader.readline())
            if wish.log not in logs or callers > MAX_CONNECTIONS:
                log.warning("log_not_told", log=wish.log, callers=callers)
                return
            # A log may be silent for days, so only EOF shows that the client has disconnected.
            await run_until_disconnect(shared[wish.log].tell(wish.since_s, writer), reader.read())
        except (OSError, TimeoutError, ValueError) as error:
            log.warning("log_not_told", why=str(error) or type(error).__name__)
        finally:
            callers -= 1

    return serve_socket(paths.log_socket, attend, shared=True) if logs else nullcontext()
