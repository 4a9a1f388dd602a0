"""Request routing, authorization and rate limiting for the incident web pages. No I/O."""

from collections.abc import Callable, Mapping
from datetime import tzinfo
from typing import NamedTuple
from urllib.parse import parse_qs

from yarl import URL

from engine.notify.responses import Answer
from engine.notify.web.links import ALL, Links, Opened
from engine.notify.web.page_data import Sheets
from engine.notify.web.rendering import POLICY, Reader, list_of, notice, page_of
from engine.stream.pace import TokenBucket

WAY = "link"
"""The channel name recorded for responses made on a web page."""
MOST_FORM_BYTES = 4_096
"""Maximum size of a form. A 240-character note takes up to 2,880 bytes when URL-encoded."""
MOST_FIELDS = 8
KEPT_MS = 30 * 86_400_000
"""How long a page remains available after the incident's resolution."""
HEADERS: Mapping[str, str] = {
    "Content-Security-Policy": POLICY,
    "Cache-Control": "no-store",
    # The page's own forms must send their origin, but other sites must not learn the URL.
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "X-Robots-Tag": "noindex, nofollow",
}


class Asked(NamedTuple):
    """An HTTP request for an incident web page."""

    method: str
    link: str
    """The last segment of the URL path, which is the signed token."""
    query: str = ""
    origin: str = ""
    """The value of the ``Origin`` header."""
    form: bytes = b""


class Shown(NamedTuple):
    """The HTTP response to a page request."""

    status: int
    html: str = ""
    headers: Mapping[str, str] = {}


NOTHING = Shown(404, notice("Nothing is here"))
"""The response to an invalid link. It does not reveal what this server is."""


class Site:
    """Request handler for all of a notifier's incident web pages."""

    def __init__(
        self,
        public_url: str,
        links: Links,
        sheets: Sheets,
        take: Callable[[Answer], None],
        fresh: Callable[[], str],
        zone: tzinfo | None = None,
    ) -> None:
        """Pass people's responses to ``take``. ``fresh`` generates a unique nonce for each form."""
        # Normalize the origin as browsers do: no default port, and Punycode for non-ASCII names.
        self._origin = str(URL(public_url).origin())
        self._links = links
        self._sheets = sheets
        self._take = take
        self._fresh = fresh
        self._zone = zone
        # Separate rate limits keep requests with invalid links from locking out valid ones.
        self._strangers = TokenBucket(5, 20, 0)
        self._readers = TokenBucket(20, 100, 0)
        self._answers = TokenBucket(0.5, 20, 0)

    def respond(self, asked: Asked, now_ms: int, monotonic_s: float) -> Shown:
        """Return the response to a request. Only a POST can change anything."""
        opened = self._links.read(asked.link, now_ms)
        if opened is None:
            return NOTHING if self._strangers.take(monotonic_s) else Shown(429)
        bucket = self._answers if asked.method == "POST" else self._readers
        if not bucket.take(monotonic_s):
            html = notice("Too much at once", "Try again in a few seconds.")
            return Shown(429, html, {"Retry-After": "5"})
        if asked.method == "POST":
            return self._answer(opened, asked, now_ms)
        if asked.method not in ("GET", "HEAD"):
            return Shown(405, "", {"Allow": "GET, HEAD, POST"})
        return self._page(opened, now_ms, writes=asked.query == "note")

    def _page(self, opened: Opened, now_ms: int, *, writes: bool) -> Shown:
        if opened.message == ALL:
            return self._all(opened, now_ms)
        sheet = self._sheets.find(opened.message)
        if sheet is None or 0 < sheet.message.ended_ms < now_ms - KEPT_MS:
            why = "It was too long ago, or another engine told of it. Past incidents: main.py incident list"
            return Shown(410, notice("This page is gone", why))
        fresh = self._fresh() if opened.person else ""
        writes = writes and bool(opened.person) and not sheet.message.is_over
        reader = Reader(opened.person, opened.is_late, fresh, writes)
        return Shown(200, page_of(sheet, reader, now_ms, self._zone))

    def _all(self, opened: Opened, now_ms: int) -> Shown:
        if not opened.person:
            return Shown(410, notice("This link is too old", "A new one: main.py tell --link NAME"))
        sheets = [
            (self._links.personal(it.message.name, opened.person, opened.until_ms), it)
            for it in self._sheets.open_ones
        ]
        # Use relative links, so that they work under any path prefix that a proxy adds.
        rows = [(link.rpartition("/")[2], it) for link, it in sheets]
        return Shown(200, list_of(rows, self._sheets.known_ms, opened.person, now_ms, self._zone))

    # --- form submissions -------------------------------------------------------------------------

    def _answer(self, opened: Opened, asked: Asked, now_ms: int) -> Shown:
        if not opened.person or opened.message == ALL:
            why = "This link only shows. One that answers: main.py tell --link NAME"
            return Shown(403, notice("Nothing was changed", why))
        if asked.origin.lower() != self._origin:
            why = f"Answer on the page itself, at {self._origin}"
            return Shown(403, notice("Nothing was changed", why))
        sheet = self._sheets.find(opened.message)
        if sheet is None or sheet.message.is_over:
            return Shown(409, notice("Nothing was changed", "It is over."))
        answer = _answer_in(asked.form, opened)
        if answer is None:
            return Shown(400, notice("Nothing was changed", "Go back and write a note."))
        self._take(answer)
        return Shown(303, "", {"Location": asked.link})


def _answer_in(form: bytes, opened: Opened) -> Answer | None:
    """Parse a submitted form into a response, or return None if the form is invalid."""
    try:
        fields = parse_qs(form.decode(), strict_parsing=True, max_num_fields=MOST_FIELDS)
    except ValueError:
        return None
    fresh, do, text = (fields.get(it, [""])[0].strip() for it in ("id", "do", "text"))
    is_known = (do == "note" and text) or (do == "acknowledge" and not text)
    if not is_known or not 8 <= len(fresh) <= 64 or not fresh.isalnum():
        return None
    return Answer(f"{WAY} {fresh}", opened.message, opened.person, WAY, text)
