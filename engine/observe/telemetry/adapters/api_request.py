"""Requests to the ingest endpoint that are not telemetry, and their responses. No I/O."""

from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple

API_PREFIX = "/v1/changes"
MAX_API_BODY_BYTES = 16_384
"""A change's description or a Flagger webhook has a few hundred bytes."""


class ApiRequest(NamedTuple):
    """An HTTP request to a path below ``API_PREFIX``. Its token has not been checked."""

    method: str
    path: str
    query: Mapping[str, str]
    authorization: str
    """The value of the ``Authorization`` header, or an empty string."""
    body: bytes


class ApiResponse(NamedTuple):
    """An HTTP response with a JSON body."""

    status: int
    body: bytes


ApiHandler = Callable[[ApiRequest], Awaitable[ApiResponse]]
