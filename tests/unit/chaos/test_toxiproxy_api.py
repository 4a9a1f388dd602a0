"""The proxies, controlled by Toxiproxy's own client, with real connections through them."""

import asyncio
import socket
import time
from collections.abc import AsyncGenerator, Callable
from typing import Any

import pytest
import toxiproxy
from aiohttp import ClientSession, web

from chaos.fleet.wiring import LOOPBACK, ReservedPorts
from chaos.link_proxy.listener import ProxyListener
from chaos.link_proxy.metrics import ProxiedLink
from chaos.link_proxy.toxiproxy_api import ToxiproxyApi

NAME = "orders->payments"
GET = b"GET /a HTTP/1.1\r\nHost: x\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"


class Served:
    """A callee behind one proxy, and the client that controls it."""

    def __init__(self, front: ProxyListener, control: int) -> None:
        self.front = front
        self.control = control
        self.client = toxiproxy.Toxiproxy()
        self.client.update_api_consumer(LOOPBACK, control)

    async def do(self, what: Callable[[], Any]) -> Any:
        """Run the blocking client in a thread while our event loop serves it."""
        return await asyncio.to_thread(what)

    async def ask(self) -> tuple[bytes, float]:
        """Send a request through the proxy, and return the response and its duration."""
        began_s = time.monotonic()
        reader, writer = await asyncio.open_connection(LOOPBACK, self.front.port)
        writer.write(GET)
        try:
            return await reader.readexactly(len(OK)), time.monotonic() - began_s
        except asyncio.IncompleteReadError as error:
            return error.partial, time.monotonic() - began_s
        finally:
            writer.close()


@pytest.fixture
async def served() -> AsyncGenerator[Served]:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while await reader.readuntil(b"\r\n\r\n"):
                writer.write(OK)
        except asyncio.IncompleteReadError, ConnectionError:
            writer.close()

    ports = ReservedPorts()
    behind = await asyncio.start_server(answer, LOOPBACK, 0)
    link = ProxiedLink("orders", "payments", behind.sockets[0].getsockname()[1], http=True)
    front = ProxyListener(NAME, link, ports.take())
    await front.open()
    runner = web.AppRunner(ToxiproxyApi({NAME: front}).application(), shutdown_timeout=0.1)
    await runner.setup()
    control = ports.take()
    await web.TCPSite(runner, LOOPBACK, control, reuse_address=True, reuse_port=True).start()
    yield Served(front, control)
    front.close()
    await runner.cleanup()
    behind.close()
    ports.close()


async def test_the_client_finds_the_links_of_the_shop(served: Served) -> None:
    found = await served.do(served.client.proxies)

    assert list(found) == [NAME]
    assert found[NAME].enabled
    assert found[NAME].listen == f"{LOOPBACK}:{served.front.port}"
    assert b"2." in await served.do(served.client.version)


async def test_it_puts_a_toxic_on_and_takes_it_off(served: Served) -> None:
    proxy = await served.do(lambda: served.client.get_proxy(NAME))
    await served.do(lambda: proxy.add_toxic(type="latency", attributes={"latency": 200}))

    slow = await served.ask()
    toxics = await served.do(proxy.toxics)
    await served.do(lambda: proxy.destroy_toxic("latency_downstream"))
    quick = await served.ask()

    assert toxics["latency_downstream"].attributes == {"latency": 200, "jitter": 0}
    assert slow[0] == quick[0] == OK
    assert slow[1] >= 0.2
    assert quick[1] < slow[1]


async def test_a_toxic_affects_callers_and_is_counted_on_the_link(served: Served) -> None:
    proxy = await served.do(lambda: served.client.get_proxy(NAME))
    broken = {"reset_peer": {}, "timeout": {"timeout": 50}, "limit_data": {"bytes": 10}}
    for type_, attributes in broken.items():
        await served.do(lambda t=type_, a=attributes: proxy.add_toxic(type=t, attributes=a))
        try:
            assert len((await served.ask())[0]) < len(OK), type_
        except ConnectionResetError:
            assert type_ == "reset_peer"
        await served.do(served.client.reset)

    assert (await served.ask())[0] == OK
    assert sum(served.front.link.failures.values()) >= 2


async def test_a_proxy_that_is_down_refuses_and_comes_up_again(served: Served) -> None:
    proxy = await served.do(lambda: served.client.get_proxy(NAME))

    await served.do(proxy.disable)
    with pytest.raises(ConnectionError):
        await served.ask()
    await served.do(proxy.enable)

    assert (await served.ask())[0] == OK


async def test_the_client_can_create_its_own_proxy(served: Served) -> None:
    upstream = f"{LOOPBACK}:{served.front.link.port}"
    made = await served.do(lambda: served.client.create(upstream, "mine", enabled=True))

    port = int(made.listen.rpartition(":")[2])
    with await asyncio.to_thread(socket.create_connection, (LOOPBACK, port), 1):
        pass
    with pytest.raises(toxiproxy.exceptions.ProxyExists):
        await served.do(lambda: served.client.create(upstream, "mine"))
    await served.do(made.destroy)
    assert list(await served.do(served.client.proxies)) == [NAME]


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("POST", "/proxies", b"{", 400),
        ("POST", "/proxies", b'{"name": "nowhere", "upstream": "127.0.0.1"}', 400),
        ("POST", "/proxies", b'{"name": "", "upstream": "127.0.0.1:80"}', 400),
        ("POST", f"/proxies/{NAME}/toxics", b'{"type": "curse"}', 400),
        ("GET", "/proxies/nobody", b"", 404),
        ("DELETE", f"/proxies/{NAME}/toxics/none", b"", 404),
        ("GET", "/elsewhere", b"", 404),
    ],
)
async def test_invalid_requests_get_the_same_errors_as_from_toxiproxy(
    served: Served, method: str, path: str, body: bytes, status: int
) -> None:
    async with (
        ClientSession(f"http://{LOOPBACK}:{served.control}") as session,
        session.request(method, path, data=body) as answer,
    ):
        error_body = await answer.json()

    assert (answer.status, error_body["status"]) == (status, status)
    assert error_body["error"]


async def test_it_proxies_to_its_own_address_only(served: Served) -> None:
    # The test's own server, on a local address that the shop does not use.
    with socket.create_server(("127.0.0.2", 0)) as apart:
        upstream = f"127.0.0.2:{apart.getsockname()[1]}"

        with pytest.raises(toxiproxy.exceptions.InvalidToxic, match=r"only 127\.0\.0\.1"):
            await served.do(lambda: served.client.create(upstream, "apart"))


async def test_a_browser_is_refused(served: Served) -> None:
    async with (
        ClientSession(headers={"User-Agent": "Mozilla/5.0"}) as session,
        session.get(f"http://{LOOPBACK}:{served.control}/proxies") as answer,
    ):
        assert answer.status == 403


@pytest.mark.parametrize(
    "headers",
    [{"Host": "rebound.example"}, {"Host": "localhost.example:80"}, {"Origin": "http://localhost"}],
)
async def test_a_request_with_another_host_name_is_rejected(
    served: Served, headers: dict[str, str]
) -> None:
    async with (
        ClientSession(headers=headers) as session,
        session.post(f"http://{LOOPBACK}:{served.control}/reset") as answer,
    ):
        assert answer.status == 403
