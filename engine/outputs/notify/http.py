"""HTTP requests to notification services. Error messages never include the URL."""

import asyncio
import errno
import urllib.request
from collections.abc import Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

import aiohttp
import msgspec
from yarl import URL

from engine.core.io.http_body import read_up_to
from engine.outputs.notify.channel import DeliveryError

REQUEST_TIMEOUT_S = 15.0
MAX_RESPONSE_BYTES = 8 << 20
"""Maximum size of a response. Slack's list of 1,000 channels takes 1 to 2 MB."""


class ChannelHttpResponse(NamedTuple):
    """An HTTP response from a notification service."""

    status: int
    body: bytes
    again_s: float
    """The ``Retry-After`` delay in seconds, or 0 if the response has none."""

    def json(self) -> dict[str, object]:
        """Return the body as a JSON object, or an empty dict if it is not one."""
        try:
            return msgspec.json.decode(self.body, type=dict[str, object])
        except msgspec.DecodeError:
            return {}


def proxy_of(url: str) -> str | None:
    """Return the environment's HTTPS proxy for ``url``, or None for plain HTTP or a bypassed host."""
    parts = urlsplit(url)
    host = parts.hostname or ""
    if parts.scheme not in ("https", "wss") or urllib.request.proxy_bypass(host):
        return None
    return urllib.request.getproxies().get("https")


async def send_http_request(
    session: aiohttp.ClientSession,
    method: str,
    url: str,
    *,
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    query: Mapping[str, str] | None = None,
    timeout_s: float = REQUEST_TIMEOUT_S,
    status_only: bool = False,
    as_written: bool = False,
) -> ChannelHttpResponse:
    """Send one HTTP request and return the response, without following redirects.

    With ``status_only`` the body is not read, whatever its size. With ``as_written`` the URL is not
    normalized, so ``%2F`` is preserved.

    Raises:
        DeliveryError: The request failed or timed out, or the response is too large.
    """
    try:
        async with (
            asyncio.timeout(timeout_s),
            session.request(
                method,
                URL(url, encoded=as_written and url.isascii()),
                headers=headers,
                data=body,
                params=query,
                allow_redirects=False,
                proxy=proxy_of(url),
            ) as response,
        ):
            data = (
                b"" if status_only else await read_up_to(MAX_RESPONSE_BYTES + 1, response.content)
            )
            if len(data) > MAX_RESPONSE_BYTES:
                why = f"the response is larger than {MAX_RESPONSE_BYTES >> 20} MiB"
                raise DeliveryError(why, may_have_arrived=True)
            return ChannelHttpResponse(
                response.status, data, parse_retry_after(response.headers.get("Retry-After", ""))
            )
    except aiohttp.ClientConnectorCertificateError as error:
        why = getattr(error.certificate_error, "verify_message", "it is invalid")
        raise DeliveryError(f"the server's certificate was rejected ({why})") from None
    except aiohttp.ClientConnectorSSLError:
        raise DeliveryError("the TLS handshake failed") from None
    except aiohttp.ClientConnectorError as error:
        # The library's error message contains the full URL, which may be a secret.
        why = errno.errorcode.get(error.os_error.errno or 0, type(error).__name__)
        raise DeliveryError(f"cannot connect ({why})") from None
    except TimeoutError:
        raise DeliveryError(f"no response within {timeout_s:g} s", may_have_arrived=True) from None
    except (aiohttp.ClientError, OSError, ValueError) as error:
        raise DeliveryError(
            f"the connection was lost ({type(error).__name__})", may_have_arrived=True
        ) from None


def parse_retry_after(text: str) -> float:
    """Parse ``Retry-After`` as seconds, capped at ten minutes. Return 0 if it is not a number."""
    return min(float(text), 600.0) if text.isascii() and text.isdigit() else 0.0
