"""A blocking HTTP client with a cookie jar, a deadline and a limit on the size of bodies."""

import ssl
import time
import zlib
from collections.abc import Mapping
from http.client import HTTPConnection, HTTPException, HTTPResponse
from http.cookiejar import CookieJar
from urllib.parse import quote, urlsplit
from urllib.request import Request

from engine.observe.checks.synthetic.expectation import MAX_BODY_BYTES, decode_body
from engine.observe.checks.synthetic.flows import USER_AGENT, HttpRequest, HttpResponse, StepError
from engine.observe.checks.synthetic.settings import origin_of
from engine.observe.host.effects import RequestTest
from engine.observe.host.http_exchange import ended_at, failure_reason
from engine.observe.host.local import HOST, Endpoint

URL_CHARACTERS = "%/:?=&;,+@!$'()*[]"


class HttpSession:
    """Sends requests that share cookies. It follows no redirect and uses no proxy."""

    def __init__(self, tls: ssl.SSLContext, addresses: Mapping[str, str]) -> None:
        """Start without cookies. ``addresses`` holds, by host name, the address to connect to."""
        self._tls = tls
        self._addresses = addresses
        self._jar = CookieJar()

    def send(self, request: HttpRequest, deadline_s: float) -> HttpResponse:
        """Send ``request`` and read the response before the monotonic time ``deadline_s``.

        Raises:
            StepError: No usable response arrived.
        """
        try:
            response = self._exchange(request, deadline_s)
        except (OSError, HTTPException, ValueError, zlib.error) as error:
            is_late = time.monotonic() >= deadline_s
            raise StepError("timeout" if is_late else failure_reason(error)) from None
        if time.monotonic() >= deadline_s:
            raise StepError("timeout")
        return response

    def _exchange(self, request: HttpRequest, deadline_s: float) -> HttpResponse:
        origin, parts = origin_of(request.url), urlsplit(request.url)
        if origin is None:
            raise StepError("the URL is invalid")
        scheme, host, port = origin
        cookies = Request(request.url)  # noqa: S310 - Never opened.
        self._jar.add_cookie_header(cookies)
        headers = {"User-Agent": USER_AGENT, "Accept": "*/*", "Accept-Encoding": "gzip"}
        headers |= dict(cookies.header_items()) | request.headers
        path = quote(
            (parts.path or "/") + (f"?{parts.query}" if parts.query else ""), URL_CHARACTERS
        )
        connection = HTTPConnection(host, port)
        connection.default_port = 443 if scheme == "https" else 80
        timeout_s = max(0.001, deadline_s - time.monotonic())
        endpoint = Endpoint(host=self._addresses.get(host, host), port=port)
        with (
            HOST.connect(RequestTest.NAMED_BY_USER, endpoint, timeout_s) as plain,
            ended_at(plain, deadline_s),
            self._tls.wrap_socket(plain, server_hostname=host)
            if scheme == "https"
            else plain as link,
        ):
            connection.sock = link
            connection.request(request.method, path, request.body, headers)
            with connection.getresponse() as response:
                self._jar.extract_cookies(response, cookies)
                return HttpResponse(
                    response.status,
                    {name.lower(): it for name, it in response.getheaders()},
                    decode_body(_body_of(response), response.headers.get_content_charset()),
                    {it.name: it.value or "" for it in self._jar},
                )


def _body_of(response: HTTPResponse) -> bytes:
    body = response.read(MAX_BODY_BYTES)
    if response.length and len(body) < MAX_BODY_BYTES:
        raise ConnectionResetError
    if response.headers.get("Content-Encoding", "").lower() in ("gzip", "deflate"):
        return zlib.decompressobj(zlib.MAX_WBITS | 32).decompress(body, MAX_BODY_BYTES)
    return body
