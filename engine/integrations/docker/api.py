"""Requests to Docker's API, for what the ``docker`` command cannot express.

``docker system dial-stdio`` opens the connection, so contexts, SSH and TLS work as for any command.
"""

import asyncio
from contextlib import suppress

import msgspec

from engine.platforms import tools
from engine.platforms.observed_state import StateUnavailableError

TIMEOUT_S = 60.0
MAX_RESPONSE_BYTES = 1 << 16
"""A response has only an ID and warnings, or an error message."""


class ApiResponse(msgspec.Struct, frozen=True):
    """The ID of a created object, or the reason why a request failed."""

    id: str = msgspec.field(name="Id", default="")
    message: str = ""


async def post(path: str, body: object) -> ApiResponse:
    """Send a POST request. Its body may contain secrets, because it is not a process argument.

    Raises:
        StateUnavailableError: Docker does not respond.
    """
    content = msgspec.json.encode(body)
    head = (
        f"POST {path} HTTP/1.0\r\nHost: docker\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(content)}\r\n\r\n"
    )
    try:
        async with asyncio.timeout(TIMEOUT_S):
            response = await _exchange(head.encode() + content)
    except (OSError, TimeoutError):
        response = b""
    headers, _, text = response.partition(b"\r\n\r\n")
    status = headers.partition(b" ")[2][:3].decode(errors="replace")
    if not status.isdigit():
        raise StateUnavailableError("Docker's API does not respond", "docker version")
    try:
        result = msgspec.json.decode(text, type=ApiResponse)
    except msgspec.DecodeError:
        result = ApiResponse()
    if status.startswith("2"):
        return ApiResponse(result.id)
    return ApiResponse(message=tools.CompletedTool(1, "", result.message or f"HTTP {status}").why)


async def _exchange(request: bytes) -> bytes:
    process = await asyncio.create_subprocess_exec(
        *("docker", "system", "dial-stdio"),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
        env=tools.environment(),
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        # The input stays open, because Docker cancels a request whose connection is half closed.
        process.stdin.write(request)
        await process.stdout.readexactly(MAX_RESPONSE_BYTES)
    except asyncio.IncompleteReadError as end:
        return end.partial
    finally:
        process.stdin.close()
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    return b""
