"""The Unix socket on which the engine sends its status to the notifier, as JSON lines."""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import msgspec
import structlog

from engine.core.process.socket_file import call_socket, serve_socket
from engine.notify.engine_status import EngineStatusReport, NotifierReply

MAX_LINE_BYTES = 4 << 20

log = structlog.get_logger()

EngineStatusHandler = Callable[[EngineStatusReport], NotifierReply]


def serve_engine(path: Path, hear: EngineStatusHandler) -> AbstractAsyncContextManager[None]:
    """Serve the notifier's Unix socket ``path``.

    Each status report from the engine is passed to the given handler, whose result is sent back.
    """

    async def attend(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while line := await reader.readline():
                word = hear(msgspec.json.decode(line, type=EngineStatusReport))
                writer.write(msgspec.json.encode(word) + b"\n")
                await writer.drain()
        except (OSError, ValueError) as error:
            log.warning("engine_not_understood", why=type(error).__name__)

    return serve_socket(path, attend, MAX_LINE_BYTES)


class NotifierConnection:
    """The engine's client for the notifier's socket."""

    def __init__(self, path: Path) -> None:
        """Use the socket ``path``. The connection is opened on first use."""
        self._path = path
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def tell(self, situation: EngineStatusReport) -> NotifierReply:
        """Send the engine's status report to the notifier, and return the reply.

        Raises:
            OSError: The notifier is not running or does not reply.
        """
        try:
            if self._streams is None:
                self._streams = await call_socket(self._path, MAX_LINE_BYTES)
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

    def close(self) -> None:
        """Close the connection."""
        if self._streams is not None:
            self._streams[1].close()
            self._streams = None
