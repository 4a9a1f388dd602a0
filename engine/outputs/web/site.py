"""Authorization, rate limits and forms for the links in notifications. No I/O."""

from collections.abc import Callable, Mapping
from datetime import tzinfo
from typing import NamedTuple
from urllib.parse import parse_qs

from yarl import URL

from engine.core.installation import COMMAND
from engine.outputs.notify.responses import NotificationResponse
from engine.outputs.web.exchange import Page
from engine.outputs.web.incident_page import IncidentView
from engine.outputs.web.layout import CONTENT_SECURITY_POLICY, render_page
from engine.outputs.web.links import ALL, PageLinkSigner, VerifiedLink
from engine.outputs.web.page_data import IncidentPageData, IncidentPageStore
from engine.outputs.web.rendering import (
    PageViewer,
    incident_number_of,
    notification_list_page,
    notification_page,
    render_notice_page,
)
from engine.stream.pace import TokenBucket

WEB_CHANNEL = "link"
"""The channel name recorded for responses made on a web page."""
MAX_FORM_BYTES = 4_096
"""Maximum size of a form. A 240-character note takes up to 2,880 bytes when URL-encoded."""
MAX_FORM_FIELDS = 8
PAGE_RETENTION_MS = 30 * 86_400_000
"""How long a page remains available after the incident's resolution."""
HEADERS: Mapping[str, str] = {
    "Content-Security-Policy": CONTENT_SECURITY_POLICY,
    "Cache-Control": "no-store",
    # The page's own forms must send their origin, but other sites must not learn the URL.
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    "Cross-Origin-Resource-Policy": "same-origin",
    "X-Robots-Tag": "noindex, nofollow",
}


class IncidentPageRequest(NamedTuple):
    """An HTTP request for an incident web page."""

    method: str
    link: str
    """The last segment of the URL path, which is the signed token."""
    query: str = ""
    origin: str = ""
    """The value of the ``Origin`` header."""
    form: bytes = b""


class IncidentPageResponse(NamedTuple):
    """The HTTP response to a page request."""

    status: int
    html: str = ""
    headers: Mapping[str, str] = {}


NOT_FOUND_RESPONSE = IncidentPageResponse(404, render_notice_page("Not found"))
"""The response to an invalid link. It does not reveal what this server is."""
_EXPIRED_RESPONSE = IncidentPageResponse(
    410,
    render_notice_page(
        "This link has expired", f"To get a new one, run {COMMAND} notify link NAME"
    ),
)
_GONE_RESPONSE = IncidentPageResponse(
    410,
    render_notice_page(
        "This page is no longer available",
        "The incident is too old, or another engine reported it. To list past incidents, run "
        f"{COMMAND} incident list",
    ),
)


class Site:
    """Request handler for the links in a notifier's notifications."""

    def __init__(
        self,
        public_url: str,
        links: PageLinkSigner,
        sheets: IncidentPageStore,
        take: Callable[[NotificationResponse], None],
        fresh: Callable[[], str],
        zone: tzinfo | None = None,
    ) -> None:
        """Set up the handler for the incident web pages.

        One given function receives people's acknowledgements and notes. The other generates a
        unique nonce for each form.
        """
        # Normalize the origin as browsers do: no default port, and Punycode for non-ASCII names.
        self._origin = str(URL(public_url).origin())
        self._links = links
        self._sheets = sheets
        self._take = take
        self._fresh = fresh
        self._zone = zone
        # Separate rate limits keep requests with invalid links from locking out valid ones.
        self._invalid_link_limiter = TokenBucket(5, 20, 0)
        self._readers = TokenBucket(20, 100, 0)
        self._answers = TokenBucket(0.5, 20, 0)

    def respond(
        self, page_request: IncidentPageRequest, now_ms: int, monotonic_s: float
    ) -> IncidentPageResponse:
        """Return the response to a request. Only a POST can change anything."""
        opened = self._links.read(page_request.link, now_ms)
        if opened is None:
            return (
                NOT_FOUND_RESPONSE
                if self._invalid_link_limiter.take(monotonic_s)
                else IncidentPageResponse(429)
            )
        bucket = self._answers if page_request.method == "POST" else self._readers
        if not bucket.take(monotonic_s):
            html = render_notice_page("Too many requests", "Try again in a few seconds.")
            return IncidentPageResponse(429, html, {"Retry-After": "5"})
        if page_request.method == "POST":
            return self._answer(opened, page_request, now_ms)
        if page_request.method not in ("GET", "HEAD"):
            return IncidentPageResponse(405, "", {"Allow": "GET, HEAD, POST"})
        if (content := self.page(page_request, now_ms, self._fresh())) is not None:
            return IncidentPageResponse(200, render_page(content))
        return _EXPIRED_RESPONSE if opened.message == ALL else _GONE_RESPONSE

    def new_nonce(self) -> str:
        """Return a nonce for the forms of one page."""
        return self._fresh()

    def incident_of(self, link: str, now_ms: int) -> str:
        """Return the number of the only incident that a valid link shows, or an empty string."""
        opened = self._links.read(link, now_ms)
        sheet = self._sheet(opened, now_ms) if opened is not None else None
        return incident_number_of(sheet.message) if sheet is not None else ""

    def page(
        self,
        page_request: IncidentPageRequest,
        now_ms: int,
        nonce: str,
        live: IncidentView | None = None,
        controls: str = "",
    ) -> Page | None:
        """Return the current page behind a link, or None if the link shows nothing any more.

        ``live`` is the engine's view of the incident that ``incident_of`` names.
        """
        if (opened := self._links.read(page_request.link, now_ms)) is None:
            return None
        if opened.message == ALL:
            return self._all(opened, now_ms) if opened.person else None
        if (sheet := self._sheet(opened, now_ms)) is None:
            return None
        message = sheet.message
        if live is not None and 0 < message.ended_ms < live.opened_ms:
            live, controls = None, ""  # A new ledger has reused the number.
        writes = page_request.query == "note" and bool(opened.person) and not message.is_over
        reader = PageViewer(opened.person, opened.is_late, nonce, writes)
        return notification_page(sheet, reader, now_ms, self._zone, live, controls)

    def _sheet(self, opened: VerifiedLink, now_ms: int) -> IncidentPageData | None:
        sheet = self._sheets.find(opened.message) if opened.message != ALL else None
        is_gone = sheet is None or 0 < sheet.message.ended_ms < now_ms - PAGE_RETENTION_MS
        return None if is_gone else sheet

    def _all(self, opened: VerifiedLink, now_ms: int) -> Page:
        sheets = [
            (self._links.personal(it.message.name, opened.person, opened.until_ms), it)
            for it in self._sheets.open_ones
        ]
        # Use relative links, so that they work under any path prefix that a proxy adds.
        rows = [(link.rpartition("/")[2], it) for link, it in sheets]
        return notification_list_page(
            rows, self._sheets.known_ms, opened.person, now_ms, self._zone
        )

    # --- form submissions -------------------------------------------------------------------------

    def _answer(
        self, opened: VerifiedLink, page_request: IncidentPageRequest, now_ms: int
    ) -> IncidentPageResponse:
        if not opened.person or opened.message == ALL:
            why = (
                f"This link is read-only. To get a link that can acknowledge, run {COMMAND} "
                "notify link NAME"
            )
            return IncidentPageResponse(403, render_notice_page("Nothing was changed", why))
        if page_request.origin.lower() != self._origin:
            why = f"Respond on the incident page itself, at {self._origin}"
            return IncidentPageResponse(403, render_notice_page("Nothing was changed", why))
        sheet = self._sheets.find(opened.message)
        if sheet is None or sheet.message.is_over:
            return IncidentPageResponse(
                409, render_notice_page("Nothing was changed", "The incident is already closed.")
            )
        answer = _parse_response_form(page_request.form, opened)
        if answer is None:
            return IncidentPageResponse(
                400, render_notice_page("Nothing was changed", "Go back and write a note.")
            )
        self._take(answer)
        return IncidentPageResponse(303, "", {"Location": page_request.link})


def _parse_response_form(form: bytes, opened: VerifiedLink) -> NotificationResponse | None:
    """Parse a submitted web form into an acknowledgement or a note, or return None if it is invalid."""
    try:
        fields = parse_qs(form.decode(), strict_parsing=True, max_num_fields=MAX_FORM_FIELDS)
    except ValueError:
        return None
    fresh, do, text = (fields.get(it, [""])[0].strip() for it in ("id", "do", "text"))
    is_known = (do == "note" and text) or (do == "acknowledge" and not text)
    if not is_known or not 8 <= len(fresh) <= 64 or not fresh.isalnum():
        return None
    return NotificationResponse(
        f"{WEB_CHANNEL} {fresh}", opened.message, opened.person, WEB_CHANNEL, text
    )
