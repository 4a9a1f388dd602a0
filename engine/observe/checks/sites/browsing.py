"""Visits a page as a browser would, and decides whether the application has served it. No I/O."""

import re
from collections.abc import Callable
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import SplitResult, quote, urljoin, urlsplit

from msgspec.structs import replace

from engine.observe.checks.sites.error_pages import (
    is_damaged,
    is_error_page,
    is_installer,
    is_installer_path,
    is_unfinished,
    page_text,
    resembles_installer,
)
from engine.observe.checks.sites.history import REDIRECT_LOOP, ProbeResult
from engine.observe.checks.sites.page_shapes import PageChange, compare_shapes, shape_of
from engine.observe.checks.sites.targets import PageTarget
from engine.observe.checks.synthetic.flows import USER_AGENT
from engine.observe.host.effects import RequestTest
from engine.observe.host.http_messages import ExchangeFault, PageReply
from engine.observe.topology.model import Route
from engine.observe.topology.proxy.model import Address, RouteKind
from engine.observe.topology.reachable import (
    NEEDS_CERTIFICATE,
    has_unknown_target,
    own_upstreams,
    serving_route,
    why_private,
)

MAX_REDIRECTS, MAX_DETOURS = 10, 3
MAX_COOKIES, MAX_COOKIE_CHARS = 16, 4_096
MAX_PROBED_UPSTREAMS = 2
EMPTY_PAGE = "an empty page with HTTP 200"
_REDIRECTS = (301, 302, 303, 307, 308)
_DEFAULT_PORTS = (80, 443)
_REFUSALS = (400, 403, 404, 421)
_LOOPBACK = re.compile(r"localhost|127\.[\d.]+|0\.0\.0\.0|::1")
_EXPIRED = re.compile(r"(?i);\s?(?:max-age=(?:0|-\d+)\b|expires=[^;]{0,20}1970)")


class Fetch(NamedTuple):
    """One request of a visit."""

    address: Address
    target: str
    headers: tuple[tuple[str, str], ...]
    tls_name: str
    is_direct: bool = False
    """Whether it goes to an upstream, and not to the proxy."""
    is_optional: bool = False
    """Whether only an error would tell anything, so that it is not worth a long wait."""
    is_detour: bool = False
    """Whether it is for another name of the same proxy, so that only a redirect matters."""


class ReplicaReply(NamedTuple):
    """How one upstream has answered a request that did not pass the proxy."""

    address: Address
    status: int = 0
    is_timeout: bool = False


class RouteTest(NamedTuple):
    """How a proxy and its upstream have answered the same request."""

    status: int = 0
    is_own_page: bool = False
    """Whether the proxy has sent its page for a request without a route."""
    upstream_status: int = 0
    is_alike: bool = False
    """Whether both have sent the same status and body."""


Send = Callable[[Fetch], PageReply]


def visit_page(target: PageTarget, send: Send) -> ProbeResult:
    """Request a page with cookies, and follow the redirects to the site's own public routes."""
    site, url, route = target.site, urlsplit(target.url), target.route
    cookies, seen = dict[str, str](), set[object]()
    hops: list[tuple[SplitResult, Route | None]] = []
    is_exact = True  # With a change of the scheme or the port, a browser may reach another server.
    while True:
        hops.append((url, route))
        seen.add((url, *cookies.values()))
        # A site that demands HTTPS but serves only HTTP is behind a CDN, which forwards the scheme.
        headers = _headers(url, cookies, is_forwarded=url.scheme == "https" and not site.is_tls)
        name = (url.hostname or "") if site.is_tls else ""
        reply = send(Fetch(site.address or Address(), _encoded(url), headers, name))
        if reply.status not in _REDIRECTS:
            result = _judged(target, url.path, route, reply)
            break
        _keep_cookies(cookies, reply)
        is_exact &= _keeps_scheme(target, reply)
        back = _detour(target, url, reply, cookies, send)
        is_exact &= back is None or _keeps_scheme(target, back)
        following = _next_hop(target, url, route, back or reply)
        if isinstance(following, ProbeResult):
            result = following
            break
        is_exact &= following.port == url.port or url.port in (None, *_DEFAULT_PORTS)
        if (following, *cookies.values()) in seen or len(hops) > MAX_REDIRECTS:
            is_certain = is_exact and (following, *cookies.values()) in seen
            result = _unusable(REDIRECT_LOOP)._replace(is_failure=is_certain)
            break
        url, route = following, serving_route(site.routes, following.path)
    result = result._replace(status=reply.status, hops=tuple(it.path for it, _ in hops[1:]))
    # After a redirect to a login page, the application is behind an earlier hop.
    url, route = next((it for it in hops if it[1] and it[1].needs_login), hops[-1])
    if route is None or not route.upstreams or site.is_ingress or result.is_failure:
        return result
    if result.is_denied and route.is_restricted:
        return result  # A request to the upstream would bypass the address rule.
    is_gated = route.needs_login and (route != hops[-1][1] or reply.status != HTTPStatus.OK)
    return _verified(target, url, route, result, send, is_gated=is_gated)


def compare_with_upstream(target: PageTarget, no_route_page: bytes, send: Send) -> RouteTest:
    """Request a page from its proxy, and then from one upstream."""
    site, url, route = target.site, urlsplit(target.url), target.route
    name = (url.hostname or "") if site.is_tls else ""
    headers = _headers(url, {}, is_forwarded=False)
    outer, inner = send(Fetch(site.address or Address(), _encoded(url), headers, name)), PageReply()
    if route is not None and not route.is_restricted:
        for fetch in direct_fetches(url, replace(route, health_path=""))[:1]:
            inner = send(fetch)
    body, own = (page_text(it.body, it.header("content-encoding")) for it in (outer, inner))
    is_alike = (outer.status, body) == (inner.status, own)
    return RouteTest(outer.status, bool(body) and body == no_route_page, inner.status, is_alike)


def _headers(
    url: SplitResult, cookies: dict[str, str], *, is_forwarded: bool
) -> tuple[tuple[str, str], ...]:
    headers = {
        "Host": url.netloc.rpartition("@")[2],
        "User-Agent": USER_AGENT,
        "X-Forwarded-Proto": url.scheme if is_forwarded else "",
        "Accept": "text/html,*/*",
        "Accept-Encoding": "gzip",
        "Cookie": "; ".join(cookies.values()),
    }
    return tuple(it for it in headers.items() if it[1])


def _encoded(url: SplitResult) -> str:
    return quote(url.path + (url.query and f"?{url.query}"), "%/:?=&;,+@!$'()*[]")


def _keep_cookies(cookies: dict[str, str], reply: PageReply) -> None:
    for line in (value for name, value in reply.headers if name == "set-cookie"):
        pair = line.partition(";")[0].strip()
        cookies.pop(name := pair.partition("=")[0], None)
        fits = len(cookies) < MAX_COOKIES and len(pair) <= MAX_COOKIE_CHARS
        if fits and pair.isprintable() and not _EXPIRED.search(line):
            cookies[name] = pair


def _keeps_scheme(target: PageTarget, reply: PageReply) -> bool:
    other = "http:" if target.site.is_tls else "https:"
    return not reply.header("location").lower().startswith(other)


def _detour(
    target: PageTarget, url: SplitResult, reply: PageReply, cookies: dict[str, str], send: Send
) -> PageReply | None:
    """Follow a redirect through the proxy's other names, and return the one that leads back, if any."""
    site, own = target.site, (url.hostname, *target.site.host_names)
    for number in range(MAX_DETOURS + 1):
        try:
            to = urlsplit(urljoin(url.geturl(), reply.header("location")))
            is_same_port = to.port in (None, url.port)
        except ValueError:
            return None
        if to.hostname in own:
            return reply if number else None
        # Of another site, only the front page may be requested.
        is_front = to.path in ("", "/") and not to.query and to.hostname in target.neighbours
        is_open = is_front or to.hostname in site.redirected_names
        if number == MAX_DETOURS or not (is_open and is_same_port):
            return None
        url = to._replace(path=to.path or "/")
        headers = _headers(url, cookies, is_forwarded=url.scheme == "https" and not site.is_tls)
        name = (url.hostname or "") if site.is_tls else ""
        reply = send(Fetch(site.address or Address(), _encoded(url), headers, name, is_detour=True))
        if reply.status not in _REDIRECTS:
            return None
        _keep_cookies(cookies, reply)
    return None


def _next_hop(
    target: PageTarget, url: SplitResult, route: Route | None, reply: PageReply
) -> SplitResult | ProbeResult:
    """Return the URL to which a redirect may be followed, or else the result of the visit."""
    site, detail, location = target.site, f"HTTP {reply.status}", reply.header("location")
    try:
        to = urlsplit(urljoin(url.geturl(), location))
        ports = (None, url.port or (443 if to.scheme == "https" else 80))
        is_own = to.port in ports and to.hostname in (url.hostname, *site.host_names)
    except ValueError:
        return _unusable("a redirect to an invalid address")
    to = to._replace(path=to.path or "/", fragment="")
    if not location:
        return _unusable("a redirect without an address")
    if _LOOPBACK.fullmatch(to.hostname or "") and not _LOOPBACK.fullmatch(url.hostname or ""):
        return _unusable("a redirect to the server's local address")
    if is_own and to.scheme in ("http", "https"):
        following = serving_route(site.routes, to.path)
        if following == target.route or not (
            why_private(site.routes, following) or has_unknown_target(following)
        ):
            # The plain port of a site with TLS sends its visitors back to HTTPS.
            return to._replace(scheme="https") if site.is_tls else to
        if is_installer_path(to.path):
            return _unusable("a redirect to an installer")
        detail += " to a route that is not probed"
    is_from_proxy = route is None or not (route.kind is RouteKind.UPSTREAM or route.is_embedded)
    has_application = any(it.upstreams for it in site.routes)
    return ProbeResult(detail, is_complete=not (is_from_proxy and (is_own or has_application)))


def _unusable(detail: str) -> ProbeResult:
    return ProbeResult(detail, is_missing=True, is_unusable=True)


def _judged(target: PageTarget, path: str, route: Route | None, reply: PageReply) -> ProbeResult:
    status = reply.status
    if not status:
        return _unanswered(target, route, reply)
    if status == HTTPStatus.HTTP_VERSION_NOT_SUPPORTED:
        return not_checked("it does not speak HTTP/1.1")
    if status != HTTPStatus.OK:
        return ProbeResult(
            f"HTTP {status}",
            is_failure=is_server_error(status),
            is_complete=status < 400,
            is_missing=status in _REFUSALS,
            is_denied=status == HTTPStatus.FORBIDDEN,
        )
    kind, encoding = reply.header("content-type"), reply.header("content-encoding")
    text = page_text(reply.body, encoding)
    if is_error_page(text, kind):
        return ProbeResult("an error page with HTTP 200", is_failure=True)
    if reply.fault is ExchangeFault.CUT_OFF:
        return ProbeResult("HTTP 200, but the response is cut off", is_failure=True)
    if reply.fault and b"</html>" not in text:
        return _unusable("HTTP 200, but the response does not end")
    if "html" in kind and not reply.fault and is_damaged(reply.body, encoding):
        return ProbeResult("HTTP 200, but the response cannot be decompressed", is_failure=True)
    result = ProbeResult("HTTP 200", is_complete=True, is_unfinished=is_unfinished(text))
    return _compared(target, path, route, result, text, kind) if target.compares_content else result


def _compared(
    target: PageTarget, path: str, route: Route | None, result: ProbeResult, text: bytes, kind: str
) -> ProbeResult:
    """Judge the content of a page that has arrived whole. ``kind`` is its content type."""
    is_static = route is not None and route.kind is RouteKind.FILES
    is_generated, redirected_to = "html" in kind and not is_static, path * (path != target.path)
    if is_generated and is_installer(text, redirected_to):
        return ProbeResult("HTTP 200, but the page is an installer", is_failure=True)
    if not text.strip() and "html" in kind and target.reason is RequestTest.FRONT_PAGE:
        was_filled = target.usual is not None
        return ProbeResult(EMPTY_PAGE, is_missing=was_filled)
    shape, usual = shape_of(text, kind, path, target.site.host_names), target.usual
    change = compare_shapes(usual, shape) if usual else PageChange.NONE
    is_known = usual is not None and not change and usual.path == shape.path
    if is_generated and not is_known and resembles_installer(text, redirected_to):
        # Only the loss of the usual page makes this an outage, and a person can accept either.
        detail = "HTTP 200, but the page looks like an installer"
        if change:
            return ProbeResult(detail, is_failure=True, shape=shape, change=PageChange.REPLACED)
        return result._replace(detail=detail, shape=shape, change=PageChange.REDESIGNED)
    if not change:
        return result._replace(shape=shape)
    # A static file is what somebody has put there.
    if change is PageChange.COLLAPSED and not is_static:
        detail = "HTTP 200, but much of the usual page is missing"
        return ProbeResult(detail, is_failure=True, shape=shape, change=change)
    return result._replace(detail="HTTP 200, but not the usual page", shape=shape, change=change)


def is_server_error(status: int) -> bool:
    """Check for a status that shows a fault of the server, and that no client can provoke."""
    return status >= 500 and status not in (501, 505)


def not_checked(reason: str) -> ProbeResult:
    """Return the result for a page about which a probe can show nothing."""
    return ProbeResult(f"not checked, because {reason}", why_unchecked=reason)


def _unanswered(target: PageTarget, route: Route | None, reply: PageReply) -> ProbeResult:
    site, fault = target.site, reply.fault
    is_rejected = fault in (ExchangeFault.DROPPED, ExchangeFault.INVALID, ExchangeFault.TLS)
    if fault is ExchangeFault.CLIENT_CERTIFICATE:
        return not_checked(NEEDS_CERTIFICATE)
    if fault is ExchangeFault.HTTP2 or (site.is_http2_only and is_rejected):
        return not_checked("it speaks only HTTP/2")
    # A proxy reports a backend's crash with a status, unless the application runs inside it.
    is_denied = fault is ExchangeFault.DROPPED and not any(it.is_embedded for it in site.routes)
    is_denied |= fault is ExchangeFault.TLS and not site.host_names
    is_denied |= is_rejected and route is not None and route.is_restricted
    return ProbeResult(
        reply.error,
        is_failure=not is_denied,
        is_missing=is_denied,
        is_connected=reply.is_connected,
        is_denied=is_denied,
        is_timeout=fault is ExchangeFault.TIMEOUT,
    )


def _verified(
    target: PageTarget,
    url: SplitResult,
    route: Route,
    result: ProbeResult,
    send: Send,
    *,
    is_gated: bool,
) -> ProbeResult:
    """Request the page from the upstreams too, if the proxy may have answered in their place."""
    is_hidden = route.needs_login or route.is_cached
    is_familiar = result.status == HTTPStatus.OK and not (
        result.change or (result.shape and target.usual is None)
    )
    if not (result.is_complete or (is_gated and result.status in (401, 403))):
        return result
    if is_familiar and not is_hidden:
        return result
    # The login page says nothing about the application, whatever it looks like.
    shown = ProbeResult(f"HTTP {result.status}", status=result.status, hops=result.hops)
    reply = _ask_upstreams(url, route, send, is_optional=not is_hidden)
    is_timeout = is_hidden and reply.fault is ExchangeFault.TIMEOUT
    if is_timeout or is_server_error(reply.status):
        answer = "does not respond" if is_timeout else f"answers HTTP {reply.status}"
        # The application may need a header that the proxy adds, such as the user's name.
        is_certain = is_timeout or (route.is_cached and not route.needs_login)
        return ProbeResult(
            f"{shown.detail} from the proxy, but the application {answer}",
            is_failure=is_certain,
            is_missing=not is_certain,
            status=reply.status,
            hops=() if url.path == target.path else (url.path,),
            is_timeout=is_timeout,
            is_unusable=True,
        )
    if not is_gated:
        return result
    if not 200 <= reply.status < 400:
        return shown._replace(detail=f"{shown.detail} from the proxy's login")
    detail = f"HTTP {reply.status} behind the proxy's login"
    return shown._replace(detail=detail, is_complete=True)


def _ask_upstreams(url: SplitResult, route: Route, send: Send, *, is_optional: bool) -> PageReply:
    """Return an upstream's best reply for its health check or the page, or an empty one."""
    fetches, reply = direct_fetches(url, route), PageReply()
    for fetch in fetches[:MAX_PROBED_UPSTREAMS]:
        reply = send(fetch._replace(is_optional=is_optional))
        if reply.status and not is_server_error(reply.status):
            return reply
    return reply if len(fetches) <= MAX_PROBED_UPSTREAMS else PageReply()


def direct_fetches(url: SplitResult, route: Route) -> list[Fetch]:
    """Return a request to each upstream for its health check or the page, if its path there is known."""
    path = _encoded(url)
    if route.upstream_path:
        is_mounted = url.path == route.path and re.fullmatch(r"[\w/.-]*/", route.upstream_path)
        path = route.upstream_path if is_mounted else ""
    path = route.health_path or path
    if not path or route.inner_proxy or route.protocol not in ("http", "https"):
        return []
    name = (url.hostname or "") if route.protocol == "https" else ""
    headers = _headers(url, {}, is_forwarded=True)
    # An application may fail without the headers that its proxy always adds.
    headers += (("X-Real-IP", "127.0.0.1"), ("X-Forwarded-For", "127.0.0.1"))
    headers += (("X-Forwarded-Host", url.netloc.rpartition("@")[2]),)
    return [Fetch(it, path, headers, name, is_direct=True) for it in own_upstreams(route)]
