"""An AWS endpoint that answers some operations itself, and passes all others to the emulator.

Each imitated response is validated against botocore's model of its service.
"""

import http.client
import json
import re
import time
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple, cast
from urllib.parse import parse_qsl, unquote
from xml.sax.saxutils import escape

import botocore.session
from botocore.validate import ParamValidator

from infra.localaws import RunningEmulator
from infra.localaws.auth import TOKEN_HEADER

Request = Mapping[str, Any]
"""A JSON body, or the flat fields of a query, such as ``LaunchTemplate.Version``."""
Imitations = Mapping[str, Callable[[Request], Mapping[str, Any]]]

_SERVICES = {"monitoring": "cloudwatch", "elasticloadbalancing": "elbv2"}
_READING = re.compile(r"[\w-]+:(GET|Get|List|Describe|Filter|Lookup)")
_HOP_HEADERS = ("content-length", "transfer-encoding", "connection", "date", "server")


class ReceivedCall(NamedTuple):
    at: float
    operation: str
    """Such as ``ecs:StopTask``, or ``lambda:PUT /PATH`` for a REST API."""
    body: str
    process: str = ""
    region: str = ""
    api: str = ""
    """Like ``operation``, but with the name of a REST operation, such as ``lambda:UpdateAlias``."""
    parameters: Mapping[str, Any] = {}

    @property
    def is_write(self) -> bool:
        return not _READING.match(self.operation)


def decode_call(
    method: str, path: str, headers: Mapping[str, str], body: bytes
) -> ReceivedCall | None:
    """Return the call in a request whose header names are in lower case, or None if it is not signed."""
    if not (
        scope := re.search(r"/([\w-]+)/([\w-]+)/aws4_request", headers.get("authorization", ""))
    ):
        return None
    target, text = headers.get("x-amz-target", "").rpartition(".")[2], body.decode(errors="replace")
    request = json.loads(body) if target else dict(parse_qsl(text))
    service = _SERVICES.get(scope[2], scope[2])
    api = name = target or request.get("Action") or f"{method} {path}"
    route, _, query = name.partition("?")
    for known, pattern in _routes(service) if service in ("lambda", "route53") else ():
        if found := pattern.fullmatch(route):
            api, request = (
                known,
                {key: unquote(it) for key, it in found.groupdict().items()}
                | dict(parse_qsl(query)),
            )
    process = re.search(r"incident-commander process/(\w+)", headers.get("user-agent", ""))
    return ReceivedCall(
        time.time(),
        f"{service}:{name}",
        text[:2_000],
        process[1] if process else "",
        scope[1],
        f"{service}:{api}",
        request,
    )


@cache
def _routes(service: str) -> list[tuple[str, re.Pattern[str]]]:
    model = _model(service)
    routes = {
        it: "{method} {requestUri}".format(**model.operation_model(it).http)
        for it in model.operation_names
    }
    return [
        (name, re.compile(re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", it)))
        for name, it in routes.items()
    ]


class Endpoint(ThreadingHTTPServer):
    """The server, on a free port of the loopback interface."""

    def __init__(self, emulator: RunningEmulator, imitations: Imitations) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.emulator, self.imitations = emulator, imitations
        self.calls: list[ReceivedCall] = []
        self.corrections: dict[str, Callable[[str], str]] = {}
        """By operation, what changes the emulator's response into the one that AWS would send."""
        self.defects: list[str] = []
        """The imitated responses that AWS could not have sent."""

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_port}"


class _Handler(BaseHTTPRequestHandler):
    def _answer(self) -> None:
        server = cast(Endpoint, self.server)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        call = decode_call(
            self.command, self.path, {name.lower(): it for name, it in self.headers.items()}, body
        )
        if call is None or self.headers.get(TOKEN_HEADER) != server.emulator.token:
            return self._send(403, {}, b"")
        server.calls.append(call)
        service, _, name = call.operation.partition(":")
        if (imitation := server.imitations.get(f"{service}:{name}")) is None:
            return self._forward(
                server.emulator.port, body, server.corrections.get(f"{service}:{name}")
            )
        response, shape = (
            imitation(call.parameters),
            _model(service).operation_model(name).output_shape,
        )
        if (
            shape is not None
            and (errors := ParamValidator().validate(response, shape)).has_errors()
        ):
            server.defects.append(f"{name}: {errors.generate_report()}")
        if "X-Amz-Target" in self.headers:
            return self._send(200, {}, json.dumps(response, default=datetime.timestamp).encode())
        result = _xml(f"{name}Result", response, shape) if shape is not None else ""
        return self._send(200, {}, f"<{name}Response>{result}</{name}Response>".encode())

    do_GET = do_POST = do_PUT = do_DELETE = do_PATCH = _answer  # noqa: N815

    def _forward(self, port: int, body: bytes, correct: Callable[[str], str] | None) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        try:
            connection.request(self.command, self.path, body, dict(self.headers.items()))
            reply = connection.getresponse()
            content = reply.read()
            if correct is not None and reply.status == 200:
                content = correct(content.decode()).encode()
            self._send(reply.status, dict(reply.getheaders()), content)
        finally:
            connection.close()

    def _send(self, status: int, headers: Mapping[str, str], body: bytes) -> None:
        self.send_response(status)
        for name, value in headers.items():
            if name.lower() not in _HOP_HEADERS:
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Log nothing."""


@cache
def _model(service: str) -> Any:  # noqa: ANN401 - botocore has no static types.
    return botocore.session.get_session().get_service_model(service)


def _xml(tag: str, value: Any, shape: Any) -> str:  # noqa: ANN401 - The shape describes the value.
    if shape.type_name == "structure":
        members = ((name, it, shape.members[name]) for name, it in value.items())
        text = "".join(
            _xml(own.serialization.get("name", name), it, own) for name, it, own in members
        )
    elif shape.type_name == "list":
        name = shape.member.serialization.get("name", "member")
        text = "".join(_xml(name, it, shape.member) for it in value)
    elif isinstance(value, datetime):
        text = value.isoformat()
    else:
        text = escape(value if isinstance(value, str) else json.dumps(value))
    return f"<{tag}>{text}</{tag}>"
