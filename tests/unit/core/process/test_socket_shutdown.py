"""A client that connects while a socket's server stops is disconnected like any other."""

import asyncio
import socket

import pytest

from engine.core.paths import socket_name
from engine.core.process.socket_file import serve_socket


@pytest.mark.parametrize("turns", range(6))
async def test_a_late_client_is_disconnected(tmp_path, turns):
    async def serve(reader, _writer):
        await reader.read()

    with socket.socket(socket.AF_UNIX) as client, socket_name(tmp_path / "late.sock") as name:
        async with serve_socket(tmp_path / "late.sock", serve):
            client.connect(name)
            for _ in range(turns):
                await asyncio.sleep(0)
        for _ in range(5):
            await asyncio.sleep(0)
        try:
            received = client.recv(1, socket.MSG_DONTWAIT)
        except ConnectionResetError:
            received = b""
    assert received == b""


@pytest.mark.parametrize("turns", range(1, 4))
async def test_a_server_that_is_cancelled_during_its_start_does_not_keep_listening(tmp_path, turns):
    async def serve():
        async with serve_socket(tmp_path / "early.sock", None):
            await asyncio.Event().wait()

    task = asyncio.create_task(serve())
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    with socket.socket(socket.AF_UNIX) as client, socket_name(tmp_path / "early.sock") as name:
        assert client.connect_ex(name)
