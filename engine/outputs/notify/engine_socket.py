"""The Unix socket on which the engine sends its status to the notifier, as JSON lines."""

import asyncio
import os
import signal
import socket
import struct
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path

import msgspec
import structlog

from engine.core.process.socket_file import call_socket, serve_socket
from engine.outputs.notify.engine_status import EngineStatusReport, NotifierReply

MAX_LINE_BYTES = 4 << 20

log = structlog.get_logger()

EngineStatusHandler = Callable[[EngineStatusReport], NotifierReply]


def serve_engine(path: Path, on_status: EngineStatusHandler) -> AbstractAsyncContextManager[None]:
    """Serve the notifier's Unix socket ``path``.

    Each status report from the engine is passed to the given handler, whose result is sent back.
    """

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                word = on_status(msgspec.json.decode(line, type=EngineStatusReport))
                writer.write(msgspec.json.encode(word) + b"\n")
                await writer.drain()
        except (OSError, ValueError) as error:
            log.warning("engine_not_understood", why=type(error).__name__)

    return serve_socket(path, handle_connection, MAX_LINE_BYTES)


class NotifierConnection:
    """The engine's client for the notifier's socket."""

    def __init__(self, path: Path) -> None:
        """Use the socket ``path``. The connection is opened on first use."""
        self._path = path
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self._pid = 0
        """The process at the other end of the last connection, or 0 if it is in another PID namespace."""

    async def send_status(self, situation: EngineStatusReport) -> NotifierReply:
        """Send the engine's status report to the notifier, and return the reply.

        Raises:
            OSError: The notifier is not running or does not reply.
        """
        try:
            if self._streams is None:
                self._pid = 0
                self._streams = await call_socket(self._path, MAX_LINE_BYTES)
                peer = self._streams[1].get_extra_info("socket")
                (self._pid,) = struct.unpack(
                    "i", peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 4)
                )
            reader, writer = self._streams
            writer.write(msgspec.json.encode(situation) + b"\n")
            await writer.drain()
            return msgspec.json.decode(await reader.readuntil(b"\n"), type=NotifierReply)
        except (OSError, EOFError, ValueError, asyncio.LimitOverrunError) as error:
            self.close()
            raise ConnectionError(
                f"the notifier is not responding ({type(error).__name__})"
            ) from None
        except BaseException:
            self.close()
            raise

    def kill_notifier(self) -> None:
        """Kill the process that has just failed to reply, so that its supervisor starts another."""
        if self._pid:
            log.error("hung_notifier_killed", pid=self._pid)
            with suppress(OSError):
                os.kill(self._pid, signal.SIGKILL)

    def close(self) -> None:
        """Close the connection."""
        if self._streams is not None:
            self._streams[1].close()
            self._streams = None
