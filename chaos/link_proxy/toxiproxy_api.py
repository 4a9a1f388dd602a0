"""A Toxiproxy-compatible HTTP API, so that any Toxiproxy client can control the shop's proxies.

Like Toxiproxy, it has no authentication and rejects browsers, because web pages could send
arbitrary requests. It listens only on loopback and proxies only to loopback.
"""

from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Any

import msgspec
from aiohttp import web

from chaos.faults.toxics import InvalidToxic, Toxic
from chaos.fleet.browser_guard import reject_browser_requests
from chaos.fleet.wiring import LOOPBACK
from chaos.link_proxy.listener import ProxyListener
from chaos.link_proxy.metrics import ProxiedLink

VERSION = "2.9.0"
"""The Toxiproxy API version that this module implements."""
MAX_PROXIES = 64
MAX_NAME_LENGTH = 100
LOCAL_HOSTS = (LOOPBACK, "localhost", "")


class ToxiproxyProxyRequest(msgspec.Struct, frozen=True):
    """Request body that creates or updates a proxy."""

    name: str = ""
    listen: str = f"{LOOPBACK}:0"
    upstream: str = ""
    enabled: bool = True


class ToxicUpdate(msgspec.Struct, frozen=True):
    """Request body that updates a network fault (a "toxic" in Toxiproxy's terms)."""

    attributes: dict[str, int] = {}
    toxicity: float | None = None


class ToxiproxyApiError(Exception):
    """A request was rejected. The exception carries the HTTP status for the response."""

    def __init__(self, status: HTTPStatus, why: str) -> None:
        """Store the HTTP status and the error message for the response."""
        super().__init__(why)
        self.status = status


Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


@web.middleware
async def _error_middleware(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Reject browsers, and convert errors to responses in Toxiproxy's format."""
    if request.headers.get("User-Agent", "").startswith("Mozilla/"):
        return _error(HTTPStatus.FORBIDDEN, "browsers are not allowed here")
    try:
        return await handler(request)
    except ToxiproxyApiError as error:
        return _error(error.status, str(error))
    except (InvalidToxic, msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        return _error(HTTPStatus.BAD_REQUEST, f"bad request body: {error}")
    except web.HTTPException as error:
        return _error(HTTPStatus(error.status), error.reason)


def _error(status: HTTPStatus, why: str) -> web.Response:
    return _json_response({"error": why, "status": int(status)}, status)


def _json_response(value: Any, status: HTTPStatus = HTTPStatus.OK) -> web.Response:  # noqa: ANN401 -- anything that msgspec encodes
    if status is HTTPStatus.NO_CONTENT:
        return web.Response(status=status)
    body = msgspec.json.encode(value)
    return web.Response(body=body, status=status, content_type="application/json")


def parse_local_port(address: str) -> int:
    """Return the port of a loopback ``host:port`` address.

    Raises:
        ToxiproxyApiError: The address is malformed or not loopback.
    """
    host, colon, port = address.rpartition(":")
    if not colon or not port.isascii() or not port.isdigit() or int(port) > 65_535:
        raise ToxiproxyApiError(HTTPStatus.BAD_REQUEST, f"{address!r} is not a host:port address")
    if host not in LOCAL_HOSTS:
        raise ToxiproxyApiError(
            HTTPStatus.BAD_REQUEST, f"{address!r}: only {LOOPBACK} is proxied here"
        )
    return int(port)


class ToxiproxyApi:
    """The control API for all proxies in this process."""

    def __init__(self, fronts: dict[str, ProxyListener]) -> None:
        """Store the collection of proxies to control. Proxies created through the API are added to it."""
        self._fronts = fronts

    def application(self) -> web.Application:
        """Return the aiohttp application with the API's routes."""
        application = web.Application(
            middlewares=[reject_browser_requests, _error_middleware], client_max_size=64 << 10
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
        return _json_response({"version": VERSION})

    async def _reset(self, _: web.Request) -> web.Response:
        for front in self._fronts.values():
            front.heal()
            await front.open()
        return _json_response(None, HTTPStatus.NO_CONTENT)

    async def _list(self, _: web.Request) -> web.Response:
        return _json_response({name: front.row for name, front in self._fronts.items()})

    async def _create(self, request: web.Request) -> web.Response:
        wanted = msgspec.json.decode(await request.read(), type=ToxiproxyProxyRequest)
        if wanted.name in self._fronts:
            raise ToxiproxyApiError(HTTPStatus.CONFLICT, "proxy already exists")
        return _json_response((await self._made(wanted)).row, HTTPStatus.CREATED)

    async def _populate(self, request: web.Request) -> web.Response:
        rows = []
        for wanted in msgspec.json.decode(await request.read(), type=list[ToxiproxyProxyRequest]):
            known = self._fronts.get(wanted.name)
            listen, upstream = parse_local_port(wanted.listen), parse_local_port(wanted.upstream)
            if known is None or upstream != known.link.port or listen not in (0, known.port):
                self._drop(wanted.name)
                known = await self._made(wanted)
            rows.append(known.row)
        return _json_response({"proxies": rows}, HTTPStatus.CREATED)

    async def _made(self, wanted: ToxiproxyProxyRequest) -> ProxyListener:
        if not 0 < len(wanted.name) <= MAX_NAME_LENGTH:
            raise ToxiproxyApiError(HTTPStatus.BAD_REQUEST, "a proxy needs a name")
        if len(self._fronts) >= MAX_PROXIES:
            raise ToxiproxyApiError(
                HTTPStatus.BAD_REQUEST, f"at most {MAX_PROXIES} proxies are allowed"
            )
        link = ProxiedLink("", wanted.name, parse_local_port(wanted.upstream), http=False)
        front = ProxyListener(wanted.name, link, parse_local_port(wanted.listen))
        if wanted.enabled:
            await self._opened(front)
        self._fronts[wanted.name] = front
        return front

    async def _opened(self, front: ProxyListener) -> None:
        try:
            await front.open()
        except OSError as error:
            raise ToxiproxyApiError(HTTPStatus.INTERNAL_SERVER_ERROR, str(error)) from None

    def _drop(self, name: str) -> None:
        front = self._fronts.pop(name, None)
        if front is not None:
            front.close()

    # --- one proxy --------------------------------------------------------------------------------

    def _front(self, request: web.Request) -> ProxyListener:
        front = self._fronts.get(request.match_info["proxy"])
        if front is None:
            raise ToxiproxyApiError(HTTPStatus.NOT_FOUND, "proxy not found")
        return front

    async def _show(self, request: web.Request) -> web.Response:
        return _json_response(self._front(request).row)

    async def _change(self, request: web.Request) -> web.Response:
        front = self._front(request)
        now = msgspec.to_builtins(front.row)
        given = msgspec.json.decode(await request.read(), type=dict[str, Any])
        wanted = msgspec.convert({**now, **given}, ToxiproxyProxyRequest)
        listen, upstream = parse_local_port(wanted.listen), parse_local_port(wanted.upstream)
        if not wanted.enabled or listen != front.port or upstream != front.link.port:
            front.close()
        front.port, front.link.port = listen, upstream
        if wanted.enabled:
            await self._opened(front)
        return _json_response(front.row)

    async def _delete(self, request: web.Request) -> web.Response:
        self._drop(self._front(request).name)
        return _json_response(None, HTTPStatus.NO_CONTENT)

    # --- toxics -----------------------------------------------------------------------------------

    def _toxic(self, request: web.Request) -> Toxic:
        toxic = self._front(request).toxics.get(request.match_info["toxic"])
        if toxic is None:
            raise ToxiproxyApiError(HTTPStatus.NOT_FOUND, "toxic not found")
        return toxic

    async def _toxics(self, request: web.Request) -> web.Response:
        return _json_response(tuple(self._front(request).toxics.values()))

    async def _put_on(self, request: web.Request) -> web.Response:
        front = self._front(request)
        toxic = msgspec.json.decode(await request.read(), type=Toxic).checked()
        if toxic.name in front.toxics:
            raise ToxiproxyApiError(HTTPStatus.CONFLICT, "toxic already exists")
        front.put_on(toxic)
        return _json_response(toxic)

    async def _show_toxic(self, request: web.Request) -> web.Response:
        return _json_response(self._toxic(request))

    async def _change_toxic(self, request: web.Request) -> web.Response:
        toxic = self._toxic(request)
        given = msgspec.json.decode(await request.read(), type=ToxicUpdate)
        changed = msgspec.structs.replace(
            toxic,
            attributes={**toxic.attributes, **given.attributes},
            toxicity=toxic.toxicity if given.toxicity is None else given.toxicity,
        ).checked()
        self._front(request).put_on(changed)
        return _json_response(changed)

    async def _take_off(self, request: web.Request) -> web.Response:
        self._front(request).take_off(self._toxic(request).name)
        return _json_response(None, HTTPStatus.NO_CONTENT)
