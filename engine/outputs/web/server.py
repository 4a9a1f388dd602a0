"""The HTTP server of the web interface, with limits on connections, time and request size."""

import asyncio
import errno
import os
from collections.abc import AsyncGenerator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import msgspec
import structlog
from aiohttp import web

from engine.core.clock import Clock
from engine.core.paths import DataPaths
from engine.outputs.web.address import WebAddress, write_web_address
from engine.outputs.web.app import WebApp
from engine.outputs.web.exchange import PageSource, WebRequest, WebResponse
from engine.outputs.web.layout import live_parts
from engine.outputs.web.sessions import login_store
from engine.outputs.web.site import HEADERS, Site

MAX_CONNECTIONS = 64
MAX_STREAMS = 32
"""Maximum number of pages that receive live updates. It leaves connections for other requests."""
RESERVED_STREAMS = 8
"""The part of ``MAX_STREAMS`` that only signed-in browsers get.

A page without live updates disables its buttons, so the readers of a link must not take them all.
"""
MAX_BODY_BYTES = 16_384
CONNECTION_TIMEOUT_S = 15.0
"""Maximum time for a request, and for each live update. Each connection serves one request."""
UPDATE_INTERVAL_S = 1.0
BIND_RETRY_S = 5.0
"""Delay before retrying if the port is in use."""

log = structlog.get_logger()


class PageServer:
    """HTTP server that passes requests to a ``WebApp``."""

    def __init__(
        self,
        site: WebApp | Site,
        clock: Clock,
        host: str,
        port: int,
        spare_ports: Sequence[int] = (),
    ) -> None:
        """Store the address that ``run`` will listen on, and the ports to try if ``port`` is in use.

        With a ``Site`` instead of a ``WebApp``, only the links in notifications are served.
        """
        if isinstance(site, Site):
            site = WebApp(DataPaths(Path(os.devnull)), clock, site=site)
        self.app = site
        self._clock = clock
        self._host, self._ports = host, (port, *spare_ports)
        self._server = web.Server(self._serve, access_log=None)
        self._deadlines: dict[object, asyncio.TimerHandle] = {}
        self._streams = 0
        self.why = ""
        """The reason why the pages cannot be served, or empty if they can."""
        self.port = 0
        """The port being listened on, or 0 while the server is not listening."""

    async def run(self) -> None:
        """Serve until cancelled.

        If the port is in use, keep retrying without delaying notifications.
        """
        while True:
            try:
                async with self._listening():
                    await asyncio.Event().wait()
            except (OSError, UnicodeError) as error:
                # A host name with an extra dot fails to encode before any DNS lookup.
                why = error.strerror if isinstance(error, OSError) else "invalid address"
                why = f"{self._host}:{self._ports[0]}: {why}"
                if why != self.why:
                    log.warning("pages_not_open", why=why)
                    self._publish(WebAddress(problem=why))
                self.why = why
                await asyncio.sleep(BIND_RETRY_S)

    @asynccontextmanager
    async def _listening(self) -> AsyncGenerator[None]:
        server = await self._bind()
        self.port, self.why = server.sockets[0].getsockname()[1], ""
        host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(self._host, self._host)  # noqa: S104
        local = f"http://{f'[{host}]' if ':' in host else host}:{self.port}/"
        public = self.app.public_url and self.app.public_url.rstrip("/") + "/"
        self._publish(WebAddress(local, public, port=self.port))
        log.info("web_listening", url=local)
        try:
            yield
        finally:
            self._publish(WebAddress(port=self.port))
            self.port = 0
            server.close()
            for handler in self._server.connections:
                if handler.transport is not None:
                    handler.transport.abort()
            await self._server.shutdown(0.1)
            await self.app.feed.close()

    async def _bind(self) -> asyncio.Server:
        loop = asyncio.get_running_loop()
        for port in self._ports[:-1]:
            try:
                return await loop.create_server(self._protocol, self._host, port)
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
        return await loop.create_server(self._protocol, self._host, self._ports[-1])

    def _publish(self, address: WebAddress) -> None:
        try:
            write_web_address(self.app.paths, address)
            login_store(self.app.paths).create()
        except OSError as error:
            log.warning("web_address_not_written", why=error.strerror)

    def _protocol(self) -> asyncio.Protocol:
        if len(self._server.connections) >= MAX_CONNECTIONS:
            return _RejectedConnection()
        handler = self._server()
        self._renew_deadline(handler)
        return handler

    def _renew_deadline(self, handler: web.RequestHandler) -> None:
        def cut_off() -> None:
            del self._deadlines[handler]
            if handler.transport is not None:
                handler.transport.abort()

        if handler in self._deadlines:
            self._deadlines[handler].cancel()
        loop = asyncio.get_running_loop()
        self._deadlines[handler] = loop.call_later(CONNECTION_TIMEOUT_S, cut_off)

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        body = await _body_of(request) if request.method == "POST" else b""
        shown = WebResponse(413)
        if body is not None:
            shown = await self.app.respond(
                WebRequest(
                    request.method,
                    request.path.rpartition("/")[2],
                    dict(request.query),
                    body,
                    request.headers.get("Origin", ""),
                    now_ms=self._clock.unix_ms(),
                    host=request.headers.get("Host", ""),
                    cookies=request.cookies,
                    directory=request.path.rpartition("/")[0],
                    is_stream=request.method == "GET"
                    and request.headers.get("Accept") == "text/event-stream",
                )
            )
        if shown.updates is not None:
            if self._streams < MAX_STREAMS - (0 if shown.has_session else RESERVED_STREAMS):
                return await self._stream(request, shown.updates)
            shown = WebResponse(503, headers={"Retry-After": "5"})
        response = web.Response(
            status=shown.status,
            body=shown.body.encode(errors="replace"),
            content_type=shown.content_type,
            charset="utf-8",
            headers={**HEADERS, **shown.headers, "Server": "-"},
        )
        response.force_close()
        return response

    async def _stream(self, request: web.BaseRequest, current: PageSource) -> web.StreamResponse:
        """Send the changed parts of a page as server-sent events. Each event is also a heartbeat."""
        # X-Accel-Buffering makes nginx pass each event on at once.
        headers = {"Content-Type": "text/event-stream", "X-Accel-Buffering": "no", "Server": "-"}
        response = web.StreamResponse(headers={**HEADERS, **headers})
        response.force_close()
        sent: dict[str, str] = {}
        self._streams += 1
        try:
            with suppress(ConnectionError):
                await response.prepare(request)
                while (content := await current()) is not None:
                    parts = live_parts(content)
                    update = {
                        "title": content.title,
                        "plan": content.plan,
                        "order": list(parts),
                        "parts": {key: it for key, it in parts.items() if sent.get(key) != it},
                    }
                    await response.write(b"data: " + msgspec.json.encode(update) + b"\n\n")
                    sent = parts
                    self._renew_deadline(request.protocol)
                    await asyncio.sleep(UPDATE_INTERVAL_S)
                await response.write(b"event: denied\ndata: {}\n\n")
        finally:
            self._streams -= 1
        return response


async def _body_of(request: web.BaseRequest) -> bytes | None:
    """Return the body of a request, or None if it is too large."""
    found = bytearray()
    async for chunk in request.content.iter_any():
        found += chunk
        if len(found) > MAX_BODY_BYTES:
            return None
    return bytes(found)


class _RejectedConnection(asyncio.Protocol):
    """Protocol that closes a connection at once because the connection limit is reached."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
