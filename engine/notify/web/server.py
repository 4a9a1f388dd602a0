"""HTTP server for the incident web pages, with limits on connections, time and request size."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager

import structlog
from aiohttp import web

from engine.core.clock import Clock
from engine.notify.web.site import (
    HEADERS,
    MAX_FORM_BYTES,
    IncidentPageRequest,
    IncidentPageResponse,
    Site,
)

MAX_CONNECTIONS = 64
CONNECTION_TIMEOUT_S = 15.0
"""Maximum lifetime of a connection. Each connection serves one request."""
BIND_RETRY_S = 5.0
"""Delay before retrying if the port is in use."""

log = structlog.get_logger()


class PageServer:
    """HTTP server that passes requests to a ``Site``."""

    def __init__(self, site: Site, clock: Clock, host: str, port: int) -> None:
        """Store the ``host`` and ``port`` that ``run`` will listen on."""
        self._site = site
        self._clock = clock
        self._host, self._port = host, port
        self._server = web.Server(self._serve, access_log=None)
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
                self.why = f"{self._host}:{self._port}: {why}"
                log.warning("pages_not_open", why=self.why)
                await asyncio.sleep(BIND_RETRY_S)

    @asynccontextmanager
    async def _listening(self) -> AsyncGenerator[None]:
        loop = asyncio.get_running_loop()
        server = await loop.create_server(self._protocol, self._host, self._port)
        self.port, self.why = server.sockets[0].getsockname()[1], ""
        try:
            yield
        finally:
            self.port = 0
            server.close()
            await self._server.shutdown(1.0)

    def _protocol(self) -> asyncio.Protocol:
        if len(self._server.connections) >= MAX_CONNECTIONS:
            return _RejectedConnection()
        handler = self._server()

        def cut_off() -> None:
            if handler.transport is not None:
                handler.transport.abort()

        asyncio.get_running_loop().call_later(CONNECTION_TIMEOUT_S, cut_off)
        return handler

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        form = await _form_of(request) if request.method == "POST" else b""
        if form is None:
            shown = IncidentPageResponse(413)
        else:
            asked = IncidentPageRequest(
                request.method,
                request.path.rpartition("/")[2],
                request.query_string,
                request.headers.get("Origin", ""),
                form,
            )
            now_ms, monotonic_s = self._clock.unix_ms(), self._clock.monotonic_ns() / 1e9
            shown = self._site.respond(asked, now_ms, monotonic_s)
        response = web.Response(
            status=shown.status,
            text=shown.html,
            content_type="text/html",
            headers={**HEADERS, **shown.headers, "Server": "-"},
        )
        response.force_close()
        return response


async def _form_of(request: web.BaseRequest) -> bytes | None:
    """Return the body of a form submission, or None if it is too large."""
    found = bytearray()
    async for chunk in request.content.iter_any():
        found += chunk
        if len(found) > MAX_FORM_BYTES:
            return None
    return bytes(found)


class _RejectedConnection(asyncio.Protocol):
    """Protocol that closes a connection at once because the connection limit is reached."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
