"""The client of the demo shop, whose supervisor process accepts repairs on a Unix socket.

Each connection carries one line of JSON as the request and one as the response. A token
authenticates the client. It is not valid for the supervisor's other sockets.
"""

import asyncio
from enum import StrEnum
from pathlib import Path

import msgspec

from engine.core.interfaces import ActionKey, ExecutorReport
from engine.core.types import Repair

MAX_LINE_BYTES = 64 * 1024
"""Longest request or answer on a socket of the orchestrator."""
PERFORM_TIMEOUT_S = 30.0
"""A restart may take 10 s to stop the old process and 10 s for the new one to respond."""
OBSERVE_TIMEOUT_S = 5.0


class RepairVerb(StrEnum):
    """The type of a request to the demo shop's supervisor: perform an action, or get its outcome."""

    PERFORM = "perform"
    OBSERVE = "observe"


class RepairRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A request to the demo shop's supervisor process, sent as one line of JSON."""

    token: str
    verb: RepairVerb
    key: ActionKey
    action: Repair


class RepairAnswer(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The reply of the demo shop's supervisor: an action's outcome, or the reason for a refusal."""

    report: ExecutorReport | None = None
    refused: str = ""


class FleetExecutor:
    """Executes repair actions on the demo shop by sending them to its supervisor process."""

    def __init__(self, socket: Path, token_file: Path) -> None:
        """Send requests to ``socket``, authenticated with the token in ``token_file``."""
        self._socket = socket
        self._token_file = token_file

    async def perform(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Execute ``action`` if its precondition still holds. Idempotent for each ``key``.

        Raises:
            OSError: The demo shop's supervisor is unreachable or refuses. The outcome is unknown.
        """
        return await self._ask(RepairVerb.PERFORM, key, action, PERFORM_TIMEOUT_S)

    async def observe(self, key: ActionKey, action: Repair) -> ExecutorReport:
        """Look up an action's outcome by its idempotency key: done, not done (safe to execute) or unknown.

        Raises:
            OSError: The demo shop's supervisor is unreachable or refuses. The outcome is unknown.
        """
        return await self._ask(RepairVerb.OBSERVE, key, action, OBSERVE_TIMEOUT_S)

    async def _ask(
        self, verb: RepairVerb, key: ActionKey, action: Repair, within_s: float
    ) -> ExecutorReport:
        token = self._token_file.read_text().strip()
        request = RepairRequest(token, verb, key, action)
        async with asyncio.timeout(within_s):
            line = await exchange_line(self._socket, msgspec.json.encode(request))
        try:
            answer = msgspec.json.decode(line, type=RepairAnswer)
        except msgspec.DecodeError as error:
            raise ConnectionError(f"{self._socket}: invalid response: {error}") from None
        if answer.report is None:
            raise PermissionError(f"{self._socket}: refused: {answer.refused}")
        return answer.report


async def exchange_line(socket: Path, request: bytes) -> bytes:
    """Send one request line to a Unix socket and return the response line.

    Raises:
        OSError: Nothing listens on the socket, or the connection broke before a full line arrived.
    """
    reader, writer = await asyncio.open_unix_connection(str(socket), limit=MAX_LINE_BYTES)
    try:
        writer.write(request + b"\n")
        await writer.drain()
        line = await reader.readline()
    except ValueError:
        raise ConnectionError(f"{socket}: the response exceeds {MAX_LINE_BYTES} bytes") from None
    finally:
        writer.close()
    if not line.endswith(b"\n"):
        raise ConnectionError(f"{socket}: the connection closed without a response")
    return line
