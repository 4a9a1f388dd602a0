"""Access control for the emulator: requests need the session token, and browsers are rejected.

The emulator runs commands as the user who started it and does not verify signatures. Every local
user and every page in a local browser can reach its port. The token is passed as
``AWS_SESSION_TOKEN``, which boto3, the CDK and the AWS CLI send with each request.
"""

import hmac
import json
import secrets
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs

from engine.core.io.files import replace_file
from engine.core.net.access import ListenConfig

TOKEN_HEADER = "x-amz-security-token"  # noqa: S105 - not a secret
"""The header that carries the token. Presigned URLs carry it as a query parameter."""
HEALTH_PATH = "/_ministack/health"
"""Path of the unauthenticated health endpoint.

It only identifies the emulator to the process that started it.
"""
TOKEN_FILE = "session-token"  # noqa: S105 - a file's name
LOCALHOST_SUFFIX = ".localhost"
"""Suffix of the emulator's API host names.

Browsers and resolvers keep it on this machine (RFC 6761, 6.3).
"""

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]
"""An ASGI application."""


def new_token(directory: Path) -> str:
    """Create and return an access token for the AWS emulator.

    The token is stored in the emulator's directory, in a file that only its owner can read.
    """
    token = secrets.token_urlsafe(32)
    replace_file(directory / TOKEN_FILE, token, mode=0o600)
    return token


def token_of(directory: Path) -> str:
    """Return the access token from an AWS emulator's directory, or ``""`` if it has written none yet."""
    try:
        return (directory / TOKEN_FILE).read_text(encoding="ascii")
    except FileNotFoundError:
        return ""


@dataclass(frozen=True)
class EmulatorRequestInfo:
    """The parts of a request that the access check uses."""

    method: str
    path: str
    query: str
    headers: Mapping[str, Sequence[str]]
    """The header values, by lower-case name."""


def rejection_reason(request: EmulatorRequestInfo, token: str) -> str:
    """Return why the emulator must reject a request, or ``""`` if the request is allowed."""
    hosts = request.headers.get("host", ())
    if len(hosts) != 1 or not _is_local_host(hosts[0]):
        return "the emulator does not accept this host name"
    if "origin" in request.headers:
        return "the emulator does not accept requests from web pages"
    if (request.method, request.path) == ("GET", HEALTH_PATH):
        return ""
    shown = (
        *request.headers.get(TOKEN_HEADER, ()),
        # An ECS task sends the token in this header when it requests its role's credentials.
        *request.headers.get("authorization", ()),
        *parse_qs(request.query).get("X-Amz-Security-Token", ()),
    )
    # Compare all candidates, so that the timing reveals nothing.
    known = [hmac.compare_digest(it.encode(errors="replace"), token.encode()) for it in shown]
    if not token or not any(known):
        return "AWS_SESSION_TOKEN is missing or does not belong to this emulator"
    return ""


def _is_local_host(host: str) -> bool:
    name = host.partition(":")[0].lower()
    return ListenConfig().answers_to(host) or name.endswith(LOCALHOST_SUFFIX)


def with_token_auth(application: Application, token: str) -> Application:
    """Wrap an ASGI ``application`` so that it receives only authorised requests."""

    async def guard(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await application(scope, receive, send)
            return
        request = _request_info(scope)
        why = rejection_reason(request, token)
        if not why:
            await application(scope, receive, send)
        elif scope["type"] == "websocket":
            await receive()
            await send({"type": "websocket.close", "code": 1008, "reason": why})
        else:
            await _send_access_denied(send, why, json_is_spoken="x-amz-target" in request.headers)

    return guard


def _request_info(scope: Scope) -> EmulatorRequestInfo:
    headers: dict[str, list[str]] = {}
    for name, value in scope["headers"]:
        headers.setdefault(name.decode("latin-1").lower(), []).append(value.decode("latin-1"))
    query = scope.get("query_string", b"").decode("latin-1")
    return EmulatorRequestInfo(scope.get("method", ""), scope["path"], query, headers)


async def _send_access_denied(send: Send, why: str, *, json_is_spoken: bool) -> None:
    """Send AccessDenied as JSON or XML, whichever the client uses, so that it can show the reason."""
    if json_is_spoken:
        media, text = b"application/json", json.dumps({"__type": "AccessDenied", "message": why})
    else:
        error = f"<Code>AccessDenied</Code><Message>{why}</Message>"
        media, text = b"text/xml", f"<ErrorResponse><Error>{error}</Error></ErrorResponse>"
    body = text.encode()
    headers = [(b"content-type", media), (b"content-length", b"%d" % len(body))]
    await send({"type": "http.response.start", "status": 403, "headers": headers})
    await send({"type": "http.response.body", "body": body})
