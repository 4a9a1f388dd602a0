"""The requests, responses, routes and sessions of the web interface. No I/O."""

from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple

import msgspec


class Session(msgspec.Struct, frozen=True, omit_defaults=True):
    """A signed-in browser. A session only permits reading: each command needs a signature."""

    operator: str = ""
    device: str = ""
    """The name of the enrolled device, or empty if the browser used a login link."""
    public_key: str = ""
    """The device's public key in hexadecimal."""
    expires_ms: int = 0
    """Expiry time in Unix milliseconds. For a new session, 0 selects the default lifetime."""


class WebRequest(NamedTuple):
    """An HTTP request as a route's handler receives it."""

    method: str
    name: str
    """The last segment of the URL's path. Ignoring the rest lets a proxy use any path prefix."""
    query: Mapping[str, str] = {}
    body: bytes = b""
    origin: str = ""
    """The value of the ``Origin`` header."""
    session: Session | None = None
    now_ms: int = 0
    host: str = ""
    """The value of the ``Host`` header."""
    cookies: Mapping[str, str] = {}
    is_stream: bool = False
    """Whether the browser asks for the page's live updates instead of the page."""
    directory: str = ""
    """The URL's path before ``name``."""


class Page(NamedTuple):
    """The content of a page, in parts that live updates replace one by one."""

    title: str
    name: str
    """The kind of page, such as ``incident``. The style sheet and the scripts select by it."""
    parts: Mapping[str, str]
    """The HTML of each part by its element id, in the order of display."""
    warning: str = ""
    """Plain text on why the page may be out of date. Empty if the page is current."""
    plan: str = ""
    """The identity of the plan that awaits approval. A browser replaces it only if the user asks."""
    incident: str = ""
    """The number of the incident that the page is about, if it is about exactly one."""
    has_navigation: bool = True
    reload_s: int = 0
    """The interval at which a browser without JavaScript reloads the page, or 0 for never."""
    status: int = 200
    """The HTTP status: 202 while the engine is still working on the content."""
    is_live: bool = True
    """Whether the browser asks for live updates of the page."""


PageSource = Callable[[], Awaitable[Page | None]]
"""Returns the current version of a page, or None once the viewer may no longer see the page."""


class WebResponse(NamedTuple):
    """An HTTP response."""

    status: int
    body: str = ""
    content_type: str = "text/html"
    headers: Mapping[str, str] = {}
    updates: PageSource | None = None
    """If set, the server streams this page's changes instead of sending ``body``."""
    has_session: bool = True
    """Whether ``updates`` go to a signed-in browser, and not only to the holder of a link."""


class Route(NamedTuple):
    """The handler of one path, and the conditions under which it is called."""

    handler: Callable[[WebRequest], Awaitable[WebResponse]]
    methods: tuple[str, ...] = ("GET",)
    needs_session: bool = True
