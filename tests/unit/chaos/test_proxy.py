"""Over real sockets, the proxy forwards bytes unchanged and counts failures."""

import asyncio
import functools
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest

from chaos.fleet.wiring import LOOPBACK, ReservedPorts
from chaos.link_proxy import proxy
from chaos.link_proxy.connection import CallerConnection
from chaos.link_proxy.exchange import LinkFailureReason
from chaos.link_proxy.metrics import ProxiedLink
from tests.until import until

GET = b"GET /a HTTP/1.1\r\nHost: x\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"

Callee = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


async def polite(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while await reader.readuntil(b"\r\n\r\n"):
        writer.write(OK)


async def mute(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.read()


async def abrupt(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.readuntil(b"\r\n\r\n")
    writer.write(OK[:-1])


@asynccontextmanager
async def proxied(
    callee: Callee | None, *, http: bool = True
) -> AsyncGenerator[tuple[ProxiedLink, int, set[CallerConnection]]]:
    """Yield a proxied link to ``callee``, or to a closed port."""
    ports = ReservedPorts()
    port = ports.take()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        assert callee is not None
        try:
            await callee(reader, writer)
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()

    behind = await asyncio.start_server(serve, LOOPBACK, port) if callee else None
    link = ProxiedLink("orders", "payments", port, http=http)
    connections: set[CallerConnection] = set()
    loop = asyncio.get_running_loop()
    front = await loop.create_server(
        functools.partial(CallerConnection, link, connections), LOOPBACK, 0
    )
    try:
        yield link, front.sockets[0].getsockname()[1], connections
    finally:
        front.close()
        for connection in tuple(connections):
            connection.over(LinkFailureReason.RESET)
        if behind is not None:
            behind.close()
            await asyncio.sleep(0)
        ports.close()


async def connect_and_send(
    port: int, data: bytes
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    reader, writer = await asyncio.open_connection(LOOPBACK, port)
    writer.write(data)
    return reader, writer


async def test_requests_on_a_kept_connection_are_passed_on_and_counted() -> None:
    async with proxied(polite) as (link, port, _):
        reader, writer = await connect_and_send(port, GET + GET)

        assert await reader.readexactly(2 * len(OK)) == OK + OK
        assert (link.requests, sum(link.failures.values()), link.connections) == (2, 0, 1)
        assert (link.request_bytes, link.bytes_answered) == (2 * len(GET), 2 * len(OK))
        writer.close()


async def test_a_callee_that_closes_between_two_requests_is_reconnected() -> None:
    async def brief(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(OK)

    async with proxied(brief) as (link, port, _):
        reader, writer = await connect_and_send(port, GET)
        for answered in (1, 2, 3):
            assert await reader.readexactly(len(OK)) == OK
            assert (link.connections, link.requests) == (answered, answered)
            writer.write(GET)

        assert sum(link.failures.values()) == 0
        writer.close()


async def test_the_caller_is_disconnected_after_a_response_with_connection_close() -> None:
    last = OK.replace(b"\r\n\r\n", b"\r\nConnection: close\r\n\r\n")

    async def leaving(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(last)

    async with proxied(leaving) as (link, port, connections):
        reader, writer = await connect_and_send(port, GET)

        assert await reader.read() == last
        assert (link.requests, sum(link.failures.values())) == (1, 0)
        assert not connections
        writer.close()


async def test_a_refused_connection_fails_the_request_and_closes_on_the_caller() -> None:
    async with proxied(None) as (link, port, connections):
        reader, writer = await connect_and_send(port, GET)

        assert await reader.read() == b""
        assert (link.requests, link.failures[LinkFailureReason.REFUSED], link.connect_failures) == (
            1,
            1,
            1,
        )
        assert not connections
        writer.close()


async def test_an_answer_that_breaks_off_is_a_failure() -> None:
    async with proxied(abrupt) as (link, port, _):
        reader, writer = await connect_and_send(port, GET)

        assert await reader.read() == OK[:-1]
        assert link.failures[LinkFailureReason.RESET] == 1
        writer.close()


async def test_a_caller_who_gives_up_waiting_has_timed_out() -> None:
    async with proxied(mute) as (link, port, connections):
        _, writer = await connect_and_send(port, GET)
        await until(lambda: link.connections == 1)

        writer.close()
        await until(lambda: not connections)

        assert link.failures[LinkFailureReason.TIMED_OUT] == 1


async def test_a_request_that_waits_too_long_is_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(proxy, "RESPONSE_TIMEOUT_S", 0.0)
    async with proxied(mute) as (link, port, connections):
        reader, writer = await connect_and_send(port, GET)
        await until(lambda: link.connections == 1)

        proxy.close_timed_out(connections, 1 << 62)

        assert await reader.read() == b""
        assert link.failures[LinkFailureReason.TIMED_OUT] == 1
        writer.close()


async def test_garbage_is_counted_and_not_passed_on() -> None:
    async with proxied(polite) as (link, port, _):
        reader, writer = await connect_and_send(port, b"\x16\x03\x01 this is no HTTP at all")

        assert await reader.read() == b""
        assert (link.failures[LinkFailureReason.GARBLED], link.connections) == (1, 0)
        writer.close()


async def test_a_tcp_link_carries_whatever_it_is_given() -> None:
    async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(100):
            writer.write(data)

    async with proxied(echo, http=False) as (link, port, _):
        reader, writer = await connect_and_send(port, b"\x00\xff no HTTP")

        assert await reader.readexactly(10) == b"\x00\xff no HTTP"
        assert (link.connections, link.request_bytes, link.requests) == (1, 10, 0)
        writer.close()
