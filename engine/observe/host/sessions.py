"""Creates the HTTP sessions of asynchronous observers. aiohttp is slow to import, so this is apart."""

from collections.abc import Callable, Mapping

import aiohttp

from engine.core.net.tls_client import system_context

MAX_CONNECTIONS = 100


class RequestRefusedError(aiohttp.ClientError):
    """A request was not sent, because it might have an effect."""


def create_session(
    timeout: tuple[float | None, float | None],
    headers: Mapping[str, str] | None,
    permits: Callable[[str, str], bool] | None,
    *,
    only_reads: bool,
    keeps_cookies: bool,
    keeps_connections: bool,
) -> aiohttp.ClientSession:
    """Return a session as ``LocalHost.http_session`` describes it."""

    async def guard(
        request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        if (only_reads and request.method not in ("GET", "HEAD")) or (
            permits is not None and not permits(str(request.url), request.headers.get("Host", ""))
        ):
            raise RequestRefusedError("the request might have an effect, and was not sent")
        return await send(request)

    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(
            ssl=system_context(), force_close=not keeps_connections, limit=MAX_CONNECTIONS
        ),
        timeout=aiohttp.ClientTimeout(total=timeout[0], sock_connect=timeout[1]),
        headers=headers,
        # Without "unsafe", a site that is requested by its address could set no cookie.
        cookie_jar=aiohttp.CookieJar(unsafe=True) if keeps_cookies else aiohttp.DummyCookieJar(),
        middlewares=(guard,) if only_reads or permits is not None else (),
    )
