"""A Toxiproxy-compatible HTTP API, so that any Toxiproxy client can control the shop's proxies.

Like Toxiproxy, it has no authentication and rejects browsers, because web pages could send
arbitrary requests. It listens only on loopback and proxies only to loopback.
"""

from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Any

import msgspec
from aiohttp import web

from chaos.faults.toxics import Toxic, WrongToxic
from chaos.fleet.browser_guard import no_web_pages
from chaos.fleet.wiring import LOOPBACK
from chaos.link_proxy.listener import Front
from chaos.link_proxy.metrics import Link

VERSION = "2.9.0"
"""The Toxiproxy API version that this module implements."""
MAX_PROXIES = 64
MAX_NAME = 100
LOCAL = (LOOPBACK, "localhost", "")


class Wanted(msgspec.Struct, frozen=True):
    """Request body that creates or updates a proxy."""

    name: str = ""
    listen: str = f"{LOOPBACK}:0"
    upstream: str = ""
    enabled: bool = True


class Change(msgspec.Struct, frozen=True):
    """Request body that updates a toxic."""

    attributes: dict[str, int] = {}
    toxicity: float | None = None


class Refused(Exception):
    """A request was rejected. The exception carries the HTTP status for the response."""

    def __init__(self, status: HTTPStatus, why: str) -> None:
        """Set the response's ``status`` and its error message ``why``."""
        super().__init__(why)
        self.status = status


Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


@web.middleware
async def _explained(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Reject browsers, and convert errors to responses in Toxiproxy's format."""
    if request.headers.get("User-Agent", "").startswith("Mozilla/"):
        return _error(HTTPStatus.FORBIDDEN, "browsers are not allowed here")
    try:
        return await handler(request)
    except Refused as error:
        return _error(error.status, str(error))
    except (WrongToxic, msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        return _error(HTTPStatus.BAD_REQUEST, f"bad request body: {error}")
    except web.HTTPException as error:
        return _error(HTTPStatus(error.status), error.reason)


def _error(status: HTTPStatus, why: str) -> web.Response:
    return _answer({"error": why, "status": int(status)}, status)


def _answer(value: Any, status: HTTPStatus = HTTPStatus.OK) -> web.Response:  # noqa: ANN401 -- anything that msgspec encodes
    if status is HTTPStatus.NO_CONTENT:
        return web.Response(status=status)
    body = msgspec.json.encode(value)
    return web.Response(body=body, status=status, content_type="application/json")


def port_in(address: str) -> int:
    """Return the port of a loopback ``host:port`` address.

    Raises:
        Refused: The address is malformed or not loopback.
    """
    host, colon, port = address.rpartition(":")
    if not colon or not port.isascii() or not port.isdigit() or int(port) > 65_535:
        raise Refused(HTTPStatus.BAD_REQUEST, f"{address!r} is no host:port")
    if host not in LOCAL:
        raise Refused(HTTPStatus.BAD_REQUEST, f"{address!r}: only {LOOPBACK} is proxied here")
    return int(port)


class Api:
    """The control API for all proxies in this process."""

    def __init__(self, fronts: dict[str, Front]) -> None:
        """Control the proxies in ``fronts``. Proxies created through the API are added to it."""
        self._fronts = fronts

    def application(self) -> web.Application:
        """Return the aiohttp application with the API's routes."""
        application = web.Application(
            middlewares=[no_web_pages, _explained], client_max_size=64 << 10
        )
        proxy, toxic = "/proxies/{proxy}", "/proxies/{proxy}/toxics/{toxic}"
        application.add_routes(
            [
                web.get("/version", self._version),
                web.post("/reset", self._reset),
                web.get("/proxies", self._list),
                web.post("/proxies", self._create),
                web.post("/populate", self._populate),
                web.get(proxy, self._show),
                web.post(proxy, self._change),
                web.patch(proxy, self._change),
                web.delete(proxy, self._delete),
                web.get(f"{proxy}/toxics", self._toxics),
                web.post(f"{proxy}/toxics", self._put_on),
                web.get(toxic, self._show_toxic),
                web.post(toxic, self._change_toxic),
                web.patch(toxic, self._change_toxic),
                web.delete(toxic, self._take_off),
            ]
        )
        return application

    # --- all proxies ------------------------------------------------------------------------------

    async def _version(self, _: web.Request) -> web.Response:
        return _answer({"version": VERSION})

    async def _reset(self, _: web.Request) -> web.Response:
        for front in self._fronts.values():
            front.heal()
            await front.open()
        return _answer(None, HTTPStatus.NO_CONTENT)

    async def _list(self, _: web.Request) -> web.Response:
        return _answer({name: front.row for name, front in self._fronts.items()})

    async def _create(self, request: web.Request) -> web.Response:
        wanted = msgspec.json.decode(await request.read(), type=Wanted)
        if wanted.name in self._fronts:
            raise Refused(HTTPStatus.CONFLICT, "proxy already exists")
        return _answer((await self._made(wanted)).row, HTTPStatus.CREATED)

    async def _populate(self, request: web.Request) -> web.Response:
        rows = []
        for wanted in msgspec.json.decode(await request.read(), type=list[Wanted]):
            known = self._fronts.get(wanted.name)
            listen, upstream = port_in(wanted.listen), port_in(wanted.upstream)
            if known is None or upstream != known.link.port or listen not in (0, known.port):
                self._drop(wanted.name)
                known = await self._made(wanted)
            rows.append(known.row)
        return _answer({"proxies": rows}, HTTPStatus.CREATED)

    async def _made(self, wanted: Wanted) -> Front:
        if not 0 < len(wanted.name) <= MAX_NAME:
            raise Refused(HTTPStatus.BAD_REQUEST, "a proxy needs a name")
        if len(self._fronts) >= MAX_PROXIES:
            raise Refused(HTTPStatus.BAD_REQUEST, f"{MAX_PROXIES} proxies are the most")
        link = Link("", wanted.name, port_in(wanted.upstream), http=False)
        front = Front(wanted.name, link, port_in(wanted.listen))
        if wanted.enabled:
            await self._opened(front)
        self._fronts[wanted.name] = front
        return front

    async def _opened(self, front: Front) -> None:
        try:
            await front.open()
        except OSError as error:
            raise Refused(HTTPStatus.INTERNAL_SERVER_ERROR, str(error)) from None

    def _drop(self, name: str) -> None:
        front = self._fronts.pop(name, None)
        if front is not None:
            front.close()

    # --- one proxy --------------------------------------------------------------------------------

    def _front(self, request: web.Request) -> Front:
        front = self._fronts.get(request.match_info["proxy"])
        if front is None:
            raise Refused(HTTPStatus.NOT_FOUND, "proxy not found")
        return front

    async def _show(self, request: web.Request) -> web.Response:
        return _answer(self._front(request).row)

    async def _change(self, request: web.Request) -> web.Response:
        front = self._front(request)
        now = msgspec.to_builtins(front.row)
        given = msgspec.json.decode(await request.read(), type=dict[str, Any])
        wanted = msgspec.convert({**now, **given}, Wanted)
        listen, upstream = port_in(wanted.listen), port_in(wanted.upstream)
        if not wanted.enabled or listen != front.port or upstream != front.link.port:
            front.close()
        front.port, front.link.port = listen, upstream
        if wanted.enabled:
            await self._opened(front)
        return _answer(front.row)

    async def _delete(self, request: web.Request) -> web.Response:
        self._drop(self._front(request).name)
        return _answer(None, HTTPStatus.NO_CONTENT)

    # --- toxics -----------------------------------------------------------------------------------

    def _toxic(self, request: web.Request) -> Toxic:
        toxic = self._front(request).toxics.get(request.match_info["toxic"])
        if toxic is None:
            raise Refused(HTTPStatus.NOT_FOUND, "toxic not found")
        return toxic

    async def _toxics(self, request: web.Request) -> web.Response:
        return _answer(tuple(self._front(request).toxics.values()))

    async def _put_on(self, request: web.Request) -> web.Response:
        front = self._front(request)
        toxic = msgspec.json.decode(await request.read(), type=Toxic).checked()
        if toxic.name in front.toxics:
            raise Refused(HTTPStatus.CONFLICT, "toxic already exists")
        front.put_on(toxic)
        return _answer(toxic)

    async def _show_toxic(self, request: web.Request) -> web.Response:
        return _answer(self._toxic(request))

    async def _change_toxic(self, request: web.Request) -> web.Response:
        toxic = self._toxic(request)
        given = msgspec.json.decode(await request.read(), type=Change)
        changed = msgspec.structs.replace(
            toxic,
            attributes={**toxic.attributes, **given.attributes},
            toxicity=toxic.toxicity if given.toxicity is None else given.toxicity,
        ).checked()
        self._front(request).put_on(changed)
        return _answer(changed)

    async def _take_off(self, request: web.Request) -> web.Response:
        self._front(request).take_off(self._toxic(request).name)
        return _answer(None, HTTPStatus.NO_CONTENT)
