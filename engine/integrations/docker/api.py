"""Changes through Docker's API, for what the ``docker`` command cannot express."""

import asyncio

import msgspec

from engine.integrations.docker import client
from engine.observe.platforms import tools
from engine.observe.platforms.observed_state import StateUnavailableError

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
    content, socket = msgspec.json.encode(body), await client.local_socket()
    try:
        async with (
            asyncio.timeout(TIMEOUT_S),
            client.request(socket, path, body=content) as (status, reader),
        ):
            text = await client.read_body(reader, MAX_RESPONSE_BYTES)
    except OSError:
        raise StateUnavailableError("Docker's API does not respond", "docker version") from None
    try:
        result = msgspec.json.decode(text, type=ApiResponse)
    except msgspec.DecodeError:
        result = ApiResponse()
    if status // 100 == 2:
        return ApiResponse(result.id)
    return ApiResponse(message=tools.CompletedTool(1, "", result.message or f"HTTP {status}").why)
