"""The freeze socket responds quickly to every client, and no client can block it."""

import asyncio
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest

from engine.remediation.actuator import freeze_socket
from engine.remediation.actuator.freeze_socket import (
    MAX_CONNECTIONS,
    MAX_LINE_BYTES,
    send_freeze_command,
    serve_freeze_socket,
)

NONSENSE = "refused: the request is not a line of hexadecimal digits"


class Listener:
    def __init__(self) -> None:
        self.received: list[bytes] = []

    def __call__(self, signed: bytes) -> str:
        self.received.append(signed)
        return "frozen"


@pytest.fixture
def listener() -> Listener:
    return Listener()


@pytest.fixture
async def path(tmp_path: Path, listener: Listener) -> AsyncGenerator[Path]:
    async with serve_freeze_socket(tmp_path / "freeze.sock", listener):
        yield tmp_path / "freeze.sock"


async def send_request(path: Path, data: bytes, *, eof: bool = False) -> str:
    reader, writer = await asyncio.open_unix_connection(path)
    try:
        writer.write(data)
        if eof:
            writer.write_eof()
        return (await reader.readline()).decode().strip()
    finally:
        writer.close()


async def test_a_command_is_delivered_and_its_response_returned(
    path: Path, listener: Listener
) -> None:
    assert await send_freeze_command(path, b"signed word") == "frozen"
    assert listener.received == [b"signed word"]


@pytest.mark.parametrize("garbage", [b"\n", b"hello\n", b"\xff\xfe\n", b"abc\n"])
async def test_garbage_is_rejected_and_not_executed(
    path: Path, listener: Listener, garbage: bytes
) -> None:
    answer = await send_request(path, garbage)

    assert answer == NONSENSE or (garbage == b"\n" and listener.received == [b""])
    assert b"\xff\xfe" not in listener.received


async def test_a_line_that_is_too_long_or_cut_off_is_refused(
    path: Path, listener: Listener
) -> None:
    assert await send_request(path, b"ab" * MAX_LINE_BYTES) == NONSENSE
    assert await send_request(path, b"abcd", eof=True) == NONSENSE
    assert listener.received == []


async def test_a_slow_client_is_disconnected_and_blocks_no_other(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(freeze_socket, "REQUEST_TIMEOUT_S", 0.3)
    slow = asyncio.create_task(send_request(path, b"ab"))

    assert await send_freeze_command(path, b"quick") == "frozen"
    assert await slow == NONSENSE


async def test_concurrent_clients_are_limited_and_the_socket_stays_available(path: Path) -> None:
    idle = [await asyncio.open_unix_connection(path) for _ in range(MAX_CONNECTIONS)]

    assert "too many" in await send_freeze_command(path, b"one more")

    for _, writer in idle:
        writer.close()
    answers = [await send_freeze_command(path, b"again") for _ in range(MAX_CONNECTIONS)]
    assert answers[-1] == "frozen"


async def test_a_client_that_disconnects_causes_no_harm(path: Path) -> None:
    _, writer = await asyncio.open_unix_connection(path)
    writer.transport.abort()

    assert await send_freeze_command(path, b"word") == "frozen"


async def test_the_socket_is_owner_only_and_removed_when_the_actuator_stops(
    tmp_path: Path, listener: Listener
) -> None:
    path = tmp_path / "freeze.sock"
    path.write_bytes(b"left by a killed actuator")
    async with serve_freeze_socket(path, listener):
        assert path.stat().st_mode & 0o777 == 0o600
    assert not path.exists()
    with pytest.raises(OSError, match="No such file"):
        await send_freeze_command(path, b"word")


async def test_the_socket_opens_however_long_its_path_is(tmp_path: Path) -> None:
    """A socket path is limited to 108 bytes, but the data directory's path can be longer."""
    directory = tmp_path.joinpath(*["deep" * 10] * 4)
    directory.mkdir(parents=True)

    async with serve_freeze_socket(directory / "freeze.sock", lambda _: "frozen"):
        assert (directory / "freeze.sock").stat().st_mode & 0o777 == 0o600
        assert await send_freeze_command(directory / "freeze.sock", b"word") == "frozen"
    assert not (directory / "freeze.sock").exists()
