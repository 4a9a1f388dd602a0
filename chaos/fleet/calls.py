"""HTTP calls between the shop's services, through the link proxy and with timeouts."""

from collections.abc import Collection
from typing import Any

import msgspec
from aiohttp import ClientError, ClientSession, ClientTimeout, TCPConnector

from chaos.fleet.hosts_file import ShopHostsFile
from chaos.fleet.spans import TRACEPARENT, current_span
from chaos.fleet.wiring import LOOPBACK, Wiring

MAX_CONNECTIONS = 64
REQUEST_ID = "X-Request-Id"


class CallFailed(Exception):
    """The called service did not respond or returned a server error."""

    def __init__(self, callee: str, reason: str, refusal: str = "") -> None:
        """Describe the failed call.

        ``reason`` is one of a few fixed phrases or ``status N``. ``refusal`` is the callee's own
        error message, if it rejected the caller.
        """
        super().__init__(f"{callee}: {reason}")
        self.callee = callee
        self.reason = reason
        self.refusal = refusal


class CallDeclined(Exception):
    """The called service rejected a request for a business reason.

    This is not a service failure.
    """


class ShopResponse(msgspec.Struct, frozen=True):
    """A response from one shop service to another, with every field that the shop uses."""

    item: int = 0
    price: int = 0
    state: str = ""


_decoder = msgspec.json.Decoder(ShopResponse)


class ShopServiceClient:
    """One service's HTTP client for its dependencies, with keep-alive connections."""

    def __init__(
        self, caller: str, wiring: Wiring, timeout_s: float, names: ShopHostsFile | None = None
    ) -> None:
        """Create the HTTP client with which one service calls others, with a timeout per call.

        Host names are looked up in the demo shop's hosts file, if one is given.
        """
        self._names = names
        self._caller = caller
        self._wiring = wiring
        self._timeout_s = timeout_s
        self._client_timeout = ClientTimeout(total=timeout_s)
        self._retries = 0
        self._standby: Collection[str] = ()
        self._session = ClientSession(
            connector=TCPConnector(limit=MAX_CONNECTIONS, keepalive_timeout=30),
        )

    def tune(self, timeout_ms: int, retries: int, standby: Collection[str] = ()) -> None:
        """Set the timeout (0 restores the initial one) and the number of retries for later calls.

        Calls to the services listed in ``standby`` use the backup network route.
        """
        self._standby = standby
        self._client_timeout = ClientTimeout(total=timeout_ms / 1_000 or self._timeout_s)
        self._retries = retries

    async def get(self, callee: str, target: str, request_id: str) -> ShopResponse:
        """Send a GET request to ``callee`` and return its response.

        Raises:
            CallFailed: There was no response, or a server error.
            CallDeclined: The callee rejected the request.
        """
        return await self._insist("GET", callee, target, request_id, None)

    async def post(self, callee: str, target: str, request_id: str, body: Any) -> ShopResponse:  # noqa: ANN401 -- any msgspec value
        """Send a POST request to ``callee`` and return its response.

        Raises:
            CallFailed: There was no response, or a server error.
            CallDeclined: The callee rejected the request.
        """
        return await self._insist("POST", callee, target, request_id, msgspec.json.encode(body))

    async def _insist(
        self, method: str, callee: str, target: str, request_id: str, body: bytes | None
    ) -> ShopResponse:
        for _ in range(self._retries):
            try:
                return await self._ask(method, callee, target, request_id, body)
            except CallFailed:
                continue  # Retry without backoff, as a naive client does.
        return await self._ask(method, callee, target, request_id, body)

    async def _ask(
        self, method: str, callee: str, target: str, request_id: str, body: bytes | None
    ) -> ShopResponse:
        address = LOOPBACK if self._names is None else self._names.address(callee)
        if address is None:
            raise CallFailed(callee, "name not known")
        port = self._wiring.link(self._caller, callee, self._standby)
        url = f"http://{address}:{port}{target}"
        headers = {REQUEST_ID: request_id}
        span = current_span.get()
        if span is not None:
            headers[TRACEPARENT] = span.traceparent
        try:
            async with self._session.request(
                method, url, data=body, headers=headers, timeout=self._client_timeout
            ) as answer:
                content = await answer.read()
                status = answer.status
        except TimeoutError:
            raise CallFailed(callee, "timed out") from None
        except ClientError, OSError:
            raise CallFailed(callee, "connection failed") from None
        if status >= 500:
            raise CallFailed(callee, f"status {status}")
        if status >= 400:
            raise CallDeclined(f"{callee}: status {status}")
        try:
            return _decoder.decode(content)
        except msgspec.DecodeError:
            raise CallFailed(callee, "garbled answer") from None

    async def close(self) -> None:
        """Close all connections."""
        await self._session.close()
