"""Restricts the fleet's HTTP endpoints to local programs, excluding pages in a local browser.

A web page can reach loopback with a cross-origin request, which has an ``Origin`` header. It can
also use a domain that it points at 127.0.0.1 (DNS rebinding), which shows in the ``Host`` header.
"""

from collections.abc import Awaitable, Callable

from aiohttp import web

from engine.core.net.access import ListenConfig

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


@web.middleware
async def reject_browser_requests(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Respond with 403 to requests that have an unknown ``Host`` or any ``Origin`` header."""
    hosts = request.headers.getall("Host", [])
    if len(hosts) != 1 or not ListenConfig().answers_to(hosts[0]) or "Origin" in request.headers:
        return web.json_response({"error": "only local programs may use this endpoint"}, status=403)
    return await handler(request)
