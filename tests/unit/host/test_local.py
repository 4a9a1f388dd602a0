"""The host runs only declared tests, and a tested server notices no more than is declared."""

import asyncio
import errno
import socket

import aiohttp
import pytest

from engine.observe.host.effects import Effect, LoginTest, ProgramTest, RequestTest
from engine.observe.host.local import HOST
from engine.observe.host.sockets import Endpoint
from engine.observe.telemetry.adapters.health_probe import accepts_connections


@pytest.mark.programs("getent")
def test_a_program_that_is_not_declared_does_not_run(tmp_path):
    with pytest.raises(PermissionError, match="touch is no declared tool"):
        HOST.run(ProgramTest.SYSTEM_QUERY, ["touch", str(tmp_path / "ran")], 30)
    assert not (tmp_path / "ran").exists()
    assert HOST.run(ProgramTest.SYSTEM_QUERY, ["getent", "passwd", "0"], 30).stdout.startswith(
        b"root:"
    )


def test_a_socket_test_distinguishes_an_open_port_from_a_closed_one():
    with socket.create_server(("127.0.0.1", 0)) as server:
        endpoint = Endpoint(host="127.0.0.1", port=server.getsockname()[1])
        assert HOST.test_socket(endpoint, 30) == 0
    assert HOST.test_socket(endpoint, 30) == errno.ECONNREFUSED


async def test_a_refused_request_or_login_opens_no_connection():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        port = server.getsockname()[1]
        async with HOST.http_session(
            RequestTest.FRONT_PAGE, 5, permits=lambda *_: False
        ) as session:
            with pytest.raises(aiohttp.ClientError):
                await session.get(f"http://127.0.0.1:{port}/")
        with pytest.raises(PermissionError):
            HOST.connect_for_login(LoginTest.PEER, Endpoint(host="127.0.0.1", port=port), 5)
        with pytest.raises(BlockingIOError):
            server.accept()


@pytest.mark.parametrize("test", [it for it in RequestTest if it.effect is Effect.PAGE_VIEW])
async def test_a_page_view_cannot_be_a_post(test):
    with socket.create_server(("127.0.0.1", 0)) as server:
        async with HOST.http_session(test, 5) as session:
            with pytest.raises(aiohttp.ClientError, match="was not sent"):
                await session.post(f"http://127.0.0.1:{server.getsockname()[1]}/")


async def test_the_health_check_of_a_remote_mysql_stops_completing_connections(monkeypatch):
    monkeypatch.setattr("engine.observe.telemetry.adapters.health_probe.GREETING_TIMEOUT_S", 30)
    accepted = []

    def greet(_reader, writer):
        accepted.append(writer)
        writer.write(b"\x4a\0\0\0\n8.4.2\0")
        writer.close()

    # MySQL exempts only 127.0.0.1 from its count.
    async with await asyncio.start_server(greet, "127.0.0.2", 0) as server:
        address = f"127.0.0.2:{server.sockets[0].getsockname()[1]}"
        assert all([await accepts_connections(address) for _ in range(20)])
    assert 0 < len(accepted) < 10  # The kernel completes a handshake if this process is delayed.
    with pytest.raises(ConnectionRefusedError):
        await accepts_connections(address)
