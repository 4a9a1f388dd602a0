"""The socket through which a separate web server gets the pages behind the links in notifications.

The notifier verifies each link itself, by its own clock. The web server has no key for links.
"""

import asyncio
import socket
from contextlib import suppress
from pathlib import Path
from secrets import token_hex

import msgspec

from engine.core.clock import Clock
from engine.core.paths import socket_name
from engine.core.process.socket_file import serve_socket
from engine.outputs.web.exchange import Page
from engine.outputs.web.incident_page import IncidentView
from engine.outputs.web.rendering import render_notice_page
from engine.outputs.web.site import IncidentPageRequest, IncidentPageResponse, Site

MAX_MESSAGE_BYTES = 4 << 20
MAX_CLIENTS = 8
TIMEOUT_S = 3.0
_UNAVAILABLE = IncidentPageResponse(
    503, render_notice_page("The notifier does not respond", "Try again in a few seconds.")
)


class _Respond(msgspec.Struct, tag=True):
    request: IncidentPageRequest


class _FindIncident(msgspec.Struct, tag=True):
    link: str


class _Render(msgspec.Struct, tag=True):
    request: IncidentPageRequest
    nonce: str
    live: IncidentView | None
    controls: str


class _Reply(msgspec.Struct):
    response: IncidentPageResponse | None = None
    incident: str = ""
    page: Page | None = None


_Call = _Respond | _FindIncident | _Render


def _answer(site: Site, call: _Call, clock: Clock) -> _Reply:
    now_ms = clock.unix_ms()
    match call:
        case _Respond():
            return _Reply(site.respond(call.request, now_ms, clock.monotonic_ns() / 1e9))
        case _FindIncident():
            return _Reply(incident=site.incident_of(call.link, now_ms))
        case _Render():
            return _Reply(
                page=site.page(call.request, now_ms, call.nonce, call.live, call.controls)
            )


async def serve_site(path: Path, site: Site, clock: Clock) -> None:
    """Answer the web server's calls on the socket ``path`` until cancelled."""
    decoder: msgspec.json.Decoder[_Call] = msgspec.json.Decoder(_Call)
    slots = asyncio.Semaphore(MAX_CLIENTS)

    async def handle_connection(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if slots.locked():
            return
        with suppress(OSError, ValueError, msgspec.DecodeError):
            async with slots, asyncio.timeout(TIMEOUT_S):
                reply = _answer(site, decoder.decode(await reader.readline()), clock)
                writer.write(msgspec.json.encode(reply) + b"\n")
                await writer.drain()

    async with serve_socket(path, handle_connection, MAX_MESSAGE_BYTES, shared=True):
        await asyncio.Event().wait()


class RemoteSite(Site):
    """A ``Site`` that forwards each call to the notifier, and blocks for up to ``TIMEOUT_S``."""

    def __init__(self, path: Path) -> None:  # pyright: ignore[reportMissingSuperCall]
        self._path = path

    def respond(
        self, page_request: IncidentPageRequest, now_ms: int, monotonic_s: float
    ) -> IncidentPageResponse:
        """Return the notifier's response to a request."""
        return self._call(_Respond(page_request)).response or _UNAVAILABLE

    def new_nonce(self) -> str:
        """Return a nonce for the forms of one page."""
        return token_hex()

    def incident_of(self, link: str, now_ms: int) -> str:
        """Return the number of the only incident that a valid link shows, or an empty string."""
        return self._call(_FindIncident(link)).incident

    def page(
        self,
        page_request: IncidentPageRequest,
        now_ms: int,
        nonce: str,
        live: IncidentView | None = None,
        controls: str = "",
    ) -> Page | None:
        """Return the current page behind a link, or None if there is none."""
        return self._call(_Render(page_request, nonce, live, controls)).page

    def _call(self, call: _Call) -> _Reply:
        try:
            with socket.socket(socket.AF_UNIX) as link, socket_name(self._path) as name:
                link.settimeout(TIMEOUT_S)
                link.connect(name)
                link.sendall(msgspec.json.encode(call) + b"\n")
                with link.makefile("rb") as file:
                    return msgspec.json.decode(file.readline(MAX_MESSAGE_BYTES), type=_Reply)
        except OSError, UnicodeError, msgspec.DecodeError:
            return _Reply()
