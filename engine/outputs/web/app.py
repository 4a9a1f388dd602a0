"""The routes of the web interface, and the checks that every request passes before its handler."""

import hashlib
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from datetime import tzinfo
from functools import cache, partial
from pathlib import Path
from urllib.parse import parse_qs, quote, urlencode, urlsplit

from msgspec.structs import replace

from engine.core.clock import Clock
from engine.core.installation import COMMAND
from engine.core.paths import DataPaths
from engine.outputs.web import controls
from engine.outputs.web.diagnostics_page import TOPICS
from engine.outputs.web.exchange import Page, Route, Session, WebRequest, WebResponse
from engine.outputs.web.feed import EngineFeed
from engine.outputs.web.layout import attribute, page, render_page
from engine.outputs.web.loader import PageLoader
from engine.outputs.web.origins import OriginPolicy
from engine.outputs.web.rendering import render_notice_page
from engine.outputs.web.sessions import (
    SESSION_TTL_MS,
    describe_store_error,
    login_store,
    session_store,
)
from engine.outputs.web.site import MAX_FORM_BYTES, NOT_FOUND_RESPONSE, IncidentPageRequest, Site
from engine.stream.local_instances import target_of
from engine.stream.pace import TokenBucket
from engine.stream.queries import QueryFailed

_TOO_MANY = WebResponse(
    429,
    render_notice_page("Too many requests", "Try again in a few seconds."),
    headers={"Retry-After": "5"},
)
_COOKIE = "ic_session"
_SESSION_SEGMENT = re.compile(r"/~[\da-f]{32}")
_SIGN_IN = (
    "<h1>Sign in</h1><p>To get a one-time login link, run this on the engine's host:</p>"
    f"<pre>{COMMAND} web</pre>"
)


class WebApp:
    """The web interface of one instance. It has no socket: ``PageServer`` passes it the requests."""

    def __init__(
        self,
        paths: DataPaths,
        clock: Clock,
        public_url: str = "",
        zone: tzinfo | None = None,
        site: Site | None = None,
    ) -> None:
        """Set up the routes. ``site`` handles the links in notifications, if there are any."""
        self.paths, self.clock, self.public_url = paths, clock, public_url
        self.feed = EngineFeed(partial(target_of, paths), clock)
        self.accepts_session: Callable[[Session], bool] = lambda session: not session.device
        """Checks on each request and live update whether a session is still permitted."""
        self._site = site
        self._origins = OriginPolicy(public_url)
        self._sessions, self._logins = session_store(paths), login_store(paths)
        # Separate rate limits keep requests without a session from locking out those with one.
        self._anonymous = TokenBucket(5, 20, 0)
        self._public = TokenBucket(5, 20, 0)
        self._reads = TokenBucket(20, 100, 0)
        self._writes = TokenBucket(2, 20, 0)
        self._loader = loader = PageLoader(self.feed, zone)
        self.routes: dict[str, Route] = {
            "": Route(partial(self._live_page, loader.overview)),
            "incident": Route(partial(self._live_page, loader.incident)),
            "service": Route(partial(self._live_page, loader.service)),
            "history": Route(partial(self._live_page, loader.history)),
            **dict.fromkeys(TOPICS, Route(self._diagnostics, ("GET", "POST"))),
            "login": Route(self._login, ("GET", "POST"), needs_session=False),
            "logout": Route(self._logout, ("POST",)),
        }

    async def respond(self, request: WebRequest) -> WebResponse:
        """Return the response to a request. Only a POST from an own page can change anything."""
        now_s = self.clock.monotonic_ns() / 1e9
        if request.name in _scripts() and request.method in ("GET", "HEAD"):
            return WebResponse(200, _scripts()[request.name], "text/javascript")
        is_own_host = self._origins.allows_host(request.host)
        request = request._replace(session=self._session_of(request) if is_own_host else None)
        if (route := self.routes.get(request.name)) is None:
            return await self._other_path(request, now_s)
        if not self._bucket_for(request, route).take(now_s):
            return _TOO_MANY
        if not is_own_host:
            advice = "Open this server by its IP address, or set public_url to this address."
            return WebResponse(421, render_notice_page("Unknown host name", advice))
        if request.method.replace("HEAD", "GET") not in route.methods:
            return WebResponse(405, headers={"Allow": ", ".join(route.methods)})
        if request.method == "POST" and not self._origins.allows_origin(
            request.origin, request.host
        ):
            advice = "The request came from another site, or public_url is not this page's address."
            return WebResponse(403, render_notice_page("Nothing was changed", advice))
        if route.needs_session and request.session is None:
            return WebResponse(401, page("Sign in", _SIGN_IN, "signin"))
        return await route.handler(request)

    def open_session(self, request: WebRequest, session: Session) -> tuple[str, Mapping[str, str]]:
        """Store a session in place of the browser's current one. Return its path and its cookie header.

        Raises:
            OSError: The data directory is not writable.
        """
        session = replace(session, expires_ms=session.expires_ms or request.now_ms + SESSION_TTL_MS)
        self._sessions.remove(request.cookies.get(_COOKIE, ""))
        token = self._sessions.add(session, request.now_ms)
        home, max_age_s = self._home(request, token), (session.expires_ms - request.now_ms) // 1_000
        return home, self._set_cookie(request, token, home, max_age_s)

    def _home(self, request: WebRequest, token: str) -> str:
        """Return the path of a session's pages, which no other application on the host can guess.

        A browser sends a cookie to every port of its host, but only for requests below its path.
        """
        root = _SESSION_SEGMENT.sub("", quote(request.directory))
        if self._origins.is_public(request.origin):
            root = urlsplit(self.public_url).path  # A proxy may have removed this prefix.
        secret = hashlib.sha256(f"path {token}".encode(errors="replace")).hexdigest()[:32]
        return "/".join(("", *filter(None, root.split("/")), f"~{secret}/"))

    def _set_cookie(
        self, request: WebRequest, token: str, home: str, max_age_s: int
    ) -> Mapping[str, str]:
        secure = "; Secure" if request.origin.startswith("https:") else ""
        flags = f"Path={home}; Max-Age={max_age_s}; HttpOnly; SameSite=Lax{secure}"
        return {"Set-Cookie": f"{_COOKIE}={token}; {flags}"}

    def _session_of(self, request: WebRequest) -> Session | None:
        session = self._sessions.find(request.cookies.get(_COOKIE, ""), self.clock.unix_ms())
        return session if session is not None and self.accepts_session(session) else None

    def _bucket_for(self, request: WebRequest, route: Route) -> TokenBucket:
        has_login = request.name == "login" and self._logins.find(
            _token_of(request), request.now_ms
        )
        if request.session is not None or has_login:
            return self._writes if request.method == "POST" else self._reads
        return self._anonymous if route.needs_session else self._public

    # --- pages for signed-in browsers -------------------------------------------------------------

    async def _live_page(
        self, load: Callable[[WebRequest], Awaitable[Page]], request: WebRequest
    ) -> WebResponse:
        async def current() -> Page | None:
            return await load(request) if self._session_of(request) is not None else None

        if request.is_stream:
            return WebResponse(200, updates=current)
        content = await load(request)
        return WebResponse(content.status, render_page(content, request.session))

    async def _diagnostics(self, request: WebRequest) -> WebResponse:
        content = await self._loader.diagnostics(request)
        return WebResponse(content.status, render_page(content, request.session))

    async def _login(self, request: WebRequest) -> WebResponse:
        token = _token_of(request)
        session = self._logins.find(token, request.now_ms)
        if session is not None and request.method != "POST":
            # Only a POST uses the link up, because chat programs fetch links for their previews.
            form = (
                '<h1>Sign in</h1><form id="login" method="post" action="login">'
                f'<input type="hidden" name="token" value="{attribute(token)}">'
                '<button class="primary">Sign in with this link</button></form>'
            )
            return WebResponse(200, page("Sign in", form, "login"))
        if session is not None and self._logins.remove(token):
            # A browser that is signed in with its device key keeps its buttons.
            session = replace(request.session or session, expires_ms=0)
            try:
                home, cookie = self.open_session(request, session)
            except OSError as error:
                why = describe_store_error(error)
                return WebResponse(507, render_notice_page("Not signed in", why))
            return WebResponse(303, headers={"Location": home, **cookie})
        if request.session is not None:
            return WebResponse(303, headers={"Location": "./"})
        notice = '<p class="banner warn">This link has expired or has already been used.</p>'
        return WebResponse(403, page("Sign in", notice + _SIGN_IN, "login"))

    async def _logout(self, request: WebRequest) -> WebResponse:
        self._sessions.remove(token := request.cookies.get(_COOKIE, ""))
        cookie = self._set_cookie(request, "", self._home(request, token), 0)
        body = page("Signed out", '<h1>Signed out</h1><p><a href="./">Sign in again</a></p>')
        return WebResponse(200, body, headers=cookie)

    # --- links in notifications -------------------------------------------------------------------

    async def _other_path(self, request: WebRequest, now_s: float) -> WebResponse:
        if request.name == urlsplit(self.public_url).path.rpartition("/")[2]:
            return WebResponse(308, headers={"Location": f"./{request.name}/"})
        if (site := self._site) is None:
            is_allowed = self._anonymous.take(now_s)
            return WebResponse(404, NOT_FOUND_RESPONSE.html) if is_allowed else WebResponse(429)
        if len(request.body) > MAX_FORM_BYTES:
            return WebResponse(413)
        query = urlencode(request.query).rstrip("=")
        page_request = IncidentPageRequest(
            request.method, request.name, query, request.origin, request.body
        )
        shown = site.respond(page_request, request.now_ms, now_s)
        if shown.status != 200:
            return WebResponse(shown.status, shown.html, headers=shown.headers)
        current = partial(self._linked_page, site, request, page_request, site.new_nonce())
        if request.is_stream:
            return WebResponse(200, updates=current, has_session=request.session is not None)
        content = await current()
        html = shown.html if content is None else render_page(content, request.session)
        return WebResponse(200, html)

    async def _linked_page(
        self, site: Site, request: WebRequest, page_request: IncidentPageRequest, nonce: str
    ) -> Page | None:
        """Return the page behind a link, with the engine's view of its incident if there is one."""
        view = None
        number, buttons = site.incident_of(page_request.link, self.clock.unix_ms()), ""
        session = request.session and self._session_of(request)
        if number and (state := await self.feed.state()) is not None and not self.feed.warning:
            with suppress(QueryFailed):
                view = await self._loader.incident_view(number, state)
            if view is not None and view.row is not None and not view.closed_ms:
                buttons = controls.incident_controls(session, view.row, state)
        if view is not None and session is None:
            view = view._replace(services=())
        content = site.page(page_request, self.clock.unix_ms(), nonce, view, buttons)
        return content and content._replace(has_navigation=session is not None)


def _token_of(request: WebRequest) -> str:
    """Return the login token of a request: from the form for a POST, otherwise from the URL."""
    if request.method != "POST":
        return request.query.get("token", "")
    return parse_qs(request.body.decode(errors="replace")).get("token", [""])[0]


@cache
def _scripts() -> dict[str, str]:
    files = (Path(__file__).parent / "static").glob("*.js")
    return {it.name: it.read_text(encoding="utf-8") for it in files}
