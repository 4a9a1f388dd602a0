"""A simulated external provider, such as a bank, that the shop's services call.

The provider handles each service instance's requests one at a time. It completes a request even if
the caller has disconnected or restarted, so restarting a shop service does not clear the backlog.
"""

import asyncio
from collections import defaultdict
from pathlib import Path

MAX_QUEUE_LENGTH = 60
"""Maximum number of queued requests per service instance. Further ones are rejected immediately."""
DONE = b"done\n"


class SimulatedExternalProvider:
    """A simulated third-party API, such as a bank, that shop services call over a Unix socket."""

    def __init__(self, socket: Path) -> None:
        """Store the socket path. The simulated API starts listening only once a processing time is set."""
        self._socket = socket
        self._takes_s: dict[str, float] = {}
        self._waiting: defaultdict[str, int] = defaultdict(int)
        self._at_work: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._server: asyncio.Server | None = None

    async def take(self, service: str, milliseconds: int) -> None:
        """Set how long the simulated third-party API takes for each later request from ``service``."""
        self._takes_s[service] = milliseconds / 1_000
        if self._server is None:
            self._server = await asyncio.start_unix_server(self._answer, str(self._socket))

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            run = (await reader.readline()).decode(errors="replace").strip()
            if self._waiting[run] >= MAX_QUEUE_LENGTH:
                return
            self._waiting[run] += 1
            try:
                async with self._at_work[run]:
                    await asyncio.sleep(self._takes_s.get(run.split(" ")[0], 0.0))
            finally:
                self._waiting[run] -= 1
            writer.write(DONE)
        except OSError:
            pass  # The caller has disconnected, but the work was still done.
        finally:
            writer.close()

    def close(self) -> None:
        """Stop listening and remove the socket."""
        if self._server is not None:
            self._server.close()
            self._socket.unlink(missing_ok=True)


def provider_socket(fleet: Path) -> Path:
    """Return the path of the simulated third-party API's socket in the fleet's scratch directory."""
    return fleet / "provider.sock"


async def ask_provider(socket: Path, service: str) -> bool:
    """Call the simulated third-party API and wait for its reply.

    Return False if the API's queue is full or the API is down.
    """
    try:
        reader, writer = await asyncio.open_unix_connection(str(socket))
        try:
            writer.write(f"{service}\n".encode())
            return await reader.readline() == DONE
        finally:
            writer.close()
    except OSError:
        return False
