"""The ingest endpoint: OTLP/HTTP and the Alertmanager webhook on one port.

It listens on loopback unless TLS is configured, and requires a bearer token from a 0600 file. Body
sizes are limited before and after decompression, and slow or idle clients are disconnected. If the
ingest queue is full, it returns 503 with ``Retry-After``, as the OTLP specification requires, so
that the sender keeps the data. Requests are parsed one at a time in a worker thread, because the
largest take seconds.
"""

import asyncio
import hmac
import math
import ssl
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, suppress

import structlog
from aiohttp import web
from aiohttp.http import HttpProcessingError

from engine.core.clock import Clock
from engine.core.net.access import ListenConfig
from engine.core.process.scheduler import next_tick
from engine.core.types import DropReason
from engine.observe.telemetry.adapters import otlp
from engine.observe.telemetry.adapters.api_request import (
    API_PREFIX,
    MAX_API_BODY_BYTES,
    ApiHandler,
    ApiRequest,
)
from engine.observe.telemetry.adapters.intake import Intake
from engine.observe.telemetry.adapters.raw_request import GZIP_WINDOW as GZIP_WINDOW
from engine.observe.telemetry.adapters.raw_request import (
    MAX_BODY_BYTES,
    PATHS,
    SIGNALS,
    WINDOWS,
    IngestRejection,
    RawIngestRequest,
    read,
)
from engine.observe.telemetry.adapters.raw_request import MAX_UNPACKED_BYTES as MAX_UNPACKED_BYTES
from engine.observe.telemetry.adapters.raw_request import decompress_body as decompress_body
from engine.observe.telemetry.records import Batch
from engine.observe.telemetry.service_names import ServiceNames
from engine.observe.telemetry.shedding import OVERLOAD_MESSAGE, Budget
from engine.observe.telemetry.source_register import SourceRegister

MAX_CONNECTIONS = 64
MAX_SHARED_CONNECTIONS = 1_000
"""Connection limit of the endpoint that feeds all agents: three exporters each for 300 services."""
IDLE_S = 15.0
"""A connection without a complete request for this long is closed."""
READ_S = 10.0
"""Timeout for receiving a request body."""
MAX_HELD_BYTES = 64 << 20
"""Maximum total size of the request bodies that are being received or waiting to be parsed."""
TOO_LARGE = web.HTTPRequestEntityTooLarge.status_code
TOO_LARGE_WEIGHT = 1_000
"""Cost of an oversized request, in records, charged to the load-shedding budget."""
RETRY_AFTER_S = "1"
PROTOBUF = "application/x-protobuf"
JSON = "application/json"
MAX_REASONS = 256
"""Maximum number of distinct rejection reasons that are logged. Each is logged once."""

HINT = "no data received yet"
_FIRST_BYTES = 4
_PROTOCOLS = {
    # The HTTP/2 connection preface (RFC 9113, 3.4) and a TLS handshake record (RFC 8446, 5.1).
    b"PRI": "a sender uses gRPC or HTTP/2, and this endpoint accepts OTLP over HTTP/1.1 only. "
    "Set OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf, or use the collector's otlphttp exporter",
    b"\x16": "a sender uses TLS, and this endpoint has no certificate. Send OTLP/HTTP (not gRPC) "
    "to http://, or set certificate and key in [ingest]",
}

log = structlog.get_logger()


class IngestServer:
    """HTTP server that parses telemetry requests and adds their records to the ingest queue."""

    def __init__(
        self,
        intake: Intake,
        token: str | Callable[[], str],
        listen: ListenConfig,
        clock: Clock,
        names: ServiceNames | None = None,
        register: SourceRegister | None = None,
        copy: Callable[[RawIngestRequest], None] | None = None,
        budget: Budget | None = None,
        trusted: tuple[str, Intake] | None = None,
        api: ApiHandler | None = None,
    ) -> None:
        """Create the ingest server.

        Args:
            intake: The queue for parsed records.
            token: The bearer token that senders must present, or a function for the current one.
            listen: The listen address and TLS settings.
            clock: The source of the current time.
            names: The monitored services' names. With them, unknown services are reported to senders.
            register: Records what is received and dropped.
            copy: Receives each accepted request in its original form.
            budget: Decides which requests are rejected unparsed under overload.
            trusted: A second token, with the queue for the requests that present it.
            api: Answers the requests below ``/v1/changes``, and checks their tokens itself.
        """
        self.intake = intake
        self.turned_away = 0
        """Number of requests rejected for their token, host, size, format, a timeout or overload."""
        self.shed = 0
        """Number of requests rejected unparsed because of overload. Included in ``turned_away``."""
        self.connections_refused = 0
        self._intakes = ((token, intake), *([trusted] if trusted else []))
        self._listen = listen
        self._clock = clock
        self._names = names
        self._copy = copy
        self._budget = budget
        self._api = api
        register = register or SourceRegister()
        # A source's name is its key in the stream, so it cannot change. Clients relabel it.
        self._sources = {path: register.add(f"door {path}", hint=HINT) for path in PATHS}
        self._reasons: set[str] = set()
        self._held_bytes = 0
        self._reading, self._reading_alerts = asyncio.Lock(), asyncio.Lock()
        self._last_request_s: dict[web.RequestHandler, float] = {}
        """Time of each open connection's last complete request."""
        self._server = web.Server(self._serve, access_log=None, auto_decompress=False)

    @property
    def connections(self) -> int:
        """Number of open connections."""
        return len(self._server.connections)

    def protocol(self) -> asyncio.Protocol:
        """Return the protocol for a new connection. Connections over the limit are closed at once."""
        limit = MAX_CONNECTIONS if self._copy is None else MAX_SHARED_CONNECTIONS
        if self.connections >= limit:
            self.connections_refused += 1
            return _RejectedConnection()
        handler = _Handler(self._server, self._report_wrong_protocol)
        self._last_request_s[handler] = self._now_s()
        return handler

    async def watch(self) -> None:
        """Close idle connections, until cancelled."""
        closed: set[web.RequestHandler] = set()
        while True:
            await next_tick(1.0)
            limit, opened = self._now_s() - IDLE_S, set(self._server.connections)
            # A connection that is just opening is not listed yet, so it counts as closed only if it
            # is missing twice.
            for handler in closed - opened:
                del self._last_request_s[handler]
            closed = self._last_request_s.keys() - opened
            for handler in opened:
                if self._last_request_s[handler] < limit:
                    self.turned_away += 1
                    handler.force_close()
                    if handler.transport is not None:
                        handler.transport.abort()

    async def close(self) -> None:
        """Close all connections."""
        await self._server.shutdown(1.0)

    # --- Request handling -------------------------------------------------------------------------

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        try:
            if self._api is not None and request.path.startswith(API_PREFIX):
                return await self._respond_to_api(request, self._api)
            return await self._respond(request)
        except IngestRejection as reason:
            self.turned_away += 1
            response = _error_response(reason, in_protobuf=request.content_type == PROTOBUF)
            if reason.status == web.HTTPUnauthorized.status_code:
                response.headers["WWW-Authenticate"] = "Bearer"
            if reason.status == web.HTTPServiceUnavailable.status_code:
                response.headers["Retry-After"] = RETRY_AFTER_S
            if reason.status != web.HTTPServiceUnavailable.status_code or not _is_body_consumed(
                request
            ):
                # The unread rest of the body must not be parsed as the next request.
                response.force_close()
            return response
        finally:
            self._last_request_s[request.protocol] = self._now_s()

    async def _respond(self, request: web.BaseRequest) -> web.Response:
        path, packed = request.path, bytearray()
        try:
            intake = self._authorize(request)
            sent = await self._received(request, packed)
            self._last_request_s[request.protocol] = (
                math.inf
            )  # Not idle: the client is now waiting for the server.
            async with self._reading_alerts if sent.is_alert else self._reading:
                self._refuse_what_is_too_much(path)
                batch = await asyncio.to_thread(read, sent, self._names)
                if self._budget is not None:
                    self._budget.spend(max(batch.weight, len(batch.records)))
            if not intake.offer(batch, urgent=sent.is_alert):
                raise IngestRejection(503, "the ingest queue is full; retry later")
        except IngestRejection as reason:
            if self._budget is not None and reason.status == TOO_LARGE:
                self._budget.spend(TOO_LARGE_WEIGHT)
            if path in self._sources:
                why = f"a request was rejected: {reason.why}"
                kind = DropReason.OVERLOAD if reason.is_overload else DropReason.OTHER
                self._sources[path].drop(self._clock.unix_ms(), 1, why, kind)
            raise
        finally:
            self._held_bytes -= len(packed)
        if self._copy is not None and batch.records:
            self._copy(sent)
        self._record_batch(batch, path)
        return _success_response(SIGNALS.get(path), batch, json=sent.json)

    async def _respond_to_api(self, request: web.BaseRequest, api: ApiHandler) -> web.Response:
        self._check_host(request)
        body = bytearray()
        try:
            await self._fill(body, request, MAX_API_BODY_BYTES)
        finally:
            self._held_bytes -= len(body)
        authorization = request.headers.get("Authorization", "")
        query = dict(request.query)
        answer = await api(
            ApiRequest(request.method, request.path, query, authorization, bytes(body))
        )
        response = web.Response(body=answer.body, status=answer.status, content_type=JSON)
        if answer.status == web.HTTPUnauthorized.status_code:
            response.headers["WWW-Authenticate"] = "Bearer"
        return response

    def _check_host(self, request: web.BaseRequest) -> None:
        if not self._listen.answers_to(request.headers.get("Host", "")):
            raise IngestRejection(403, "this host name is not allowed; add it to names in [ingest]")

    def _authorize(self, request: web.BaseRequest) -> Intake:
        """Check the request's Host header and bearer token, and return the queue for its records.

        Raises:
            IngestRejection: The host name or the token is wrong.
        """
        self._check_host(request)
        scheme, _, shown = request.headers.get("Authorization", "").partition(" ")
        accepted = [(it if isinstance(it, str) else it(), queue) for it, queue in self._intakes]
        for token, intake in accepted:
            matches = hmac.compare_digest(shown.strip().encode(errors="replace"), token.encode())
            if token and matches and scheme.lower() == "bearer":
                return intake
        if not accepted[0][0]:
            raise IngestRejection(503, "the ingest token is unavailable; see the engine's log")
        raise IngestRejection(
            401, "missing or wrong ingest token; send Authorization: Bearer TOKEN"
        )

    async def _received(self, request: web.BaseRequest, packed: bytearray) -> RawIngestRequest:
        """Validate an HTTP request, read its body into the given buffer, and return the request unparsed."""
        if request.path not in PATHS:
            last = request.path.rpartition("/")[2]
            raise IngestRejection(
                404, f"unknown path {last[:40]!r}; the paths are {', '.join(PATHS)}"
            )
        if request.method != "POST":
            raise IngestRejection(405, "use the POST method")
        media = request.content_type
        if media != JSON and (request.path not in SIGNALS or media != PROTOBUF):
            raise IngestRejection(415, f"Content-Type must be {PROTOBUF} or {JSON}")
        encoding = request.headers.get("Content-Encoding", "identity").lower()
        await self._fill(packed, request)
        if encoding not in WINDOWS:
            raise IngestRejection(415, "Content-Encoding must be gzip, deflate or identity")
        return RawIngestRequest(request.path, media == JSON, encoding, bytes(packed))

    async def _fill(self, packed: bytearray, request: web.BaseRequest, limit: int = 0) -> None:
        """Read the HTTP request's body into the given buffer. ``limit`` lowers its maximum size in bytes.

        Raises:
            IngestRejection: The body is too large, arrives too slowly or is corrupt.
        """
        try:
            async with asyncio.timeout(READ_S):
                async for chunk in request.content.iter_any():
                    packed += chunk
                    self._held_bytes += len(chunk)
                    if limit and len(packed) > limit:
                        raise IngestRejection(413, f"the body exceeds {limit} bytes")
                    if len(packed) > MAX_BODY_BYTES:
                        why = f"the body exceeds {MAX_BODY_BYTES} bytes; send smaller batches"
                        raise IngestRejection(413, why)
                    if self._held_bytes > MAX_HELD_BYTES:
                        raise IngestRejection(503, "the ingest queue is full; retry later")
        except TimeoutError:
            # Use 503, because senders do not retry after 408 (OTLP/HTTP, "Retryable Response
            # Codes").
            why = f"the body did not arrive within {READ_S:.0f} s; send it again"
            raise IngestRejection(503, why) from None
        except web.RequestPayloadError:
            raise IngestRejection(400, "the body is damaged") from None

    def _refuse_what_is_too_much(self, path: str) -> None:
        if self._budget is not None and not self._budget.allows(path, self._now_s()):
            self.shed += 1
            raise IngestRejection(503, f"{OVERLOAD_MESSAGE}; retry later", is_overload=True)

    def _record_batch(self, batch: Batch, endpoint: str) -> None:
        """Count the records received at the given URL path, and log why any were rejected.

        The reason is logged because few senders show the HTTP response.
        """
        self._sources[endpoint].took(batch, self._clock.unix_ms(), self._names)
        if batch.why and batch.why not in self._reasons and len(self._reasons) < MAX_REASONS:
            self._reasons.add(batch.why)
            log.warning("left_out", endpoint=endpoint, count=batch.rejected, why=batch.why)

    def _report_wrong_protocol(self, why: str) -> None:
        """Report that a sender does not use HTTP/1.1, in the ``doctor`` command and once in the log."""
        self.turned_away += 1
        for path in SIGNALS:
            self._sources[path].drop(self._clock.unix_ms(), 1, why)
        if why not in self._reasons:
            self._reasons.add(why)
            log.warning("wrong_protocol", why=why)

    def _now_s(self) -> float:
        return self._clock.monotonic_ns() / 1e9


def _is_body_consumed(request: web.BaseRequest) -> bool:
    """Check whether the request's body has been read completely."""
    return request.content.at_eof()


def _error_response(reason: IngestRejection, *, in_protobuf: bool) -> web.Response:
    """Return an error response in the request's own encoding, so that the sender can display it."""
    if not in_protobuf:
        return web.json_response({"message": reason.why}, status=reason.status)
    body = otlp.encode_error(reason.why)
    return web.Response(body=body, content_type=PROTOBUF, status=reason.status)


def _success_response(signal: otlp.OtlpSignal | None, batch: Batch, *, json: bool) -> web.Response:
    if signal is None:
        answer: dict[str, int | str] = {"taken": len(batch.records), "rejected": batch.rejected}
        return web.json_response(answer | ({"why": batch.why} if batch.why else {}))
    body = otlp.encode_response(signal, batch, json=json)
    return web.Response(body=body, content_type=JSON if json else PROTOBUF)


class _Handler(web.RequestHandler):
    """An HTTP/1.1 connection handler that explains when a sender uses gRPC or TLS by mistake.

    Without it, aiohttp would log a stack trace.
    """

    def __init__(self, server: web.Server, report: Callable[[str], None]) -> None:
        loop = asyncio.get_running_loop()
        # aiohttp documents None as "no access log", and its annotation omits that.
        super().__init__(server, loop=loop, access_log=None, auto_decompress=False)  # type: ignore[arg-type]
        self._report = report
        self._first_bytes = b""

    def data_received(self, data: bytes) -> None:
        self._first_bytes += data[: _FIRST_BYTES - len(self._first_bytes)]
        super().data_received(data)

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        if not isinstance(exc, HttpProcessingError):
            return super().handle_error(request, status, exc, message)
        known = (why for start, why in _PROTOCOLS.items() if self._first_bytes.startswith(start))
        why = next(known, "a sender's request is not valid HTTP/1.1")
        self._report(why)
        response = web.Response(status=status, text=why)
        response.force_close()
        return response


class _RejectedConnection(asyncio.Protocol):
    """Protocol that immediately closes a connection over the limit."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()


@asynccontextmanager
async def serve_ingest(
    intake: Intake,
    token: str | Callable[[], str],
    listen: ListenConfig,
    clock: Clock,
    names: ServiceNames | None = None,
    register: SourceRegister | None = None,
    copy: Callable[[RawIngestRequest], None] | None = None,
    budget: Budget | None = None,
    trusted: tuple[str, Intake] | None = None,
    api: ApiHandler | None = None,
) -> AsyncGenerator[tuple[IngestServer, int]]:
    """Start the ingest endpoint, and yield the server and its port.

    The arguments are those of ``IngestServer``.

    Raises:
        Malformed: The listen address would expose the token on the network without TLS.
        OSError: The address is in use or is not local.
    """
    listen.check()
    context = None
    if listen.certificate is not None:
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(listen.certificate, listen.key)
    ingest_server = IngestServer(
        intake, token, listen, clock, names, register, copy, budget, trusted, api
    )
    loop = asyncio.get_running_loop()
    server = await loop.create_server(ingest_server.protocol, listen.host, listen.port, ssl=context)
    watch = asyncio.create_task(ingest_server.watch())
    try:
        yield ingest_server, server.sockets[0].getsockname()[1]
    finally:
        watch.cancel()
        with suppress(asyncio.CancelledError):
            await watch
        server.close()
        await ingest_server.close()
