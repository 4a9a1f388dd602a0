"""The socket on which the actuator reports its release and its epoch."""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path

import msgspec

from engine.core.paths import DataPaths
from engine.core.process.release import version_running
from engine.core.process.socket_file import call_socket, serve_socket

TIMEOUT_S = 10.0


class ActuatorStatus(msgspec.Struct, frozen=True):
    """What decides whether a running actuator can accept the agents' certificates."""

    version: str = ""
    """The version with the digest of the source. Empty for a release that does not report it."""
    epoch: int = 0


def serve_actuator_status(
    paths: DataPaths, epoch: Callable[[], int]
) -> AbstractAsyncContextManager[None]:
    """Send the status to each client, and read nothing from it."""

    async def handle_connection(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(msgspec.json.encode(ActuatorStatus(version_running(), epoch())) + b"\n")

    return serve_socket(paths.actuator_socket, handle_connection, shared=True)


async def read_actuator_status(paths: DataPaths) -> ActuatorStatus | None:
    """Return the status of the actuator on this machine, or None if no actuator responds."""
    with suppress(OSError, ValueError, msgspec.DecodeError):
        async with asyncio.timeout(TIMEOUT_S):
            await _read_line(paths.freeze_socket)  # Every release rejects an empty request there.
            with suppress(FileNotFoundError, ConnectionRefusedError):
                line = await _read_line(paths.actuator_socket)
                return msgspec.json.decode(line, type=ActuatorStatus)
            return ActuatorStatus()
    return None


async def _read_line(socket: Path) -> bytes:
    reader, writer = await call_socket(socket)
    try:
        writer.write_eof()
        return await reader.readline()
    finally:
        writer.close()


def actuator_problem(status: ActuatorStatus | None, version: str, epoch: int) -> str:
    """Return how the actuator lags behind the given version and epoch, or "" if it does not."""
    if status is None:
        return "does not respond"
    if status.version != version:
        return f"runs {status.version or 'an older release'} instead of {version}"
    if status.epoch < epoch:
        return f"is in epoch {status.epoch} instead of {epoch}"
    return ""


async def wait_for_actuator(paths: DataPaths, version: str, epoch: int, timeout_s: float) -> str:
    """Wait until the actuator has the given version and epoch. Return the problem that remains."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    while True:
        problem = actuator_problem(await read_actuator_status(paths), version, epoch)
        if not problem or loop.time() >= deadline:
            return problem
        await asyncio.sleep(0.25)
