"""Groups request paths into a bounded set of routes, such as ``GET /issues/:id``. No I/O.

Clients choose the paths. A route's name therefore contains only letters, digits and ``/._-:*``,
and a route that is in use is never removed to make room for another.
"""

import re
from collections.abc import Iterable
from functools import lru_cache

MAX_ROUTES = 128
"""Routes for each log. Requests for further routes are counted under ``OTHER_ROUTES``."""
MAX_UNSERVED_ROUTES = 16
"""Additional routes that have only ever failed. Anybody can invent those."""
MAX_DEPTH = 4
MAX_CHILDREN = 24
"""Names below one path. Further names, such as user names, share the segment ``*``."""
MAX_TOP_LEVEL = 48
MAX_PATH_CHARS = 200
OTHER_ROUTES = "other routes"
UNSERVED_ROUTES = "unknown routes"
METHODS = {it: it for it in ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")} | {"HEAD": "GET"}

_ASSET = re.compile(r"\.(?:css|m?js|map|png|jpe?g|gif|svg|ico|webp|avif|woff2?|ttf|eot|mp[34])$")
_EXTENSION = re.compile(r"\.(?:json|xml|html?|php|aspx?|jsp|csv|pdf|txt|atom|rss)$")
_WORD = r"(?:[A-Za-z][a-z]{0,19}(?:[A-Z][a-z]{2,15}){0,3}|[A-Z]{2,5})"
_NAME = re.compile(rf"[._]?{_WORD}(?:[-_.]{_WORD})?|v\d{{1,2}}(?:\.\d)?|oauth2|s3|2fa|i18n|-")
_WAIT = re.compile(r"(?i:[?&](?:poll_?)?(?:timeout|wait)\w{0,12})=(\d{1,7})(ms|s|m)?(?:&|$)")
_HELD = re.compile(
    # Socket.IO and SignalR, then CouchDB and Kubernetes.
    r"[?&](?:transport=(?:polling|longpolling|serversentevents|sse)"
    r"|feed=(?:longpoll|continuous|eventsource)|watch=(?:true|1))(?:&|$)"
    # Odoo and Phoenix, SockJS, Discourse, CometD, XMPP, Mercure and ActiveSync.
    r"|^[^?]*/(?:long[-_]?poll(?:ing)?|xhr[-_](?:streaming|polling)|\d{3}/\w+/xhr|eventsource|sse"
    r"|message-bus/\w+/poll|cometd|http-bind|\.well-known/mercure)(?:[/?]|$)|[?&]cmd=ping&"
    r"|[?&]last_?event_?id=",
    re.IGNORECASE,
)
"""The requests of protocols in which the server waits for an event, for a time that it chooses."""
_SLUG = re.compile(r"[a-z]+(?:[-_][a-z\d]+)+")
_LONG_NUMBER = re.compile(r"[0-9][0-9][0-9]+")
"""No name, file extension or health path contains three digits in a row."""


def path_of(target: str) -> str:
    """Return the path of a request target, without scheme, host, query and fragment."""
    if not target.startswith("/"):
        target = "/" + target.partition("://")[2].partition("/")[2]
    return target[:MAX_PATH_CHARS].partition("?")[0].partition("#")[0]


def without_query(target: str) -> str:
    """Return the path of a request target, with only the parameter that shows a long poll."""
    path, query = path_of(target), target.find("?")
    found = query >= 0 and (_WAIT.search(target, query) or _HELD.search(target, query))
    return f"{path}?{found[0][1:]}" if found else path


def shape_of(path: str) -> str:
    """Return ``path`` with all long numbers made equal, as a key for what does not depend on them."""
    return _LONG_NUMBER.sub("000", path)


def has_long_number(path: str) -> bool:
    """Check whether ``path`` has a number that can only be part of an id."""
    return _LONG_NUMBER.search(path) is not None


def on_site(route: str, site: str) -> str:
    """Return the name of one site's ``route``, such as ``GET /cart on shop.example.org``."""
    return f"{route} on {site}" if site else route


def without_site(route: str) -> str:
    """Return the name by which findings and settings refer to a route of any site."""
    return route.partition(" on ")[0]


def site_of(route: str) -> str:
    """Return the site in the name of a route, or an empty string."""
    return route.partition(" on ")[2]


def is_asset(path: str) -> bool:
    """Check whether ``path`` names a style sheet, a script, an image or a similar static file."""
    return _ASSET.search(path) is not None


def is_long_poll(target: str, duration_ms: int) -> bool:
    """Check whether the client asked the server to hold the request for as long as it took."""
    found = _WAIT.search(target)
    if found is None:
        return bool(_HELD.search(target))
    wait = int(found[1])
    unit = found[2] or ("ms" if wait >= 1_000 else "s")
    wait_ms = wait * {"ms": 1, "s": 1_000, "m": 60_000}[unit]
    return 0.9 * wait_ms <= duration_ms <= 1.1 * wait_ms + 1_000


@lru_cache(maxsize=4_096)
def _normalize_segment(segment: str) -> str:
    extension = found[0] if (found := _EXTENSION.search(segment)) else ""
    stem = segment.removesuffix(extension)
    if len(stem) <= 32 and _NAME.fullmatch(stem):
        return segment
    return (":slug" if _SLUG.fullmatch(stem) else ":id") + extension


def segments_of(path: str) -> tuple[str, ...]:
    """Split ``path`` into segments, and replace ids, slugs and the names of static files."""
    parts = [it for it in path.split("/") if it]
    if parts and _ASSET.search(parts[-1]):
        return (_normalize_segment(parts[0]), ":file") if len(parts) > 1 else (":file",)
    return tuple(map(_normalize_segment, parts[:MAX_DEPTH]))


class RouteTable:
    """The routes of one log."""

    def __init__(self) -> None:
        self._served: set[str] = set()
        self._unserved: set[str] = set()
        self._children: dict[str, set[str]] = {}
        """The segments that follow each path prefix in the served routes."""

    def name_of(self, method: str, path: str) -> str:
        """Return the name that the route of a request has or would get, without adding the route."""
        prefix = ""
        for segment in segments_of(path):
            known = self._children.get(prefix, ())
            is_full = len(known) >= (MAX_CHILDREN if prefix else MAX_TOP_LEVEL)
            prefix += (
                "/*" if is_full and segment not in known and segment[0] != ":" else f"/{segment}"
            )
        return f"{METHODS.get(method, 'OTHER')} {prefix or '/'}"

    def route_of(self, method: str, path: str, *, is_served: bool) -> str:
        """Return the route of a request, and add the route if there is room."""
        route = self.name_of(method, path)
        if route in self._served:
            return route
        if is_served:
            if len(self._served) >= MAX_ROUTES:
                return OTHER_ROUTES
            self._add(route)
        elif route not in self._unserved:
            if len(self._served) >= MAX_ROUTES:
                return OTHER_ROUTES
            if len(self._unserved) >= MAX_UNSERVED_ROUTES:
                return UNSERVED_ROUTES
            self._unserved.add(route)
        return route

    def remove(self, routes: Iterable[str]) -> None:
        """Remove ``routes``, which are no longer in use."""
        unused = set(routes)
        kept, self._served, self._children = self._served - unused, set(), {}
        self._unserved -= unused
        for route in kept:
            self._add(route)

    def _add(self, route: str) -> None:
        self._served.add(route)
        self._unserved.discard(route)
        prefix = ""
        for segment in filter(None, route.partition(" ")[2].split("/")):
            self._children.setdefault(prefix, set()).add(segment)
            prefix += f"/{segment}"
