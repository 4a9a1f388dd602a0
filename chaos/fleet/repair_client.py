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
